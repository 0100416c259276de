// What models answer all over the plane: the model of all large, each client's small. Comes behind store.js.

const GAP = 8, NAME = 18, LEAST = 85;               // px: between pictures; a client's name; a small picture, if it can be
const NARROW = 310;                                 // below, the small pictures stand beneath the large one
const LEVELS = "abcdefghijklmnop";

// ---- a picture ---------------------------------------------------------------------------------------------------

// "a4bc3" -> the chance of the second label at each point, row by row.
function chances(packed) {
  const letters = packed.replace(/([a-z])(\d+)/g, (_, letter, n) => letter.repeat(n));
  return Float32Array.from(letters, (letter) => (LEVELS.indexOf(letter) + 0.5) / LEVELS.length);
}

// The line where the chance is a half, in units of the grid; each square of four points adds its piece.
function border(chance, side) {
  const path = new Path2D(), at = ([x, y]) => chance[y * side + x] - 0.5;
  for (let y = 0; y < side - 1; y++) {
    for (let x = 0; x < side - 1; x++) {
      const corners = [[x, y], [x + 1, y], [x + 1, y + 1], [x, y + 1]], cut = [];
      corners.forEach((a, i) => {
        const b = corners[(i + 1) % 4], p = at(a), q = at(b), t = p / (p - q);
        if (p < 0 !== q < 0) cut.push([a[0] + t * (b[0] - a[0]) + 0.5, a[1] + t * (b[1] - a[1]) + 0.5]);
      });
      for (let i = 0; i + 1 < cut.length; i += 2) { path.moveTo(...cut[i]); path.lineTo(...cut[i + 1]); }
    }
  }
  return path;
}

function mark(ctx, label, x, y, r) {
  ctx.beginPath();
  if (label) { ctx.moveTo(x, y - 1.25 * r); ctx.lineTo(x + 1.2 * r, y + 0.9 * r); ctx.lineTo(x - 1.2 * r, y + 0.9 * r); ctx.closePath(); }
  else ctx.arc(x, y, r, 0, 2 * Math.PI);
}

function paint(canvas, size, chance, points, colours) {
  const dots = Math.round(size * devicePixelRatio), ctx = canvas.getContext("2d");
  if (canvas.width !== dots) canvas.width = canvas.height = dots;
  canvas.style.width = canvas.style.height = `${size}px`;
  ctx.setTransform(dots / size, 0, 0, dots / size, 0, 0);
  ctx.clearRect(0, 0, size, size);
  if (chance) {
    const side = Math.sqrt(chance.length), small = new OffscreenCanvas(side, side), inks = small.getContext("2d");
    const image = inks.createImageData(side, side);
    chance.forEach((p, i) => {
      const sure = 0.1 + 0.8 * Math.abs(p - 0.5), hue = colours.labels[p < 0.5 ? 0 : 1];
      for (let k = 0; k < 3; k++) image.data[4 * i + k] = colours.ground[k] + sure * (hue[k] - colours.ground[k]);
      image.data[4 * i + 3] = 255;
    });
    inks.putImageData(image, 0, 0);
    ctx.drawImage(small, 0, 0, size, size);
    ctx.save();
    ctx.scale(size / side, size / side);
    ctx.lineWidth = (size > 200 ? 2.5 : 1.8) * side / size;
    ctx.lineCap = "round";
    ctx.strokeStyle = colours.ink;
    ctx.stroke(border(chance, side));
    ctx.restore();
  }
  const r = size > 200 ? 3.2 : 2;
  ctx.lineWidth = size > 200 ? 1 : 0.6;
  ctx.strokeStyle = colours.edge;
  for (const [x, y, label] of points) {
    mark(ctx, label, x * size, y * size, r);
    ctx.fillStyle = `rgb(${colours.labels[label]})`;
    ctx.fill();
    ctx.stroke();
  }
}

// ---- all of it ---------------------------------------------------------------------------------------------------

const HEADINGS = 72;   // pixels above the pictures

// Sides of the large picture and of n small ones, and how many of these stand in a row: about 300 px high with the
// words, which stand at the right where there is room.
function sizes(n, wide, high) {
  if (wide < NARROW) return [Math.min(wide, 290), ...fit(n, wide, 230)];
  const large = Math.round(Math.max(Math.min(0.4 * wide, high, 360), wide < 480 ? 0.45 * wide : 196));
  const words = fit(n, wide - large - 2 * GAP - 190, large)[0] >= 1.5 * LEAST ? 190 : 0;
  return [large, ...fit(n, wide - large - 2 * GAP - words, large)];
}

// The side of n small pictures that fill a box best, and how many stand in a row.
function fit(n, wide, high) {
  let best = [0, 1];
  for (let columns = 1; columns <= n; columns++) {
    const rows = Math.ceil(n / columns);
    const size = Math.floor(Math.min((wide - GAP * (columns - 1)) / columns, (high - GAP * (rows - 1)) / rows - NAME));
    if (size > best[0]) best = [size, columns];
  }
  return best;
}

const share = (chance, test) => `${Math.round(100 * chance.filter(test).length / chance.length)}%`;

function render({ model, el }) {
  sentences = model.get("sentences") || {};
  const root = tag("div", { class: "flb" }), all = tag("div", { class: "flb-plane" });
  const large = tag("canvas", { role: "img" }), title = tag("h4"), small = tag("div", { class: "flb-small" });
  const key = tag("p", { class: "flb-key" }), said = tag("p", { class: "flb-said" });
  const figure = tag("figure", {}, title, large), clients = tag("div", {}, tag("h4", {}, translate("Clients, before aggregation")), small);
  all.append(figure, clients, tag("div", { class: "flb-words" }, key, said));
  root.append(all);
  el.append(root);
  let frame = 0, buttons = [], drawn = "", round = null, wide = 0, high = 0;   // round: of the board's slider

  let colours = null;   // looked up once per theme, because that makes the browser restyle the page

  const choose = (id) => { model.set("chosen", id); model.save_changes(); };
  const colour = (name) => {   // of the style sheet, as numbers
    const probe = tag("i", { style: `color:var(${name})` });
    root.append(probe);
    const found = getComputedStyle(probe).color.match(/[\d.]+/g).slice(0, 3).map(Number);
    probe.remove();
    return found;
  };

  function setUp(scene) {
    const text = JSON.stringify(scene);
    if (text === drawn) return;
    drawn = text;
    buttons = scene.clients.map(({ id, name }) => {
      const canvas = tag("canvas", { "aria-hidden": "true" }), label = tag("span", { title: name }, name);
      const button = tag("button", { type: "button" }, canvas, label);
      button.addEventListener("click", () => choose(model.get("chosen") === id ? null : id));
      return { button, canvas };
    });
    small.replaceChildren(...buttons.map((b) => b.button));
    const shape = ['<circle cx="6" cy="6" r="4"/>', '<path d="M6 1l5 9H1z"/>'];
    const marks = scene.labels.map((name, i) => [`fill="var(--flb-${i ? "orange" : "blue"})"`, shape[i], name]);
    key.replaceChildren(...[...marks, ['stroke="currentColor" stroke-width="2.5"', '<path d="M0 6h12"/>', translate("undecided")]].map(
      ([look, inside, name]) => {
        const item = tag("span");
        item.innerHTML = `<svg viewBox="0 0 12 12" width="12" height="12" aria-hidden="true" ${look}>${inside}</svg> `;
        item.append(name);
        return item;
      }));
  }

  // A client that did not take part keeps the picture it had.
  function answersNow() {
    const until = round === null ? [] : model.get("history").filter((answers) => answers.round <= round);
    return until.length ? { ...until.at(-1), clients: Object.assign({}, ...until.map(({ clients }) => clients)) } : model.get("answers");
  }

  function draw() {
    frame = 0;
    const scene = model.get("scene"), now = answersNow();
    if (!scene.clients || !wide) return;
    setUp(scene);
    if (!colours) root.dataset.theme = isDark() ? "dark" : "light";
    colours ??= { labels: [colour("--flb-blue"), colour("--flb-orange")], ground: colour("--flb-card"),
      ink: `rgb(${colour("--flb-fg")})`, edge: `rgb(${colour("--flb-card")})` };
    const [size, each, columns] = sizes(scene.clients.length, wide, high);
    figure.style.width = `${size}px`;
    small.style.gridTemplateColumns = `repeat(${columns}, ${each}px)`;

    const common = now.model ? chances(now.model) : null;
    const own = scene.clients.map(({ id }) => (now.clients && now.clients[id] ? chances(now.clients[id][1]) : null));
    const apart = own.map((mine) => (mine && common ? mine.filter((p, i) => p < 0.5 !== common[i] < 0.5).length / mine.length : null));
    scene.clients.forEach(({ id, name, points }, i) => {
      const { button, canvas } = buttons[i], round = own[i] && now.clients[id][0];
      paint(canvas, each, own[i], points, colours);
      button.setAttribute("aria-pressed", String(model.get("chosen") === id));
      button.classList.toggle("flb-old", round !== null && round < now.round);
      button.ariaLabel = `${name}: ${own[i] ? about(own[i], round) : translate("not trained yet")}`;
    });

    const at = scene.clients.findIndex(({ id }) => id === model.get("chosen"));
    const shown = at >= 0 ? at : common || !now.round ? -1 : 0;   // where there is no model of all, the first client's
    const chance = shown < 0 ? common : own[shown], client = scene.clients[shown];
    paint(large, size, chance, client ? client.points : scene.clients.flatMap((c) => c.points), colours);
    put(title, client ? translate("{client}, before aggregation", { client: client.name })
      : now.round ? translate("Global model, round {round}", { round: now.round }) : translate("Samples"));
    large.ariaLabel = chance ? `${title.textContent}: ${about(chance, now.round)}` : title.textContent;
    put(said, sentence(scene, apart, at));
    all.dataset.round = now.round || 0;
  }

  function about(chance, round) {
    const [blue, orange] = model.get("scene").labels;
    return translate("in round {round} it predicts {orange} on {share} of the plane, and {blue} on the rest",
      { round, orange, blue, share: share(chance, (p) => p >= 0.5) });
  }

  function sentence(scene, apart, at) {
    const most = at >= 0 ? at : apart.indexOf(Math.max(...apart.filter(known)));
    if (!known(apart[most])) return "";
    const part = `${Math.round(100 * apart[most])}%`, { name } = scene.clients[most];
    return at >= 0 ? translate("{name} and the global model disagree on {part} of the plane. Click {name} again to go back.", { name, part })
      : translate("Farthest away: {name}. It disagrees with the global model on {part} of the plane.", { name, part });
  }

  const later = () => { frame = frame || requestAnimationFrame(draw); };
  const back = (e) => { if (e.key === "Escape" && model.get("chosen") !== null) { e.preventDefault(); choose(null); } };
  const unguard = guardKeys(root), unwatch = watchTheme(() => { colours = null; later(); });
  const sized = new ResizeObserver(() => {
    const panel = root.closest(".fl-side");   // in a lab, it has the size of the large picture
    if (panel && !high) sized.observe(panel);
    [wide, high] = [all.clientWidth, panel ? panel.clientHeight - HEADINGS : 0];
    later();
  });
  root.addEventListener("keydown", back);
  all.addEventListener("fedlab-round", ({ detail }) => {
    if (round !== (round = detail.round)) { cancelAnimationFrame(frame); draw(); }
  });
  sized.observe(all);
  const news = ["change:scene", "change:answers", "change:history", "change:chosen"];
  news.forEach((name) => model.on(name, later));
  return () => {
    cancelAnimationFrame(frame);
    news.forEach((name) => model.off(name, later));
    sized.disconnect();
    unguard();
    unwatch();
  };
}

export default { render };
