// One card of the board: a title, a headline, and one plot with its labels. Enlarged, it has a table and can be saved.
// The plot is a run's over its rounds (round_canvas.js), or the curves' against a varied control (curve_canvas.js).
//   card.control, if any, is offered when it is enlarged; card.hint(plot) is a sentence that is always shown
//   card.key, card.title, card.headline() -> [label, value, note, text], card.plots() -> those offered, the default first
//   card.rewound(i) -> [label, value, text] at the slider's row; card.place is its index among the curves' cards
// A plot with `html` needs no canvas; one with `about` is a method's own view, and replaces the headline.
// A card without plots is hidden.

function makeCard(card, st, env) {
  const id = `flb-${++serial}`, expanded = () => env.expanded === card.key, showsCurves = () => env.vary.isShown;
  const title = tag("h4", {}, card.title), word = makeWord(title, () => env.help(showsCurves() ? card : plot)), plainTitle = tag("span");
  title.append(plainTitle);
  const pick = tag("select", { class: "flb-pick" });
  const save = action(translate("Save"), () => saveCard(node, node.ariaLabel, env.colours.card), { class: "flb-save" });
  const expand = tag("button", { type: "button", class: "flb-expand", "aria-controls": `${id}-t` });
  const label = tag("span"), value = tag("strong"), note = tag("p", { class: "flb-note" }), text = tag("p", { class: "flb-about" });
  const read = tag("p", { class: "flb-read", id: `${id}-r` });
  const hint = tag("p", { class: "flb-hint" }), headline = tag("p", { class: "flb-value" }, label, " ", value);
  const summary = tag("div", { class: "flb-summary" }, hint, note, text, read);
  const own = tag("div", { class: "flb-own", tabindex: "0", role: "group" }), labels = makeLabels(), legend = labels.node;
  legend.id = `${id}-l`;
  const rounds = makeRoundCanvas(card, st, env, { labels, read, summary, expanded }), curves = makeCurveCanvas(card.place, env, labels);
  const rows = tag("div", { class: "flb-rows", id: `${id}-t`, tabindex: "0", role: "region" });
  const node = tag("section", { class: "flb-plot", "data-card": card.key },
    tag("header", {}, title, pick, card.control ?? "", headline, save, expand), summary, rounds.box, curves.box, own, legend, rows);
  let plot = null, listed = 0;
  const picked = new Map(), last = {};   // last: what each part showed, so that it is rebuilt only when that changes
  const changed = (part, now) => last[part] !== now && (last[part] = now, true);

  function drawHeader(offered) {
    const name = plot.title || card.title, values = { title: name };
    if (changed("title", name)) {
      Object.assign(word, { textContent: name, ariaLabel: name });
      plainTitle.textContent = node.ariaLabel = own.ariaLabel = title.title = name;
      pick.ariaLabel = translate("{title}: choose the plot", values);
      expand.ariaLabel = expand.title = translate("{title}: enlarge and show as a table", values);
      legend.ariaLabel = translate("Legend of {title}", values);
      save.title = translate("Save {title} as an image", values);
      rows.ariaLabel = translate("{title} as a table", values);
    }
    if (changed("menu", JSON.stringify(offered.map((p) => [p.key, p.name])))) {
      pick.replaceChildren(...offered.map((p) => tag("option", { value: p.key }, p.name)));
    }
    if (pick.value !== plot.key) pick.value = plot.key;
    pick.hidden = offered.length < 2;
    save.hidden = !expanded() || plot.html !== undefined;
    expand.ariaExpanded = String(expanded());
    node.classList.toggle("flb-large", expanded());
    node.dataset.plot = showsCurves() ? "curves" : plot.key;
    node.dataset.metric = plot.metric ?? "";
  }
  function summaryNow() {
    if (showsCurves()) return curves.summary(plot);
    if (plot.inside) return ["", "", "", [plot.heading(), plot.note].filter(Boolean).join(". ")];
    if (plot.about !== undefined) return ["", "", "", plot.about];
    if (env.cut === null) return card.headline();
    const i = plot.data ? lastKnown(plot.data(env.view).at(-1), env.cut) : -1;
    const [label, value, text = i < 0 ? "" : plot.read(env.view, i)] = card.rewound(env.cut);
    return [label, value, translate("after round {round}", { round: env.view.now.round[env.cut] }),
      text === `${label} ${value}.` ? "" : text];
  }
  function drawSummary() {
    const said = summaryNow();
    [label, value, note, text].forEach((part, i) => put(part, said[i] || ""));
    note.toggleAttribute("data-minor", !plot.needsNote?.() && !note.textContent.includes("; "));   // else it says more
    put(hint, (!showsCurves() && card.hint?.(plot)) || "");
    headline.title = summary.title = said.slice(2).filter(Boolean).join("\n");
    node.classList.toggle("flb-inside", Boolean(plot.inside));
    // Notes stand beside the title while two lines hold them. Once beneath it, they stay there for this run.
    if (changed("notes", [st.run.number, plot.key, env.layout, env.width].join())) node.dataset.notes = "beside";
    const isOpen = env.layout === "columns" && node.dataset.notes === "beside";
    if (isOpen && changed("lengths", last.notes + said.map((part) => part?.length)) && summary.offsetHeight > 28 * zoom) node.dataset.notes = "beneath";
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
  function draw() {
    const isWanted = !env.only || env.only.has(card.key) || (card.key === "beside" && env.inside);
    const offered = !isWanted ? [] : showsCurves() ? curves.plots() : card.plots();
    plot = offered.find((p) => p.key === picked.get(showsCurves())) || offered[0];
    node.hidden = !plot;
    if (!plot && expanded()) { env.expanded = ""; node.classList.remove("flb-large"); env.redraw(); }
    if (!plot) return;
    const canvas = plot.html !== undefined ? null : showsCurves() ? curves : rounds;
    drawHeader(offered);
    drawSummary();
    [rounds, curves].forEach((each) => { each.box.hidden = each !== canvas; });
    own.hidden = !(legend.hidden = !canvas);
    rows.hidden = !canvas || !expanded();
    if (!canvas) return drawHtml();
    if (canvas === curves) readOut("");
    canvas.draw(plot, node.ariaLabel);
    if (!rows.hidden && (changed("table", plot.key) || !underWay(st) || Date.now() - listed > TABLE_EVERY)) list(canvas.table());
  }

  pick.addEventListener("change", () => { picked.set(showsCurves(), pick.value); env.vary.hasPicked ||= showsCurves(); env.redraw(); });
  readArrows(own, readOut);
  expand.addEventListener("click", () => { env.expanded = expanded() ? "" : card.key; last.table = ""; env.redraw(); });
  const sized = new ResizeObserver(keepLegible);
  sized.observe(own);
  return { node, draw, say: rounds.say, recolour: rounds.recolour, metric: () => plot?.metric,
    destroy: () => { sized.disconnect(); rounds.destroy(); curves.destroy(); } };
}
