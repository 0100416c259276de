// The board: the stage, the run chips, the sentence, three plots and the round slider. uPlot (MIT, see uplot/LICENSE), store.js and
// the other scripts of this folder precede this file in one module.

const WIDE = 736, ROW = 560;   // the pixels needed for anything beside the stage, and for three plots in a row
const standalone = new Set();   // the views outside the lab; the first one shows its errors
const axes = () => ({
  rounds: { unit: translate("round"), entry: translate("by round") }, mb: { unit: "MB", entry: translate("by MB") },
  seconds: { unit: "s", entry: translate("by seconds") }, time: { unit: translate("time"), entry: translate("by virtual time") } });

function cards(st, env, model, criterion) {
  const [metric, losses, parts, gap, clients, bytes, kinds, epsilon, arrows, route] = [convergence, loss, decomposition,
    groupGap, clientSpread, communication, messageKinds, privacyBudget, updates, modelPath].map((plot) => plot(st, env));
  const offered = (...plots) => plots.filter((plot) => plot.offered());
  const waiting = () => (underWay(st) ? translate("Waiting for the first evaluation.")
    : st.run.title ? translate("The run ended before its first evaluation.") : translate("Press Start to train."));
  const headline = (i, label) => (st.say.headlines[i]?.some(Boolean) ? st.say.headlines[i] : [label, "–", waiting(), ""]);
  const views = () => model.get("views").map((view, _, all) => ({ ...view, key: `view:${view.key}`,
    name: all.length > 1 ? view.title : translate("Method") }));
  const roomForPath = () => !env.covered() && !env.narrow && !env.only;
  const isResult = (view) => view.key === `view:${st.run.view}`;
  function middle() {
    const plots = [...offered(parts, gap, clients), ...views().sort((a, b) => isResult(b) - isResult(a))];
    const unshown = plots.filter((plot) => plot.key !== beside()[0]?.key);
    return unshown.length ? unshown : [recorded(env.view.now.loss) ? { ...losses, title: losses.name } : clients];
  }
  // Beside the stage: the round picture, else a panel of the lab, else the view that is the method's result.
  function beside() {
    if (env.inside) return roomForPath() ? [arrows] : [arrows, route];
    return env.covered() || parts.offered() ? [] : views().filter(isResult);
  }
  function hint(plot) {
    if (plot.key === "loss") return "";
    if (st.run.groups.length !== 1 || !st.run.predicts || env.controls().roles === false) return "";   // a lesson's data are given
    if (env.layout === "row") return "";   // there is no room
    return st.hasClasses() ? translate("For the disparity decomposition, choose data with a sensitive attribute, such as Adult.")
      : translate("The disparity decomposition needs classes and a sensitive attribute, as in Adult.");
  }
  function traffic() {
    const { n, up, down } = env.view.now, label = translate("Total");
    if (!n) return [label, "–", st.run.title ? "" : waiting(), st.say.privacy];
    const so = sent(up[n - 1], down[n - 1]);
    return [label, so.sum, translate("{up} upload, {down} download", so), st.say.privacy];
  }
  const at = (values, i) => values[lastKnown(values, i)];
  const gapAt = (i) => (recorded(env.view.now.apart) ? [headline(1, "")[0], gapText(st, at(env.view.now.apart, i))]
    : [translate("worst client"), st.score(at(env.view.now.worst_client, i))]);
  return [
    { key: "beside", plots: beside }, { key: "path", plots: () => (env.inside && roomForPath() ? [route] : []) },
    { key: "convergence", place: 0, title: translate("Convergence"), plots: () => offered(metric, losses),
      headline: () => headline(0, st.run.curves[0].label),
      rewound: (i) => [st.run.curves[0].label, valueOf(st.run.curves[0], at(env.view.now[st.run.curves[0].field], i))] },
    { key: "disparity", place: 1, title: translate("Disparity decomposition"), plots: middle, control: criterion, hint, rewound: gapAt,
      headline: () => headline(1, parts.offered() ? translate("Parity gap") : st.metricName()) },
    { key: "communication", place: 2, title: translate("Communication"), plots: () => offered(bytes, kinds, epsilon),
      headline: traffic, rewound: (i) => [translate("Total"), amount(env.view.now.total[i]),
        known(at(env.view.now.epsilon, i)) ? translate("ε = {epsilon} so far. At the end: {guarantee}",
          { epsilon: significant(at(env.view.now.epsilon, i)), guarantee: st.say.privacy }) : st.say.privacy] }];
}

// What each scope of thresholds would give, with a button that trains with it.
function choicesTable(model, { head, rows, offered }, suggested) {
  const row = ([scope, name, cells]) => {
    const label = translate("Train"), button = tag("button", { type: "button", "aria-label": `${label}: ${name}` }, label);
    button.addEventListener("click", () => model.send({ op: "advice", value: scope }));
    button.hidden = !offered.includes(scope);
    return tag("tr", { "data-scope": scope }, tag("th", { scope: "row" }, scope === suggested ? translate("{name} (suggested)", { name }) : name),
      ...cells.map((cell) => tag("td", {}, cell)), tag("td", {}, button));
  };
  const titles = tag("tr", {}, tag("td"), ...head.map((title) => tag("th", { scope: "col" }, title)), tag("td"));
  return tag("table", {}, tag("thead", {}, titles), tag("tbody", {}, ...rows.map(row)));
}

// The switch between fairness criteria, and the sentence on what the decomposition means with its table.
function makeFairness(model) {
  const name = translate("Fairness criterion"), criterion = tag("select", { class: "flb-criterion", "aria-label": name, title: name });
  const text = tag("span"), caption = tag("small"), table = tag("div");
  const node = tag("div", { class: "flb-advice" }, tag("p", {}, text, caption), table);
  criterion.addEventListener("change", () => model.send({ op: "criterion", value: criterion.value }));
  let shown = "", listed = "", inView = false;
  function draw({ run: { criteria = [], criterion: chosen }, say: { advice = ["", ""], choices } }, rewound, expanded) {
    if (inView !== (inView = expanded)) model.send({ op: "choices", value: expanded });
    if (shown !== (shown = JSON.stringify([criteria, chosen]))) {
      criterion.replaceChildren(...criteria.map(([value, label, gap]) => tag("optgroup", { label }, tag("option", { value }, gap))));
      criterion.value = chosen;
    }
    criterion.hidden = criteria.length < 2;
    put(text, advice[0]);
    put(caption, choices?.caption ?? "");
    if (listed !== (listed = JSON.stringify([choices, advice[1]]))) {
      table.replaceChildren(...(choices ? [choicesTable(model, choices, advice[1])] : []));
    }
    node.hidden = !advice[0];
    node.style.visibility = rewound ? "hidden" : "";   // it is about the last round
  }
  return { criterion, node, draw };
}

function makeFoot(model, env) {
  const round = tag("span", { class: "flb-round" }), text = tag("span", { class: "flb-text" });
  const bar = tag("progress", { max: "1", value: "0", "aria-label": translate("Progress of the run") });
  const status = tag("p", { class: "flb-sr", role: "status" });
  const axis = tag("select", { "aria-label": translate("Horizontal axis"), title: translate("Horizontal axis") },
    ...Object.entries(axes()).map(([value, { entry }]) => tag("option", { value }, entry)));
  axis.addEventListener("change", () => { env.axis = axis.value; env.at = null; env.redraw(); });
  const slider = makeSlider(model, env), buttons = makeButtons(model, env);
  const look = action(translate("Updates"), env.toggleInside,
    { class: "flb-look", title: translate("Show the clients' updates and the path of the model") });
  let said = 0, timer = 0;
  // Screen readers get a summary now and then, not ten a second.
  function announce(summary) {
    clearTimeout(timer);
    const wait = said + SAY_EVERY - Date.now();
    if (wait > 0) { timer = setTimeout(() => announce(summary), wait); return; }
    if (status.textContent !== summary) { put(status, summary); said = Date.now(); }
  }
  function draw({ say, run }, v) {
    const last = v.now.n ? v.now.round[v.now.n - 1] : 0, rounds = run.rounds || say.rounds;
    const at = env.cut === null ? last : env.round;
    slider.draw(at, last, rounds);
    buttons.draw();
    axis.value = env.axis;
    axis.hidden = !env.expanded && env.axis === env.askedAxis;
    look.ariaPressed = String(env.inside);
    const left = known(say.left) && LIVE.includes(say.state) ? translate("about {time} left", { time: span(say.left) }) : "";
    put(round, rounds ? translate("Round {at} of {rounds}", { at, rounds }) : "");
    put(text, run.title || say.text ? say.old || say.text || left : translate("Click a client to inspect it."));
    text.title = text.textContent;
    bar.value = say.done;
    bar.setAttribute("aria-valuetext", round.textContent);
    const headlines = say.headlines.filter(([, value]) => value).map(([label, value, note]) => `${label} ${value}${note ? `, ${note}` : ""}.`);
    announce([`${translate(say.state)}.`, run.title && `${round.textContent}.`, ...headlines, say.privacy].filter(Boolean).join(" "));
  }
  const track = tag("span", { class: "flb-track" }, bar, slider.input);
  return { node: tag("div", { class: "flb-foot" }, tag("div", {}, buttons.node, text, look, axis), tag("div", {}, track, round), status), draw,
    destroy: () => { clearTimeout(timer); slider.destroy(); } };
}

function render({ model, el }) {
  sentences = model.get("sentences") || {};
  const st = makeStore(), root = tag("section", { class: "flb", "aria-label": translate("Live results") });
  const env = { axis: "rounds", askedAxis: "rounds", expanded: "", view: viewOf(st, "rounds"), colours: null, at: null, who: -1,
    only: null, round: null, cut: null, inside: false, covered: () => Boolean(root.closest(".fl-has-side")),   // cut: the row of the slider's round
    controls: () => model.get("controls") ?? {},
    toggleInside: () => { model.set("inside", !env.inside); model.save_changes(); schedule(); },
    group: `flb-sync-${++serial}`, redraw: schedule, help: (plot) => model.get("told")[plot.key] || plot.about };
  const foot = makeFoot(model, env), fairness = makeFairness(model), chips = makeChips(model, st, env), vary = env.vary = makeVary(model, env);
  const staged = new Proxy({}, { get: (_, name) => (vary.isShown ? vary.store : st)[name] }), stage = makeStage(model, staged, env);
  const kinds = cards(st, env, model, fairness.criterion), all = kinds.map((card) => makeCard(card, st, env));
  const [beside, route, ...plots] = all.map((card) => card.node);
  const lost = tag("p", { class: "flb-lost", role: "alert", hidden: "" }), problem = lost.cloneNode(), sentence = makeSentence(model, st, env);
  let frame = 0, draws = 0, pointing = 0, width = Infinity, labWidth = Infinity;

  env.pointed = (i) => {
    env.at = known(i) ? i : null;
    cancelAnimationFrame(pointing);
    const now = `${env.at}/${env.who}`;
    if (now !== env.read) pointing = requestAnimationFrame(() => { env.read = now; all.forEach((card) => card.say()); });
  };
  // At most one drawing a frame, of what is newest: messages in between cost nothing.
  function schedule() {
    if (!frame) frame = requestAnimationFrame(draw);
  }
  // Inside a box of `Lab.view`, the board draws only the views that the box names.
  function readBox() {
    const names = [...root.closest(".fedlab-view")?.classList ?? []].flatMap((name) => name.match(/^fl-view-(.+)/)?.[1] ?? []);
    if (env.only || !names.length) return;
    env.only = new Set(names);
    root.dataset.only = names.join(" ");
    if (!root.closest(".fedlab-lab")) standalone.add(root);
    if (env.only.has("client")) plots[0].parentElement.after(stage.detachClient());
  }
  function arrange() {
    const side = !vary.isShown && !env.only && (env.covered() || kinds[0].plots().length > 0);
    Object.assign(env, { width, narrow: width <= WIDE * zoom });
    env.layout = side || env.narrow ? "row" : "columns";
    if (labWidth <= (side ? WIDE : ROW * zoom)) env.layout = "stack";
    if (vary.isShown) env.layout = env.narrow ? "stack" : "columns";
    // Beside All settings, there may be room for the stage or for the plots, but not for both.
    const crowded = env.narrow && labWidth > WIDE * zoom && Boolean(root.closest(".fedlab-screen.fl-is-open")) && !side;
    if (crowded) env.layout = "columns";
    if (env.only) env.layout = "tiles";
    if (env.expanded) env.layout = "large";
    Object.assign(root.dataset, { vary: vary.isShown, crowded, side, narrow: env.narrow, layout: env.layout, expanded: env.expanded });
  }
  function draw() {
    frame = 0;
    readBox();
    vary.read();
    const asked = env.controls().axis ?? "rounds";   // by a demonstration; the user's choice lasts until that changes
    if (asked !== env.askedAxis) Object.assign(env, { axis: asked, askedAxis: asked, at: null });
    env.view = viewOf(staged, env.axis, model.get("all_runs"));
    const cut = env.round === null ? -1 : env.view.now.round.findLastIndex((round) => round <= env.round);
    const isLab = !env.only || env.only.has("foot");   // a single view does not open the round picture with its lab
    Object.assign(env, { cut: cut < 0 || cut === env.view.now.n - 1 ? null : cut, inside: Boolean(model.get("inside")) && isLab });
    arrange();
    vary.draw(root.firstChild);
    put(problem, ([...standalone].find((each) => each.isConnected) === root && env.controls().problem) || "");
    problem.hidden = !problem.textContent;
    root.dataset.live = Boolean(env.controls().live);
    if (vary.isShown) {
      root.classList.remove("flb-old");
      [stage, ...all].forEach((part) => part.draw());
      return vary.tellMetrics(all.map((card) => card.metric()).filter(Boolean));
    }
    foot.draw(st, env.view);
    chips.draw();
    stage.draw();
    root.classList.toggle("flb-old", Boolean(st.say.old));
    fairness.draw(st, env.cut !== null, env.expanded === "disparity");
    all.forEach((card) => card.draw());
    sentence.draw();
    tellOthers(root, env);
    Object.assign(root.dataset, { state: st.say.state, gaps: st.gaps, seq: st.seq ?? -1, run: st.run.number,
      n: env.view.now.n, others: env.view.others.map(({ n }) => n), draws: ++draws, round: env.round ?? "" });
  }
  function recolour() {
    root.dataset.theme = isDark() ? "dark" : "light";
    env.colours = palette(root);
    zoom = parseFloat(getComputedStyle(root).getPropertyValue("--flb-zoom")) || 1;
    all.forEach((card) => card.recolour());
    schedule();
  }

  root.append(tag("div", { class: "flb-grid" }, stage.node, tag("div", { class: "flb-side" }, beside, route), chips.node,
    sentence.node, tag("div", { class: "flb-plots" }, ...plots)), foot.node, lost, problem, fairness.node);
  el.append(root);
  try { st.snapshot(model.get("snapshot")); } catch { /* an old or cut snapshot: wait for the kernel */ }
  recolour();
  // The table of clients says whose row was clicked.
  const marked = ({ target, detail }) => {
    if (target.closest(".fedlab-lab")?.contains(root)) { env.marked = detail; schedule(); }
  };
  document.addEventListener("fedlab-client", marked);
  const found = ({ op, card }) => {   // by the search
    if (op === "focus" && !env.only) root.querySelector(`[data-card="${card}"] :is(.flb-canvas, .flb-own):not([hidden])`)?.focus();
  };
  const traits = ["change:views", "change:inside", "change:preview", "change:edited", "change:controls", "change:all_runs",
    "change:curves", "change:curve_stage"];
  traits.forEach((name) => model.on(name, schedule));
  model.on("msg:custom", found);
  // JupyterLab renders the output of an off-screen cell outside the page, where the style sheet gives no colours.
  const attached = new ResizeObserver(() => {
    if (!env.colours?.fg) recolour();
    if (!root.clientWidth || root.clientWidth === width) return;
    [width, labWidth] = [root.clientWidth, (root.closest(".fedlab-lab") ?? root).clientWidth];
    schedule();
  });
  attached.observe(root);
  const undo = [
    () => attached.disconnect(),
    listen(model, st, schedule, (gone) => {
      lost.hidden = !gone;
      put(lost, gone ? translate("The kernel does not respond. If it was restarted, run this cell again.") : "");
    }),
    watchTheme(() => requestAnimationFrame(recolour)),   // a frame later the new style sheet is in force
    guardKeys(root), followSavedOutput(model, root), stage.destroy, () => standalone.delete(root),
    () => document.removeEventListener("fedlab-client", marked),
    () => { traits.forEach((name) => model.off(name, schedule)); model.off("msg:custom", found); },
  ];
  // Only now may the element be in the page; the controls around the board need the guard as well.
  const late = requestAnimationFrame(() => {
    const output = root.closest(".jp-OutputArea-output");
    if (output) undo.push(guardKeys(output));
    recolour();
  });
  return () => {
    [frame, late, pointing].forEach(cancelAnimationFrame);
    undo.forEach((f) => f());
    foot.destroy();
    all.forEach((card) => card.destroy());
    root.remove();
  };
}

export default { render };
