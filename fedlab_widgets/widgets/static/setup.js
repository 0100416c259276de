// The first screen's settings: native controls, a chip for each other value, and what a choice did or conflicts with.
// The kernel owns every value. A message carries an ID, and `state.answered` is the last one that it has handled.

const set = (node, name, value) => { if (node[name] !== value) node[name] = value; };

const MOST_CHIPS = 2;
const MORE = " more";   // no entry's value begins with a space
const STYLED = CSS.supports("appearance", "base-select");   // then the style sheet draws an entry's line

// The menu opens with its featured entries. Choosing "More…" reveals the rest until the menu loses the focus.
function makeMenu(key, id, model, send) {
  const select = tag("select", { id });
  let shape = "", control, whole = false;
  // The kernel checks a few entries per visit, so ask again while the user is here and visible ones are left.
  const visit = () => {
    const left = model.get("unmarked")[key], featured = model.get("featured")[key] || [];
    const wanted = !left || left.some((value) => whole || featured.includes(value));
    if (wanted && !select.disabled && select.matches(":focus-within, :hover")) send({ op: "visit", key });
  };
  select.addEventListener("change", () => {
    if (select.value !== MORE) return send({ op: "set", key, value: select.value });
    select.value = control.value;
    setTimeout(() => {   // a styled list closes, and returns the focus, only after this event
      whole = true;
      draw(control, true);
      visit();
      try { select.showPicker(); } catch { /* the list opens with the next click */ }
    });
  });
  select.addEventListener("focusout", ({ relatedTarget }) => {   // a styled menu gives the focus to its entries
    if (whole && !select.contains(relatedTarget)) { whole = false; draw(control, false); }
  });
  select.addEventListener("focus", visit);
  select.addEventListener("pointerenter", visit);
  function draw(now, settled) {
    control = now;
    const listed = model.get("menus")[key] || [], notes = model.get("notes")[key] || {}, lines = model.get("lines")?.[key];
    const entries = listed.some(([value]) => value === control.value) ? listed : [[control.value, control.text, ""], ...listed];
    if (shape !== JSON.stringify(entries)) {   // rebuilding would close an open list
      shape = JSON.stringify(entries);
      select.replaceChildren();
      for (const [value, , group] of entries) {
        if (group && select.lastChild?.label !== group) select.append(tag("optgroup", { label: group }));
        (group ? select.lastChild : select).append(tag("option", { value }));
      }
      select.append(tag("option", { value: MORE }, translate("More…")));
      settled = true;
    }
    if (settled) set(select, "value", control.value);
    entries.forEach(([value, text], i) => {
      const name = value === control.value && !control.waits ? control.text : text;
      const option = select.options[i], line = lines?.[value], isOther = value !== select.value;
      const noted = notes[value] && isOther ? `${name} (${notes[value]})` : name;
      set(option, "textContent", line && isOther && !STYLED ? `${noted} – ${line}` : noted);
      if (line && option.dataset.line !== line) option.dataset.line = option.ariaDescription = line;
    });
    const featured = model.get("featured")[key];
    entries.forEach(([value], i) => {
      set(select.options[i], "hidden", !(whole || !featured || featured.includes(value) || value === select.value));
    });
    for (const group of select.querySelectorAll("optgroup")) set(group, "hidden", !group.querySelector(":not([hidden])"));
    set(select.lastChild, "hidden", entries.every((_, i) => !select.options[i].hidden));
    select.title = [select.selectedOptions[0]?.textContent, lines?.[select.value]].filter(Boolean).join("\n");
  }
  return { nodes: [select], inputs: [select], draw, visit };
}

function makeNumber(key, id, model, send) {
  const input = tag("input", { id, type: "number", step: "any" }), unit = tag("span", { class: "fls-unit" });
  let typing = false;
  input.addEventListener("input", () => { typing = true; });
  input.addEventListener("blur", () => { typing = false; });
  input.addEventListener("change", () => { typing = false; send({ op: "set", key, value: input.value }); });
  function draw(control, settled) {
    if (settled && !typing) set(input, "value", String(control.value ?? ""));
    input.placeholder = control.text;
    put(unit, control.unit);
  }
  return { nodes: [tag("span", { class: "fls-number" }, input, unit)], inputs: [input], draw };
}

// While it is dragged, only one value is on its way to the kernel at a time: the newest.
// In a live lab that value is trained, so the run of the value before is replaced.
function makeSlider(key, id, model, send) {
  const number = makeNumber(key, id, model, send), range = tag("input", { type: "range", min: 0, step: 1 });
  let stops = [], unsent = null, idle = true;
  const flush = () => { send({ op: "set", key, value: unsent }); unsent = null; idle = false; };
  range.addEventListener("input", () => {
    number.inputs[0].value = unsent = stops[range.value];
    if (idle) flush();
  });
  function draw(control, settled) {
    idle = settled;
    if (idle && unsent !== null) return flush();
    stops = control.stops;
    number.draw(control, settled);
    range.ariaLabel = translate("{name}, slider", { name: control.label });
    range.ariaValueText = String(control.value ?? "");
    range.max = Math.max(stops.length - 1, 1);
    const far = stops.map((stop) => Math.abs(stop - control.value));
    if (settled) range.value = Math.max(far.indexOf(Math.min(...far)), 0);
  }
  return { nodes: [range, ...number.nodes], inputs: [range, ...number.inputs], draw };
}

// More lies over the board, so it closes when the user turns to that. With All settings, with code and in a lesson, it has room.
function closeMore(model, node) {
  const lab = node.closest(".fedlab-lab");
  if (!model.get("expanded") || model.get("state").lesson || !lab || lab.querySelector(".fedlab-screen.fl-is-open, .fedlab-tools pre")) return;
  if (document.activeElement?.closest(".fls-fields + .fls-fields, .fedlab-tools")) lab.querySelector(".fls-more").focus({ preventScroll: true });
  model.set("expanded", false);
  model.save_changes();
}

function followMore(model, root, row) {
  const ended = new AbortController(), how = { capture: true, signal: ended.signal }, lab = () => root.closest(".fedlab-lab");
  const leave = ({ target }) => lab()?.contains(target.closest(".fedlab-screen")) && closeMore(model, root);
  document.addEventListener("click", leave, how);
  document.addEventListener("focusin", leave, how);
  document.addEventListener("keydown", ({ key, target }) => {
    const isTaken = target.closest(".fl-search, option, .fl-word[aria-expanded=true], .fl-examples");   // these close first
    if (key === "Escape" && lab()?.contains(target) && !isTaken) closeMore(model, root);
  }, how);
  const placed = new ResizeObserver(() => lab()?.style.setProperty("--fl-more-end", `${root.offsetParent?.offsetTop + row.offsetTop + row.offsetHeight}px`));
  if (row) [root, row].forEach((node) => placed.observe(node));
  return () => { ended.abort(); placed.disconnect(); };
}

function makeField(key, kind, model, send) {
  const id = `fls-${Math.random().toString(36).slice(2)}`;
  const made = { menu: makeMenu, number: makeNumber, slider: makeSlider }[kind](key, id, model, send);
  const name = tag("span", { class: "fls-label" });
  let help = "";
  const word = makeWord(name, () => help), label = name.appendChild(tag("label", { for: id }));   // More shows the word
  const vary = action("↔", () => { send({ op: "vary", key }); closeMore(model, vary); }, { class: "fls-vary" });
  const node = tag("div", { class: `fls-field fls-${kind}-field`, "data-key": key }, name, tag("div", {}, ...made.nodes), vary);
  function draw(control, settled, locked) {
    help = control.help || model.get("help")[key];
    put(word, control.label);
    put(label, control.label);
    label.title = help.split("\n")[0];
    const varied = model.get("varied"), lacksPrivacy = !model.get("state").controls.privatise.value;
    const isAxis = key === (varied === "epsilon" && lacksPrivacy ? "privatise" : varied);   // ε then turns it on
    vary.ariaLabel = translate("Vary {name}", { name: control.label });
    vary.title = translate("Plot the results against {name}", { name: key === "privatise" ? "ε" : control.label });
    Object.assign(vary, { hidden: !model.get("axes")?.includes(key), disabled: locked, ariaPressed: String(isAxis) });
    node.dataset.varied = isAxis ? translate("varied") : "";
    node.dataset.struck = !isAxis && Boolean(model.get("struck")?.includes(key));
    node.dataset.unused = !isAxis && control.value === null && ["–", "∞"].includes(control.text) && key !== "clients";
    word.title = word.ariaLabel = made.inputs.at(-1).ariaLabel = control.label;
    made.draw(control, settled);
    for (const input of made.inputs) {
      set(input, "disabled", locked || isAxis || key === varied || !control.path);
      input.ariaInvalid = control.waits ? "true" : null;
    }
  }
  return { node, kind, draw, visit: made.visit, focus: () => made.inputs.at(-1).focus() };
}

function render({ model, el }) {
  sentences = model.get("sentences") || {};
  const page = Math.random().toString(36).slice(2);
  let sentCount = 0, awaited = "", heard = "", shownAlert = "";
  const send = (message) => {
    if (message.op !== "visit") {
      message.id = awaited = `${page}-${++sentCount}`;
      root.ariaBusy = "true";
    }
    model.send(message);
  };
  const fields = {}, rows = model.get("cells").map(() => tag("div", { class: "fls-fields" }));
  const more = action(translate("More"), () => { model.set("expanded", !model.get("expanded")); model.save_changes(); }, { class: "fls-more" });
  rows[0]?.append(more);
  // A lesson's controls follow its choices. Those that stay are not moved, so they keep the focus.
  function arrange({ controls }) {
    const cells = model.get("cells").map((keys) => keys.filter((key) => controls[key]));
    for (const key of Object.keys(fields).filter((each) => !cells.flat().includes(each) || fields[each].kind !== controls[each].kind)) {
      fields[key].node.remove();
      delete fields[key];
    }
    cells.forEach((keys, r) => keys.forEach((key, i) => {
      fields[key] ??= makeField(key, controls[key].kind, model, send);
      if (rows[r].children[i] !== fields[key].node) rows[r].insertBefore(fields[key].node, rows[r].children[i] ?? null);
    }));
  }
  const chips = tag("div", { class: "fls-chips", role: "group", "aria-label": translate("Other settings") });
  function chip([key, name, removable], locked) {
    const button = (op, content, title) => action(content, () => send({ op, key }),
      { title, "aria-label": title, "data-key": `${op} ${key}`, disabled: locked ? "" : null });
    return tag("span", { class: "fls-chip" }, button("edit", name, translate("Change {name}", { name })),
      removable ? button("reset", "×", translate("Remove {name}", { name })) : "");
  }
  // Many chips, such as a demonstration's, fold into one.
  let isUnfolded = false;
  const drawChips = redrawn(chips, ([all, locked, isOpen]) => {
    if (all.length <= MOST_CHIPS) return all.map((each) => chip(each, locked));
    const fold = action(translate("{n} other settings", { n: all.length }), () => { isUnfolded = !isOpen; draw(); },
      { "data-key": "fold", "aria-expanded": String(isOpen), title: all.map(([, name]) => name).join("\n") });
    return [tag("span", { class: "fls-chip" }, fold), ...(isOpen ? all.map((each) => chip(each, locked)) : [])];
  });
  const alert = tag("div", { class: "fls-conflict", role: "alert" }), line = tag("div", { class: "fls-line" });
  const status = tag("span", { role: "status" }), summary = tag("span"), actions = tag("span");
  const offer = tag("button", { type: "button", class: "fls-action fls-offer" });
  offer.addEventListener("click", () => send({ op: "act", label: offer.textContent }));
  const restore = action(translate("Reset"), () => { send({ op: "restore" }); more.focus(); },
    { class: "fls-action", title: translate("Restore the initial settings; saved runs are kept") });
  line.append(chips, tag("p", {}, status, actions, summary), offer, restore);
  const root = tag("section", { class: "fls", "aria-label": translate("Main settings") }, ...rows, line, alert);
  el.append(root);

  function buttons(labels, after) {
    return labels.map((label, index) => {
      const button = tag("button", { type: "button", class: "fls-action" }, label);
      button.addEventListener("click", () => { send({ op: "act", index, label }); after?.focus(); });
      return button;
    });
  }
  function drawNotice({ notice, summary: partition, about }) {
    const conflict = notice.kind === "conflict";
    const isVaried = Boolean(model.get("varied"));   // then these would describe only one of the values
    put(summary, notice.text || isVaried ? "" : about || partition);
    summary.parentElement.dataset.brief = !about;
    put(offer, notice.offer || "");
    offer.hidden = !notice.offer || isVaried;
    root.dataset.notice = notice.kind;
    if (shownAlert === JSON.stringify(notice)) return;
    shownAlert = JSON.stringify(notice);
    put(status, conflict ? "" : notice.text);
    actions.replaceChildren(...(conflict ? [] : buttons(notice.actions)));
    alert.replaceChildren();
    if (!conflict) return;
    const text = tag("p", {}, notice.text), why = tag("span", {}, translate("Why?"));
    if (notice.reason !== notice.text) { makeWord(why, () => notice.reason); text.append(" ", why); }
    alert.append(text, tag("div", {}, ...buttons(notice.actions, fields[notice.key])));
  }
  function draw() {
    const state = model.get("state");
    const toAnotherPage = state.answered !== heard && !state.answered.startsWith(page);
    if (state.answered === awaited || toAnotherPage) awaited = "";
    heard = state.answered;
    arrange(state);
    restore.hidden = !state.edited || state.locked;
    more.hidden = state.more === false;
    Object.assign(root.dataset, { lesson: Boolean(state.lesson), bare: Boolean(state.bare) });
    for (const [key, field] of Object.entries(fields)) field.draw(state.controls[key], !awaited, state.locked);
    const varied = `${state.controls[model.get("varied")]?.path}.`;   // its chip would state only one of the values
    drawChips([state.chips.filter(([path]) => !varied.startsWith(`${path}.`)), state.locked, isUnfolded]);
    root.dataset.more = more.ariaExpanded = String(model.get("expanded"));
    drawNotice(state);
    root.ariaBusy = String(Boolean(awaited) || !state.loaded);
  }
  const focus = (message) => requestAnimationFrame(() => fields[message.focus]?.focus());   // More may have to open
  const visit = () => Object.values(fields).forEach((field) => field.visit?.());
  const news = ["change:state", "change:cells", "change:lines", "change:menus", "change:featured", "change:notes", "change:expanded",
    "change:axes", "change:varied", "change:struck"];
  model.on("change:unmarked", visit);
  news.forEach((name) => model.on(name, draw));
  model.on("msg:custom", focus);
  draw();
  const unguard = guardKeys(root), unfollow = followMore(model, root, rows[1]);
  try { model.send({ op: "load" }); } catch { /* no kernel: the board says so */ }
  return () => {
    news.forEach((name) => model.off(name, draw));
    model.off("change:unmarked", visit);
    model.off("msg:custom", focus);
    unguard();
    unfollow();
  };
}

export default { render };
