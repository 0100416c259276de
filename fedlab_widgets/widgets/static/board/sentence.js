// One sentence on what the change from the reference did, and the buttons that follow it up.

// From which size a change is named: points of a percentage, and otherwise a share of the value.
const NOTABLE = { main: 0.005, worst: 0.02, gap: 0.01, share: 0.02, bytes: 0.1 };

// More rounds change nothing in the rounds that both runs have, so such runs are compared at their ends.
const atEnds = (st, env) => env.cut === null && st.say.state === "done" && env.view.rival?.run.relation.keys?.join() === "rounds";

// The rows of the two runs: in the last round up to the slider in which both were evaluated. Null if there is none.
function comparedRows(st, env, field) {
  const { now, rival: other } = env.view;
  if (atEnds(st, env)) return [other, now].every((run) => recorded(run[field])) ? [other, now].map((run) => lastKnown(run[field])) : null;
  const rows = new Map(other.round.map((round, k) => [round, k]));
  const i = now.round.findLastIndex((round, row) => row <= (env.cut ?? Infinity) && known(now[field][row]) && known(other[field][rows.get(round)]));
  return i < 0 ? null : [rows.get(now.round[i]), i];
}

// An English label within a sentence. Acronyms keep their capitals, and so do the nouns of other languages.
const lower = (label) => (/^.[a-z]/.test(label) && !Object.keys(sentences).length ? label[0].toLowerCase() + label.slice(1) : label);

// Each effect has a `size`, which is 1 where it begins to be notable, whether it is `good`, and its `text`.
function effects(st, env, curve, [k, i]) {
  const { now, rival: other } = env.view, found = [];
  function add(key, what, field, format, least, direction, measure = (v) => v) {
    const [before, after] = [other[field][k], now[field][i]], by = measure(after) - measure(before);
    if (!known(before) || !known(after)) return;
    const values = { what, before: format(before), after: format(after) };
    let text = by > 0 ? translate("{what} rose from {before} to {after}", values) : translate("{what} fell from {before} to {after}", values);
    if (key === "gap") {
      values.before = values.before.split(" ")[0];   // the unit stands once
      text = by > 0 ? translate("the gap widened from {before} to {after}", values) : translate("the gap narrowed from {before} to {after}", values);
    }
    found.push({ key, size: by && Math.abs(by) / least(before, after), good: by * direction > 0, text, ...values });
  }
  const fixed = (size) => () => size, share = (size) => (a, b) => size * Math.min(Math.abs(a), Math.abs(b));
  const inPoints = st.hasClasses() || st.inPercent();
  add("main", lower(curve.label), curve.field, (v) => valueOf(curve, v), curve.percent ? fixed(NOTABLE.main) : share(NOTABLE.share), curve.direction ?? 1);
  add("worst", st.inPercent() ? translate("the worst client") : translate("the worst client's {metric}", { metric: lower(st.metricName()) }),
    "worst_client", st.score, st.inPercent() ? fixed(NOTABLE.worst) : share(NOTABLE.share), st.direction());
  add("gap", translate("the gap"), "apart", (v) => gapText(st, v), inPoints ? fixed(NOTABLE.gap) : () => NOTABLE.share * Math.abs(now.accuracy[i]), -1, Math.abs);
  add("bytes", translate("communication"), "total", amount, share(NOTABLE.bytes), -1);
  return [...found, ...privacyEffect([[other, other.run, k], [now, st.run, i]])];
}

// Values of ε compare only if they protect the same unit.
function privacyEffect(both) {
  const [before, after] = both.map(([view, { protects }, row]) => ({ protects, epsilon: protects ? view.epsilon[row] : Infinity }));
  if (!known(before.epsilon) || !known(after.epsilon)) return [];
  const words = ({ protects, epsilon }) => (protects ? `ε\u00a0=\u00a0${minus(String(+epsilon.toPrecision(2)))} ${protects}` : translate("no guarantee"));
  if (words(before) === words(after)) return [];
  const comparable = !before.protects || !after.protects || before.protects === after.protects;
  return [{ key: "privacy", size: Infinity, good: comparable ? after.epsilon < before.epsilon : null,
    text: translate("privacy went from {before} to {after}", { before: words(before), after: words(after) }) }];
}

function makeSentence(model, st, env) {
  const text = tag("p", { class: "flb-against" }), verdict = tag("span", { role: "status" });
  const repeat = action("", () => model.send({ op: "repeat" })), offer = action("", () => model.send({ op: "offer" }), { class: "flb-offer" });
  const node = tag("div", { class: "flb-sentence" }, text, " ", tag("p", { class: "flb-follow" }, verdict, " ", repeat, " ", offer));
  const fill = redrawn(text, (parts) => parts.map((part) => (typeof part === "string" ? part : tag("b", { "data-good": part.good ?? null }, part.text))));

  // The parts of the sentence, and whether it names any effect.
  function sentence() {
    const { now, rival } = env.view, curve = rival && st.sharedCurve(rival.run), rows = curve && comparedRows(st, env, curve.field);
    if (!rows) return [[], true];
    const { text: change, cause } = rival.run.relation, all = effects(st, env, curve, rows);
    const notable = all.filter(({ size }) => size >= 1).sort((a, b) => b.size - a.size), [main] = all;
    const values = { name: rival.run.name, round: now.round[rows[1]], theirs: rival.round[rows[0]] };
    const against = values.round !== values.theirs ? translate("In round {round}, against “{name}” in round {theirs}:", values)
      : translate("Against “{name}” in round {round}:", values);
    const rest = notable.length ? translate("{what} hardly changed ({before} to {after})", main)
      : translate("nothing changed much; {what} went from {before} to {after}", main);
    const clauses = [...notable.map(({ text, good }) => ({ text, good })), ...(main.size < 1 ? [rest] : [])];
    return [[...(change ? [{ text: `${change}.` }, " "] : []), `${against} `, ...clauses.flatMap((clause, n) => (n ? ["; ", clause] : [clause])), ".",
      cause ? ` ${cause}` : ""], notable.length > 0];
  }
  function draw() {
    const { repeat: [said, label] = ["", ""], offer: offered = "", idle = "", buttons } = env.controls(), [parts, matters] = sentence();
    const isFirst = buttons && st.say.state === "done" && !st.others.length, atEnd = parts.length > 0 && env.cut === null && !st.say.old;
    fill(parts);
    put(verdict, isFirst ? translate("Change one setting and press Start again to see what it does.") : (atEnd && [idle, said].filter(Boolean).join(" ")) || st.say.waiting || "");
    put(repeat, label);
    put(offer, offered);
    repeat.hidden = !(label && atEnd);
    offer.hidden = !(offered && atEnd && (idle || !matters));
  }
  return { node, draw };
}
