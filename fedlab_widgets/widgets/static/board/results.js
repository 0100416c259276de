// A client's results in words, for the stage's card and the open client. runs/report/client_results.py has the fields,
// and lab/findings.py the changes against the reference.

function describeResults(st, env, client) {
  const of = (rows) => rows?.find(([id]) => id === client) ?? [];
  const round = env.cut === null ? Infinity : env.round, other = env.view.rival?.run;
  const [, samples, value, margin, few, gap, gapMargin] = of(st.run.results.findLast(([each]) => each <= round)?.[1]);
  if (!known(value)) return [];

  const short = (v) => (Math.abs(v) < 1e4 ? String(+v.toPrecision(3)) : v.toExponential(1).replace("+", ""));
  const text = (v) => (st.inPercent() ? translate("{value}%", { value: minus((100 * v).toFixed(1)) }) : minus(short(v)));
  const within = (size) => ` (${translate("95% margin {size}", { size: minus((100 * size).toFixed(1)) })})`;
  const doubt = known(margin) ? within(margin) : few ? ` (${translate("few samples")})` : "";
  const lines = [translate("{metric} {value}, on {n} validation samples",
    { metric: st.metricName(), value: text(value) + doubt, n: count(samples) })];

  const findings = findingsOf(st, env), changes = findings?.arrows.metric;
  const [, , before] = of(changes && other.results.find(([each]) => each === findings.rounds[0])?.[1]);
  if (known(before)) {
    const [, gain, isClear] = of(changes), said = translate("“{name}”: {value}", { name: other.name, value: text(before) });
    lines.push(gain && !isClear ? translate("{before}; the change could be chance", { before: said }) : said);
  }
  if (known(gap)) lines.push(`${translate("Parity gap")} ${signed(100 * gap, 1)}${within(gapMargin)}`);
  return lines;
}
