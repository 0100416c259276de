// The run chips above the plots and the buttons beneath the stage. lab/board_controls.py carries out what they send.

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
  function baselineMenu({ baselines, baseline, busy }) {
    const menu = tag("select", { "aria-label": translate("Baseline"), "data-key": "baseline", title: translate("Start trains this baseline first.") },
      new Option(baseline ? translate("No baseline") : `+ ${translate("Baseline")}`, ""),
      ...baselines.map(([label, value]) => new Option(`+ ${label}`, value)));
    menu.addEventListener("change", () => model.send({ op: "baseline", value: menu.value }));
    return Object.assign(menu, { value: baseline, disabled: busy });
  }
  // The runs that have no chip, or no room for it.
  const earlierMenu = tag("select", { class: "flb-earlier", "aria-label": translate("Earlier runs"), "data-key": "earlier" });
  earlierMenu.addEventListener("change", () => {
    const [op, place] = earlierMenu.value.split(" ");
    earlierMenu.value = "";
    model.send({ op, run: +place, value: true });
  });
  function listEarlier(runs) {
    const group = (label, op, some) => tag("optgroup", { label }, ...some.map(({ name, place }) => new Option(name, `${op} ${place}`)));
    earlierMenu.replaceChildren(new Option(translate("{n} more", { n: runs.length }), ""),
      group(translate("Compare with"), "pin", runs.filter(({ otherData }) => !otherData)), group(translate("Show"), "select", runs));
    earlierMenu.hidden = !runs.length;
  }
  // The chips keep to one line: the oldest move into the menu, apart from the selected run and its reference.
  function fit({ runs, earlier }) {
    const listed = earlier.map(([place, name, otherData]) => ({ place, name, otherData }));
    node.dataset.tight = false;
    listEarlier(listed);
    for (const run of runs.filter(({ selected, isReference }) => !selected && !isReference)) {
      if (node.scrollWidth <= node.clientWidth) break;
      node.querySelector(`[data-place="${run.place}"]`).hidden = true;
      listed.push(run);
      listEarlier(listed.sort((a, b) => a.place - b.place));
    }
    node.dataset.tight = node.scrollWidth > node.clientWidth;
  }
  const curvesButton = (title) => action(`↔ ${title}`, () => model.send({ op: "curves", action: "show" }),
    { class: "flb-all", title: translate("Back to the curves"), "data-key": "curves" });
  let fitted = "";
  const fill = redrawn(node, (state) => [...(state.axis && !state.busy ? [curvesButton(state.axis)] : []), earlierMenu,
    ...state.runs.map((run) => chip(run, state)),
    ...(state.runs.filter((run) => !run.otherData).length > 2 ? [allButton(state)] : []), ...(state.baselines.length ? [baselineMenu(state)] : [])]);
  function draw() {
    const { baselines = [], baseline, busy, buttons, pinned, earlier = [] } = env.controls(), everyRun = Boolean(model.get("all_runs"));
    const runs = [st.run, ...st.others].filter((run) => run.title).sort((a, b) => a.place - b.place).map((run) => (
      { name: run.name, place: run.place, style: run.style, selected: run === st.run, isReference: run === env.view.rival?.run,
        otherData: run.about !== st.run.about }));
    const state = { runs, earlier, baselines, baseline, busy, pinned, everyRun, inLab: Boolean(buttons), axis: model.get("curves")?.title,
      room: [env.width, env.layout] };
    if (node.querySelector("input:focus")) return;
    fill(state);
    if (fitted !== (fitted = JSON.stringify(state))) fit(state);
  }
  return { node, draw };
}
