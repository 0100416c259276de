// Drawing on the canvas of a plot, and the swatches of its labels.

function palette(root) {
  const css = getComputedStyle(root), of = (name) => css.getPropertyValue(`--flb-${name}`).trim();
  const names = ["fg", "soft", "card", "grid", "blue", "sky", "orange", "green", "vermillion", "purple", "grey", ...ATOMS];
  const p = Object.fromEntries(names.map((name) => [name, of(name)]));
  p.hatch = { redundant: hatch(p.redundant, "rise"), unique: hatch(p.unique, "full"), masked: hatch(p.masked, "dots") };
  return p;
}

// Areas differ by pattern as well as by colour.
function hatch(colour, kind) {
  const size = 8, c = tag("canvas", { width: size, height: size }), g = c.getContext("2d");
  g.fillStyle = g.strokeStyle = colour;
  g.globalAlpha = kind === "full" ? 0.6 : 0.35;
  g.fillRect(0, 0, size, size);
  g.globalAlpha = 1;
  g.lineWidth = 1.6;
  const stroke = (d) => { g.beginPath(); g.moveTo(d - 1, 9); g.lineTo(d + 9, -1); g.stroke(); };
  if (kind === "rise") [-8, 0, 8].forEach(stroke);
  if (kind === "dots") for (const [x, y] of [[2, 2], [6, 6]]) { g.beginPath(); g.arc(x, y, 1.2, 0, 7); g.fill(); }
  return g.createPattern(c, "repeat");
}

const dpr = () => uPlot.pxRatio;

function inside(u, draw) {
  const g = u.ctx, b = u.bbox;
  g.save();
  g.beginPath();
  g.rect(b.left, b.top, b.width, b.height);
  g.clip();
  draw(g);
  g.restore();
}

function path(u, g, xs, ys) {
  g.beginPath();
  let open = false;
  for (let i = 0; i < xs.length; i++) {
    if (!known(ys[i]) || !known(xs[i])) continue;
    const x = u.valToPos(xs[i], "x", true), y = u.valToPos(ys[i], "y", true);
    if (open) g.lineTo(x, y); else g.moveTo(x, y);
    open = true;
  }
}

function line(u, g, xs, ys, colour, width, dash) {
  g.strokeStyle = colour;
  g.lineWidth = width * zoom * dpr();
  g.setLineDash(dash.map((d) => d * dpr()));
  path(u, g, xs, ys);
  g.stroke();
  g.setLineDash([]);
  if (ys.filter(known).length !== 1) return;
  const i = ys.findIndex(known);   // one value makes no line
  g.beginPath();
  g.arc(u.valToPos(xs[i], "x", true), u.valToPos(ys[i], "y", true), 3 * zoom * dpr(), 0, 2 * Math.PI);
  g.stroke();
}

// A halo of the card's colour keeps the words readable over lines.
function words(g, text, x, y, colour, plate, align = "left") {
  const r = dpr();
  g.save();   // uPlot assumes that the context keeps its settings
  g.font = fontOf(r);
  g.textAlign = align;
  g.textBaseline = "middle";
  g.strokeStyle = plate;
  g.lineJoin = "round";
  g.lineWidth = 4 * zoom * r;
  g.strokeText(text, x, y);
  g.fillStyle = colour;
  g.fillText(text, x, y);
  g.restore();
}

function area(u, g, xs, low, high, colour, alpha = 0.22) {
  const at = xs.map((_, i) => i).filter((i) => known(low[i]) && known(high[i]));
  g.beginPath();
  for (const i of at) g.lineTo(u.valToPos(xs[i], "x", true), u.valToPos(high[i], "y", true));
  for (const i of at.reverse()) g.lineTo(u.valToPos(xs[i], "x", true), u.valToPos(low[i], "y", true));
  g.fillStyle = colour;
  g.globalAlpha = alpha;
  g.fill();
  g.globalAlpha = 1;
}

// The upper edge of a band, but not where the band is too thin to see: there it would cover the edge beneath.
function edge(u, g, xs, low, high, colour) {
  const thick = (i) => Math.abs(u.valToPos(high[i], "y") - u.valToPos(low[i], "y")) >= 0.75;
  const stretches = [[]];
  xs.forEach((_, i) => {
    if (!known(low[i]) || !known(high[i])) return;
    if (thick(i)) stretches.at(-1).push(i);
    else if (stretches.at(-1).length) stretches.push([]);
  });
  const drawn = stretches.filter((at) => at.length > 1 || at.length && high.filter(known).length === 1);
  for (const at of drawn) line(u, g, at.map((i) => xs[i]), at.map((i) => high[i]), colour, 1.3, []);
  return drawn.length > 0;
}

const level = (u, g, y, colour) => line(u, g, [u.scales.x.min, u.scales.x.max], [y, y], colour, 1, [7, 4]);
const fontOf = (r) => `500 ${11 * zoom * r}px system-ui, sans-serif`;

// The selected run is blue, and its reference grey. Further runs differ by dashes too, and leave warm colours to the kinds of disparity.
const LEAD = { colour: "blue", width: 2.5 }, REFERENCE = { colour: "grey", width: 1.8, dash: [5, 4] };
const RUN_LINES = [["green", 7, 3], ["purple", 2, 3], ["sky", 9, 3, 2, 3], ["green", 2, 3], ["purple", 12, 2], ["sky", 4, 2]];
const lineOf = ({ style }, isReference) => (isReference ? REFERENCE : { colour: RUN_LINES[style][0], width: 1.8, dash: RUN_LINES[style].slice(1) });

function swatch({ colour, width, dash = [], pattern = "", marker, hollow }) {
  const paint = `var(--flb-${colour})`;
  const mark = pattern
    ? `<rect x="1" y="1" width="14" height="9" fill="${paint}" fill-opacity="${{ full: 0.6, faded: 0.12 }[pattern] ?? 0.3}"
        stroke="${pattern === "faded" ? "none" : paint}" ${pattern === "dots" ? 'stroke-dasharray="2 2"' : ""}/>`
      + (pattern === "rise" ? `<path d="M1 10l8-9M6 10l8-9" stroke="${paint}"/>` : "")
    : `<path d="M0 5.5H16" stroke="${paint}" stroke-width="${width}" stroke-dasharray="${dash}"/>`
      + (marker ? `<path d="${marker}" transform="translate(8 5.5) scale(.9)" stroke="${paint}" fill="${hollow ? "none" : paint}"/>` : "");
  const box = document.createElement("span");
  box.innerHTML = `<svg width="16" height="11" aria-hidden="true">${mark}</svg>`;   // constants only, no user text
  return box.firstChild;
}
