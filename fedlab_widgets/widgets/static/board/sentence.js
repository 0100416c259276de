// One sentence on what the change from the reference did, and the buttons that follow it up.
// Python compares the runs and writes the clauses: see lab/findings.py.

// The comparison with the reference, if there is one. A kernel sends that of the slider's round. A saved page holds
// those of several rounds, and then that of the runs' ends.
function findingsOf(st, env) {
  const all = st.findings.filter(({ against }) => against === env.view.rival?.run.place);
  if (env.cut === null) return all.at(-1);
  return all.slice(0, -1).findLast(({ rounds }) => rounds[1] <= env.round) ?? all[0];
}

// Whether two runs of different lengths are compared at their ends.
const atEnds = (st, env) => env.cut === null && new Set(findingsOf(st, env)?.rounds).size > 1;

function makeSentence(model, st, env) {
  const text = tag("p", { class: "flb-against" }), verdict = tag("span", { role: "status" });
  const restore = action("", () => model.send({ op: "restore" })), offer = action("", () => model.send({ op: "offer" }), { class: "flb-offer" });
  const node = tag("div", { class: "flb-sentence" }, text, " ", tag("p", { class: "flb-follow" }, verdict, " ", offer, restore));
  const fill = redrawn(text, (parts) => parts.map((part) => (typeof part === "string" ? part : tag("b", { "data-good": part.good ?? null }, part.text))));
  text.removeAttribute("tabindex");   // the browser gives it the focus only if it scrolls

  // The parts of the sentence, and whether it names any effect.
  function sentence() {
    const found = findingsOf(st, env), [clauses, reasons] = found?.sentences[st.run.criterion] ?? [];
    if (!clauses) return [[], true];
    const { name, place, relation: { text: change, cause } } = env.view.rival.run, [theirs, round] = found.rounds;
    const shown = env.round ?? env.view.now.round.at(-1), isCatchingUp = st.say.state === "running" && env.view.rival.round.at(-1) >= shown;
    // The runs' names and the slider stand beside it, so the reference and the round are named only if they may surprise.
    const heading = [change || translate("Against “{name}”", { name })];
    if (change && place === env.controls().pinned) heading.push(translate("against the pinned “{name}”", { name }));
    const isJudged = clauses.some(([metric]) => metric);
    if (isJudged && theirs !== round) heading.push(translate("round {round} against round {theirs}", { round, theirs }));
    else if (isJudged && round < shown && !isCatchingUp) heading.push(translate("in round {round}", { round }));
    const parts = clauses.map(([, text, isFinding, good]) => (isFinding ? { text, good } : text));
    const ending = [isJudged ? ` (${translate("one seed")}).` : ".", ...reasons, cause].filter(Boolean).join(" ");
    return [[`${heading.join(", ")}: `, ...parts.flatMap((part, n) => (n ? [", ", part] : [part])), ending], parts.some((part) => part.text)];
  }
  function draw() {
    const { restore: earlier = "", offer: offered = "", idle = "", buttons } = env.controls(), [parts, matters] = sentence();
    const isFirst = buttons && st.say.state === "done" && !st.others.length && !env.controls().earlier?.length, atEnd = parts.length > 0 && env.cut === null && !st.say.old;
    fill(parts);
    put(verdict, isFirst ? translate("Change one setting and press Start again, or click its ↔ to vary it.") : (atEnd && idle) || st.say.waiting || "");
    put(restore, earlier);
    restore.hidden = !earlier;
    put(offer, offered);
    offer.hidden = !(offered && atEnd && (idle || !matters));
  }
  return { node, draw };
}
