// The runs above the plots and the buttons beneath the stage. lab/board_controls.py carries out what they send.

const ICONS = { play: "M4 2l10 6-10 6z", pause: "M4 3h2v10H4zM10 3h2v10h-2z", stop: "M4 4h8v8H4z", "step-forward": "M3 3l7 5-7 5zM13 3v10",
  "code-fork": "M2 12h12M5 12l5-8M10 4h4" };

function icon(name) {
  const box = tag("span");
  box.innerHTML = `<svg class="flb-icon" viewBox="0 0 16 16" aria-hidden="true"><path d="${ICONS[name]}"/></svg>`;
  return box.firstChild;
}

function makeButtons(model, env) {
  const node = tag("div", { class: "flb-buttons" });
  const draw = redrawn(node, (buttons) => buttons.map(([value, label, title, shape]) => {
    // Pause takes the place of Start, so the second half of a double click must not press it.
    const press = ({ detail }) => (detail < 2 || value === "step") && model.send({ op: "press", value });
    const button = action(label, press, { title, "data-key": value });
    button.prepend(icon(shape));
    return button;
  }));
  return { node, draw: () => draw(env.controls().buttons ?? []) };
}

function makeChips(model, st, env) {
  const node = tag("div", { class: "flb-runs", role: "group", "aria-label": translate("Runs") });
  function rename(button, { name, place }) {
    const input = tag("input", { value: name, maxlength: "40", "aria-label": translate("Name of the run") });
    input.addEventListener("keydown", (event) => {
      if (event.key === "Escape") input.value = name;
      else if (event.key !== "Enter") return;
      event.preventDefault();
      event.stopPropagation();
      input.blur();
      button.focus();
    });
    input.addEventListener("blur", () => {
      if (input.value !== name) model.send({ op: "rename", run: place, value: input.value });
      input.hidden = true;
      button.hidden = false;
      setTimeout(() => input.remove());
    }, { once: true });
    button.after(input);
    input.select();
    input.focus();
    button.hidden = true;
  }
  function chip(run, { busy, inLab, pinned }) {
    const { name, place, selected, isReference, otherData } = run, send = (op, value) => model.send({ op, run: place, value });
    const small = (op, content, label, value, more) => action(content, () => send(op, value),
      { class: `flb-${op}`, title: label, "aria-label": label, "data-key": `${op} ${place}`, ...more });
    const title = [otherData && translate("Not drawn, because it used other data."),
      selected ? inLab && translate("Click to rename.") : !busy && translate("Click to show this run.")];
    const button = action(name, () => (selected ? inLab && rename(button, run) : send("select")),
      { class: "flb-name", title: title.filter(Boolean).join("\n"), "aria-current": String(selected), "data-key": `name ${place}` });
    button.addEventListener("keydown", ({ key }) => {
      if (inLab && key === "F2") rename(button, run);
      if (inLab && key === "Delete") send("remove");
    });
    const parts = [swatch(selected ? leadOf(run) : lineOf(run)), button];
    if (!selected && !otherData) {
      const label = place === pinned ? translate("Unpin {name}", run) : translate("Compare with {name}", run);
      parts.push(small("pin", place === pinned ? translate("pinned") : translate("vs"), label, place !== pinned, { "aria-pressed": String(isReference) }));
    } else if (inLab && !(selected && busy)) parts.push(small("remove", "×", translate("Remove {name}", run)));
    return tag("span", { class: "flb-chip", "data-other-data": String(otherData), "data-place": place }, ...parts);
  }
  function allButton({ everyRun }) {
    const toggle = () => { model.set("all_runs", !everyRun); model.save_changes(); };
    return action(translate("Show all"), toggle, { class: "flb-all", "aria-pressed": String(everyRun), "data-key": "all" });
  }
  // In a lab, one menu holds everything but the selected run, so the row stays the same however many there are.
  function historyMenu({ runs, earlier, figures, baselines, baseline, busy, pinned, everyRun, canRepeat }) {
    const reference = runs.find(({ isReference }) => isReference), planned = baselines.find(([, key]) => key === baseline);
    const comparable = earlier.filter(([, , otherData]) => !otherData), entry = (label, ...message) => new Option(label, JSON.stringify(message));
    const group = (label, entries) => (entries.length ? tag("optgroup", { label }, ...entries) : "");
    const title = [reference && `${translate("vs")} ${everyRun ? translate("all recent runs") : reference.name}`, planned && `+ ${planned[0]}`];
    const menu = tag("select", { class: "flb-earlier", "aria-label": translate("Other runs"), "data-key": "earlier" },
      new Option(title.filter(Boolean).join(" ") || (earlier.length + figures.length ? translate("Other runs") : `+ ${translate("Baseline")}`), ""),
      canRepeat ? entry(translate("Repeat with more seeds"), "repeat") : "",
      group(translate("Compare with"), [...comparable.map(([place, name]) => entry(name, "pin", place, true)),
        ...(pinned ? [entry(translate("the most similar run"), "pin", pinned, false)] : []),
        ...(comparable.length > 1 ? [entry(everyRun ? translate("one run only") : translate("all recent runs"), "all")] : [])]),
      group(translate("Show"), busy ? [] : [...earlier.map(([place, name]) => entry(name, "select", place)),
        ...figures.map((name, place) => entry(`↔ ${name}`, "curves", null, place))]),
      group(translate("Train a baseline first"), busy ? [] : [...baselines.map(([label, key]) => entry(label, "baseline", null, key)),
        ...(baseline ? [entry(translate("No baseline"), "baseline", null, "")] : [])]));
    menu.addEventListener("change", () => {
      const [op, run, value] = JSON.parse(menu.value);
      menu.value = "";
      if (op !== "all") return model.send({ op, run, value, action: "show" });
      model.set("all_runs", !everyRun);
      model.save_changes();
    });
    return menu.length > 1 || reference ? tag("span", { class: "flb-chip flb-history" }, reference ? swatch(lineOf(reference)) : "", menu) : "";
  }
  const fill = redrawn(node, (state) => (state.inLab ? [...state.runs.filter(({ selected }) => selected).map((run) => chip(run, state)), historyMenu(state)]
    : [...state.runs.map((run) => chip(run, state)), ...(state.runs.filter((run) => !run.otherData).length > 2 ? [allButton(state)] : [])]));
  function draw() {
    const { baselines = [], baseline, busy, buttons, pinned, earlier = [], figures = [], can_repeat: canRepeat } = env.controls();
    const everyRun = Boolean(model.get("all_runs"));
    const runs = [st.run, ...st.others].filter((run) => run.title).sort((a, b) => a.place - b.place).map((run) => (
      { name: run.name, place: run.place, style: run.style, selected: run === st.run, isReference: run === env.view.rival?.run,
        otherData: run.about !== st.run.about }));
    if (!node.querySelector("input:focus")) fill({ runs, earlier, figures, baselines, baseline, busy, pinned, everyRun, canRepeat, inLab: Boolean(buttons) });
  }
  return { node, draw };
}
