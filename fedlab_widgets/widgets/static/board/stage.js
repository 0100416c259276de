// The stage: shows the scenes that Python draws (lab/scenes.py), and lets the user open a client and set its role.

const STAGE = { width: 290, height: 390 }, WIDE_STAGE = { width: 460, height: 350 };   // the second: of scenes saved earlier
const SERVER = -1, REACH = 16;   // REACH: how far beside a client a click counts
let clientViews = 0;   // the views of this board that show the open client on its own; a stage then does not cover itself
const svgTag = (name) => document.createElementNS("http://www.w3.org/2000/svg", name);

function makeStage(model, st, env) {
  const ROLES = [["included", translate("Participates"), "p"], ["excluded", translate("Excluded"), "x"],
    ["malicious", translate("Malicious"), "m"]];
  const svg = svgTag("svg"), layers = svgTag("g"), ring = svgTag("circle");
  svg.setAttribute("role", "img");
  svg.classList.add("fl-federation");
  ring.classList.add("flb-ring");
  svg.append(layers, ring);
  const view = tag("div", { class: "flb-scene", tabindex: "0", role: "group",
    "aria-label": translate("Federation. The arrow keys select a client.") }, svg);
  const name = tag("strong", { role: "status" }), facts = tag("p", { class: "flb-facts", role: "status" });
  const details = makeClient(model), note = tag("p", { class: "flb-scene-note" });
  const buttons = ROLES.map(([role, label, key]) => action(label, () => setRole(role),
    { "aria-keyshortcuts": key, title: `${label} (${key.toUpperCase()})` }));
  const roles = tag("div", { role: "group", "aria-label": translate("Role") }, ...buttons);
  const hint = tag("p", { class: "flb-hint" }, translate("Pause or rewind to change its role."));
  const closer = action("×", close, { class: "flb-close", "aria-label": translate("Close"), title: translate("Close") });
  // It takes the focus itself, because Safari does not focus a clicked button.
  const inspector = tag("div", { class: "flb-inspector", hidden: "", tabindex: "-1" }, name, roles, hint, closer, facts, details.node);
  const node = tag("div", { class: "flb-stage" }, view, inspector);
  const card = tag("p", { class: "flb-scene-card", role: "status", hidden: "" });
  view.append(note, card);
  let pointed;   // the ID under the pointer
  let scene = [], targets = [], open = false, wasBusy = false, wasInside = false, isDetached = false;
  let awaited;   // the client that the kernel has yet to confirm

  const hasLab = () => "buttons" in env.controls();   // on a shared page, nobody would answer
  const clients = () => targets.filter(({ id }) => id !== SERVER);
  const selected = () => clients().find(({ id }) => id === env.marked);
  function select(id) {
    [env.marked, open] = [id, id !== undefined];
    if (hasLab()) {
      awaited = (id ?? null) === model.get("client") ? undefined : id ?? null;
      model.send({ op: "client", client: id ?? null });
    }
    env.redraw();
  }
  function follow() {
    const id = model.get("client") ?? null;
    if (awaited !== undefined && awaited !== id) return;
    [awaited, env.marked, open] = [undefined, id ?? undefined, id !== null];
    env.redraw();
  }
  function detachClient() {
    isDetached = true;
    clientViews++;
    return inspector;
  }
  function close() {
    view.focus();
    select(undefined);
  }
  function covers(element) {
    const own = inspector.getBoundingClientRect(), other = element.getBoundingClientRect();
    return other.left < own.right && other.right > own.left && other.top < own.bottom && other.bottom > own.top;
  }
  function setRole(role) {
    const { roles: editable, locked } = env.controls();
    if (selected() && editable && !locked) model.send({ op: "role", client: env.marked, role });
  }
  function targetAt({ clientX, clientY }) {
    const { x, y } = new DOMPoint(clientX, clientY).matrixTransform(svg.getScreenCTM().inverse());
    const distance = (target) => Math.hypot(target.x - x, target.y - y) - target.radius;
    return targets.filter((target) => distance(target) < REACH).sort((a, b) => distance(a) - distance(b))[0];
  }
  function describe({ id, text }) {
    const [round, summary, , states] = scene;
    if (id === SERVER) return `${text}: ${summary}`;
    if (!+round) return text;
    const [state] = Object.entries(JSON.parse(states)).find(([, ids]) => ids.includes(id)) ?? [];
    return [text, state && `${translate("Round {round}", { round })}: ${state}`, ...describeResults(st, env, id)].filter(Boolean).join("\n");
  }

  function wanted() {
    if (model.get("edited") || !st.scene.length) return model.get("preview") ?? [];
    return (env.cut !== null && st.scenes.findLast(([round]) => +round <= env.round)) || st.scene;
  }
  function drawScene(next) {
    const [round = "0", summary, listed = "[]", , ...marks] = next;
    while (layers.children.length > marks.length) layers.lastChild.remove();
    marks.forEach((mark, i) => {   // users' text in them is escaped
      if (mark !== scene[4 + i]) (layers.children[i] ?? layers.appendChild(svgTag("g"))).innerHTML = mark;
    });
    if (listed !== scene[2]) targets = JSON.parse(listed).map(([id, x, y, radius, role, text]) => ({ id, x, y, radius, role, text }));
    const { width, height } = targets.some(({ x }) => x > STAGE.width) ? WIDE_STAGE : STAGE;
    svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
    svg.ariaLabel = summary ?? translate("No clients to show");
    node.dataset.round = round;
    node.targets = targets;
    scene = next;
  }
  function drawSelection() {
    const client = selected(), { roles: editable, locked } = env.controls();
    const busy = env.controls().busy || model.get("curves")?.busy;
    if ((busy && !wasBusy) || (env.inside && !wasInside)) open = false;   // it would hide the new run, or the updates
    [wasBusy, wasInside] = [busy, env.inside];
    for (const [key, value] of [["cx", client?.x], ["cy", client?.y], ["r", client && client.radius + 4]]) ring.setAttribute(key, value ?? 0);
    const hasRoom = !env.only || (env.only.has("stage") && !clientViews);
    inspector.hidden = !(isDetached || (client && open && hasRoom));
    details.show(hasLab() && client && !inspector.hidden ? client.id : null);
    closer.hidden = isDetached;
    if (!client) {
      roles.hidden = hint.hidden = true;
      put(name, "");
      put(facts, translate("Click a client on the stage, or set lab.client."));
    }
    if (inspector.hidden || !client) return;
    const [title, ...lines] = describe(client).replace(": ", "\n").split("\n");
    put(name, title);
    put(facts, lines.join(" · "));
    roles.hidden = !editable || locked;
    hint.hidden = !editable || !locked;
    buttons.forEach((button, i) => { button.ariaPressed = String(ROLES[i][0] === client.role); });
  }
  // The numbers of the client under the pointer, or else of the keyboard's unless it is open. The card keeps clear of it.
  function drawCard() {
    const focused = inspector.hidden && view.matches(":focus-visible") ? selected() : undefined;
    const target = targets.find(({ id }) => id === pointed) ?? focused;
    card.hidden = !target;
    put(card, target ? describe(target).replace(": ", "\n") : "");
    card.toggleAttribute("data-above", target?.y > 0.58 * STAGE.height);
  }
  function draw() {
    drawScene(wanted());
    const round = +node.dataset.round;   // a long run keeps some rounds only, and a saved notebook the last
    put(note, round && env.cut !== null && round !== env.round ? translate("Round {round}", { round }) : "");
    drawSelection();
    drawCard();
  }
  function point(target) {
    if (pointed === target?.id) return;
    pointed = target?.id;
    view.style.cursor = target ? "pointer" : "";
    drawCard();
  }

  view.addEventListener("click", (event) => {
    const target = targetAt(event);
    select(target?.id === SERVER ? undefined : target?.id);
    if (target?.id === SERVER && !env.only) env.toggleInside();
  });
  view.addEventListener("pointermove", (event) => point(targetAt(event)));
  for (const kind of ["pointerleave", "keydown"]) view.addEventListener(kind, () => point(undefined));
  for (const kind of ["focus", "blur"]) view.addEventListener(kind, drawCard);
  node.addEventListener("focusout", ({ relatedTarget: next }) => {   // the focus must not move out of sight
    if (next && !node.contains(next) && !next.contains(node) && covers(next)) { open = false; env.redraw(); }
  });
  node.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    if (details.node.contains(event.target) && /^(Arrow|Page|Home|End)/.test(event.key)) return;   // these scroll it
    const all = clients(), at = all.indexOf(selected()), back = Math.max(at, 0) - 1, tenth = Math.ceil(all.length / 10);
    const to = { ArrowRight: at + 1, ArrowDown: at + 1, ArrowLeft: back, ArrowUp: back, PageDown: at + tenth, PageUp: at - tenth,
      Home: 0, End: -1 }[event.key];
    const [role] = ROLES.find(([, , key]) => key === event.key.toLowerCase()) ?? [];
    if (to !== undefined) select(all.at(to % all.length)?.id);
    else if (role) setRole(role);
    else if (event.key === "Escape" && selected()) close();
    else return;
    event.preventDefault();
    event.stopPropagation();
  });
  model.on("change:client", follow);
  if (known(model.get("client"))) [env.marked, open] = [model.get("client"), true];
  function destroy() {
    model.off("change:client", follow);
    details.show(null);
    clientViews -= isDetached;
  }
  return { node, draw, detachClient, destroy, uncover: () => { open = false; } };
}
