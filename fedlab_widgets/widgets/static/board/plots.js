// The plots of the board. Each says what it draws, its labels, its reading of one round, and its table.
//   key, name     its identifier, and its entry in the card's menu
//   offered()     whether the run has anything for it
//   series(), data(view), range(the other runs' lines), ticks(value), bands(), under(u), over(u)     what uPlot draws
//   logRange(the other runs' lines)     if it gives one, the axis is logarithmic
//   legend(), read(view, i), head(), cells(view, i)                            the same in words
//   other(view of a run), format(value)     the line of each other run; the values in the labels, whose entries have `ys`
//   axis, beneath(), gutter, hasDots()     its own horizontal axis; the pixels that over(u) needs beneath and beside it
// A label stands at its `ys`, or at `middle` for a band. `minor` ones give way first. The headline's note is shown
// only if needsNote().

const underWay = (st) => LIVE.includes(st.say.state) || st.say.state === "paused";
const recorded = (values) => lastKnown(values) >= 0;
const evaluated = (env) => recorded(env.view.now.accuracy);
const percentTick = (v) => translate("{value}%", { value: minus(String(+(100 * v).toFixed(1))) });
const between = (low, high) => translate("{low} to {high}", { low: signed(100 * low, 1), high: signed(100 * high, 1) });
const groupName = (name) => (/^\d+$/.test(name) ? translate("group “{name}”", { name }) : translate(name));
const valueOf = (curve, v) => (curve.percent || !known(v) ? percent(v) : significant(v));
const ownLine = (env, width = 2.5) => ({ stroke: () => env.colours[LEAD.colour], width });
const halfway = (low, high) => high.map((v, i) => (known(v) && known(low[i]) ? (v + low[i]) / 2 : null));
const notEvaluated = () => translate("not evaluated.");

function axisRange(st, v) {
  const ends = [v.now, ...v.others].map((c) => (c.n ? c.x[c.n - 1] : 0));
  let first = 0, last = Math.max(...ends);
  if (v.axis === "rounds") {
    first = st.rows.length ? Math.min(st.rows[0][0], 1) : 0;
    if (!st.rows.length) last = Math.max(last, st.say.rounds || 0);   // those that Start will run
    else if (underWay(st)) last = Math.max(last, st.run.rounds);
  }
  return [first, last > first ? last : first + 1];
}

function extent(lists) {
  let low = Infinity, high = -Infinity;
  for (const list of lists) for (const v of list) if (known(v)) { low = Math.min(low, v); high = Math.max(high, v); }
  return [low, high];
}

function padded(lists, inPercent) {
  const [low, high] = extent(lists);
  if (low > high) return [0, 1];
  const margin = Math.max(0.08 * (high - low), inPercent ? 0.01 : 0.02 * Math.abs(high)) || 0.02;
  return [low < 0 ? low - margin : Math.max(low - margin, 0), inPercent ? Math.min(high + margin, 1.005) : high + margin];
}

function fromZero(lists, empty) {
  const [, high] = extent(lists);
  return [0, high > 0 ? 1.1 * high : empty];
}

const WIDE_RATIO = 30;   // as in studies/response/plots.py
const powerText = (v) => (v < 0.01 || v > 1e3 ? v.toExponential(0) : compact(v));
function powersOfTen(_, __, ...limits) {
  const [low, high] = limits.map(Math.log10), step = Math.ceil((high - low) / 4);
  return [0, 1, 2, 3].map((n) => Math.ceil(low) + n * step).filter((power) => power <= high).map((power) => 10 ** power);
}
const LOG_TICKS = { splits: powersOfTen, filter: (_, ticks) => ticks };

// Those of a logarithmic axis, if on a linear one the largest of the runs' errors would hide the others.
function logLimits(errors, otherLines) {
  const [best, worst] = extent([errors.map((ys) => ys[lastKnown(ys)])]);
  const [low, high] = extent([...errors, ...otherLines]);
  return low > 0 && worst > WIDE_RATIO * best ? [low / 2, 2 * high] : null;
}

function convergence(st, env) {
  const p = () => env.colours, curves = () => st.run.curves, lead = () => curves()[0];
  const onPrimary = () => ["accuracy", "mean_client"].includes(lead().field);
  const constant = () => (lead().field === "accuracy" ? st.run.majority : null);
  // Without groups, the Disparity tile already shows the clients.
  const withWorst = () => onPrimary() && st.run.groups.length > 1 && (!evaluated(env) || recorded(env.view.now.worst_client));
  const marked = () => env.view.now.clients[(st.run.ids || []).indexOf(env.marked)];
  const data = (v) => [withWorst() ? v.now.worst_client : null, curves()[1] && v.now[curves()[1].field], v.now[lead().field]]
    .map((ys) => ys || v.now.x.map(() => null));
  const hasSecond = () => curves()[1] && (underWay(st) || recorded(env.view.now[curves()[1].field]));
  const leadName = () => (hasSecond() ? lead().label : st.run.name || translate("test set"));
  function constantName() {
    if (!st.run.metric) return translate("majority class");
    return st.run.metric.kind === "language" ? translate("before training") : translate("constant prediction");
  }
  return {
    key: "convergence", name: translate("Metric"), offered: () => true, data,
    needsNote: () => Boolean(st.run.metric) || !known(constant()),   // else the legend has its reference value
    series: () => [ownLine(env, 1), { stroke: () => p().fg, width: 1.3, dash: [6, 3] }, ownLine(env)],
    other: (c) => c[st.sharedCurve(c.run)?.field], format: (v) => valueOf(lead(), v),
    range: (others) => padded([...data(env.view), ...others, [constant()], onPrimary() && marked() || []], lead().percent),
    logRange: (others) => !lead().percent && lead().direction < 0
      && logLimits([env.view.now[lead().field], ...others], [...data(env.view), [constant()]]),
    ticks: (v) => (lead().percent ? percentTick(v) : compact(v)),
    under: (u) => inside(u, (g) => {
      if (known(constant())) level(u, g, constant(), p().soft);
      if (onPrimary() && marked()) line(u, g, env.view.now.x, marked(), p().fg, 2, []);
    }),
    legend: ({ now }) => [{ name: leadName(), ...LEAD, ys: now[lead().field] },
      hasSecond() && { name: curves()[1].label, colour: "fg", width: 1.3, dash: [6, 3], ys: now[curves()[1].field],
        format: (v) => valueOf(curves()[1], v) },
      withWorst() && { name: translate("worst client (validation)"), ...LEAD, width: 1, ys: now.worst_client },
      onPrimary() && marked() && { name: st.clientName(st.run.ids.indexOf(env.marked)), colour: "fg", width: 2, ys: marked() },
      known(constant()) && { name: constantName(), colour: "soft", width: 1, dash: [7, 4], ys: now.x.map(constant), minor: true }],
    read: (v, i) => (!known(v.now[lead().field][i]) ? notEvaluated()
      : [...curves().map((c) => `${c.label} ${valueOf(c, v.now[c.field][i])}`),
        ...(withWorst() ? [`${translate("worst client")} ${st.score(v.now.worst_client[i])}`] : [])].join("; ") + "."),
    head: () => [...curves().map((c) => c.label), ...(onPrimary() ? translated("worst client", "best client") : [])],
    cells: (v, i) => [...curves().map((c) => valueOf(c, v.now[c.field][i])),
      ...(onPrimary() ? [v.now.worst_client[i], v.now.best_client[i]].map(st.score) : [])],
  };
}

function loss(st, env) {
  const p = () => env.colours, data = (v) => [v.now.train_loss, v.now.loss], shown = (v) => (known(v) ? significant(v) : "–");
  const head = () => translated("training loss", "test loss");
  return {
    key: "loss", name: translate("Loss"), data, head, ticks: compact,
    offered: () => st.run.predicts && (!evaluated(env) || data(env.view).some(recorded)),
    series: () => [{ stroke: () => p().fg, width: 1.3, dash: [6, 3] }, ownLine(env)],
    other: (c) => c.loss, format: shown, range: (others) => padded([...data(env.view), ...others], false),
    logRange: (others) => logLimits([env.view.now.loss, ...others], data(env.view)),
    legend: ({ now }) => [{ name: head()[1], ...LEAD, ys: now.loss },
      { name: head()[0], colour: "fg", width: 1.3, dash: [6, 3], ys: now.train_loss }],
    read: (v, i) => `${data(v).map((ys, k) => `${head()[k]} ${shown(ys[i])}`).join("; ")}.`,
    cells: (v, i) => data(v).map((ys) => shown(ys[i])),
  };
}

// Each group's rate, overall and at each client. A kernel sends the drawing of the slider's round (lab/rates_feed.py).
// A saved page holds those of several rounds and references (share/rates.py).
function groupRates(st, env, model) {
  const own = () => (model.get("rates") ?? []).filter(({ run }) => run === st.run.number);
  function drawing() {
    const upTo = own().filter(({ round }) => round === undefined || (env.cut === null ? round === null : round !== null && round <= env.round));
    return upTo.findLast(({ against }) => against === env.view.rival?.run.place) ?? upTo.findLast(({ against }) => !known(against));
  }
  let told = 0;
  return {
    key: "rates", name: translate("Rates by group"), title: translate("Disparity decomposition"), offered: () => Boolean(drawing()),
    get html() { return drawing().html; },
    hint: () => (known(drawing().round) && drawing().round !== env.round ? translate("Round {round}", drawing()) : ""),
    // The kernel lays the text out for the room that there is.
    resized(box) {
      const width = Math.round(box.clientWidth / Math.min(Math.max(box.clientHeight / 300, 1), 1.3 * zoom));
      if (width && env.controls().buttons && told !== (told = width)) model.send({ op: "picture width", value: width });
    },
  };
}

// A gap that all clients share is unique only as far as the client does not reveal the group.
const atomMeanings = () => ({
  masked: translate("What the predictions reveal about the group only once the client is known."),
  unique: translate("What the predictions reveal about the group, and the client does not."),
  redundant: translate("What both the predictions and the client reveal about the group.") });
const ATOM_LOOKS = { masked: { colour: "masked", pattern: "dots" }, unique: { colour: "unique", pattern: "full" },
  redundant: { colour: "redundant", pattern: "rise" } };

function decomposition(st, env) {
  const p = () => env.colours;
  const floors = (v) => ({ redundant: v.now.low.map(() => 0), unique: v.now.low, masked: v.now.mid });
  const topsOf = (v) => ({ redundant: v.now.low, unique: v.now.mid, masked: v.now.top });

  // Whether a part could be chance in each round. Null ranges exist for some rounds only; the next one applies.
  function byChance(v, a) {
    const ends = v.now[`${a}_hi`], within = [];
    for (let i = v.now.n - 1, end = ends[lastKnown(ends)]; i >= 0; i--) {
      end = ends[i] ?? end;
      within[i] = known(end) && known(v.now[a][i]) && v.now[a][i] <= end;
    }
    return within;
  }
  const faded = (v) => ATOMS.filter((a) => byChance(v, a).some((within, i) => within && v.now[a][i] > 0));
  function over(u, isLarge) {
    const v = env.view, r = dpr(), g = u.ctx, tops = topsOf(v);
    u.root.dataset.edges = ATOMS.filter((a) => edge(u, g, v.now.x, floors(v)[a], tops[a], p()[ATOM_LOOKS[a].colour])).join(" ");
    const at = v.now.x.map((_, i) => i).filter((i) => known(v.now.top[i]));
    const midway = (k, other) => u.valToPos((v.now.x[at[k]] + v.now.x[at[other] ?? at[k]]) / 2, "x", true);
    for (const a of faded(v)) {
      const within = byChance(v, a);
      g.save();
      g.beginPath();
      let left = 0;
      at.forEach((i, k) => {   // one rectangle per stretch of rounds: clipping to many is slow
        if (within[i] && !within[at[k - 1]]) left = midway(k, k - 1);
        if (within[i] && !within[at[k + 1]]) g.rect(left, u.bbox.top, midway(k, k + 1) - left, u.bbox.height);
      });
      g.clip();
      area(u, g, v.now.x, floors(v)[a], tops[a], p().card, 0.78);
      line(u, g, v.now.x, tops[a], p().card, 2, [2, 2]);
      g.restore();
    }
    u.root.dataset.faded = faded(v).join(" ");
    const i = env.at !== null && known(v.now.top[env.at]) ? env.at : lastKnown(v.now.top, env.cut ?? undefined);
    if (i >= 0 && isLarge) brackets(u, g, r * zoom, v, i);
  }
  // Global disparity is redundant + unique; local disparity is unique + masked.
  function brackets(u, g, r, v, i) {
    const b = u.bbox, y = (value) => u.valToPos(value, "y", true);
    const [global, local] = translated("global", "local");
    for (const [name, low, high, dx] of [[global, 0, v.now.mid[i], 6], [local, v.now.low[i], v.now.top[i], 26]]) {
      const x = b.left + b.width + dx * r, text = b.height > 80 * r ? `${name} ${bits(high - low)}` : name;
      g.strokeStyle = p().fg;
      g.lineWidth = 1.2 * r;
      g.beginPath();
      g.moveTo(x - 3 * r, y(high)); g.lineTo(x, y(high)); g.lineTo(x, y(low)); g.lineTo(x - 3 * r, y(low));
      g.stroke();
      g.font = fontOf(dpr());
      const half = g.measureText(text).width / 2, middle = (y(low) + y(high)) / 2;
      g.save();
      g.translate(x + 9 * r, Math.max(Math.min(middle, b.top + b.height - half), b.top + half));
      g.rotate(-Math.PI / 2);
      words(g, text, 0, 0, p().fg, p().card, "center");
      g.restore();
    }
  }
  function withinChance(v, i) {
    const within = ATOMS.filter((a) => v.now[a][i] > 0 && byChance(v, a)[i]);
    return within.length ? ` ${translate("Within the null range: {names}.", { names: translated(...within).join(", ") })}` : "";
  }
  const withInterval = (v, a, i) => bits(v.now[a][i]) + (known(v.now[`${a}_to`][i]) && v.now[`${a}_to`][i] > 0
    ? ` (${translate("{low} to {high}", { low: plain(v.now[`${a}_from`][i], 3), high: plain(v.now[`${a}_to`][i], 3) })})` : "");
  return {
    key: "disparity", name: translate("Bits over rounds"), title: translate("Disparity decomposition"), over, gutter: 44,
    offered: () => st.run.predicts && st.hasClasses() && (st.run.groups.length > 1 || !st.run.title && !st.run.groups.length)
      && (!evaluated(env) || recorded(env.view.now.top) || underWay(st) && st.run.decomposes),
    data: (v) => [v.now.top, v.now.mid, v.now.low],   // top first: bands fill down to the series below
    series: () => ATOMS.map((_, i) => ({ stroke: "transparent", width: 1,   // see `edge`
      fill: i === 2 ? () => p().hatch.redundant : undefined })),
    bands: () => [{ series: [1, 2], fill: () => p().hatch.masked }, { series: [2, 3], fill: () => p().hatch.unique }],
    other: (c) => c.top,
    otherName: (run) => translate("{name}, total", run),
    format: (v) => plain(v, 3), range: (others) => fromZero([env.view.now.top, ...others], 0.04),
    ticks: compact, unit: translate("bits"),
    legend: (v) => [...Object.entries(ATOM_LOOKS).map(([a, look]) => (
      { name: translate(a), ...look, ys: v.now[a], middle: halfway(floors(v)[a], topsOf(v)[a]),
        about: atomMeanings()[a], title: atomMeanings()[a] })),
    faded(v).length && { name: translate("could be chance"), colour: "soft", pattern: "faded" }],
    read: (v, i) => (!known(v.now.top[i]) ? notEvaluated()
      : `${ATOMS.map((a) => `${translate(a)} ${withInterval(v, a, i)}`).join(", ")} ${translate("bits")}.${withinChance(v, i)}`),
    head: () => translated(...ATOMS, "global", "local", "null range"),
    cells: (v, i) => [...ATOMS.map((a) => withInterval(v, a, i)), bits(v.now.mid[i]),
      bits(known(v.now.top[i]) ? v.now.top[i] - v.now.low[i] : null), ATOMS.map((a) => bits(v.now[`${a}_hi`][i])).join(", ")],
  };
}

// The signed gap between groups with its interval. Without classes: the gap in the primary metric, which has none.
const gapText = (st, v) => (!known(v) ? "–" : st.hasClasses() || st.inPercent() ? points(v)
  : `${v > 0 ? "+" : ""}${significant(v)} ${st.run.metric.label}`);

function groupGap(st, env) {
  const p = () => env.colours, inPoints = () => st.hasClasses() || st.inPercent();
  const name = () => (st.run.groups.length === 2 ? st.run.groups.map(groupName).reverse().join(" − ")
    : translate("highest − lowest group"));
  const interval = (item) => (st.hasClasses() ? [item] : []);
  return {
    key: "gap", name: translate("Gap over rounds"), title: translate("Gap between groups"),
    offered: () => st.run.predicts && st.run.groups.length > 1 && (!evaluated(env) || recorded(env.view.now.apart)),
    series: () => [ownLine(env), { width: 0 }, { width: 0 }],
    bands: () => [{ series: [2, 3], fill: () => `${p()[LEAD.colour]}33` }],
    data: (v) => [v.now.apart, v.now.apart_hi, v.now.apart_lo],
    other: (c) => c.apart, format: (v) => (inPoints() ? signed(100 * v, 1) : significant(v)),
    range: (others) => {
      const { now } = env.view;
      const [low, high] = extent([now.apart, now.apart_lo, now.apart_hi, ...others, inPoints() ? [-0.02, 0.02] : [0]]);
      return low === high ? [-1, 1] : [1.08 * low, 1.08 * high];
    },
    under: (u) => inside(u, (g) => level(u, g, 0, p().soft)),
    ticks: (v) => (inPoints() ? signed(100 * v, 0) : compact(v)),
    legend: ({ now }) => [{ name: name(), ...LEAD, ys: now.apart },
      ...interval({ name: translate("95% CI"), ...LEAD, pattern: "faded", middle: now.apart_lo })],
    read: (v, i) => (!known(v.now.apart[i]) ? notEvaluated() : `${name()}: ${gapText(st, v.now.apart[i])}`
      + (known(v.now.apart_lo[i]) ? ` (${between(v.now.apart_lo[i], v.now.apart_hi[i])}).` : ".")),
    head: () => [name(), ...interval(translate("95% CI"))],
    cells: (v, i) => [gapText(st, v.now.apart[i]),
      ...interval(known(v.now.apart_lo[i]) ? between(v.now.apart_lo[i], v.now.apart_hi[i]) : "–")],
  };
}

// What the decomposition means, and what thresholds would give. board.js fills it, because it has buttons.
function thresholdAdvice(st, env) {
  return { key: "advice", name: translate("Advice"), title: translate("Disparity decomposition"), html: "",
    offered: () => st.run.criteria?.length > 0,
    hint: () => (underWay(st) || env.cut !== null ? translate("The advice is for the last round of a run that has ended.") : "") };
}

// A band from each round's worst client to its best and, unless there are many, one line per client.
function clientSpread(st, env) {
  const p = () => env.colours, own = () => p()[LEAD.colour];
  const whose = () => (env.who >= 0 ? env.who : (st.run.ids || []).indexOf(env.marked));
  const summary = (v) => [v.now.worst_client, v.now.mean_client, v.now.best_client];
  return {
    key: "clients", name: translate("Clients"), title: translate("Spread across clients"),
    offered: () => st.run.predicts && (!evaluated(env) || recorded(env.view.now.mean_client)),
    series: () => [...Array.from({ length: st.run.lines }, () => ({ ...ownLine(env, 0.8), alpha: 0.3 })), ownLine(env, 1.3)],
    data: (v) => [...v.now.clients, v.now.mean_client],
    other: (c) => c.worst_client, otherName: (run) => translate("worst: {name}", run), format: st.score,
    range: (others) => padded([...summary(env.view), ...others], st.inPercent()),
    logRange: (others) => !st.inPercent() && st.direction() < 0 && logLimits([env.view.now.worst_client, ...others], summary(env.view)),
    ticks: (v) => (st.inPercent() ? percentTick(v) : compact(v)),
    under: (u) => inside(u, (g) => area(u, g, env.view.now.x, env.view.now.worst_client, env.view.now.best_client, own(), 0.1)),
    over: (u) => inside(u, (g) => {
      const { now } = env.view;
      line(u, g, now.x, now.worst_client, own(), 2.5, []);
      if (now.clients[whose()]) line(u, g, now.x, now.clients[whose()], p().fg, 2, []);
    }),
    // The client whose line is nearest to the pointer, within a few pixels.
    pointed: (u) => {
      const i = u.cursor.idx, top = u.cursor.top;
      if (!known(i) || !known(top) || top < 0) return -1;
      const far = env.view.now.clients.map((ys) => (known(ys[i]) ? Math.abs(u.valToPos(ys[i], "y") - top) : Infinity));
      const nearest = Math.min(...far, Infinity);
      return nearest < 8 ? far.indexOf(nearest) : -1;
    },
    legend: ({ now }) => [{ name: translate("best client"), ...LEAD, pattern: "faded", ys: now.best_client, minor: true },
      { name: translate("mean"), ...LEAD, width: 1.3, ys: now.mean_client },
      { name: translate("worst client"), ...LEAD, ys: now.worst_client },
      now.clients[whose()] && { name: st.clientName(whose()), colour: "fg", width: 2, ys: now.clients[whose()] }],
    read: (v, i) => (!known(v.now.mean_client[i]) ? notEvaluated() : [
      `${translate("mean")} ${st.score(v.now.mean_client[i])}`,
      `${translate("worst client")} ${st.score(v.now.worst_client[i])}${known(v.now.worst_at[i]) ? ` (${st.clientWords(v.now.worst_at[i])})` : ""}`,
      ...(v.now.clients[whose()] ? [`${st.clientWords(whose())}: ${st.score(v.now.clients[whose()][i])}`] : [])].join("; ") + "."),
    head: () => translated("worst client", "mean", "best client"),
    cells: (v, i) => summary(v).map((ys) => st.score(ys[i])),
  };
}

// What the bytes bought: the main metric against the bytes so far. A bar on the same axis splits each run's total.
function metricByBytes(st, env) {
  const BAR = 22, metric = convergence(st, env), lead = () => st.run.curves[0], data = (v) => [v.now[lead().field]];
  const runs = () => [env.view.now, env.view.rival].filter((run) => run?.n);
  function bar(u, run, k) {
    const g = u.ctx, r = zoom * dpr(), isOwn = run === env.view.now, { fg, card } = env.colours;
    const round = env.cut === null && (isOwn || atEnds(st, env)) ? Infinity : env.view.now.round[env.cut ?? env.view.now.n - 1];
    const i = run.round.findLastIndex((each) => each <= round), top = u.bbox.top + u.bbox.height + (24 + BAR * k) * r;
    if (i < 0) return;
    const [left, middle, right] = [0, run.down[i], run.total[i]].map((mb) => u.valToPos(mb, "x", true)), y = top + 9.5 * r;
    g.save();
    g.fillStyle = env.colours[(isOwn ? LEAD : REFERENCE).colour];
    g.fillRect(middle, top, right - middle, 18 * r);
    g.globalAlpha = 0.25;
    g.fillRect(left, top, middle - left, 18 * r);
    g.globalAlpha = 1;
    g.font = fontOf(dpr());
    const [down, up] = [translate("{amount} down", { amount: amount(run.down[i]) }), translate("{amount} up", { amount: amount(run.up[i]) })];
    const fits = (text, from, to) => g.measureText(text).width + 10 * r < to - from, end = u.bbox.left + u.bbox.width;
    const outside = [!fits(down, left, middle) && run.down[i] > 0 && down, !fits(up, middle, right) && up].filter(Boolean).join(", ");
    if (fits(down, left, middle)) words(g, down, middle - 5 * r, y, fg, "transparent", "right");
    if (fits(up, middle, right)) words(g, up, middle + 5 * r, y, card, "transparent");
    if (fits(outside, right, end)) words(g, outside, right + 5 * r, y, fg, card);
    g.restore();
  }
  return {
    ...metric, key: "bought", name: translate("Metric by bytes"), axis: "mb", data, under: null, needsNote: () => false,
    get title() { return translate("{metric} by bytes sent", { metric: lead().label || st.metricName() }); },
    series: () => [ownLine(env, 2)], hasDots: () => env.view.now.n <= 60,
    range: (others) => padded([...data(env.view), ...others], lead().percent),
    beneath: () => 4 + BAR * (env.view.rival ? 2 : 1), over: (u) => runs().forEach((run, k) => bar(u, run, k)),
    legend: (v) => metric.legend(v).slice(0, 1),
    read: (v, i) => `${lead().label} ${valueOf(lead(), data(v)[0][i])}; ${translate("{up} upload, {down} download", sent(v.now.up[i], v.now.down[i]))}.`,
    head: () => [lead().label, ...translated("upload", "download")],
    cells: (v, i) => [valueOf(lead(), data(v)[0][i]), amount(v.now.up[i]), amount(v.now.down[i])],
  };
}

// Upload is stacked on download: equal amounts stay apart, and the upper edge is the total.
function communication(st, env) {
  const own = () => env.colours[LEAD.colour], range = () => fromZero([env.view.now.total, ...env.view.others.map((c) => c.total)], 1);
  const unit = () => (range()[1] < 1 ? ["kB", 1e3] : range()[1] < 2000 ? ["MB", 1] : ["GB", 1e-3]);
  return {
    key: "communication", name: translate("Bytes over rounds"), offered: () => true, range,
    series: () => [ownLine(env, 1.5), { stroke: "transparent", width: 1, fill: () => `${own()}40` }],
    bands: () => [{ series: [1, 2], fill: () => `${own()}99` }],
    data: (v) => [v.now.total, v.now.down],
    other: (c) => c.total, format: amount,
    ticks: (v) => axisMb(v * unit()[1]),
    get unit() { return unit()[0]; },
    legend: ({ now }) => [{ name: translate("upload"), ...LEAD, pattern: "full", ys: now.up, middle: halfway(now.down, now.total) },
      { name: translate("download"), ...LEAD, pattern: "pale", ys: now.down, middle: now.down.map((v) => v / 2) }],
    read: (v, i) => translate("{up} uploaded and {down} downloaded, {sum} in {seconds} s.",
      { ...sent(v.now.up[i], v.now.down[i]), seconds: plain(v.now.seconds[i], 1) }),
    head: () => translated("upload", "download", "seconds"),
    cells: (v, i) => [amount(v.now.up[i]), amount(v.now.down[i]), plain(v.now.seconds[i], 2)],
  };
}

// The bytes so far for each kind of message, as a table with bars.
function messageKinds(st, env) {
  const row = (most) => ([direction, kind, size]) => tag("tr", {},
    tag("th", { scope: "row" }, direction === "up" ? translate("upload") : translate("download")), tag("td", {}, kind),
    tag("td", {}, amount(size / 1e6), tag("i", { "data-direction": direction, style: `width:${100 * size / most}%` })));
  return {
    key: "kinds", name: translate("By kind"), offered: () => st.say.kinds.length > 0,
    get html() {
      const kinds = [...(env.round !== null && detailsAt(st, env)?.kinds || st.say.kinds)]
        .sort((a, b) => b[0].localeCompare(a[0]) || b[2] - a[2]);
      return tag("table", { class: "flb-kinds" }, ...kinds.map(row(Math.max(...kinds.map((k) => k[2]))))).outerHTML;
    },
  };
}

function privacyBudget(st, env) {
  const shown = (v) => (known(v) ? significant(v) : "–"), head = () => [translate("ε spent")];
  return {
    key: "epsilon", name: "ε", title: translate("Privacy budget"), head, ticks: compact, unit: "ε",
    offered: () => Boolean(st.say.privacy),
    series: () => [ownLine(env)], data: (v) => [v.now.epsilon],
    other: (c) => c.epsilon, format: shown, range: (others) => fromZero([env.view.now.epsilon, ...others], 1),
    legend: ({ now }) => [{ name: head()[0], ...LEAD, ys: now.epsilon }],
    read: (v, i) => `ε = ${shown(v.now.epsilon[i])}.`, cells: (v, i) => [shown(v.now.epsilon[i])],
  };
}
