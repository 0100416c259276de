// The clients of an experiment: bars that say who holds what, boxes that say who takes part and who lies.
// The kernel sends all that is shown as one trait; rows are made once and then only changed where they differ.

const SEEN_AT_ONCE = 12;                 // more clients than this are drawn above the table as well
const SEEN = 20, REST = 150;             // rows on a page of the table; ms after which the others follow
const LONGEST = 24;                      // letters of a client's name in the table; the rest is in its title
const count = new Intl.NumberFormat("en").format;
const percent = (share) => `${share > 0 && share < 0.01 ? "<1" : Math.round(100 * share)}%`;

// Plain keys are the table's: the notebook would take b for a new cell and d d for deleting this one.
function guardKeys(node) {
  node.addEventListener("keydown", (e) => {
    if (!e.ctrlKey && !e.metaKey && !e.altKey && e.key !== "Escape") e.stopPropagation();
  });
}

const FLAG = '<svg viewBox="0 0 12 14" aria-hidden="true"><path d="M1 0h2v1h9l-2 4 2 4H3v5H1z"/></svg>';
const HEADS = [   // name, what is sorted by it, term that its name opens, class
  ["Client", "client"],
  ["Included", null, "included"],
  ["Malicious", null, "malicious"],
  ["Samples", "rows"],
  ["", null, null, "flc-held"],
  ["Hetero\u00adgeneity", "heterogeneity", "heterogeneity", "flc-n"],
  ["Accuracy", "accuracy", null, "flc-n"],
  ["Leave-one-out", "leave_one_out", "leave_one_out", "flc-n"],
  ["Shapley value", "shapley", "shapley", "flc-n"],
];
const VALUES = ["leave_one_out", "shapley"];   // the last columns, which are shown once they are computed

// ---- a row -------------------------------------------------------------------------------------------------------

function makeRow(press, choose) {
  const row = { was: "", id: -1 };
  const box = (op) => {
    const input = tag("input", { type: "checkbox" });
    input.addEventListener("change", () => press({ op, client: row.id, on: input.checked }, input));
    input.dataset.op = op;
    return input;
  };
  row.name = tag("button", { type: "button", className: "flc-name", onclick: () => choose(row.id) });
  row.name.dataset.op = "name";
  row.part = box("part");
  row.liar = box("liar");
  const flag = tag("span", { className: "flc-flag", ariaHidden: "true" });
  flag.innerHTML = `${FLAG}<span class="flc-long">lies</span>`;
  row.bar = tag("div", { className: "flc-rows" });
  row.size = tag("span");
  row.labels = makeMix();
  row.groups = makeMix();
  row.apart = tag("td", { className: "flc-n" });
  row.read = tag("td", { className: "flc-n" });
  row.values = VALUES.map(() => tag("td", { className: "flc-n" }));
  row.node = tag("tr", {}, tag("th", { scope: "row" }, row.name),
    tag("td", { className: "flc-tick" }, tag("label", {}, row.part)),
    tag("td", { className: "flc-tick" }, tag("label", {}, row.liar, flag)),
    tag("td", { className: "flc-size" }, row.bar, row.size),
    tag("td", { className: "flc-held" }, tag("div", { className: "flc-mixes" }, row.labels, row.groups)),
    row.apart, row.read, ...row.values);
  return row;
}

function makeMix() {
  return tag("div", { className: "flc-mix", role: "img" });
}

const worded = (n, all, name) => `${name} ${count(n)} (${percent(n / all)})`;

// One bar of all of a client's rows, cut by label or by group. A gradient: a box for each piece would take too long.
function drawMix(mix, counts, names) {
  mix.hidden = !names.length;
  const all = counts.reduce((a, b) => a + b, 0) || 1, said = [], stops = [];
  let from = 0;
  counts.forEach((n, j) => {
    if (!n) return;
    const to = from + 100 * n / all, at = `${to.toFixed(2)}%`;
    stops.push(`${names[j][1]} ${from.toFixed(2)}% calc(${at} - 1px)`, `transparent calc(${at} - 1px) ${at}`);
    said.push(worded(n, all, names[j][0]));
    from = to;
  });
  mix.style.backgroundImage = stops.length ? `linear-gradient(to right, ${stops.join()})` : "none";
  mix.ariaLabel = said.join(", ");
  mix.pieces = counts.map((n, j) => [n / all, worded(n, all, names[j][0])]);
}

// What the piece under the mouse is.
function nameMix(e) {
  const mix = e.target.closest(".flc-mix");
  if (!mix) return;
  const at = mix.getBoundingClientRect();
  let share = (e.clientX - at.left) / at.width;
  const piece = mix.pieces.find(([part]) => (share -= part) <= 0);
  const text = piece ? `client ${mix.closest("tr").dataset.client}: ${piece[1]}` : "";
  if (mix.title !== text) mix.title = text;
}

function drawRow(row, values, name, score, t, names, waits) {
  const [id, size, apart, part, liar, accuracy, labels, groups] = values;
  const called = name ? `${id} ${name}` : `${id}`;   // the number is what code and plots of parts go by
  const boxes = [[row.part, part, t.partOpen, "is included"], [row.liar, liar, t.lieOpen, "is malicious"]];
  for (const [input, on, open, what] of boxes) {
    if (!waits.has(`${input.dataset.op} ${id}`)) input.checked = on;   // else a tick of the user's is on its way
    input.disabled = !open;
    if (row.called !== called) input.ariaLabel = `client ${called} ${what}`;
  }
  row.node.classList.toggle("flc-out", !part);
  row.node.classList.toggle("flc-lies", liar);
  const drawn = `${values} ${called} ${score} ${t.top} ${names}`;
  if (drawn === row.was) return;
  row.was = drawn;
  row.id = id;
  row.called = called;
  row.node.dataset.client = called;
  row.name.replaceChildren(tag("span", { className: "flc-long", textContent: "client " }),
    called.length > LONGEST ? `${called.slice(0, LONGEST)}…` : called);
  row.name.title = `Find clients similar to client ${called}`;
  row.size.textContent = count(size);
  row.bar.style.width = `calc(${size / (t.top || 1)} * (100% - 12px))`;
  drawMix(row.labels, labels, t.labels);
  drawMix(row.groups, groups, t.groups);
  row.apart.textContent = apart === null ? "–" : apart.toFixed(2);
  row.read.textContent = score;
  row.read.title = accuracy === null ? "" : "on its validation samples";
}

// ---- the clients as columns --------------------------------------------------------------------------------------

function drawMap(map, t) {
  const kinds = [["label", 6, t.labels], ["group", 7, t.groups]].filter(([, , names]) => names.length);
  map.hidden = t.rows.length <= SEEN_AT_ONCE;
  if (map.hidden) return;
  const drawn = kinds.map(([kind, at, names]) => {
    const base = t.rows.map(() => 0), wide = t.rows.length > 80 ? 1 : 0.86;
    const paths = names.map(([, colour], j) => {
      const d = t.rows.map((row, i) => {
        const tall = row[at][j] / (t.top || 1), low = (base[i] += tall);
        return tall ? `M${i} ${(1 - low).toFixed(4)}h${wide}v${tall.toFixed(4)}h-${wide}z` : "";
      });
      return `<path fill="${colour}" d="${d.join("")}"/>`;
    });
    return `<figure><figcaption>samples per client by ${kind}</figcaption><svg viewBox="0 0 ${t.rows.length} 1"
      preserveAspectRatio="none" role="img" aria-label="Columns: samples per client by ${kind}; the numbers are in the
      table"><title></title>${paths.join("")}</svg></figure>`;
  }).join("");
  if (drawn !== map.drawn) map.innerHTML = map.drawn = drawn;
}

// ---- all of it ---------------------------------------------------------------------------------------------------

function render({ model, el }) {
  const me = Math.random().toString(36).slice(2);
  const waits = new Map();                // "part 3" -> the id of the message that says so
  let sent = 0, frame = 0, rest = 0, rows = [], first = 0;   // first: the row at the top of the page

  const send = (message) => {
    const id = `${me} ${++sent}`;
    model.send({ ...message, id });
    return id;
  };
  const press = (message) => waits.set(`${message.op} ${message.client}`, send(message));
  const p = (name, props = {}) => tag("p", { className: `flc-${name}`, ...props });
  const holds = p("holds"), keys = tag("div", { className: "flc-keys" });
  const said = p("said", { role: "status" }), chosen = p("chosen", { role: "status" });
  const closed = p("closed"), more = p("more");
  const map = tag("div", { className: "flc-map" });
  const button = (text, act) => {
    const b = tag("button", { type: "button", textContent: text });
    b.addEventListener("click", act);
    return b;
  };
  const everyone = button("Include all", () => send({ op: "everyone" }));
  const nobody = button("No malicious clients", () => send({ op: "nobody" }));
  const numbers = button("show numbers", () => {
    numbers.ariaPressed = String(root.classList.toggle("flc-numbers"));
  });
  numbers.ariaPressed = "false";

  const heads = HEADS.map(([text, by, term, name = ""]) => {
    const label = tag(by ? "button" : "span", { className: by ? "flc-sort" : "", textContent: text });
    const inner = tag("span", { className: name === "flc-held" ? "flc-mixes" : "flc-head" }, label);
    const th = tag("th", { scope: "col", className: name }, inner);
    if (by) label.addEventListener("click", () => sort(by));
    if (term) {
      const word = by ? tag("span", { textContent: text }) : label;
      if (by) {   // beside a word that explains itself only the arrow sorts
        label.textContent = "";
        label.ariaLabel = `sort by ${text}`;
        inner.prepend(word);
      }
      makeWord(word, () => model.get("help")[term]);
    }
    return { th, by, label };
  });
  const labels = tag("div", { textContent: "Labels" }), groups = tag("div", { textContent: "Groups" });
  heads[4].label.replaceWith(labels, groups);
  const body = tag("tbody"), caption = tag("caption");
  const table = tag("table", {}, caption, tag("thead", {}, tag("tr", {}, ...heads.map((h) => h.th))), body);
  const box = tag("div", { className: "flc-box", role: "region", tabIndex: 0, ariaLabel: "Clients" }, table);
  const bar = tag("div", { className: "flc-bar" }, chosen, everyone, nobody, numbers);
  const mark = (client) => {
    rows.forEach((row) => row.node.classList.toggle("flc-found", row.id === client));
    root.dispatchEvent(new CustomEvent("fedlab-client", { bubbles: true, detail: client }));
  };
  // Pages, since a table that scrolls by itself swallows the wheel.
  const turnTo = (row) => { first = row - row % SEEN; draw(); };
  const back = button("previous", () => turnTo(first - SEEN)), next = button("next", () => turnTo(first + SEEN));
  const which = p("which", { role: "status" }), pager = tag("div", { className: "flc-bar" }, back, next, which);
  const alike = makeAlike(model, send, mark);
  const root = tag("div", { className: "flc" }, holds, keys, map, bar, said, closed, pager, box, more, alike.node);

  function sort(by) {
    const [now, down] = model.get("table").sort;
    first = 0;
    send({ op: "sort", by, down: by === now ? !down : ["rows", "heterogeneity", ...VALUES].includes(by) });
  }
  const show = (node, text) => { if (node.textContent !== text) node.textContent = text; };

  function draw() {
    frame = 0;
    const t = model.get("table");
    if (!t.rows) return;
    box.hidden = bar.hidden = !t.rows.length;   // a partition that cannot be: there is only the sentence
    if (first >= t.rows.length) first = 0;
    pager.hidden = t.rows.length <= SEEN;
    back.disabled = !first;
    next.disabled = first + SEEN >= t.rows.length;
    show(which, `${first + 1} to ${Math.min(first + SEEN, t.rows.length)} of ${t.rows.length}`);
    if (t.answered === `${me} ${sent}`) waits.clear();
    for (const [name, node] of Object.entries({ holds, chosen, closed, more })) show(node, t[name]);
    show(said, alike.follow(t) && t.rows.length ? "" : t.said);
    show(caption, "Clients: which are included, which are malicious, and the data that each holds");
    const key = JSON.stringify([t.labels, t.groups]);
    if (keys.dataset.key !== key) {
      keys.dataset.key = key;
      keys.replaceChildren(...[["labels", t.labels], ["groups", t.groups]].filter(([, n]) => n.length).map(
        ([kind, names]) => tag("span", {}, tag("b", { textContent: `${kind}:` }), ...names.map(
          ([name, colour]) => tag("i", { textContent: name, style: `--c:${colour}` })))));
    }
    everyone.disabled = !t.partOpen || t.everyone;
    nobody.disabled = !t.lieOpen || t.nobody;
    heads.forEach(({ th, by }) => {
      if (by) th.ariaSort = t.sort[0] === by ? (t.sort[1] ? "descending" : "ascending") : "none";
    });
    groups.hidden = !t.groups.length;
    labels.hidden = !t.labels.length;
    heads[6].th.hidden = !t.read;
    if (t.read) show(heads[6].label, t.metric);
    VALUES.forEach((name, j) => { heads[7 + j].th.hidden = !t.values[name]; });
    while (rows.length > t.rows.length) rows.pop().node.remove();
    const drawTo = (from, to) => {
      for (let i = from; i < Math.min(to, t.rows.length); i++) {
        if (i === rows.length) body.append(rows[rows.push(makeRow(press, alike.choose)) - 1].node);
        drawRow(rows[i], t.rows[i], t.names[i], t.scores[i], t, key, waits);
        rows[i].read.hidden = !t.read;
        rows[i].values.forEach((cell, j) => {
          cell.hidden = !t.values[VALUES[j]];
          show(cell, t.values[VALUES[j]]?.[i] ?? "");
        });
      }
      rows.forEach((row, i) => { row.node.hidden = i < first || i >= first + SEEN; });
      if (model.get("alike").by) mark(model.get("alike").client);
    };
    drawTo(first, first + SEEN);
    clearTimeout(rest);
    body.ariaBusy = String(t.rows.length > SEEN);
    if (t.rows.length > SEEN) {   // what cannot be seen would take four fifths of the time: it follows at rest
      rest = setTimeout(() => { drawTo(0, Infinity); body.ariaBusy = "false"; }, REST);
    }
    drawMap(map, t);
    root.dataset.answered = t.answered;
    root.dataset.draws = 1 + (+root.dataset.draws || 0);
  }
  const later = () => { frame = frame || requestAnimationFrame(draw); };

  // Up and down go from box to box of a column.
  root.addEventListener("keydown", (e) => {
    const step = { ArrowUp: -1, ArrowDown: 1 }[e.key], op = e.target.dataset.op;
    if (!step || !op || e.ctrlKey || e.metaKey || e.altKey) return;
    e.preventDefault();
    const at = rows.findIndex((row) => row.node.contains(e.target)) + step;
    if (rows[at]?.node.hidden) turnTo(at);
    if (rows[at]) rows[at][op].focus();
  });
  const columnAt = (e) => {
    const svg = e.target.closest("svg"), at = svg && svg.getBoundingClientRect();
    return svg ? rows[Math.min(rows.length - 1, Math.floor((e.clientX - at.left) / at.width * rows.length))] : null;
  };
  body.addEventListener("click", ({ target }) => {
    const row = rows.find(({ node }) => node.contains(target));
    if (row && !target.closest("label, button")) mark(row.node.matches(".flc-found") ? null : row.id);
  });
  body.addEventListener("mousemove", nameMix);
  map.addEventListener("mousemove", (e) => {
    const row = columnAt(e);
    if (row) show(e.target.closest("svg").querySelector("title"), `client ${row.called}: ${row.labels.ariaLabel}`);
  });
  map.addEventListener("click", (e) => {
    const row = columnAt(e);
    if (!row) return;
    turnTo(rows.indexOf(row));
    mark(row.id);
    if (model.get("alike").by) alike.choose(row.id);
  });

  guardKeys(root);
  el.append(root);
  model.on("change:table", later);
  model.on("change:alike", alike.draw);
  draw();
  alike.draw();
  return () => {
    cancelAnimationFrame(frame);
    clearTimeout(rest);
    model.off("change:table", later);
    model.off("change:alike", alike.draw);
    root.remove();
  };
}

export default { render };
