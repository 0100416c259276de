// The buttons above the stage, and the names of the two runs with their menus. lab/board_controls.py carries out what they send.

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

// In a lab the kernel lists the runs. A shared page has them all in its store.
function makeRunMenus(model, st, env) {
  const node = tag("div", { class: "flb-runs", role: "group", "aria-label": translate("Runs") });
  const entry = (text, ...message) => [JSON.stringify(message), text];
  function rename(menu, { name, place }) {
    const input = tag("input", { value: name, maxlength: "40", "aria-label": translate("Name of the run") });
    input.addEventListener("keydown", (event) => {
      if (event.key === "Escape") input.value = name;
      else if (event.key !== "Enter") return;
      event.preventDefault();
      event.stopPropagation();
      input.blur();
      menu.focus();
    });
    input.addEventListener("blur", () => {
      if (input.value !== name) model.send({ op: "rename", run: place, value: input.value });
      input.hidden = true;
      menu.hidden = false;
      setTimeout(() => input.remove());
    }, { once: true });
    menu.after(input);
    input.select();
    input.focus();
    menu.hidden = true;
  }
  // A menu shows its title. Its entries act, and leave that in place.
  function menuOf(kind, label, title, groups) {
    const menu = tag("select", { class: kind, "aria-label": label, title, "data-key": kind }, new Option(title, ""),
      ...groups.map(([name, entries]) => optionGroup(name, entries.filter(Boolean))));
    menu.disabled = menu.length < 2;
    menu.addEventListener("change", () => {
      const [op, run, value] = JSON.parse(menu.value);
      menu.value = "";
      if (op === "rename") return rename(menu, st.run);
      if (op !== "all") return model.send({ op, run, value, action: "show" });
      model.set("all_runs", value);
      model.save_changes();
    });
    return menu;
  }
  function ownMenu({ own, reference, earlier, figures, baselines, baseline, busy, inLab }) {
    const isShown = (label) => [own?.name, reference?.name].includes(label);
    const planned = baselines.find(([label, key]) => key === baseline && !isShown(label));
    const unnamed = earlier.length + figures.length ? translate("Other runs") : `+ ${translate("Baseline")}`;
    const menu = menuOf("flb-name", translate("Selected run"), [own?.name, planned && `+ ${planned[0]}`].filter(Boolean).join(" ") || unnamed, [
      [translate("This run"), own && inLab ? [entry(translate("Rename"), "rename"), !busy && entry(translate("Remove"), "remove", own.place)] : []],
      [translate("Show"), busy ? [] : [...earlier.map(([place, name]) => entry(name, "select", place)),
        ...figures.map((name, place) => entry(`↔ ${name}`, "curves", null, place))]],
      [translate("Train a baseline first"), busy ? [] : [...baselines.map(([label, key]) => entry(label, "baseline", null, key)),
        baseline && entry(translate("No baseline"), "baseline", null, "")]]]);
    menu.addEventListener("keydown", ({ key }) => {
      if (own && inLab && key === "F2") rename(menu, own);
      if (own && inLab && key === "Delete") model.send({ op: "remove", run: own.place });
    });
    return own || !menu.disabled ? [tag("span", { class: "flb-run" }, own ? swatch(LEAD) : "", menu)] : [];
  }
  function referenceMenu({ own, reference, earlier, pinned, everyRun, canRepeat }) {
    const comparable = earlier.filter(([, , otherData]) => !otherData), isPinned = known(pinned) && pinned === reference?.place;
    if (!own || !reference && !comparable.length) return [];
    const title = (reference?.name ?? translate("Nothing")) + (isPinned ? ` (${translate("pinned")})` : "");
    return [tag("span", {}, translate("against")), tag("span", { class: "flb-run" }, swatch(REFERENCE), menuOf("flb-earlier", translate("Reference"), title, [
      [translate("Compare with"), [...comparable.map(([place, name]) => entry(name, "pin", place, true)),
        isPinned && entry(translate("the most similar run"), "pin", pinned, false),
        comparable.length > 1 && entry(everyRun ? translate("one run only") : translate("all recent runs"), "all", null, !everyRun)]],
      [translate("Seeds"), [canRepeat && entry(translate("Repeat with more seeds"), "repeat")]]]))];
  }
  const fill = redrawn(node, (state) => [...ownMenu(state), ...referenceMenu(state)]);
  function draw() {
    const stored = st.others.filter((run) => run.title).map((run) => [run.place, run.name, run.about !== st.run.about]);
    const { baselines = [], baseline, busy, buttons, pinned, earlier = stored, figures = [], can_repeat: canRepeat } = env.controls();
    const [own, reference] = [st.run, env.view.rival?.run].map((run) => (run?.title ? { name: run.name, place: run.place } : null));
    if (node.querySelector("input:focus")) return;
    fill({ own, reference, earlier, figures, baselines, baseline, busy, pinned, everyRun: env.everyRun, canRepeat, inLab: Boolean(buttons) });
  }
  return { node, draw };
}
