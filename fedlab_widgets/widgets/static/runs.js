// The runs of a folder, a page at a time. The kernel sends what is shown; rows are made once and then changed in place,
// so that the focus stays where it is.

const HEADS = [   // text, what is sorted by it, class
  ["Run", null, "flr-name"],
  ["Started", "when", "flr-when"],
  ["Dataset", null, "flr-data"],
  ["Accuracy", "accuracy", "flr-n"],
  ["Parity gap (points)", "gap", "flr-n"],
  ["ε", null, "flr-n"],
  ["MB", "megabytes", "flr-n flr-mb"],
  ["Status", null, "flr-state"],
];
const WAIT = 250;   // ms after the last letter until runs are looked for

function render({ model, el }) {
  sentences = model.get("sentences") || {};
  const me = Math.random().toString(36).slice(2);
  let sent = 0, timer = 0, asking = "", rows = [];
  const send = (message) => model.send({ ...message, id: `${me} ${++sent}` });
  const button = (text, act, props = {}) => {
    const b = tag("button", { type: "button", textContent: text, ...props });
    b.addEventListener("click", act);
    return b;
  };
  const show = (node, text) => { if (node.textContent !== text) node.textContent = text; };
  const ticked = () => model.get("table").ticked || [];

  const find = tag("input", { type: "search", placeholder: translate("Find a run"), ariaLabel: translate("Find a run"),
    spellcheck: false });
  find.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(() => send({ op: "find", text: find.value }), WAIT);
  });
  const count = tag("span", { role: "status" });
  const heads = HEADS.map(([text, by, name]) => {
    const label = by ? button(translate(text), () => {
      const [now, down] = model.get("table").sort;
      send({ op: "sort", by, down: by === now ? !down : true });
    }) : translate(text);
    return { by, th: tag("th", { scope: "col", className: name }, label) };
  });
  const body = tag("tbody");
  const table = tag("table", {}, tag("caption", { textContent: translate("Runs: tick two or more to compare them") }),
    tag("thead", {}, tag("tr", {},
      tag("th", { scope: "col" }, tag("span", { className: "flr-sr", textContent: translate("Compare") })),
      ...heads.map((h) => h.th))), body);
  const box = tag("div", { className: "flr-box", role: "region", tabIndex: 0, ariaLabel: translate("Runs") }, table);
  const none = tag("p", { className: "flr-none" }), said = tag("p", { className: "flr-said", role: "alert" });
  const newer = button(translate("Newer"), () => turn(-1)), older = button(translate("Older"), () => turn(1));
  const where = tag("span", { role: "status" });
  const pager = tag("div", { className: "flr-pager", role: "group", ariaLabel: translate("Pages") }, newer, where, older);
  const bar = tag("div", { className: "flr-bar" }), compared = tag("div", { className: "flr-compared" });
  const saved = tag("div", { ariaLive: "polite" });
  const menus = Object.entries({ metric: translate("Metric"), x: translate("Horizontal axis") }).map(([key, text]) => {
    const select = tag("select", { ariaLabel: text });
    select.addEventListener("change", () => send({ op: "plot", [key]: select.value }));
    return { key, select, node: tag("label", {}, `${text} `, select) };
  });
  const plotted = tag("div", { className: "flr-top" }, ...menus.map((m) => m.node));
  const top = tag("div", { className: "flr-top" }, find, count,
    button(translate("Refresh"), () => send({ op: "refresh" }), { title: translate("Reload the list of runs") }));
  const root = tag("div", { className: "flr" }, top, box, none, pager, bar, said, saved, plotted, compared);
  const turn = (by) => send({ op: "page", to: model.get("table").page + by });

  function makeRow() {
    const row = { key: "" };
    row.box = tag("input", { type: "checkbox" });
    row.box.addEventListener("change", () => send({ op: "tick", key: row.key, on: row.box.checked }));
    row.name = button("", () => send({ op: "open", key: row.key }));
    row.more = tag("small", { className: "flr-more" });
    row.cells = HEADS.slice(1).map(([, , name]) => tag("td", { className: name }));
    row.node = tag("tr", {}, tag("td", { className: "flr-tick" }, tag("label", {}, row.box)),
      tag("th", { scope: "row", className: "flr-name" }, row.name, row.more), ...row.cells);
    return row;
  }
  function drawRow(row, r, t) {
    row.key = r.key;
    row.box.checked = t.ticked.some(([key]) => key === r.key);
    row.box.ariaLabel = translate("compare {name}", r);
    show(row.name, r.name);
    row.name.disabled = !t.opens;
    row.name.title = t.opens ? translate("Open {name}", r) : r.key;
    show(row.more, [r.by, r.when, r.data].filter(Boolean).join(" · "));
    [[r.by, r.when].filter(Boolean).join(" · "), r.data, ...[r.accuracy, r.gap, r.epsilon, r.megabytes].map(numeral),
      r.status].forEach((text, i) => show(row.cells[i], text));
    [row.cells[3].title, row.cells[4].title, row.cells.at(-1).title] = [r.gap_about || "", r.epsilon_about || "", r.why];
    row.node.dataset.state = r.state;
  }

  // What can be done with the runs that are ticked: nothing is deleted before somebody has said yes.
  function drawBar(t) {
    const runs = t.ticked, one = runs.length === 1;
    const key = JSON.stringify([runs, asking]);
    if (bar.dataset.drawn === key) return;
    bar.dataset.drawn = key;
    bar.hidden = !runs.length;
    const what = { name: runs[0]?.[1], n: runs.length };
    const done = (next) => { asking = next; drawBar(model.get("table")); bar.querySelector("input, button")?.focus(); };
    if (asking === "delete") {
      bar.replaceChildren(tag("span", { textContent: one ? translate("Delete “{name}” and its folder permanently?", what)
        : translate("Delete {n} runs and their folders permanently?", what) }),
        button(translate("Keep"), () => done("")), button(translate("Delete"), () => { asking = ""; send({ op: "delete" }); },
          { className: "flr-danger" }));
    } else if (asking === "rename" && one) {
      const name = tag("input", { type: "text", value: runs[0][1], maxLength: 200, ariaLabel: translate("New name") });
      const save = () => { asking = ""; send({ op: "rename", key: runs[0][0], title: name.value }); };
      name.addEventListener("keydown", (e) => { if (e.key === "Enter") save(); });
      bar.replaceChildren(name, button(translate("Save"), save), button(translate("Cancel"), () => done("")),
        tag("small", { textContent: translate("Leave empty to name the run by the settings that differ.") }));
    } else {
      bar.replaceChildren(tag("span", { role: "status", textContent: one
        ? translate("“{name}” is ticked. Tick another to compare.", what) : translate("{n} runs are compared.", what) }),
      ...(one ? [button(translate("Rename"), () => done("rename"))] : []),
      button(translate("Save as interactive page"), () => send({ op: "save" })),
      button(translate("Delete"), () => done("delete")), button(translate("Untick"), () => send({ op: "tick", on: false })));
    }
  }

  function draw() {
    const t = model.get("table");
    if (!t.rows) return;
    table.hidden = !t.rows.length;
    top.hidden = !t.all;
    show(none, t.none);
    show(said, t.said);
    show(count, t.found < t.all ? translate("{found} of {all} runs", t)
      : t.all === 1 ? translate("1 run") : translate("{all} runs", t));
    while (rows.length > t.rows.length) rows.pop().node.remove();
    t.rows.forEach((r, i) => {
      if (i === rows.length) body.append(rows[rows.push(makeRow()) - 1].node);
      drawRow(rows[i], r, t);
    });
    heads.forEach(({ th, by }) => {
      if (by) th.ariaSort = t.sort[0] === by ? (t.sort[1] ? "descending" : "ascending") : "none";
      if (by === "accuracy") show(th.firstChild, t.metric);
    });
    pager.hidden = t.pages < 2;
    show(where, translate("page {page} of {pages}", { page: t.page + 1, pages: t.pages }));
    newer.ariaDisabled = String(t.page === 0);   // one that is disabled would lose the focus
    older.ariaDisabled = String(t.page === t.pages - 1);
    const first = t.sort[0] === "when" && t.sort[1];
    show(newer, first ? translate("Newer") : translate("Previous"));
    show(older, first ? translate("Older") : translate("Next"));
    plotted.hidden = !t.menus.metric;
    for (const { key, select } of plotted.hidden ? [] : menus) {
      const [options, value] = t.menus[key], listed = JSON.stringify(options);
      if (select.dataset.listed !== listed) select.replaceChildren(...options.map(([v, text]) => new Option(text, v)));
      select.dataset.listed = listed;
      select.value = value;
    }
    drawBar(t);
    root.dataset.answered = t.answered;
  }
  const compare = () => { compared.innerHTML = model.get("comparison"); };
  const link = () => { saved.innerHTML = model.get("saved") ?? ""; };

  // Up and down go from tick to tick; plain keys are the table's: the notebook would take d d for deleting the cell.
  root.addEventListener("keydown", (e) => {
    if (e.key === "Escape" && asking) {
      asking = "";
      drawBar(model.get("table"));
      bar.querySelector("button")?.focus();
      e.stopPropagation();
      return;
    }
    if (e.ctrlKey || e.metaKey || e.altKey || e.key === "Escape") return;
    e.stopPropagation();
    const step = { ArrowUp: -1, ArrowDown: 1 }[e.key], at = rows.findIndex((row) => row.box === e.target);
    if (!step || at < 0) return;
    e.preventDefault();
    rows[at + step]?.box.focus();
  });

  el.append(root);
  model.on("change:table", draw);
  model.on("change:comparison", compare);
  model.on("change:saved", link);
  draw();
  compare();
  link();
  return () => {
    clearTimeout(timer);
    model.off("change:table", draw);
    model.off("change:comparison", compare);
    model.off("change:saved", link);
    root.remove();
  };
}

export default { render };
