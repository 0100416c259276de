// The board while a control is its horizontal axis: the curves' chips, the values, the sentence and the slider.
// lab/curve_page.py has the state, and lab/board_controls.py carries out what is sent.

function makeVary(model, env) {
  const send = (action, more) => model.send({ op: "curves", action, ...more });
  const vary = { state: {}, at: 0, isShown: false, hasPicked: false, store: makeStore(), choose, open };   // the store feeds the stage
  const chips = tag("div", { role: "group", "aria-label": translate("Curves") }), buttons = tag("div", { class: "flb-buttons" });
  const values = tag("input", { type: "text", spellcheck: "false" }), seeds = tag("input", { type: "number", min: "1" });
  const valuesLabel = tag("label", { class: "flb-vary-values" }, translate("Values"), values);
  const bar = tag("div", { class: "flb-vary-bar" }, chips, valuesLabel, tag("label", {}, translate("Seeds"), seeds));
  const text = tag("p", { class: "flb-vary-text" }), hint = tag("p", { class: "flb-hint" }), status = tag("span", { class: "flb-vary-status" });
  const slider = tag("input", { type: "range", min: "0" }), position = tag("span", { class: "flb-vary-at" });
  const close = action(translate("Back to rounds"), () => send("close"));
  const foot = tag("div", { class: "flb-foot flb-vary-foot" }, tag("div", {}, buttons, status, close), tag("div", {}, position, slider));
  const parts = [bar, tag("div", { class: "flb-vary-sentence" }, text, hint)];
  let awaited = null, metrics = "";   // awaited: the value that the kernel has yet to confirm

  function choose(i) {
    vary.at = Math.max(Math.min(i, vary.state.values.length - 1), 0);
    awaited = vary.state.values[vary.at];
    send("at", { value: awaited });
    env.redraw();
  }
  function open(curve) {
    send("open", { curve, value: vary.state.values[vary.at] });
  }
  // Show code draws the metrics that the user has picked.
  vary.tellMetrics = (value) => {
    if (vary.hasPicked && metrics !== (metrics = [vary.state.title, value].join())) send("metrics", { value });
  };
  slider.addEventListener("input", () => choose(+slider.value));
  values.addEventListener("change", () => send("values", { value: values.value }));
  seeds.addEventListener("change", () => send("seeds", { value: seeds.value }));

  const drawChips = redrawn(chips, (names) => names.map((name, curve) => {
    const label = translate("Remove {name}", { name });
    const remove = action("×", () => send("remove", { curve }), { class: "flb-remove", title: label, "aria-label": label, "data-key": `remove ${curve}` });
    return tag("span", { class: "flb-chip" }, swatch(curveLook(curve)),
      action(name, () => open(curve), { title: translate("Click to show this run."), "data-key": `open ${curve}` }), names.length > 1 ? remove : "");
  }));
  const drawButtons = redrawn(buttons, ([start, busy]) => [start && ["start", start, "play"], busy && ["stop", translate("Stop"), "stop"]]
    .filter(Boolean).map(([name, label, shape]) => {
      const button = action(label, ({ detail }) => detail < 2 && send(name), { "data-key": name });
      button.prepend(icon(shape));
      return button;
    }));
  const drawText = redrawn(text, ({ heading, against, clauses, notes }) => [tag("b", {}, heading), ` ${against} `,
    ...clauses.flatMap(([, words, isFinding, good], n) => [isFinding ? tag("b", { "data-good": good }, words) : words, n + 1 < clauses.length ? "; " : ". "]),
    notes.join(" ")]);
  function advice({ waiting, busy, curves, text: hasControl, start, brought }) {
    if (waiting) return translate("Press Start to train, or first choose fewer values or seeds.");
    return brought || (hasControl && !busy && !start && curves.length === 1 ? translate("Click a point, or change a setting for a second curve.") : "");
  }

  vary.read = () => {
    const stage = model.get("curve_stage") ?? {}, state = model.get("curves") ?? {};
    vary.isShown = Boolean(state.shown && state.cards);
    if (!vary.isShown) return;
    vary.state = state;
    if (awaited === state.at || !state.values.includes(awaited)) awaited = null;
    vary.at = state.values.indexOf(awaited ?? state.at);
    Object.assign(vary.store, { scene: stage.scene ?? [], run: { ...EMPTY, ...stage.run } });
  };
  // Its parts are in the page only while it is shown. The focus stays on the board, or the next key would go to the notebook.
  vary.draw = (grid) => {
    if (vary.isShown !== grid.contains(bar)) {
      if (grid.parentElement.contains(document.activeElement)) grid.querySelector(".flb-scene").focus({ preventScroll: true });
      if (vary.isShown) { grid.prepend(foot, ...parts); } else [...parts, foot].forEach((part) => part.remove());
    }
    if (!vary.isShown) return;
    const { state } = vary;
    drawChips(state.curves);
    drawButtons([state.start, state.busy]);
    drawText(state.sentence);
    put(hint, advice(state));
    put(status, state.status);
    put(position, state.labels[vary.at]);
    Object.assign(foot.dataset, { busy: state.busy, waiting: state.waiting });
    valuesLabel.style.visibility = state.text ? "" : "hidden";
    const typed = { values: state.text, seeds: state.seeds, ...state.typed };
    for (const [input, value] of [[values, typed.values], [seeds, typed.seeds]]) if (input !== document.activeElement) input.value = value;
    Object.assign(slider, { max: state.values.length - 1, value: vary.at, ariaLabel: state.title, ariaValueText: state.values[vary.at] });
  };
  return vary;
}
