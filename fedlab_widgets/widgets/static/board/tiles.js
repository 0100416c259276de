// The tiles: a headline, the reference's value and a small plot of each card. They are the tabs over the large picture.
//   card.was(reference, i) is the reference's value in its row i; card.tile(), if any, replaces the headline

let pickedTile = "";   // it outlasts a view, which is made anew when All settings opens

// A run's own headline may be that of a selected model, so the rows are read only where the kernel's does not apply.
function referenceValue(card, label, st, env) {
  const { now, rival } = env.view;
  if (!rival?.n || !now.n || !card.was) return "";
  const round = atEnds(st, env) ? Infinity : now.round[env.cut ?? now.n - 1], i = rival.round.findLastIndex((each) => each <= round);
  const [theirLabel, final] = rival.run.headlines?.[card.place] ?? [];
  if (i === rival.n - 1 && env.cut === null && theirLabel === label) return final;
  return i < 0 ? "" : card.was(rival, i);
}

function makeTile(card, picture, st, env) {
  const title = tag("b"), was = tag("span", { class: "flb-was" }), value = tag("strong"), label = tag("span");
  const rounds = makeRoundCanvas(st, env), curves = makeCurveCanvas(card.place, env);
  const node = tag("div", { class: "flb-tile", role: "tab", "data-tile": card.key, "aria-controls": picture.node.id },
    tag("p", {}, title, " ", was), tag("p", { class: "flb-value" }, value, " ", label), rounds.box, curves.box);

  function write(name, [what, figure, ...notes], before = "") {
    put(title, name);
    put(label, what === name ? "" : what);
    put(value, figure);
    put(was, before === figure && before ? translate("same") : before && before !== "–" ? translate("was {value}", { value: before }) : "");
    node.title = notes.filter(Boolean).join("\n");
  }
  function drawRun() {
    const plots = card.plots(), plot = plots.find((each) => each.data && !each.axis);
    const isView = plots[0].about !== undefined, said = card.tile?.() ?? headlineOf(card, plots[0], env);
    write(isView ? plots[0].title : card.title, said, isView ? "" : referenceValue(card, said[0], st, env));
    rounds.box.hidden = !plot || isView;
    if (!rounds.box.hidden) rounds.draw(plot);
  }
  function draw(isChosen, isOpen) {
    const plot = picture.chosen(), { isShown } = env.vary;
    Object.assign(node, { hidden: !plot, ariaSelected: String(isOpen), tabIndex: isChosen ? 0 : -1 });
    curves.box.hidden = !isShown;
    if (!plot) return;
    if (!isShown) return drawRun();
    rounds.box.hidden = true;
    curves.draw(plot);
    write(card.title, curves.headline());
  }
  return { key: card.key, node, draw, recolour: rounds.recolour, destroy: () => { rounds.destroy(); curves.destroy(); } };
}

// leading() names the card that is open until the user picks another; choose() is called when that happens.
function makeTabs(tiles, leading, choose) {
  const node = tag("div", { class: "flb-tiles", role: "tablist", "aria-label": translate("Results") }, ...tiles.map((tile) => tile.node));
  function pick(key) {
    pickedTile = key;
    if (key) choose();
  }
  tiles.forEach((tile) => tile.node.addEventListener("click", () => pick(tile.key)));
  node.addEventListener("keydown", (event) => {
    const shown = tiles.filter((tile) => !tile.node.hidden), at = shown.findIndex((tile) => tile.node === event.target);
    const to = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: -1, Enter: at, " ": at }[event.key];
    if (to === undefined) return;
    event.preventDefault();
    const tile = shown.at(to % shown.length);
    tile.node.focus();
    pick(tile.key);
  });
  // Returns the key of the open card, which is among those offered, or "" if another picture has their room.
  function draw(offered, hasRoom) {
    const chosen = [pickedTile, leading(), "convergence"].find((key) => offered.includes(key)), open = hasRoom ? chosen : "";
    tiles.forEach((tile) => tile.draw(tile.key === chosen, tile.key === open));
    return open;
  }
  return { node, draw, pick };
}
