// The run chips above the plots and the buttons beneath the stage. lab/board_controls.py carries out what they send.

const ICONS = { play: "M4 2l10 6-10 6z", pause: "M4 3h2v10H4zM10 3h2v10h-2z", stop: "M4 4h8v8H4z", "step-forward": "M3 3l7 5-7 5zM13 3v10",
  "code-fork": "M2 12h12M5 12l5-8M10 4h4", shown: "M1 8q7-9 14 0q-7 9-14 0M6.5 8a1.5 1.5 0 103 0a1.5 1.5 0 10-3 0",
  hidden: "M1 8q7-9 14 0q-7 9-14 0M3 14L13 2" };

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
  function chip(run, { busy, inLab, runs }) {
    const { name, place, selected, hidden, otherData } = run, send = (op, value) => model.send({ op, run: place, value });
    const small = (op, content, label, value) => action(content, () => send(op, value),
      { class: "flb-small-button", title: label, "aria-label": label, "data-key": `${op} ${place}` });
    const title = [name, otherData && translate("Not drawn, because it used other data."),
      selected ? inLab && translate("Click to rename.") : !busy && translate("Click to show this run.")];
    const button = action(name, () => (selected ? inLab && rename(button, run) : send("select")),
      { class: "flb-name", title: title.filter(Boolean).join("\n"), "aria-current": String(selected), "data-key": `name ${place}` });
    button.addEventListener("keydown", ({ key }) => key === "F2" && inLab && rename(button, run));
    const parts = [swatch(selected ? LEAD : lineOf(run)), button];
    if (selected ? !busy && runs.some((other) => !other.selected && !other.hidden) : !otherData) {
      parts.push(small("hide", icon(hidden ? "hidden" : "shown"), hidden ? translate("Show {name}", run) : translate("Hide {name}", run), !hidden));
    }
    if (inLab && !(selected && busy)) parts.push(small("remove", "×", translate("Remove {name}", run)));
    return tag("span", { class: "flb-chip", "data-drawn": String(!hidden && !otherData) }, ...parts);
  }
  function baselineMenu({ baselines, baseline, busy }) {
    const menu = tag("select", { "aria-label": translate("Baseline"), "data-key": "baseline", title: translate("Start trains this baseline first.") },
      new Option(baseline ? translate("No baseline") : `+ ${translate("Baseline")}`, ""),
      ...baselines.map(([label, value]) => new Option(`+ ${label}`, value)));
    menu.addEventListener("change", () => model.send({ op: "baseline", value: menu.value }));
    return Object.assign(menu, { value: baseline, disabled: busy });
  }
  const fill = redrawn(node, (state) => [...state.runs.map((run) => chip(run, state)), ...(state.baselines.length ? [baselineMenu(state)] : [])]);
  function draw() {
    const { baselines = [], baseline, busy, buttons } = env.controls();
    const runs = [st.run, ...st.others].filter((run) => run.title).sort((a, b) => a.place - b.place).map((run) => (
      { name: run.name, place: run.place, style: run.style, hidden: run.hidden, selected: run === st.run, otherData: run.about !== st.run.about }));
    if (!node.querySelector("input:focus")) fill({ runs, baselines, baseline, busy, inLab: Boolean(buttons) });
  }
  return { node, draw };
}
