// Saves a card as a PNG file, as it is on the screen. The page does that itself, so it needs no kernel.

async function saveCard(card, title, background) {
  const parts = [...card.querySelectorAll(":scope > header :is(h4, .flb-value), :scope > :is(.flb-summary, .flb-legend)")];
  const plot = card.querySelector(":scope > :not([hidden]) canvas"), frame = card.getBoundingClientRect();
  const scale = Math.max(dpr(), 2), margin = 8, right = card.querySelector(".flb-legend").getBoundingClientRect().right;
  const image = tag("canvas", { width: Math.ceil((right - frame.left + 2 * margin) * scale), height: Math.ceil((frame.height + 2 * margin) * scale) });
  const g = image.getContext("2d"), place = (picture, { left, top, width, height }) => g.drawImage(picture, left, top, width, height);
  g.fillStyle = background;
  g.fillRect(0, 0, image.width, image.height);
  g.scale(scale, scale);
  g.translate(margin - frame.left, margin - frame.top);
  place(plot, plot.getBoundingClientRect());
  for (const mark of card.querySelectorAll(".flb-legend svg")) {
    if (mark.getClientRects().length) place(await pictureOf(mark), mark.getBoundingClientRect());
  }
  for (const part of parts) writeWords(g, part);
  tag("a", { href: image.toDataURL(), download: `${title.replace(/[^\p{L}\p{N}]+/gu, "_")}.png` }).click();
}

// An image cannot read the page's colours, so they are written into it.
async function pictureOf(svg) {
  const style = getComputedStyle(svg), picture = new Image();
  const source = new XMLSerializer().serializeToString(svg).replace(/var\((--[\w-]+)\)/g, (_, name) => style.getPropertyValue(name));
  picture.src = `data:image/svg+xml,${encodeURIComponent(source)}`;
  await picture.decode();
  return picture;
}

// Each word where the browser has put it.
function writeWords(g, part) {
  const texts = document.createTreeWalker(part, NodeFilter.SHOW_TEXT), range = document.createRange();
  for (let text = texts.nextNode(); text; text = texts.nextNode()) {
    if (text.parentElement.closest(".flb-read")) continue;
    const { fontStyle, fontWeight, fontSize, fontFamily, color } = getComputedStyle(text.parentElement);
    Object.assign(g, { font: `${fontStyle} ${fontWeight} ${fontSize} ${fontFamily}`, fillStyle: color, textBaseline: "middle" });
    for (const { 0: word, index } of text.data.matchAll(/\S+/g)) {
      range.setStart(text, index);
      range.setEnd(text, index + word.length);
      const [box] = range.getClientRects();
      if (box) g.fillText(word, box.left, box.top + box.height / 2 + 1);
    }
  }
}
