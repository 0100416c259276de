// The labels beside a plot. Each stands as near to the end of its line, or the middle of its band, as the others allow.

// Where they do not fit, the style sheet drops one thing after another: explanations, minor labels, other runs' names.
const FITS = 4;

// Tops for boxes of these heights, in order, within 0 to `room`: a block of touching boxes centres on its wishes.
function spread(wishes, heights, room) {
  const blocks = [];
  wishes.forEach((wish, i) => {
    let block = { count: 1, height: heights[i], sum: wish };
    const top = (b) => Math.max(Math.min(b.sum / b.count, room - b.height), 0);
    while (blocks.length && blocks.at(-1).top + blocks.at(-1).height > top(block)) {
      const above = blocks.pop();
      block = { count: above.count + block.count, height: above.height + block.height,
        sum: above.sum + block.sum - block.count * above.height };
    }
    blocks.push({ ...block, top: top(block) });
  });
  let i = 0;
  return blocks.flatMap(({ count, top }) => Array.from({ length: count }, () => (top += heights[i]) - heights[i++]));
}

function makeLabels() {
  const node = tag("ul", { class: "flb-legend" });
  let shown = "", lengths = "", measured = "", anchors = [], heights = [];
  // items: { look, figure, when, name, about, title, other, minor, at }, with `at` on the plot's scale or null.
  function fill(items) {
    anchors = items.map(({ at }) => at);
    lengths = items.map(({ figure }) => figure.length).join();
    if (shown !== (shown = JSON.stringify(items.map(({ at, figure, ...rest }) => rest)))) {
      node.replaceChildren(...items.map(({ look, when, name, about, title, other, minor }) => tag("li",
        { title: title ?? null, "data-name": name, "data-run": other || null, "data-minor": minor || null },
        swatch(look), tag("b"), " ", when, tag("span", {}, name), about ? tag("small", {}, about) : "")));
    }
    node.querySelectorAll("b").forEach((holder, i) => put(holder, items[i].figure));
  }
  // Measuring makes the browser lay out the whole notebook, so other digits alone are no reason for it.
  function place(u) {
    const items = [...node.children], room = u.height;
    if (measured !== (measured = `${room}/${u.width}/${lengths}/${shown}`)) {
      for (let fit = 0; fit < FITS; fit++) {
        node.dataset.fit = fit;
        heights = items.map((item) => item.offsetHeight);
        if (heights.reduce((sum, height) => sum + height, 0) <= room) break;
      }
    }
    const wish = (i) => (known(anchors[i]) ? u.valToPos(anchors[i], "y") + u.bbox.top / dpr() - 7 * zoom : room);
    const order = items.map((_, i) => i).sort((a, b) => wish(a) - wish(b));
    spread(order.map(wish), order.map((i) => heights[i]), room).forEach((top, k) => { items[order[k]].style.top = `${top}px`; });
  }
  return { node, fill, place };
}
