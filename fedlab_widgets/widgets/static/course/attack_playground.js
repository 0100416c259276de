// One plot per aggregation rule, all with the same updates. A browser test keeps the rules equal to the package's.
const REACH = 5, UNIT = 24, F = 2;   // the plots span ±REACH; pixels per unit; attackers that Krum tolerates
const KEYS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, 1], ArrowDown: [0, -1] };

const sum = (values) => values.reduce((a, b) => a + b, 0);
const ascending = (values) => [...values].sort((a, b) => a - b);
const distance = (u, v) => Math.hypot(u[0] - v[0], u[1] - v[1]);
const byCoordinate = (updates, reduce) => [0, 1].map((j) => reduce(updates.map((u) => u[j])));
const mean = (updates) => byCoordinate(updates, (values) => sum(values) / values.length);
const median = (updates) => byCoordinate(updates, (values) => {
  const sorted = ascending(values), n = values.length;
  return (sorted[(n - 1) >> 1] + sorted[n >> 1]) / 2;
});
function krum(updates) {
  const nearest = (u) => ascending(updates.map((v) => distance(u, v) ** 2)).slice(1, updates.length - F - 1);
  const scores = updates.map((u) => sum(nearest(u)));
  return updates[scores.indexOf(Math.min(...scores))];
}
const RULES = [["Mean", mean], ["Median", median], [`Krum (f = ${F})`, krum]];

function arrow([x, y], kind) {
  const length = Math.hypot(x, y) * UNIT, head = Math.min(kind === "aggregate" ? 12 : 9, length);
  return `<g class="${kind}" transform="rotate(${-Math.atan2(y, x) * 180 / Math.PI})"><path d="M0 0H${length - head}"/>`
    + `<path class="head" d="M${length} 0l${-head} ${head * 0.42}v${-head * 0.84}z"/></g>`;
}

function render({ model, el }) {
  const edge = REACH * UNIT + 12;
  const key = (kind, text) => `<li><svg viewBox="-2 -7 34 14" aria-hidden="true">${arrow([1.25, 0], kind)}</svg>${text}</li>`;
  el.innerHTML = `<div class="fl-playground" data-lm-suppress-shortcuts="true">
    <div class="controls"><span>Drag the ring, or focus it and use the arrow keys.</span>
      <label>Attackers <input type="range" min="1" max="${model.get("_most_attackers")}"> <span></span></label></div>
    <div class="plots">${RULES.map(([name]) => `<figure><b>${name}</b>
      <svg viewBox="${-edge} ${-edge} ${2 * edge} ${2 * edge}" role="group" aria-label="${name}">
        <path class="axes" d="M${-edge} 0H${edge}M0 ${-edge}V${edge}"/><g></g>
        <circle r="11" tabindex="0" role="application"/></svg>
      <figcaption aria-live="polite"></figcaption></figure>`).join("")}</div>
    <ul>${key("honest", "honest update")}${key("malicious", "malicious update")}${key("honest rejected", "not selected")}
      ${key("aggregate", "aggregate")}${key("target", "honest mean")}</ul></div>`;
  const figures = [...el.querySelectorAll("figure")], count = el.querySelector("input");

  function draw() {
    const honest = model.get("honest"), attack = model.get("attack"), attackers = model.get("attackers");
    const updates = [...honest, ...Array(attackers).fill(attack)], target = mean(honest);
    count.value = count.nextElementSibling.textContent = attackers;
    figures.forEach((figure, i) => {
      const rule = RULES[i][1], result = rule(updates), ring = figure.querySelector("circle");
      const sent = (u, kind) => arrow(u, rule === krum && u !== result ? `${kind} rejected` : kind);
      figure.querySelector("g").innerHTML = honest.map((u) => sent(u, "honest")).join("") + sent(attack, "malicious")
        + arrow(result, "aggregate") + arrow(target, "target");
      figure.dataset.aggregate = JSON.stringify(result);
      figure.querySelector("figcaption").textContent = `Distance from the honest mean: ${distance(result, target).toFixed(2)}`;
      ring.setAttribute("transform", `translate(${attack[0] * UNIT} ${-attack[1] * UNIT})`);
      ring.setAttribute("aria-label", `Malicious update (${attack.join(", ")}). The arrow keys move it.`);
    });
  }
  const move = (to) => model.set("attack", to.map((v) => Math.round(20 * Math.max(-REACH, Math.min(REACH, v))) / 20));

  for (const figure of figures) {
    const plot = figure.querySelector("svg"), ring = figure.querySelector("circle");
    const follow = (e) => {
      const at = new DOMPoint(e.clientX, e.clientY).matrixTransform(plot.getScreenCTM().inverse());
      move([at.x / UNIT, -at.y / UNIT]);
    };
    plot.onpointerdown = (e) => {
      if (e.button) return;
      e.preventDefault();
      plot.setPointerCapture(e.pointerId);
      ring.focus({ preventScroll: true });
      follow(e);
    };
    plot.onpointermove = (e) => plot.hasPointerCapture(e.pointerId) && follow(e);
    plot.onlostpointercapture = () => model.save_changes();
    ring.onkeydown = (e) => {
      if (!KEYS[e.key]) return;
      e.preventDefault();
      e.stopPropagation();   // the notebook would select another cell
      move(model.get("attack").map((v, j) => v + KEYS[e.key][j] / 4));
      model.save_changes();
    };
  }
  count.oninput = () => { model.set("attackers", +count.value); model.save_changes(); };
  model.on("change:attack change:attackers change:honest", draw);
  draw();
}
export default { render };
