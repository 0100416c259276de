// What the kernel says of the open client (lab/client_panel.py): its scores, samples and mistakes.
// All text becomes text nodes, and nothing is written to the model, whose state a notebook may save.

// The results on its own data and on everyone's, side by side and on one scale.
function clientResults(results) {
  const all = results.flatMap(({ scores }) => scores);
  const least = Math.min(...all.map(({ low }) => low)), most = Math.max(...all.map(({ high }) => high));
  const place = (value) => 100 * (value - least) / (most - least || 1);
  const row = ({ name, value, low, high, text, interval }) => {
    const whisker = tag("i"), dot = tag("b");
    Object.assign(whisker.style, { left: `${place(low)}%`, right: `${100 - place(high)}%` });
    dot.style.left = `${place(value)}%`;
    const range = tag("span", { role: "img", "aria-label": interval, title: interval }, whisker, dot);
    return tag("tr", {}, tag("th", { scope: "row" }, name), tag("td", {}, text), tag("td", { class: "flb-client-range" }, range));
  };
  const result = ({ title, verdict, answer, scores }) => tag("div", { "data-verdict": verdict },
    tag("table", { class: "flb-client-scores" }, tag("caption", {}, title), tag("tbody", {}, ...scores.map(row))), tag("b", {}, answer));
  return tag("div", { class: "flb-client-results" }, ...results.map(result));
}

function clientImages({ images, box }) {
  const figure = ({ width, pixels, caption }) => {
    const image = new ImageData(Uint8ClampedArray.from(atob(pixels), (byte) => byte.charCodeAt(0)), width);
    const canvas = tag("canvas", { width, height: image.height, "aria-hidden": "true" }), frame = tag("span", {}, canvas);
    canvas.getContext("2d").putImageData(image, 0, 0);
    if (box) frame.appendChild(tag("i")).style.inset = box.map((margin) => `${100 * margin}%`).join(" ");
    return tag("li", {}, frame, caption);
  };
  const list = tag("ul", { class: "flb-client-images" }, ...images.map(figure));
  const longestWord = Math.max(...images.flatMap(({ caption }) => caption.split(" ").map(({ length }) => length)));
  list.style.setProperty("--flb-word", `${Math.min(longestWord, 14)}ch`);
  return list;
}

function clientRows({ title, head, rows, outcomes, prose }) {
  const cell = (text, i) => (i < outcomes ? tag("th", { scope: "row" }, text) : tag("td", {}, text));
  const table = tag("table", {}, tag("thead", {}, tag("tr", {}, ...head.map((name) => tag("th", { scope: "col" }, name)))),
    tag("tbody", {}, ...rows.map((row) => tag("tr", {}, ...row.map(cell)))));
  return tag("figure", { class: "flb-client-rows", tabindex: "0", "aria-label": title, "data-prose": prose }, table);
}

const showingClient = new Set();   // the kernel computes its sections only while a view shows them

function makeClient(model) {
  const node = tag("article", { class: "flb-client", hidden: "", "aria-label": translate("Scores and samples") });
  let wanted = null;

  function send(message) {
    try { model.send(message); } catch { /* without a kernel, the stage's facts stand alone */ }
  }
  function section(content) {
    const { key, title, about, answer, verdict = null, results, images, rows, note, button } = content;
    const parts = [
      title && tag("header", {}, tag("h4", {}, title), answer ? tag("b", {}, answer) : tag("span", {}, about ?? "")),
      results && clientResults(results), images && clientImages(content), rows && clientRows(content),
      note && tag("p", {}, note),
      button && action(button, () => send({ op: "client_baselines" }), { "data-key": "baselines" })];
    return tag("section", { "data-section": key, "data-verdict": verdict }, ...parts.filter(Boolean));
  }
  const draw = redrawn(node, (sections) => sections.map(section));
  node.tabIndex = 0;   // it may scroll

  function heard({ op, client, sections }) {
    if (op !== "client" || client !== wanted) return;
    draw(sections);
    node.hidden = false;
    node.dataset.shows = client;
  }
  // Show a client, or none for null.
  function show(client) {
    if (client === wanted) return;
    wanted = client;
    draw([]);
    delete node.dataset.shows;
    model.off("msg:custom", heard);
    if (client !== null) model.on("msg:custom", heard);
    showingClient[client === null ? "delete" : "add"](node);
    if (client !== null || !showingClient.size) send({ op: client === null ? "client_hidden" : "client_shown" });
  }
  return { node, show };
}
