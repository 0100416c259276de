// Labels and headings that have something to say can be clicked, and what ipywidgets leaves without a name gets one.
// Over a number that has the focus the wheel would change it.
const letGo = ({ target }) => { if (target.matches("input[type=number]:focus")) target.blur(); };

// By the selection, since a class's server without https has no clipboard for scripts.
function copy({ target }) {
  if (!target.matches(".fl-copy")) return;
  getSelection().selectAllChildren(target.previousElementSibling);
  target.textContent = document.execCommand("copy") ? "Copied" : "Now press Ctrl+C";
}

// What a click has opened at the window's edge comes into view; else nothing would seem to happen.
function reveal(node) {
  const page = node.matches(".fl-pages > :not(:first-child)"), finding = node.matches(".fl-finding");
  if (!(page || finding) || !node.closest(".fl-pages")?.matches(":focus-within, :hover")) return;
  if (node.getBoundingClientRect().top < 0.6 * innerHeight) return;
  (page ? node.parentElement.firstElementChild : node).scrollIntoView({ block: "center" });
}

// Text above the lab must not push its plots out of the window: as it appears, and as a run begins, it moves up. Once,
// and not after the user has done anything else.
function fitInto(lab) {
  const MOMENT = 3000, STATUS_BAR = 28;   // after Start there is no limit: a run's pictures may come late
  let until = Date.now() + MOMENT;
  const fit = () => {
    const wanted = [...lab.querySelectorAll(".fedlab-screen :is(.flb, .fl-side)")];
    const { top } = lab.getBoundingClientRect(), end = Math.max(...wanted.map((node) => node.getBoundingClientRect().bottom));
    if (Date.now() > until || top < 0 || top > innerHeight || !(end > innerHeight - STATUS_BAR)) return;
    until = 0;
    lab.scrollIntoView({ block: "start" });
  };
  const size = new ResizeObserver(fit), ended = new AbortController();
  const how = { capture: true, passive: true, signal: ended.signal };
  size.observe(lab);
  for (const kind of ["wheel", "keydown", "pointerdown"]) document.addEventListener(kind, () => { until = 0; }, how);
  lab.addEventListener("click", ({ target }) => {
    if (target.closest(".fl-examples [role=menuitem], .fls-offer, .fl-opens, .flb-buttons :is([data-key=start], [data-key=branch])")) {
      until = target.closest(".fl-opens") ? Date.now() + MOMENT : Infinity;
      fit();
    }
  }, how);
  return () => { size.disconnect(); ended.abort(); };
}

// The settings and notices above the board take their height from it. While a slider beneath them is dragged they keep
// their height, so that a notice or a chip does not move it away from the pointer.
function shareHeight(lab) {
  const above = () => [...lab.querySelectorAll(":scope > :has(~ .fedlab-screen)")].filter((node) => getComputedStyle(node).position !== "absolute");
  const size = new ResizeObserver(() => requestAnimationFrame(() => {
    lab.style.setProperty("--fl-above", `${above().reduce((sum, node) => sum + node.getBoundingClientRect().height, 0)}px`);
  }));
  const hold = (held) => above().forEach((node) => {
    node.style.height = held ? `${node.offsetHeight}px` : "";
    node.classList.toggle("fl-held", held);
  });
  const ended = new AbortController(), how = { capture: true, signal: ended.signal };
  size.observe(lab);
  lab.addEventListener("pointerdown", ({ target }) => target.closest(".fedlab-screen :is([type=range], .slider-container)") && hold(true), how);
  for (const kind of ["pointerup", "pointercancel"]) document.addEventListener(kind, () => hold(false), how);
  return () => { size.disconnect(); ended.abort(); };
}

function render({ model, el }) {
  sentences = model.get("sentences") || {};
  // A label says what its title holds; a heading what stands in the hidden label beside it.
  const words = (root) => root.querySelectorAll("label.widget-label[title]").forEach((label) => {
    if (!label.title.includes("\n")) return;
    const own = label.textContent && getComputedStyle(label).display !== "none";
    const holder = own ? label : label.parentElement.querySelector(":is(h3, b, .widget-label-basic > span)");
    if (holder && !holder.querySelector(".fl-word")) makeWord(holder, () => label.title);
  });
  // Of menus, texts and boxes to tick ipywidgets drops the tooltip: there it comes as a class (kit/explain.py).
  const told = (root) => root.querySelectorAll('[class*="fl-told="]').forEach((box) => {
    const holder = box.querySelector(".widget-label-basic > span") || box.querySelector("label.widget-label");
    if (!holder || !holder.textContent.trim() || holder.querySelector(".fl-word")) return;
    const said = [...box.classList].find((name) => name.startsWith("fl-told="));
    makeWord(holder, () => decodeURIComponent(said.slice(8)));
  });
  const name = (root) => {
    words(root);
    told(root);
    root.querySelectorAll("button.fl-small").forEach((b) =>
      b.setAttribute("aria-label", b.title.includes("\n") ? b.textContent : b.title || b.textContent));
    root.querySelectorAll("button.fl-section, button.fl-opens").forEach(
      (b) => b.setAttribute("aria-expanded", b.classList.contains("fl-is-open")));
    root.querySelectorAll(".widget-toggle-buttons").forEach((g) => {
      g.setAttribute("role", "group");
      g.setAttribute("aria-label", g.querySelector(".widget-label")?.textContent || "");
    });
    root.querySelectorAll(".fl-field :is(input:not([type=radio]), select)").forEach((i) =>
      i.closest(".fl-bad") ? i.setAttribute("aria-invalid", "true") : i.removeAttribute("aria-invalid"));
  };
  // Plain keys are the form's: the notebook would take b for a new cell and d d for deleting this one.
  const keep = (e) => { if (!e.ctrlKey && !e.metaKey && !e.altKey && !e.shiftKey) e.stopPropagation(); };
  let seen, undo = [], gone = false;
  const wait = () => {
    const root = el.isConnected && el.parentElement.closest(".widget-box");
    if (gone) return;
    if (!root) return requestAnimationFrame(wait);
    const ours = ({ target }) => !target.closest(".flb, .fls");   // these change often and name themselves
    seen = new MutationObserver((changes) => {
      if (changes.some(ours)) name(root);
      changes.filter(ours).forEach((change) => change.addedNodes.forEach(
        (node) => node.nodeType === 1 && requestAnimationFrame(() => reveal(node))));   // its classes come after it
    });
    seen.observe(root, { childList: true, subtree: true, attributes: true, attributeFilter: ["class", "title"] });
    root.addEventListener("keydown", keep);
    root.addEventListener("wheel", letGo, { passive: true });
    root.addEventListener("click", copy);
    if (root.matches(".fedlab-lab")) undo = [fitInto(root), shareHeight(root)];
    name(root);
  };
  wait();
  return () => { gone = true; if (seen) seen.disconnect(); undo.forEach((f) => f()); };
}
export default { render };
