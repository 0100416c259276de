// The round slider, and the two plots that look inside a round. Python draws these; the page only chooses a round.

// The slider lies on the progress bar. At its right end the board follows the latest round.
function makeSlider(model, env) {
  const input = tag("input", { type: "range", class: "flb-slider", min: "1", max: "1", "aria-label": translate("Round") });
  let timer = 0, latest = 0;
  function tell() {
    clearTimeout(timer);
    timer = 0;
    model.set("round", env.round);
    model.save_changes();
  }
  input.addEventListener("input", () => {
    env.round = +input.value < latest ? +input.value : null;
    timer ||= setTimeout(tell, 100);
    env.redraw();
  });
  input.addEventListener("change", tell);
  function draw(at, last, rounds) {
    latest = last;
    Object.assign(input, { max: Math.max(rounds, last, 1), disabled: last < 2 });
    input.value = at || 1;
  }
  const follow = () => { if (!timer) { env.round = model.get("round") ?? null; env.redraw(); } };
  env.round = model.get("round") ?? null;
  model.on("change:round", follow);
  return { input, draw, destroy: () => { clearTimeout(timer); model.off("change:round", follow); } };
}

// The details of the round that is shown, or of the last one before it that has some.
function detailsAt(st, env) {
  const round = env.round ?? Infinity;
  return st.details.rounds.findLast((details) => details.round <= round);
}

// Later rounds are veiled, and a branch is marked where it leaves its parent.
function overTime(u, st, env, { now }, labelled) {
  const b = u.bbox, r = dpr() * zoom, p = env.colours;
  const x = (i) => Math.round(u.valToPos(now.x[i], "x", true));
  const upright = (g, at, colour, width, dash) => {
    Object.assign(g, { strokeStyle: colour, lineWidth: width * r });
    g.setLineDash(dash.map((d) => d * r));
    g.beginPath(); g.moveTo(at, b.top); g.lineTo(at, b.top + b.height); g.stroke();
  };
  inside(u, (g) => {
    if (env.cut !== null) {
      Object.assign(g, { fillStyle: p.card, globalAlpha: 0.78 });
      g.fillRect(x(env.cut), b.top, b.width, b.height);
      g.globalAlpha = 1;
      upright(g, x(env.cut), p.fg, 1.2, []);
    }
    (st.run.marks || []).forEach(([round, label], k) => {
      const i = now.round.indexOf(round);
      if (i < 0) return;
      upright(g, x(i), p.soft, 1.5, [4, 3]);
      if (!labelled) return;
      g.setLineDash([]);
      g.font = fontOf(dpr());
      const left = Math.max(Math.min(x(i) + 4 * r, b.left + b.width - g.measureText(label).width), b.left);
      words(g, label, left, b.top + b.height - (9 + 13 * (k % 4)) * r, p.fg, p.card);
    });
  });
}

function insidePlot(st, key, name, title, find) {
  const why = () => st.details.missing || (!st.rows.length ? translate("Press Start or Step to see the clients' updates.")
    : st.seq === null ? translate("Run this cell to see the clients' updates.") : "");
  return {
    key, name, title, inside: true, offered: () => true,
    get html() { return find()?.html ?? ""; },
    get note() { return find()?.note ?? why(); },
  };
}

function updates(st, env) {
  const plot = insidePlot(st, "updates", translate("Updates"), translate("Client updates"), () => {
    const details = detailsAt(st, env), none = details && !details.html && !st.details.missing;
    return none ? { note: translate("No update was aggregated in this round.") } : details;
  });
  plot.heading = () => (detailsAt(st, env) ? translate("Round {round}", { round: detailsAt(st, env).round }) : "");
  return plot;
}

function modelPath(st, env) {
  const plot = insidePlot(st, "path", translate("Path"), translate("Path of the model"), () => st.details.path);
  const frameOf = (node) => +node.dataset.frame;
  // Of each kind of mark, the latest up to the slider stands out.
  plot.drawn = (box) => {
    const marks = [...box.querySelectorAll("[data-frame]")], round = env.round ?? Infinity, latest = new Map();
    const kind = (node) => node.querySelector("title")?.textContent;
    for (const node of marks) if (frameOf(node) <= round) latest.set(kind(node), frameOf(node));
    for (const node of marks) {
      node.dataset.when = frameOf(node) > round ? "later" : frameOf(node) === latest.get(kind(node)) ? "now" : "earlier";
    }
  };
  plot.heading = () => "";
  return plot;
}

// Pointing at an arrow, or the arrow keys, read out its title.
function readArrows(box, show) {
  let current = null;
  function choose(arrow) {
    current?.classList.remove("flb-pointed");
    (current = arrow)?.classList.add("flb-pointed");
    show(arrow?.querySelector("title").textContent || "");
  }
  // A thin arrow is hard to hit, so the one whose head is nearest counts.
  box.addEventListener("pointermove", ({ clientX, clientY }) => {
    const distance = (arrow) => {
      const { x, y, width, height } = arrow.lastChild.getBoundingClientRect();
      return Math.hypot(x + width / 2 - clientX, y + height / 2 - clientY);
    };
    const near = [...box.querySelectorAll(".fl-vector")].map((arrow) => [distance(arrow), arrow]).sort((a, b) => a[0] - b[0])[0];
    if (near) choose(near[0] < 14 ? near[1] : box.querySelector(".fl-vector:hover") || (near[0] < 40 ? near[1] : null));
  });
  for (const name of ["pointerleave", "blur"]) box.addEventListener(name, () => current && choose(null));
  box.addEventListener("keydown", (event) => {
    const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key], arrows = [...box.querySelectorAll(".fl-vector")];
    if (!by || !arrows.length) return;
    event.preventDefault();
    choose(arrows.at((arrows.indexOf(current) + by) % arrows.length));
  });
}

// The decision boundary is a widget of its own.
function tellOthers(root, { round }) {
  root.closest(".fedlab-lab")?.querySelector(".flb-plane")?.dispatchEvent(new CustomEvent("fedlab-round", { detail: { round } }));
}
