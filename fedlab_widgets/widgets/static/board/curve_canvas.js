// Draws one of a card's plots against a varied control. studies/response/plots.py describes what it draws.
// A series is [name, means, standard deviations, doubtful]. Without `labels`, it is a tile's small plot.

// Curves differ in colour, dash pattern and marker.
const MARKERS = ["M4 0A4 4 0 1 1 4 -.01Z", "M-3.6 -3.6H3.6V3.6H-3.6Z", "M0 -5L5 0L0 5L-5 0Z", "M0 -5L5 4H-5Z"];
const curveLook = (k) => ({ ...(k ? lineOf({ style: k - 1 }) : LEAD), width: 2, marker: MARKERS[k] });

// The stretches of consecutive positions for which a test holds, so that no line bridges a gap.
function stretches(items, test) {
  const found = [[]];
  items.forEach((_, i) => (test(i) ? found.at(-1).push(i) : found.push([])));
  return found.filter((each) => each.length);
}

function makeCurveCanvas(place, env, labels) {
  const { vary } = env, isSmall = !labels;
  const box = tag("div", isSmall ? { class: "flb-spark", "aria-hidden": "true", hidden: "" } : { class: "flb-vary-canvas", tabindex: "0",
    role: "group", "aria-roledescription": translate("plot"), "aria-describedby": labels.node.id, hidden: "" });
  const NOTHING = { key: "", title: translated("Main metric", "Disparity", "Communication")[place], series: [], unit: "" };
  let plot = NOTHING, u = null, shape = "";

  const state = () => vary.state, isJoined = () => Boolean(state().scale);
  const isRanking = () => !isJoined() && state().curves.length === 1;
  const inKilobytes = () => plot.unit === "MB" && range()[1] < 1;
  const isSlanted = () => 6.5 * zoom * Math.max(...state().values.map(({ length }) => length)) > (box.clientWidth - 50) / state().values.length;
  const xOf = (i, k) => state().places[i] + (isJoined() || plot.is_stacked ? 0 : 0.22 * (k - (state().curves.length - 1) / 2));
  const end = (mean, deviation, sign) => (plot.log_limits ? mean * (1 + deviation / mean) ** sign : mean + sign * deviation);
  const ends = ([, means, deviations], sign) => means.map((mean, i) => (known(mean) ? end(mean, deviations[i] ?? 0, sign) : null));
  const visibleEnds = (series, sign) => ends(series, sign).map((v) => (known(v) ? Math.min(Math.max(v, u.scales.y.min), u.scales.y.max) : v));
  const floor = (k, i) => plot.series.slice(0, k).reduce((sum, [, means]) => sum + means[i], 0);
  function format(v) {
    if (!known(v)) return "–";
    const formats = { "%": () => percent(v / 100), points: () => plain(v, 1), MB: () => amount(v), bits: () => plain(v, 3) };
    return formats[plot.unit]?.() ?? significant(v);
  }
  function tickText(v) {
    if (plot.log_limits) return powerText(v);
    return plot.unit === "%" ? percentTick(v / 100) : compact(inKilobytes() ? 1e3 * v : v);
  }
  function range() {
    if (plot.log_limits) return plot.log_limits;
    const all = [...plot.series.flatMap((series) => [ends(series, -1), ends(series, 1)]), [plot.constant]];
    if (plot.from_zero) return fromZero(all, 1);
    const [low, high] = padded(all, false);
    return plot.unit === "%" ? [Math.max(low, -2), Math.min(high, 103)] : [low, high];
  }

  function whiskers(g, series, k, colour) {
    const [low, high] = [visibleEnds(series, -1), visibleEnds(series, 1)];
    low.forEach((_, i) => known(series[2][i]) && line(u, g, [xOf(i, k), xOf(i, k)], [low[i], high[i]], colour, 1.3, []));
  }
  function drawCurve(g, series, k) {
    const [, means, deviations, doubtful] = series, look = curveLook(k), colour = env.colours[look.colour];
    const xs = means.map((_, i) => xOf(i, k)), some = (values, at) => at.map((i) => values[i]);
    whiskers(g, series, k, colour);
    for (const at of stretches(means, (i) => isJoined() && known(deviations[i]))) {
      area(u, g, some(xs, at), some(visibleEnds(series, -1), at), some(visibleEnds(series, 1), at), colour, 0.18);
    }
    for (const at of stretches(means, (i) => isJoined() && known(means[i]))) line(u, g, some(xs, at), some(means, at), colour, 2, look.dash ?? []);
    means.forEach((mean, i) => {
      if (!known(mean)) return;
      g.save();
      g.translate(u.valToPos(xs[i], "x", true), u.valToPos(mean, "y", true));
      g.scale(...Array(2).fill(zoom * dpr() * (isSmall ? 0.5 : 1)));
      Object.assign(g, { fillStyle: doubtful[i] ? env.colours.card : colour, strokeStyle: colour, lineWidth: 1.5 });
      g.fill(new Path2D(look.marker));
      g.stroke(new Path2D(look.marker));
      g.restore();
      if (!isRanking() || isSmall || u.bbox.width / means.length < 34 * zoom * dpr()) return;
      const y = u.valToPos(visibleEnds(series, 1)[i], "y", true) - 10 * zoom * dpr();
      words(g, plot.unit ? plain(mean, 1) : format(mean), u.valToPos(xs[i], "x", true), y, env.colours.fg, env.colours.card, "center");
    });
  }
  function drawStack(g) {
    const xs = state().places, half = 0.33 * Math.min(1, ...xs.slice(1).map((x, i) => x - xs[i]));
    plot.series.slice(0, -1).forEach(([name, means, , doubtful], k) => means.forEach((mean, i) => {
      const [low, high] = [floor(k, i), floor(k + 1, i)];
      if (known(mean)) area(u, g, [xs[i] - half, xs[i] + half], [low, low], [high, high], env.colours.hatch[name], doubtful[i] ? 0.3 : 1);
    }));
    whiskers(g, plot.series.at(-1), 0, env.colours.fg);
  }
  const isUnmeasured = (k) => !plot.is_stacked && plot.series[k] && state().finished[k].some(Boolean) && !plot.series[k][1].some(known);
  function drawGaps(g) {
    const { finished, curves, values } = state();
    const lacks = (k, i) => (plot.is_stacked ? k === curves.length - 1 && !known(plot.series[0][1][i]) : !known(plot.series[k]?.[1][i]));
    const gaps = state().gaps.map((words, k) => words.map((word, i) => word || (finished[k][i] && lacks(k, i) && !isUnmeasured(k) ? translate("not measured") : "")));
    values.forEach((_, i) => {
      const missing = curves.map((_, k) => k).filter((k) => gaps[k][i] && (place === 0 || lacks(k, i)));
      missing.forEach((k, n) => {
        const hasPoints = plot.series.some(([, means]) => known(means[i])), shift = 12 * (n + hasPoints) * zoom * dpr();
        const name = curves.length > 1 ? `${curves[k].length > 8 ? `${curves[k].slice(0, 7)}…` : curves[k]}: ` : "";
        g.save();
        g.translate(u.valToPos(state().places[i], "x", true) + (i === values.length - 1 && missing.length > 1 ? -shift : shift), u.bbox.top + u.bbox.height / 2);
        g.rotate(-Math.PI / 2);
        words(g, name + gaps[k][i], 0, 0, env.colours[name ? curveLook(k).colour : "soft"], env.colours.card, "center");
        g.restore();
      });
    });
  }
  function paint(drawn) {
    if (drawn !== u || box.hidden) return;
    inside(u, (g) => {
      const x = state().places[vary.at], { min, max } = u.scales.y;
      line(u, g, [x, x], [min, max], env.colours.soft, 1, []);
      if (known(plot.constant)) level(u, g, plot.constant, env.colours.soft);
      if (plot.is_stacked) drawStack(g);
    });
    u.ctx.save();   // unclipped, since a marker may lie on the plot's edge
    if (!plot.is_stacked) plot.series.forEach((series, k) => drawCurve(u.ctx, series, k));
    if (!isSmall) drawGaps(u.ctx);
    u.ctx.restore();
    labels?.place(u);
  }

  const size = () => (isSmall ? { width: box.clientWidth || 60, height: box.clientHeight || 24 }
    : { width: Math.max(box.clientWidth, NARROWEST), height: Math.max(box.clientHeight, 60) });
  const tickHeight = () => (isSlanted() ? Math.min(16 + 3 * Math.max(...state().values.map(({ length }) => length)), 70) : 19) * zoom;
  function options() {
    const axis = { show: !isSmall, stroke: () => env.colours.soft, grid: { stroke: () => env.colours.grid, width: 1 }, gap: 4, ticks: { show: false },
      font: `${11 * zoom}px system-ui, sans-serif` };
    const tick = (value) => (value.length > 19 && isSlanted() ? `${value.slice(0, 18)}…` : value);
    return { ...size(), legend: { show: false }, cursor: { show: false }, padding: isSmall ? [3, 3, 3, 3] : [14 * zoom, 4, 0, 0], series: [{}, {}], hooks: { draw: [paint] },
      scales: { x: { time: false, range: () => [-0.5, state().places.at(-1) + 0.5] }, y: { range, distr: plot.log_limits ? 3 : 1 } },
      axes: [{ ...axis, grid: { show: false }, size: tickHeight, rotate: () => (isSlanted() ? 28 : 0), splits: () => state().places,
        values: () => state().values.map(tick) },
      { ...axis, size: 44 * zoom, space: 40 * zoom, values: (_, ticks) => ticks.map((v) => (plot.series.length ? tickText(v) : "")),
        ...(plot.log_limits && LOG_TICKS) }] };
  }
  function legend() {
    const i = vary.at;
    const entry = (name, look, value, at, more) => ({ name, look, figure: value === undefined ? "" : format(value), when: "", at, ...more });
    const hasDoubt = (all) => all.some(([, means, , doubtful]) => doubtful.some((is, n) => is && known(means[n]) && (means[n] || !plot.is_stacked)));
    if (plot.is_stacked) {
      const parts = plot.series.slice(0, -1);
      return [...parts.map(([name, means], k) => entry(translate(name), ATOM_LOOKS[name], means[i], floor(k, i) + means[i] / 2,
        { title: atomMeanings()[name] })).reverse(),
      hasDoubt(parts) && entry(translate("could be chance"), { colour: "soft", pattern: "faded" })];
    }
    return [...plot.series.map(([name, means], k) => entry(isRanking() ? state().values[i] : name, curveLook(k), means[i], means[i],
      isUnmeasured(k) && { figure: translate("not measured") })),
      known(plot.constant) && entry(translate("constant"), { colour: "soft", width: 1, dash: [7, 4] }, plot.constant, plot.constant),
      hasDoubt(plot.series) && entry(translate("no better than a constant"), { colour: "soft", width: 0, marker: MARKERS[0], hollow: true })];
  }
  function seedNote() {
    const [fewest, most] = state().trained, n = fewest < most ? `${fewest}–${most}` : most;
    return most > 1 ? translate("mean ± SD over {n} seeds", { n }) : most ? translate("one seed") : "";
  }
  function plots() {
    if (place === undefined) return [];
    const offered = state().cards[place].map((each) => ({ ...each, key: each.metric, name: each.title }));
    return offered.length ? offered : [NOTHING];
  }
  function summary(chosen) {
    plot = chosen;
    const words = [plot.log_limits && translate("log scale"), plot.unit !== "%" && (inKilobytes() ? "kB" : translate(plot.unit)),
      state().text && translate("against {title}", state()), state().scale === "log" && translate("log scale"), seedNote()];
    return ["", "", "", words.filter(Boolean).join(", ")];
  }
  // The last curve, or the total of the parts, at the slider's value.
  function headline() {
    const value = plot.series.at(-1)?.[1][vary.at], unit = known(value) && ["points", "bits"].includes(plot.unit) ? ` ${translate(plot.unit)}` : "";
    return [plot.key && plot.title, format(value) + unit];
  }
  function table() {
    const cell = ([, means, deviations], i) => format(means[i]) + (known(deviations[i]) ? ` ± ${format(deviations[i])}` : "");
    return { head: [state().title, ...plot.series.map(([name]) => (plot.is_stacked ? translate(name) : name))],
      rows: state().values.map((name, i) => [name, ...plot.series.map((series) => cell(series, i))]) };
  }
  function draw(chosen) {
    plot = chosen;
    if (!isSmall) box.ariaLabel = translate("{title}. The arrow keys choose a value, and Enter opens its run.", plot);
    labels?.fill(legend().filter(Boolean));
    const data = [state().places, state().places.map(() => null)];
    if (shape === (shape = [zoom, state().values, plot.log_limits].join())) return u.setData(data), u.setSize(size());
    u?.destroy();
    u = new uPlot(options(), data, box);
  }

  // The value and curve nearest to the pointer, and whether that is on its marker or bar.
  function pointAt({ clientX, clientY }) {
    const frame = u.over.getBoundingClientRect(), [x, y] = [clientX - frame.left, clientY - frame.top];
    const nearest = (distances) => distances.lastIndexOf(Math.min(...distances));
    const i = nearest(state().places.map((at) => Math.abs(u.valToPos(at, "x") - x)));
    if (plot.is_stacked) return { i, k: state().curves.length - 1, isHit: y > u.valToPos(plot.series.at(-1)[1][i], "y") && y < frame.height };
    const distances = plot.series.map(([, means], k) => (
      known(means[i]) ? Math.hypot(u.valToPos(xOf(i, k), "x") - x, u.valToPos(means[i], "y") - y) : Infinity));
    return { i, k: nearest(distances), isHit: Math.min(...distances) < 12 * zoom };
  }
  box.addEventListener("click", (event) => {
    const { i, k, isHit } = pointAt(event);
    vary.choose(i);
    if (isHit) vary.open(k);
  });
  box.addEventListener("pointermove", (event) => {
    const { isHit } = pointAt(event);
    box.style.cursor = isHit ? "pointer" : "";
    box.title = isHit ? translate("Click to show this run.") : "";
  });
  box.addEventListener("keydown", (event) => {
    const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (by) vary.choose(vary.at + by);
    else if (event.key === "Enter") vary.open(state().curves.length - 1);
    else return;
    event.preventDefault();
  });
  const sized = new ResizeObserver(() => box.clientWidth && env.redraw());
  sized.observe(box);
  return { box, plots, summary, headline, draw, table, destroy: () => { sized.disconnect(); u?.destroy(); } };
}
