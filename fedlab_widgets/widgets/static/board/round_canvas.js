// Draws one of a card's plots over the rounds of a run. `read` and `summary` say the values under the pointer.
// Without these and `labels`, it is a tile's small plot, which has no axes or words.

function makeRoundCanvas(st, env, { labels, read, summary } = {}) {
  const isSmall = !labels, box = tag("div", isSmall ? { class: "flb-spark", "aria-hidden": "true" }
    : { class: "flb-canvas", tabindex: "0", role: "group", "aria-roledescription": translate("plot"), "aria-describedby": read.id });
  let plot = null, u = null, shape = "", view = null;   // view: the rows, on the plot's horizontal axis

  const size = () => (isSmall ? { width: box.clientWidth || 60, height: box.clientHeight || 24 }
    : { width: Math.max(box.clientWidth, NARROWEST), height: Math.max(box.clientHeight, 60) });
  function options() {
    const points = (s) => ({ show: (at, i) => s.width > 0 && (alone(at.data[i]) || Boolean(plot.hasDots?.())), size: 6 * zoom, fill: s.stroke });
    const common = {
      ...size(), legend: { show: false }, bands: plot.bands?.(),
      scales: { x: { time: false, range: () => axisRange(st, view) },
        y: { distr: logRange() ? 3 : 1, range: () => logRange() || steady(plot.range(otherLines())) } },
      series: [{}, ...plot.series().map((s) => ({ spanGaps: true, points: points(s), ...s, width: zoom * s.width * (isSmall ? 0.75 : 1) }))] };
    const under = (at) => plot.under?.(at), over = [(at) => plot.over?.(at, !isSmall), drawOthers, (at) => overTime(at, st, env, view, !isSmall)];
    if (isSmall) {
      return { ...common, padding: [2, 2, 2, 2], cursor: { show: false }, axes: [{ show: false }, { show: false }], hooks: { drawClear: [under], draw: over } };
    }
    const axis = { stroke: () => env.colours.soft, grid: { stroke: () => env.colours.grid, width: 1 }, gap: 4,
      ticks: { show: false }, font: `${11 * zoom}px system-ui, sans-serif` };
    return {
      ...common, padding: [7, plot.gutter ?? 18, plot.beneath?.() ?? 0, 0].map((room) => room * zoom),   // at the right, for half of the last tick
      cursor: { drag: { x: false, y: false }, sync: { key: `${env.group}/${view.axis}` }, points: { size: 6 } },
      axes: [{ ...axis, grid: { show: false }, size: 19 * zoom, space: 56 * zoom,
        values: (_, ticks) => ticks.map((t) => (!t || view.axis === "rounds" && (t % 1 || t < 2) ? "" : axisMb(t))) },
      { ...axis, size: 44 * zoom, space: 40 * zoom, ...(logRange() && LOG_TICKS),
        values: (_, ticks) => ticks.map(logRange() ? powerText : plot.ticks ?? compact) }],
      hooks: { drawAxes: [units, under], draw: [...over, unit, placeLabels],
        setCursor: [(at) => {
          const who = plot.pointed?.(at) ?? env.who;
          if (who !== env.who) { env.who = who; at.redraw(false, false); }
          env.pointed(at.cursor.left < 0 ? null : at.cursor.idx);
        }] },
    };
  }
  const others = () => view.others.map((of) => ({ of, ys: plot.other(of) ?? [], name: plot.otherName?.(of.run) ?? of.run.name,
    ...lineOf(of.run, of === view.rival) })).filter(({ ys }) => recorded(ys));
  const otherLines = () => others().map(({ ys }) => ys);
  const logRange = () => plot.logRange?.(otherLines());
  const drawOthers = (at) => inside(at, (g) => others().forEach(({ of, ys, colour, width, dash }) => {
    if (plot.bands && !isSmall) line(at, g, of.x, ys, env.colours.card, width + 2, []);   // keeps it clear of the areas
    line(at, g, of.x, ys, env.colours[colour], width * (isSmall ? 0.75 : 1), dash);
  }));
  // Each label has its value in the round that is read, and stays where its line ends or meets the slider.
  // Another run's value from another round names that round.
  function drawLabels(round) {
    const { now } = view, end = env.cut === null ? Infinity : env.round, entries = plot.legend(view).filter(Boolean);
    labels.fill([...entries, ...others()].map(({ of = now, ys = [], middle = ys, format = plot.format, name, about, title, minor, ...look }) => {
      const upTo = (values, last) => lastKnown(values, of.round.findLastIndex((each) => each <= last));
      const i = upTo(ys, of !== now && env.at === null && atEnds(st, env) ? Infinity : round);
      const when = i >= 0 && of !== now && of.round[i] !== round ? `(${translate("round")} ${of.round[i]}) ` : "";
      return { look, figure: i < 0 ? "" : format(ys[i]), when, name, about, title, minor, other: of !== now, at: middle[upTo(middle, end)] };
    }));
    placeLabels();
  }
  // After all plots have been drawn: by then this one has its scale, and the next need not wait for a restyled page.
  const placeLabels = () => queueMicrotask(() => queueMicrotask(() => u && !box.hidden && labels.place(u)));
  // A line needs two values; a single one is drawn as a point.
  const alone = (ys) => ys.filter(known).length === 1;   // one value makes no line
  // Units stand in the corners, where they take no height.
  const units = ({ ctx, bbox }) => words(ctx, axes()[view.axis].unit, 0, bbox.top + bbox.height + 12 * zoom * dpr(),
    env.colours.soft, env.colours.card);
  const unitName = () => (logRange() ? translate("log scale") : plot.unit);
  const unit = ({ ctx, bbox }) => unitName() && words(ctx, unitName(), bbox.left + 3 * dpr(), bbox.top, env.colours.soft, env.colours.card);
  // During a run the scale only grows: a constant value must not seem to move.
  let held = ["", Infinity, -Infinity];
  function steady([low, high]) {
    const run = `${st.run.number}/${plot.key}/${recorded(plot.data(view).at(-1))}`;
    held = held[0] === run && LIVE.includes(st.say.state) ? [run, Math.min(held[1], low), Math.max(held[2], high)] : [run, low, high];
    return held.slice(1);
  }
  function drawPlot() {
    const data = [view.now.x, ...plot.data(view)], at = env.at;
    if (shape === (shape = [plot.key, st.run.number, st.run.lines, view.axis, zoom, plot.beneath?.(), unitName()].join())) return u.setData(data);
    u?.destroy();
    u = new uPlot(options(), data, box);
    if (isSmall) {   // its width is final only when all tiles are drawn, and observing anew reports that
      sized.unobserve(box);
      sized.observe(box);
    }
    if (!isSmall && at !== null && at < view.now.n) queueMicrotask(() => point(at));   // a new plot forgets its cursor
  }
  function point(i) {
    u.setCursor({ left: u.valToPos(view.now.x[i], "x"), top: 10 });
    env.pointed(i);
  }
  function say() {
    if (box.hidden || !plot) return;
    // A round ends before its evaluation does, which takes a while for a large model.
    const v = view, pointing = env.at !== null && env.at < v.now.n;
    const i = pointing ? env.at : lastKnown(plot.data(v).findLast(recorded) ?? [], env.cut ?? undefined);
    put(read, i < 0 ? "" : `${translate("Round {round}", { round: v.now.round[i] })}: ${plot.read(v, i)}`);
    summary.classList.toggle("flb-reading", pointing);
    drawLabels(v.now.round[i] ?? 0);
    if (plot.gutter && u) u.redraw(false, false);
  }
  function table() {
    const v = view, from = Math.max(v.now.n - TABLE_ROWS, 0), rows = [];
    for (let i = v.now.n - 1; i >= from; i--) rows.push([String(v.now.round[i]), ...plot.cells(v, i)]);
    const caption = from ? translate("The last {some} of {all} rounds", { some: TABLE_ROWS, all: v.now.n }) : "";
    return { head: [translate("round"), ...plot.head()], rows, caption };
  }
  function draw(chosen, title) {
    plot = chosen;
    view = plot.axis ? viewOf(st, plot.axis, env.everyRun) : env.view;
    drawPlot();
    if (isSmall) return;
    box.ariaLabel = translate("{title}. The left and right arrow keys read the values.", { title });
    say();
  }

  box.addEventListener("keydown", (event) => {
    const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key], n = env.view.now.n;
    if (!by || !n || !u) return;
    event.preventDefault();
    point(Math.min(Math.max((env.at === null ? n - 1 : env.at) + by, 0), n - 1));
  });
  box.addEventListener("blur", () => u?.setCursor({ left: -10, top: -10 }));
  const sized = new ResizeObserver(() => u && box.clientWidth && u.setSize(size()));
  sized.observe(box);
  return { box, draw, say, table, recolour: () => u?.redraw(false, true), destroy: () => { sized.disconnect(); u?.destroy(); } };
}
