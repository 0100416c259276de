// A saved page: names or menus for recorded runs, and a stand-in for the kernel that replays their messages to the board.
// The board's module precedes this file.

const fromBase64 = (text) => Uint8Array.from(atob(text), (c) => c.charCodeAt(0));

// What the board needs of a widget's model. answer(request) is called with what it sends.
function standInModel(traits, answer) {
  const handlers = new Map(), of = (name) => handlers.get(name) ?? [];
  const emit = (name, ...args) => of(name).forEach((handler) => handler(...args));
  return {
    emit,
    get: (name) => traits[name],
    set(name, value) { if (traits[name] !== value) { traits[name] = value; emit(`change:${name}`); } },
    save_changes() {},
    on: (name, handler) => handlers.set(name, [...of(name), handler]),
    off: (name, handler) => handlers.set(name, of(name).filter((other) => other !== handler)),
    send: (request) => queueMicrotask(() => answer(request)),
  };
}

// A menu or a slider. choose(option) is called with the reader's choice.
function makeMenu({ label, options, is_slider: isSlider }, id, choose) {
  const said = tag("b"), input = isSlider ? tag("input", { id, type: "range", min: 0, max: options.length - 1 })
    : tag("select", { id }, ...options.map((text, value) => new Option(text, value)));
  input.addEventListener("input", () => choose(Number(input.value)));
  function show(option) {
    input.value = option;
    if (isSlider) input.ariaValueText = said.textContent = options[option];
  }
  return { node: tag("div", {}, tag("span", {}, tag("label", { for: id }, label), " ", said), input), show };
}

function showSavedPage(main, { traits, menus, runs, messages, notes, names, styles, selected, reference, hidesCounts }) {
  sentences = traits.sentences;
  traits.inside ||= location.hash === "#updates";
  const everyRun = runs.map((_, i) => i), option = (menu, run) => menu.options[menu.chosen[run]];
  const differing = (a, b) => menus.filter((menu) => menu.chosen[a] !== menu.chosen[b]);
  // Of the runs with this option, the one that differs from `from` in the fewest menus.
  const nearest = (from, menu, value) => everyRun.filter((i) => menu.chosen[i] === value)
    .reduce((best, i) => (differing(i, from).length < differing(best, from).length ? i : best));
  const nameOf = (run, some) => some.filter((menu) => some[0].key !== "run" || ["run", "seed"].includes(menu.key))
    .map((menu) => (menu.key === "run" ? option(menu, run) : `${menu.label}: ${option(menu, run)}`)).join(", ");
  const compares = menus.length > 0 && menus[0].key !== "seed";   // else the page opens with one run
  let shown = reference ?? (compares ? nearest(0, menus[0], 1) : selected), criterion = "parity";

  // With menus, the second run follows the other menus, or is one fixed run.
  const rivals = [], against = tag("select", { id: "against" }, new Option(translate("Nothing"), ""));
  const offer = (label, entries) => against.append(tag("optgroup", { label },
    ...entries.map(([text, find]) => new Option(text, rivals.push(find) - 1))));
  for (const menu of menus) {
    offer(menu.label, menu.options.map((_, value) => [nameOf(menu.chosen.indexOf(value), [menu]), () => nearest(shown, menu, value)]));
  }
  if (menus.length > 1 && menus[0].key !== "run") offer(translate("Run"), everyRun.map((i) => [nameOf(i, menus), () => i]));
  against.value = compares ? "0" : "";
  const narrow = matchMedia("(width < 600px)");
  [against, narrow].forEach((source) => source.addEventListener("change", () => replay()));
  const whyNot = (rival) => {
    if (rival === undefined) return "";
    if (rival === shown) return translate("No comparison: this is the run to compare with.");
    if (runs[rival].data !== runs[shown].data) return translate("No comparison: the run to compare with used other data.");
    return runs[rival].rounds ? "" : translate("No comparison: the run to compare with did not finish a round.");
  };

  const chosenRival = () => (reference === null ? rivals[against.value]?.()
    : [reference].find((run) => run !== shown && runs[run].data === runs[shown].data));

  const inputs = menus.map((menu, i) => makeMenu(menu, `menu-${i}`, (value) => {
    const before = shown;
    shown = nearest(shown, menu, value);
    const also = differing(shown, before).filter((other) => other !== menu && other.key !== "run");
    replay(also.length && menu.key !== "run"
      ? translate("No run has that combination. Also changed: {settings}.", { settings: nameOf(shown, also) }) : "");
  }));

  function recording(run, most) {
    const { criteria } = runs[run];
    return (criteria[criterion] ?? criteria.parity).slice(0, most).map((i) => JSON.parse(messages[i]))
      .map(([message, buffers]) => [message, buffers.map(fromBase64)]);
  }
  // Puts other runs' rows, without their columns of single clients, into a "full" message.
  function addOthers([full, buffers], others) {
    const varying = names.length || !others.length ? menus : differing(others[0], shown), width = 4 * full.columns.length;
    const chip = (run) => ({ name: names[run] ?? (nameOf(run, varying) || full.run.name), place: run,
      style: styles[run] ?? +(run !== shown), about: runs[run].data, relation: runs[shown].relations?.[run] ?? {},
      against: others.includes(pinned()) ? pinned() : runs[shown].against });
    const rows = [], pinned = () => traits.controls.pinned;
    full.others = others.map((run) => {
      const [[other, [bytes]]] = recording(run, 1), step = width + 4 * other.run.lines, n = other.run.criterion === full.run.criterion ? other.n : 0;
      for (let i = 0; i < n; i++) rows.push(bytes.subarray(i * step, i * step + width));
      return { ...other.run, ...chip(run), n, headlines: n ? other.say.headlines : [] };
    });
    buffers[1] = new Uint8Array((full.ghosts = rows.length) * width);
    rows.forEach((row, i) => buffers[1].set(row, i * width));
    Object.assign(full.run, chip(shown));
    full.findings = others.flatMap((run) => (runs[shown].findings[run] ?? []).map((found) => ({ ...found, against: run })));
  }
  function replay(changed = "") {
    const all = recording(shown), rival = chosenRival(), absent = whyNot(rival);
    addOthers(all[0], everyRun.filter((run) => (names.length ? run !== shown : run === rival && !absent)));
    if (!runs[shown].rounds) {   // else the round picture would ask for Start
      all.push([{ op: "rounds", run: all[0][0].run.number, rounds: [], missing: translate("The run ended before its first evaluation.") }]);
    }
    const { number, criterion: shownCriterion } = all[0][0].run;
    const rates = runs[shown].rates.filter((each) => each.criterion === shownCriterion && each.narrow === narrow.matches);
    model.set("rates", rates.map((each) => ({ ...each, run: number })));
    all.forEach((message) => model.emit("msg:custom", ...message));
    inputs.forEach((input, i) => input.show(menus[i].chosen[shown]));
    const run = runs[shown], unfinished = run.status === "failed" ? translate("This run failed; rounds completed: {rounds}.", run)
      : translate("This run is unfinished; rounds completed: {rounds}.", run);
    const unjudged = rival !== undefined && !absent && run.rounds && !run.findings[rival]
      && translate("This page has too many runs to hold a verdict on every pair. For these two, use fl.difference.");
    put(status, [changed, run.status === "finished" ? "" : unfinished, absent, unjudged].filter(Boolean).join(" "));
    put(settings, run.settings);
    main.dataset.shown = shown;
  }
  const model = standInModel(traits, ({ op, run, value }) => {
    if (op === "criterion") criterion = value;
    if (op === "select") shown = run;
    if (op === "pin") model.set("controls", { ...traits.controls, pinned: value ? run : null });
    replay();
  });

  const status = tag("p", { class: "flp-status", role: "status" }), settings = tag("p", { class: "flp-settings" }), el = tag("div");
  const controls = tag("div", { class: "flp-menus" }, ...inputs.map((input) => input.node));
  if (reference === null) controls.append(tag("div", {}, tag("label", { for: against.id }, translate("Compare with")), against));
  main.append(...(menus.length ? [controls] : []), status, el, tag("footer", {}, settings, ...notes.map((note) => tag("p", {}, note)),
    tag("p", { class: "flp-holds" }, ...translated(
      "This file holds settings; metrics and byte counts by round; the names of groups, labels, parties' columns and clients that are not persons; each client's role and metrics; and norms and projections of clients' updates, where recorded.",
      hidesCounts ? "It holds no counts of training samples." : "It also holds each client's sample counts by label and group.",
      "Unless stated otherwise, its metrics are exact.",
      "Differential privacy does not cover these metrics, counts and projections.",
      "It holds no samples, model weights, reconstructions or generated output, and makes no network requests.",
      "Saved with FedLab Widgets.").map((sentence) => `${sentence} `))));
  render({ model, el });
  return { model, el };
}

const packed = new Blob([fromBase64(document.getElementById("data").textContent)]);
const content = await new Response(packed.stream().pipeThrough(new DecompressionStream("gzip"))).json();
const savedPage = showSavedPage(document.querySelector("main"), content);
document.getElementById("needs").remove();
