// What Python said, as the page keeps it: small words and elements, the store, and the stream that fills it.

const SYNC_EVERY = 1000, SAY_EVERY = 2000, TABLE_EVERY = 1000, SILENT = 10000;
const LIVE = ["starting", "preparing", "running", "stopping"];
const NARROWEST = 120, TABLE_ROWS = 100;
const ATOMS = ["redundant", "unique", "masked"];
let serial = 0, zoom = 1;                                         // zoom: larger words and lines on a projector


// ---- small things ------------------------------------------------------------------------------------------------

const known = (v) => v !== null && v !== undefined && !Number.isNaN(v);
const gap = (v) => (known(v) ? v : null);
// Rounded as the kernel's headlines are: from the digits that float32 keeps, and an exact tie to the even digit.
const tenths = (v) => (v % 0.5 === 0.25 ? Math.round(5 * v) / 5 : v).toFixed(1);
const percent = (v) => (known(v) ? translate("{value}%", { value: numeral(tenths(100 * Number(v.toPrecision(7)))) }) : "–");
const minus = (text) => numeral(text.replace("-", "−"));
const signed = (v, digits) => (v > 0 ? "+" : "") + minus(v.toFixed(digits));
const points = (v) => translate("{size} points", { size: signed(100 * v, 1) });
const bits = (v) => (known(v) ? numeral(v.toFixed(4)) : "–");
const plain = (v, d = 2) => (known(v) ? numeral(v.toFixed(d)) : "–");
const count = (n) => numeral(String(n).replace(/\B(?=(\d{3})+$)/g, ","));
const axisMb = (v) => minus(String(+v.toPrecision(6)));
const significant = (v) => (Math.abs(v) >= 1e3 && Math.abs(v) < 1e9 ? count(Math.round(v)).replace("-", "−")
  : minus(String(+v.toPrecision(4))));
// Tick labels have room for about six characters.
function compact(v) {
  const size = Math.abs(v), [unit, factor] = size >= 1e6 ? ["M", 1e6] : size >= 1e4 ? ["k", 1e3] : ["", 1];
  return size && (size < 1e-3 || size >= 1e10) ? minus((+v.toPrecision(2)).toExponential()) : axisMb(v / factor) + unit;
}

// An amount in MB as a text, to three digits, as the table of runs and the methods text have it.
function amount(mb) {
  if (!known(mb)) return "–";
  const [unit, factor] = mb < 0.9995 ? ["kB", 1e3] : mb < 999.5 ? ["MB", 1] : ["GB", 1e-3], v = mb * factor;
  return `${numeral(v && v < 999.5 ? v.toPrecision(3) : v.toFixed(0))}\u00a0${unit}`;
}
const sent = (up, down) => ({ up: amount(up), down: amount(down), sum: amount(up + down) });

function span(seconds) {
  if (seconds < 90) return `${Math.max(Math.round(seconds), 1)} s`;
  return seconds < 5400 ? `${Math.round(seconds / 60)} min` : `${numeral((seconds / 3600).toFixed(1))} h`;
}

function tag(name, attributes = {}, ...children) {
  const node = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) if (value !== null) node.setAttribute(key, value);
  node.append(...children);
  return node;
}

// Rewriting equal text would make screen readers and selections jump. The text node is kept if there is one, because
// every new node makes the browser match the notebook's :has() rules again.
function put(node, text) {
  if (node.textContent === text) return;
  if (text && node.childNodes.length === 1 && node.firstChild instanceof Text) node.firstChild.data = text;
  else node.textContent = text;
}

function action(content, click, attributes = {}) {
  const button = tag("button", { type: "button", ...attributes }, content);
  button.addEventListener("click", click);
  return button;
}

// entries: [value, text]. A menu shows no empty group.
const optionGroup = (label, entries) => (entries.length ? tag("optgroup", { label }, ...entries.map(([value, text]) => new Option(text, value))) : "");

// A function that fills `node` with make(state) when the state has changed. The focus stays on the control with the same
// data-key or, if that has gone, in the node: else the next key would go to the notebook.
function redrawn(node, make) {
  let shown = "";
  node.tabIndex = -1;
  return (state) => {
    if (shown === (shown = JSON.stringify(state))) return;
    const focused = node.contains(document.activeElement) && document.activeElement;
    if (focused) node.focus({ preventScroll: true });
    node.replaceChildren(...make(state));
    const controls = focused ? [...node.querySelectorAll("[data-key]:enabled:not([hidden])")] : [];
    (controls.find((control) => control.dataset.key === focused.dataset.key) ?? controls[0])?.focus({ preventScroll: true });
  };
}

// Plain keys must not reach JupyterLab: `b` adds a cell there and `d d` deletes the lab. Shortcuts and Escape pass.
export function guardKeys(node) {
  const stop = (e) => {
    if (!e.ctrlKey && !e.metaKey && !e.altKey && e.key !== "Escape") e.stopPropagation();
  };
  node.addEventListener("keydown", stop);
  return () => node.removeEventListener("keydown", stop);
}

function isDark() {
  const light = document.body.getAttribute("data-jp-theme-light");
  if (light !== null) return light === "false";
  if (document.body.classList.contains("vscode-dark")) return true;
  return matchMedia("(prefers-color-scheme: dark)").matches;
}

function watchTheme(change) {
  const seen = new MutationObserver(change), media = matchMedia("(prefers-color-scheme: dark)");
  const attributeFilter = ["data-jp-theme-light", "data-jp-theme-name", "class"];
  seen.observe(document.body, { attributes: true, attributeFilter });
  media.addEventListener("change", change);
  return () => { seen.disconnect(); media.removeEventListener("change", change); };
}

// ---- store -------------------------------------------------------------------------------------------------------

const EMPTY = { number: 0, title: "", rounds: 0, majority: null, groups: [], about: "", count: 0, style: 0, results: [],
  lines: 0, clients: [], curves: [{ field: "accuracy", label: "", percent: true }], predicts: true };
const bytesOf = (b) => (b instanceof DataView ? new Uint8Array(b.buffer, b.byteOffset, b.byteLength)
  : b instanceof ArrayBuffer ? new Uint8Array(b) : new Uint8Array(b.buffer, b.byteOffset, b.byteLength));
// Copied, since a buffer from the wire need not start at a multiple of four.
const floats = (b) => new Float32Array(bytesOf(b).slice().buffer);

const completed = (scene, before) => scene.map((part, i) => part ?? before[i]);

function makeStore() {
  const st = { seq: null, gaps: 0, columns: [], at: {}, run: EMPTY, others: [], rows: [],
    scene: [], scenes: [], findings: [], details: { rounds: [] },
    say: { state: "idle", text: "", done: 0, left: null, headlines: [], privacy: "", kinds: [], old: "" }, version: 0 };

  function split(values, n, lines) {
    const width = st.columns.length + lines;
    return Array.from({ length: n }, (_, i) => values.subarray(i * width, (i + 1) * width));
  }
  function keep(rows) {
    for (const row of rows) {
      let i = st.rows.length;
      while (i > 0 && st.rows[i - 1][0] > row[0]) i--;            // rows come nearly in order
      if (i > 0 && st.rows[i - 1][0] === row[0]) st.rows[i - 1] = row;
      else st.rows.splice(i, 0, row);
    }
  }
  st.full = (m, buffers) => {
    if (m.run.number !== st.run.number) Object.assign(st, { details: { rounds: [] }, scenes: [] });
    st.columns = m.columns;
    st.at = Object.fromEntries(m.columns.map((name, i) => [name, i]));
    // Snapshots of earlier versions have no scene, no chips and at most one other run.
    const withChip = (run) => ({ name: run.title, place: run.number, style: 0, relation: {}, results: [], ...run });
    const others = m.others ?? (m.ghost ? [{ ...m.ghost, n: m.ghosts }] : []), rows = split(floats(buffers[1]), m.ghosts, 0);
    Object.assign(st, { run: withChip(m.run), seq: m.seq, say: m.say, scene: m.scene ?? [], findings: m.findings ?? [] });
    st.rows = split(floats(buffers[0]), m.n, m.run.lines);
    st.others = others.map((run) => ({ ...withChip(run), rows: rows.splice(0, run.n), views: {} }));
    st.version++;
  };
  // True if the message was the next one; false asks for everything.
  st.delta = (m, buffers) => {
    if (st.seq === null) return false;
    if (m.seq <= st.seq) return true;                              // already in the last full answer
    if (m.seq !== st.seq + 1) return false;
    st.seq = m.seq;
    if (m.say) st.say = m.say;
    if (m.findings) st.findings = m.findings;
    if (m.scene) st.scene = completed(m.scene, st.scene);
    if (m.results) st.run.results = [...st.run.results.filter(([round]) => round < m.results[0][0]), ...m.results];
    if (m.n) keep(split(floats(buffers[0]), m.n, st.run.lines));
    st.version++;
    return true;
  };
  st.addDetails = ({ run, rounds, ...rest }) => {
    if (run !== st.run.number) return;
    const earlier = st.details.rounds.filter(({ round }) => !(round >= rounds[0]?.round));
    Object.assign(st.details, rest, { rounds: [...earlier, ...rounds] });
  };
  st.addScenes = ({ run, first, scenes }) => {
    if (run !== st.run.number || first > st.scenes.length) return;
    scenes.forEach((scene, i) => { st.scenes[first + i] = completed(scene, st.scenes[first + i - 1]); });
  };
  st.snapshot = (view) => {
    const all = bytesOf(view);
    if (all.byteLength < 4) return;
    const size = new DataView(all.buffer, all.byteOffset, 4).getUint32(0, true);
    const m = JSON.parse(new TextDecoder().decode(all.subarray(4, 4 + size)));
    const middle = 4 + size + 4 * m.n * (m.columns.length + m.run.lines);
    st.full(m, [all.subarray(4 + size, middle), all.subarray(middle)]);
    st.seq = null;                                                 // a picture, not a place in the stream
  };
  // run.metric is null for classification accuracy.
  st.inPercent = () => st.run.metric?.percent ?? true;
  st.hasClasses = () => (st.run.metric?.kind ?? "classification") === "classification";
  st.direction = () => (st.run.metric?.direction === "lower is better" ? -1 : 1);
  st.score = (v) => (st.inPercent() || !known(v) ? percent(v) : significant(v));
  st.metricName = () => st.run.metric?.label ?? translate("Accuracy");
  // The headline curve, or the one beside it, that another run recorded too.
  st.sharedCurve = (run) => st.run.curves.find(({ field, label }) => ["accuracy", "mean_client"].includes(field)
    || run.curves.some((other) => other.field === field && other.label === label));
  st.clientName = (i) => (st.run.clients[i] ? st.run.clients[i][0] : translate("client {number}", { number: i }));
  st.clientWords = (i) => {
    const n = st.run.clients[i] && st.run.clients[i][1];
    return st.clientName(i) + (n === null || n === undefined ? "" : `, n\u00a0=\u00a0${count(n)}`);
  };
  return st;
}

// The columns of a run as uPlot wants them, with amounts added up; x by the axis chosen.
function columnsOf(st, rows, axis) {
  const at = st.at, n = rows.length, col = (name) => rows.map((r) => gap(r[at[name]]));
  const sum = (name) => { let s = 0; return rows.map((r) => (s += known(r[at[name]]) ? r[at[name]] : 0)); };
  const up = sum("bytes_up").map((v) => v / 1e6), down = sum("bytes_down").map((v) => v / 1e6);
  const seconds = sum("seconds"), round = rows.map((r) => r[0]), total = up.map((v, i) => v + down[i]);
  const x = { mb: () => total, seconds: () => seconds, time: () => col("time") };
  const c = { n, x: (x[axis] || (() => round))(), round, up, down, total, seconds };
  for (const name of ["accuracy", "mean_client", "worst_client", "best_client", "epsilon", "worst_at", "headline",
    "beside", "loss", "train_loss",
    "apart", "apart_lo", "apart_hi", ...ATOMS, ...ATOMS.flatMap((a) => [`${a}_hi`, `${a}_from`, `${a}_to`])]) c[name] = col(name);
  c.low = c.redundant;                                             // the upper edges of the three atoms
  c.mid = c.low.map((v, i) => (known(v) && known(c.unique[i]) ? v + c.unique[i] : null));
  c.top = c.mid.map((v, i) => (known(v) && known(c.masked[i]) ? v + c.masked[i] : null));
  return c;
}

// What is drawn this frame, in one place, so that plots, cards and words cannot disagree.
function viewOf(st, axis, everyRun) {
  const now = columnsOf(st, st.rows, axis), comparable = st.others.filter((run) => run.about === st.run.about);
  const reference = comparable.find((run) => run.place === st.run.against) ?? comparable[0];
  const others = comparable.filter((run) => everyRun || run === reference)
    .map((run) => (run.views[axis] ??= { run, ...columnsOf(st, run.rows, axis) }));
  now.clients = Array.from({ length: st.run.lines }, (_, i) => st.rows.map((r) => gap(r[st.columns.length + i])));
  return { now, others, axis, rival: others.find(({ run }) => run === reference) };
}

function lastKnown(values, from = values.length - 1) {
  for (let i = from; i >= 0; i--) if (known(values[i])) return i;
  return -1;
}

// ---- the stream --------------------------------------------------------------------------------------------------

// Applies messages to the store, asks again after a gap, and says when nobody answers.
function listen(model, st, changed, lost) {
  let asked = -Infinity, timer = 0, heard = Date.now(), waiting = 0, gone = false;   // waiting: since when
  function ask() {
    clearTimeout(timer);
    const wait = asked + SYNC_EVERY - Date.now();
    if (wait > 0) { timer = setTimeout(ask, wait); return; }
    asked = Date.now();
    waiting = waiting || asked;
    try { model.send({ op: "sync" }); } catch { /* no kernel: the watch below says so */ }
  }
  function on(message, buffers) {
    heard = Date.now();
    if (message.op === "full") {
      st.full(message, buffers);
      waiting = 0;
      clearTimeout(timer);
    } else if (message.op === "rows") {
      if (!st.delta(message, buffers)) {
        if (st.seq !== null && !waiting) st.gaps++;
        ask();
        return;
      }
    } else if (message.op === "rounds") {
      st.addDetails(message);
    } else if (message.op === "scenes") {
      st.addScenes(message);
    } else return;
    if (gone) { gone = false; lost(false); }
    changed();
  }
  // A kernel that was restarted never answers; one that is busy answers late.
  const watch = setInterval(() => {
    const now = Date.now();
    if (waiting && !gone && now - waiting > SILENT / 2) { gone = true; lost(true); }
    else if (!waiting && LIVE.includes(st.say.state) && now - heard > SILENT) ask();
  }, 1000);
  model.on("msg:custom", on);
  model.on("comm_live_update", ask);   // the page saw its kernel go: ask, and nobody will answer
  ask();
  return () => { model.off("msg:custom", on); model.off("comm_live_update", ask); clearInterval(watch); clearTimeout(timer); };
}
