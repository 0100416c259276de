// One picture of the board: a title, its menu, and one plot with its labels. In a single view it also has its tile's headline.
// The plot is a run's over its rounds (round_canvas.js), or the curves' against a varied control (curve_canvas.js).
//   card.key, card.title, card.plots() -> those offered, the default first; card.place is its index among the curves' cards
//   card.headline() -> [label, value, note, text]; card.rewound(i) -> [label, value, text] at the slider's row
//   card.control stands beside the menu, and card.advice is shown by one of its plots; card.hint(plot) is a sentence above it
// A plot with `html` needs no canvas; one with `about` is a method's own view, and replaces the headline.

// [label, value, note, text] of the round that is shown.
function headlineOf(card, plot, env) {
  if (plot.inside) return ["", "", "", [plot.heading(), plot.note].filter(Boolean).join(". ")];
  if (plot.about !== undefined) return ["", "", "", plot.about];
  if (env.cut === null) return card.headline();
  const i = plot.data ? lastKnown(plot.data(env.view).at(-1), env.cut) : -1;
  const [label, value, text = i < 0 ? "" : plot.read(env.view, i)] = card.rewound(env.cut);
  return [label, value, translate("after round {round}", { round: env.view.now.round[env.cut] }), text === `${label} ${value}.` ? "" : text];
}

function makeCard(card, st, env) {
  const id = `flb-${++serial}`, showsCurves = () => env.vary.isShown;
  const title = tag("h4", {}, card.title), word = makeWord(title, () => env.help(showsCurves() ? card : plot));
  const menu = tag("select", { class: "flb-pick" });
  const label = tag("span"), value = tag("strong"), note = tag("p", { class: "flb-note" }), text = tag("p", { class: "flb-about" });
  const read = tag("p", { class: "flb-read", id: `${id}-r` });
  const hint = tag("p", { class: "flb-hint" }), headline = tag("p", { class: "flb-value" }, label, " ", value);
  const summary = tag("div", { class: "flb-summary" }, hint, note, text, read);
  const own = tag("div", { class: "flb-own", tabindex: "0", role: "group" }), labels = makeLabels(), legend = labels.node;
  legend.id = `${id}-l`;
  const rounds = makeRoundCanvas(st, env, { labels, read, summary }), curves = makeCurveCanvas(card.place, env, labels);
  const rows = tag("div", { class: "flb-rows", tabindex: "0", role: "region" });
  const node = tag("section", { class: "flb-plot", id, "data-card": card.key },
    tag("header", {}, title, headline, card.control ?? "", menu), summary, rounds.box, curves.box, own, legend, rows, card.advice ?? "");
  let plot = null, listed = 0, hasTable = false;
  const picked = new Map(), last = {};   // last: what each part showed, so that it is rebuilt only when that changes
  const changed = (part, now) => last[part] !== now && (last[part] = now, true);
  const offered = () => (showsCurves() ? curves.plots() : card.plots());
  const chosen = (plots = offered()) => plots.find((p) => p.key === (picked.get(showsCurves()) ?? env.lead)) || plots[0];

  // The menu shows the plot's name. Its other entries act, and leave that in place.
  function drawMenu(plots) {
    const isDrawn = plot.html === undefined, hasAxis = isDrawn && !showsCurves() && !plot.axis;
    const groups = [[translate("Plot"), plots.map((p) => [p.key, p.name || card.title])],
      [translate("Horizontal axis"), hasAxis ? Object.entries(axes()).map(([key, { entry }]) => [`axis:${key}`, key === env.axis ? `${entry} ✓` : entry]) : []],
      [translate("Export"), isDrawn ? [["table", hasTable ? translate("Hide the table") : translate("Show as a table")], ["save", translate("Save as an image")]] : []]];
    if (changed("menu", JSON.stringify(groups))) menu.replaceChildren(...groups.map(([name, entries]) => optionGroup(name, entries)));
    if (menu.value !== plot.key) menu.value = plot.key;
    menu.hidden = menu.length < 2;
  }
  function act(entry) {
    if (entry === "save") saveCard(node, node.ariaLabel, env.colours.card);
    else if (entry === "table") [hasTable, last.table] = [!hasTable, ""];
    else if (entry.startsWith("axis:")) Object.assign(env, { axis: entry.replace("axis:", ""), at: null });
    else { picked.set(showsCurves(), entry); env.vary.hasPicked ||= showsCurves(); }
    env.redraw();
  }
  function drawHeader() {
    const name = plot.title || card.title, values = { title: name };
    if (changed("title", name)) {
      Object.assign(word, { textContent: name, ariaLabel: name });
      node.ariaLabel = own.ariaLabel = name;
      menu.ariaLabel = translate("{title}: choose the plot", values);
      legend.ariaLabel = translate("Legend of {title}", values);
      rows.ariaLabel = translate("{title} as a table", values);
    }
    node.dataset.plot = showsCurves() ? "curves" : plot.key;
    node.dataset.metric = plot.metric ?? "";
  }
  function drawSummary() {
    const said = showsCurves() ? curves.summary(plot) : headlineOf(card, plot, env);
    [label, value, note, text].forEach((part, i) => put(part, said[i] || ""));
    note.toggleAttribute("data-minor", !plot.needsNote?.() && !note.textContent.includes("; "));   // else it says more
    put(hint, (!showsCurves() && (plot.hint?.() || card.hint?.(plot))) || "");
    headline.title = summary.title = said.slice(2).filter(Boolean).join("\n");
    node.classList.toggle("flb-inside", Boolean(plot.inside));
  }

  function readOut(text) {
    put(read, text);
    summary.classList.toggle("flb-reading", Boolean(text));
  }
  function list({ head, rows: cells, caption }) {
    listed = Date.now();
    const row = ([name, ...rest]) => tag("tr", {}, tag("th", { scope: "row" }, name), ...rest.map((cell) => tag("td", {}, cell)));
    const titles = tag("tr", {}, ...head.map((name) => tag("th", { scope: "col" }, name)));
    rows.replaceChildren(tag("table", {}, caption ? tag("caption", {}, caption) : "", tag("thead", {}, titles), tag("tbody", {}, ...cells.map(row))));
  }

  // A chart shrinks to fit the card, but its text must not.
  function keepLegible() {
    const scales = [...own.querySelectorAll("svg[font-size]")].map((chart) => chart.getScreenCTM()?.a ?? 1);
    own.style.setProperty("--flb-chart-text", `${Math.ceil(110 / Math.max(Math.min(1, ...scales), 0.6)) / 10}px`);
  }

  function drawHtml() {
    own.title = plot.about || "";
    if (changed("html", plot.html)) own.innerHTML = plot.html;   // escaped by whoever made it
    plot.drawn?.(own);
    if (changed("charts", [...own.querySelectorAll("svg[font-size]")].map((chart) => chart.getAttribute("viewBox")).join())) keepLegible();
    if (!own.querySelector(".flb-pointed")) readOut("");
  }
  function draw(isShown) {
    const plots = offered();
    plot = chosen(plots);
    node.hidden = !plot || !isShown;
    if (node.hidden) return;
    const canvas = plot.html !== undefined ? null : showsCurves() ? curves : rounds;
    drawHeader();
    drawMenu(plots);
    drawSummary();
    [rounds, curves].forEach((each) => { each.box.hidden = each !== canvas; });
    own.hidden = !(legend.hidden = !canvas);
    rows.hidden = !canvas || !hasTable;
    node.classList.toggle("flb-tabled", !rows.hidden);
    if (!canvas) return drawHtml();
    if (canvas === curves) readOut("");
    canvas.draw(plot, node.ariaLabel);
    if (!rows.hidden && (changed("table", plot.key) || !underWay(st) || Date.now() - listed > TABLE_EVERY)) list(canvas.table());
  }

  menu.addEventListener("change", () => act(menu.value));
  readArrows(own, readOut);
  const sized = new ResizeObserver(() => { keepLegible(); plot?.resized?.(own); });
  sized.observe(own);
  return { key: card.key, node, draw, chosen, say: () => node.hidden || rounds.say(), recolour: rounds.recolour,
    destroy: () => { sized.disconnect(); rounds.destroy(); curves.destroy(); } };
}
