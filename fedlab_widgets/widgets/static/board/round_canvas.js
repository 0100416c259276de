// Draws one of a card's plots over the rounds of a run. `read` and `summary` say the values under the pointer.

function makeRoundCanvas(card, st, env, { labels, read, summary, expanded }) {
  const box = tag("div", { class: "flb-canvas", tabindex: "0", role: "group", "aria-roledescription": translate("plot"),
    "aria-describedby": read.id });
  let plot = null, u = null, shape = "";

  const size = () => ({ width: Math.max(box.clientWidth, NARROWEST), height: Math.max(box.clientHeight, 60) });
  function options() {
    const axis = { stroke: () => env.colours.soft, grid: { stroke: () => env.colours.grid, width: 1 }, gap: 2,
      ticks: { show: false }, font: `${11 * zoom}px system-ui, sans-serif` };
    return {
      ...size(), legend: { show: false }, padding: [7 * zoom, (expanded() && plot.gutter || 8) * zoom, 0, 0],
      cursor: { drag: { x: false, y: false }, sync: { key: env.group }, points: { size: 6 } },
      scales: { x: { time: false, range: () => axisRange(st, env.view) },
        y: { distr: logRange() ? 3 : 1, range: () => logRange() || steady(plot.range(otherLines())) } },
      axes: [{ ...axis, size: (withTicks() ? 17 : 6) * zoom, space: 36 * zoom, gap: 4,
        values: (_, ticks) => ticks.map((t) => (!withTicks() || env.axis === "rounds" && (t % 1 || t < 2) ? "" : axisMb(t))) },
      { ...axis, size: 40 * zoom, gap: 4, space: 24 * zoom, ...(logRange() && LOG_TICKS),
        values: (_, ticks) => ticks.map(logRange() ? powerText : plot.ticks ?? compact) }],
      series: [{}, ...plot.series().map((s) => ({ spanGaps: true, points: { show: (at, i) => s.width > 0 && alone(at.data[i]) },
        ...s, width: zoom * s.width }))],
      bands: plot.bands?.(),
      hooks: { drawAxes: [units, (at) => plot.under?.(at)], draw: [(at) => plot.over?.(at), drawOthers, (at) => overTime(at, st, env, expanded() || card.key === "convergence"), unit, placeLabels],
        setCursor: [(at) => {
          const who = plot.pointed?.(at) ?? env.who;
          if (who !== env.who) { env.who = who; at.redraw(false, false); }
          env.pointed(at.cursor.left < 0 ? null : at.cursor.idx);
        }] },
    };
  }
  // Stacked plots share the last one's axis.
  const withTicks = () => env.layout !== "columns" || card.key === "communication";
  const others = () => env.view.others.map((of) => ({ of, ys: plot.other(of) ?? [], name: plot.otherName?.(of.run) ?? of.run.name,
    ...lineOf(of.run) })).filter(({ ys }) => recorded(ys));
  const otherLines = () => others().map(({ ys }) => ys);
  const logRange = () => plot.logRange?.(otherLines());
  const drawOthers = (at) => inside(at, (g) => others().forEach(({ of, ys, colour, width, dash }) => {
    if (plot.bands) line(at, g, of.x, ys, env.colours.card, width + 2, []);   // keeps it clear of the areas
    line(at, g, of.x, ys, env.colours[colour], width, dash);
  }));
  // Each label has its value in the round that is read, and stays where its line ends or meets the slider.
  // Another run's value from another round names that round.
  function drawLabels(round) {
    const { now } = env.view, end = env.cut === null ? Infinity : env.round, entries = plot.legend(env.view).filter(Boolean);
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
  const units = ({ ctx, bbox }) => withTicks() && words(ctx, axes()[env.axis].unit, 0, bbox.top + bbox.height + 9 * zoom * dpr(),
    env.colours.soft, env.colours.card);
  const unitName = () => (logRange() ? translate("log scale") : plot.unit);
  const unit = ({ ctx, bbox }) => unitName() && words(ctx, unitName(), bbox.left + 3 * dpr(), bbox.top, env.colours.soft, env.colours.card);
  // During a run the scale only grows: a constant value must not seem to move.
  let held = ["", Infinity, -Infinity];
  function steady([low, high]) {
    const run = `${st.run.number}/${plot.key}/${recorded(plot.data(env.view).at(-1))}`;
    held = held[0] === run && LIVE.includes(st.say.state) ? [run, Math.min(held[1], low), Math.max(held[2], high)] : [run, low, high];
    return held.slice(1);
  }
  function drawPlot() {
    const data = [env.view.now.x, ...plot.data(env.view)], at = env.at;
    if (shape === (shape = [plot.key, st.run.number, st.run.lines, env.axis, zoom, withTicks(), expanded(), unitName()].join())) return u.setData(data);
    u?.destroy();
    u = new uPlot(options(), data, box);
    if (at !== null && at < env.view.now.n) queueMicrotask(() => point(at));   // a new plot forgets its cursor
  }
  function point(i) {
    u.setCursor({ left: u.valToPos(env.view.now.x[i], "x"), top: 10 });
    env.pointed(i);
  }
  function say() {
    if (box.hidden || !plot) return;
    // A round ends before its evaluation does, which takes a while for a large model.
    const v = env.view, pointing = env.at !== null && env.at < v.now.n;
    const i = pointing ? env.at : lastKnown(plot.data(v).findLast(recorded) ?? [], env.cut ?? undefined);
    put(read, i < 0 ? "" : `${translate("Round {round}", { round: v.now.round[i] })}: ${plot.read(v, i)}`);
    summary.classList.toggle("flb-reading", pointing);
    drawLabels(v.now.round[i] ?? 0);
    if (plot.gutter && expanded() && u) u.redraw(false, false);
  }
  function table() {
    const v = env.view, from = Math.max(v.now.n - TABLE_ROWS, 0), rows = [];
    for (let i = v.now.n - 1; i >= from; i--) rows.push([String(v.now.round[i]), ...plot.cells(v, i)]);
    const caption = from ? translate("The last {some} of {all} rounds", { some: TABLE_ROWS, all: v.now.n }) : "";
    return { head: [translate("round"), ...plot.head()], rows, caption };
  }
  function draw(chosen, title) {
    plot = chosen;
    box.ariaLabel = translate("{title}. The left and right arrow keys read the values.", { title });
    drawPlot();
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
