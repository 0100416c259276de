// The board: the buttons and the stage at the left; the runs, the sentence, the tiles and one large picture at the right.
// uPlot (MIT, see uplot/LICENSE), store.js and the other scripts of this folder precede this file in one module.

const CARD_OF = { rates: "disparity", clients: "disparity", bought: "communication" };   // by the plot that leads
const standalone = new Set();   // the views outside the lab; the first one shows its errors
const axes = () => ({
  rounds: { unit: translate("round"), entry: translate("by round") }, mb: { unit: "MB", entry: translate("by MB") },
  seconds: { unit: "s", entry: translate("by seconds") }, time: { unit: translate("time"), entry: translate("by virtual time") } });

function cards(st, env, model, fairness) {
  const [metric, losses, rates, parts, gap, advice, clients, bought, bytes, kinds, epsilon, arrows, route] = [convergence, loss, groupRates, decomposition,
    groupGap, thresholdAdvice, clientSpread, metricByBytes, communication, messageKinds, privacyBudget, updates, modelPath].map((plot) => plot(st, env, model));
  const offered = (...plots) => plots.filter((plot) => plot.offered());
  const waiting = () => (underWay(st) ? translate("Waiting for the first evaluation.")
    : st.run.title ? translate("The run ended before its first evaluation.") : translate("Press Start to train."));
  const headline = (i, label) => (st.say.headlines[i]?.some(Boolean) ? st.say.headlines[i] : [label, "–", "", waiting()]);
  const views = () => model.get("views").map((view) => ({ ...view, key: `view:${view.key}`, name: view.title }));
  const isResult = (view) => view.key === `view:${st.run.view}`;
  // A run's own picture is a panel of the lab, which lies over an empty card, or else the view that is the method's result.
  function own() {
    if (model.get("side")) return [{ key: "side", title: model.get("side"), about: "", html: "" }];
    return parts.offered() || env.only ? [] : views().filter(isResult);
  }
  function middle() {
    const plots = [...offered(rates, parts, gap, clients, advice), ...views().sort((a, b) => isResult(b) - isResult(a))];
    const unshown = plots.filter((plot) => plot.key !== own()[0]?.key);
    return unshown.length ? unshown : [recorded(env.view.now.loss) ? { ...losses, title: losses.name } : clients];
  }
  function hint(plot) {
    const late = [st.run, env.view.rival?.run].filter((run) => run?.acts_at_end);
    if (plot === parts || plot === gap) return late.map((run) => translate("In “{name}”, the mitigation acts only after the last round.", run)).join(" ");
    if (plot !== clients || st.run.groups.length !== 1 || !st.run.predicts || env.controls().roles === false) return "";   // a lesson's data are given
    return st.hasClasses() ? translate("For the disparity decomposition, choose data with a sensitive attribute, such as Adult.")
      : translate("The disparity decomposition needs classes and a sensitive attribute, as in Adult.");
  }
  function traffic() {
    const { n, up, down } = env.view.now, label = translate("Total");
    if (!n) return [label, "–", "", st.run.title ? "" : waiting()];
    const so = sent(up[n - 1], down[n - 1]);
    return [label, so.sum, translate("{up} upload, {down} download", so), [st.say.upload, env.only && st.say.privacy].filter(Boolean).join(" ")];
  }
  const at = (values, i) => values[lastKnown(values, i)], lead = () => st.run.curves[0];
  const metricAt = (run, i) => valueOf(lead(), at(run[lead().field], i));
  const spreadAt = (run, i) => {
    const [low, high] = extent([[at(run.worst_client, i), at(run.best_client, i)]]);
    return low > high ? "–" : translate("{low} to {high}", { low: st.score(low), high: st.score(high) });
  };
  const gapAt = (run, i) => (recorded(env.view.now.apart) ? gapText(st, at(run.apart, i)) : spreadAt(run, i));
  function spent() {
    const [value, terms] = st.say.spent ?? ["", st.say.privacy];
    const soFar = env.cut === null ? null : at(env.view.now.epsilon, env.cut);
    return [terms, known(soFar) ? `ε = ${significant(soFar)}` : value, "", st.say.privacy];
  }
  return [
    { key: "updates", plots: () => (env.inside ? [arrows, route] : []) },
    { key: "privacy", title: translate("Privacy spent"), plots: () => offered(epsilon), tile: spent, headline: spent,
      rewound: (i) => ["", "", known(at(env.view.now.epsilon, i)) ? translate("ε = {epsilon} so far. At the end: {guarantee}",
        { epsilon: significant(at(env.view.now.epsilon, i)), guarantee: st.say.privacy }) : st.say.privacy] },
    { key: "convergence", place: 0, title: translate("Convergence"), plots: () => offered(metric, losses),
      headline: () => headline(0, lead().label), rewound: (i) => [lead().label, metricAt(env.view.now, i)],
      was: (run, i) => (st.sharedCurve(run.run) === lead() ? metricAt(run, i) : "") },
    { key: "disparity", place: 1, title: translate("Disparity"), plots: middle, control: fairness.criterion, advice: fairness.node, hint,
      headline: () => headline(1, parts.offered() ? translate("Parity gap") : st.metricName()),
      rewound: (i) => [headline(1, "")[0], gapAt(env.view.now, i)], was: gapAt },
    { key: "communication", place: 2, title: translate("Communication"), plots: () => offered(bought, bytes, kinds, ...(env.only ? [epsilon] : [])),
      headline: traffic, rewound: (i) => [translate("Total"), amount(env.view.now.total[i])], was: (run, i) => amount(run.total[i]) },
    { key: "own", plots: own }];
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
  function draw({ run: { criteria = [], criterion: chosen }, say: { advice = ["", ""], choices } }, rewound, isShown) {
    if (inView !== (inView = isShown)) model.send({ op: "choices", value: isShown });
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
    node.hidden = !advice[0] || !isShown || rewound;   // it is about the last round
  }
  return { criterion, node, draw };
}

function makeFoot(model, env) {
  const round = tag("span", { class: "flb-round" }), text = tag("span", { class: "flb-text" });
  const bar = tag("progress", { max: "1", value: "0", "aria-label": translate("Progress of the run") });
  const status = tag("p", { class: "flb-sr", role: "status" });
  const slider = makeSlider(model, env), buttons = makeButtons(model, env);
  let said = 0, timer = 0;
  // Screen readers get a summary now and then, not ten a second.
  function announce(summary) {
    clearTimeout(timer);
    const wait = said + SAY_EVERY - Date.now();
    if (wait > 0) { timer = setTimeout(() => announce(summary), wait); return; }
    if (status.textContent !== summary) { put(status, summary); said = Date.now(); }
  }
  function draw({ say, run }, v, headlines) {
    const last = v.now.n ? v.now.round[v.now.n - 1] : 0, rounds = run.rounds || say.rounds;
    const at = env.cut === null ? last : env.round;
    slider.draw(at, last, rounds);
    buttons.draw();
    const left = known(say.left) && LIVE.includes(say.state) ? translate("about {time} left", { time: span(say.left) }) : "";
    put(round, rounds ? translate("Round {at} of {rounds}", { at, rounds }) : "");
    put(text, run.title || say.text ? say.old || say.text || left : "");
    text.title = text.textContent;
    bar.value = say.done;
    bar.setAttribute("aria-valuetext", round.textContent);
    const results = headlines.filter(([, value]) => value).map(([label, value, note]) => `${label} ${value}${note ? `, ${note}` : ""}.`);
    announce([`${translate(say.state)}.`, run.title && `${round.textContent}.`, ...results, env.cut === null && say.privacy].filter(Boolean).join(" "));
  }
  const track = tag("span", { class: "flb-track" }, bar, slider.input);
  return { node: tag("div", { class: "flb-foot" }, tag("div", {}, buttons.node, text), tag("div", {}, round, track), status), draw,
    destroy: () => { clearTimeout(timer); slider.destroy(); } };
}

function render({ model, el }) {
  sentences = model.get("sentences") || {};
  const st = makeStore(), root = tag("section", { class: "flb", "aria-label": translate("Live results") });
  const env = { axis: "rounds", askedAxis: "rounds", view: viewOf(st, "rounds"), colours: null, at: null, who: -1, lead: "",
    only: null, round: null, cut: null, inside: false,   // cut: the row of the slider's round
    controls: () => model.get("controls") ?? {},
    toggleInside: () => { model.set("inside", !env.inside); model.save_changes(); schedule(); },
    group: `flb-sync-${++serial}`, redraw: schedule, help: (plot) => model.get("told")[plot.key] || plot.about };
  const foot = makeFoot(model, env), fairness = makeFairness(model), runs = makeRunMenus(model, st, env), vary = env.vary = makeVary(model, env);
  const staged = new Proxy({}, { get: (_, name) => (vary.isShown ? vary.store : st)[name] }), stage = makeStage(model, staged, env);
  const kinds = cards(st, env, model, fairness), all = kinds.map((card) => makeCard(card, st, env)), [inside, ...pictures] = all;
  const tiles = pictures.map((picture, i) => makeTile(kinds[i + 1], picture, st, env));
  const tabs = makeTabs(tiles, leading, () => { stage.uncover(); (env.inside ? env.toggleInside : schedule)(); });
  const large = tag("div", { class: "flb-plots" }, ...all.map((card) => card.node));
  const look = action(translate("Updates"), env.toggleInside,
    { class: "flb-look", title: translate("Show the clients' updates and the path of the model") });
  const lost = tag("p", { class: "flb-lost", role: "alert", hidden: "" }), problem = lost.cloneNode(), sentence = makeSentence(model, st, env);
  let frame = 0, draws = 0, pointing = 0, askedLead = "";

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
    if (env.only.has("client")) large.after(stage.detachClient());
  }
  // The card of a run's own picture, or of the comparison's leading metric. The former one stays open
  // while the slider moves, and until the first round of a new run has been compared.
  function leading() {
    if (vary.isShown) return "convergence";
    const isAwaited = underWay(st) && st.run.against;
    if (env.cut === null) env.lead = findingsOf(st, env)?.plot ?? (isAwaited ? env.lead : "");
    return (all.at(-1).chosen() && "own") || CARD_OF[env.lead];
  }
  // In a box of `Lab.view`, the named cards stand side by side. In the lab, the tiles choose one, unless the
  // stage's switch shows the updates.
  function drawCards() {
    const open = env.only ? "" : tabs.draw(pictures.filter((card) => card.chosen()).map((card) => card.key), vary.isShown || !env.inside);
    inside.draw(true);
    pictures.forEach((card) => card.draw(env.only ? env.only.has(card.key) : card.key === open));
    look.ariaPressed = String(env.inside);
    Object.assign(root.dataset, { open, vary: vary.isShown, private: !env.only && !tiles[0].node.hidden });
  }
  // A panel of the lab is a widget of its own, which lab.css lays over the large picture.
  function tellPlace() {
    const screen = root.closest(".fedlab-screen");
    if (!screen || !model.get("side")) return;
    const box = large.getBoundingClientRect(), around = screen.getBoundingClientRect();
    const place = { left: box.left - around.left, top: box.top - around.top, width: box.width, height: box.height };
    for (const [name, pixels] of Object.entries(place)) screen.style.setProperty(`--fl-picture-${name}`, `${pixels}px`);
  }
  function draw() {
    frame = 0;
    readBox();
    vary.read();
    const asked = env.controls().axis ?? "rounds";   // by a demonstration; the user's choice lasts until that changes
    if (asked !== env.askedAxis) Object.assign(env, { axis: asked, askedAxis: asked, at: null });
    if (askedLead !== (askedLead = env.controls().metric) && askedLead) tabs.pick("");   // a demonstration has begun
    env.everyRun = Boolean(model.get("all_runs"));
    env.view = viewOf(staged, env.axis, env.everyRun);
    const cut = env.round === null ? -1 : env.view.now.round.findLastIndex((round) => round <= env.round);
    const isLab = !env.only || env.only.has("foot");   // a single view does not open the round picture with its lab
    Object.assign(env, { cut: cut < 0 || cut === env.view.now.n - 1 ? null : cut, inside: Boolean(model.get("inside")) && isLab });
    vary.draw(root.firstChild);
    put(problem, ([...standalone].find((each) => each.isConnected) === root && env.controls().problem) || "");
    problem.hidden = !problem.textContent;
    root.dataset.live = Boolean(env.controls().live);
    if (vary.isShown) {
      root.classList.remove("flb-old");
      stage.draw();
      drawCards();
      return vary.tellMetrics(pictures.map((card) => card.chosen()?.metric).filter(Boolean));
    }
    const judged = kinds.filter(({ place }) => place < 2);
    foot.draw(st, env.view, st.say.headlines.length ? judged.map((card) => headlineOf(card, {}, env)) : []);
    runs.draw();
    stage.draw();
    root.classList.toggle("flb-old", Boolean(st.say.old));
    drawCards();
    const disparity = pictures.find(({ key }) => key === "disparity");
    fairness.draw(st, env.cut !== null, !disparity.node.hidden && disparity.chosen().key === "advice");
    sentence.draw();
    tellOthers(root, env);
    Object.assign(root.dataset, { state: st.say.state, gaps: st.gaps, seq: st.seq ?? -1, run: st.run.number,
      n: env.view.now.n, others: env.view.others.map(({ n }) => n), draws: ++draws, round: env.round ?? "" });
  }
  function recolour() {
    root.dataset.theme = isDark() ? "dark" : "light";
    env.colours = palette(root);
    zoom = parseFloat(getComputedStyle(root).getPropertyValue("--flb-zoom")) || 1;
    [...all, ...tiles].forEach((each) => each.recolour());
    schedule();
  }

  root.append(tag("div", { class: "flb-grid" }, foot.node, runs.node, sentence.node, look, stage.node, tabs.node, large), lost, problem);
  el.append(root);
  try { st.snapshot(model.get("snapshot")); } catch { /* an old or cut snapshot: wait for the kernel */ }
  recolour();
  // The table of clients says whose row was clicked.
  const marked = ({ target, detail }) => {
    if (target.closest(".fedlab-lab")?.contains(root)) { env.marked = detail; schedule(); }
  };
  document.addEventListener("fedlab-client", marked);
  const found = ({ op, card }) => {   // by the search
    if (op !== "focus" || env.only) return;
    tabs.pick(card);
    root.querySelector(`[data-tile="${card}"]`).focus();
  };
  const traits = ["change:views", "change:inside", "change:preview", "change:edited", "change:controls", "change:all_runs",
    "change:curves", "change:curve_stage", "change:side", "change:rates"];
  traits.forEach((name) => model.on(name, schedule));
  model.on("msg:custom", found);
  // JupyterLab renders the output of an off-screen cell outside the page, where the style sheet gives no colours.
  const attached = new ResizeObserver(() => {
    if (!env.colours?.fg) recolour();
    tellPlace();
  });
  const placed = () => requestAnimationFrame(tellPlace);
  model.on("change:side", placed);
  [root, large].forEach((node) => attached.observe(node));
  const undo = [
    () => { attached.disconnect(); model.off("change:side", placed); },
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
    attached.observe(root.closest(".fedlab-screen") ?? root);   // All settings may open above the board
    recolour();
  });
  return () => {
    [frame, late, pointing].forEach(cancelAnimationFrame);
    undo.forEach((f) => f());
    foot.destroy();
    [...all, ...tiles].forEach((each) => each.destroy());
    root.remove();
  };
}

export default { render };
