// A saved page inside a page of the site. It follows page.js, and `plane` is the decision boundary's module.
{
  const { model, el } = savedPage, main = document.querySelector("main"), footer = main.querySelector("footer");
  const shownRun = () => content.runs[main.dataset.shown ?? content.reference];
  const onRun = (follow) => new MutationObserver(follow).observe(main, { attributeFilter: ["data-shown"] });

  footer.querySelector(".flp-holds").remove();   // it is about a file that a user shares
  const notes = tag("details", {}, tag("summary", {}, content.notesTitle));
  footer.replaceWith(notes);
  notes.append(footer);

  el.classList.add("fedlab-screen");
  main.classList.add("fedlab-lab");
  if (content.only) el.classList.add("fedlab-view", ...[...content.only, "foot"].map((name) => `fl-view-${name}`));

  function showViews() {
    const { views = [] } = shownRun(), until = model.get("round") ?? Infinity;
    model.set("views", (views.findLast(([round]) => round <= until) ?? views[0])?.[1] ?? []);
  }
  onRun(showViews);
  model.on("change:round", showViews);

  if (shownRun().plane) {
    const planeModel = standInModel({ ...shownRun().plane, chosen: null, sentences: content.traits.sentences });
    const panel = tag("div", { class: "fl-side" });
    el.append(panel);
    plane.render({ model: planeModel, el: panel });
    model.set("side", content.planeTitle);
    onRun(() => Object.entries(shownRun().plane).forEach((trait) => planeModel.set(...trait)));
  }
}
