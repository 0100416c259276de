// A native range input: its handle has a name and says the value, where that of ipywidgets' sliders does neither.
function render({ model, el }) {
  const input = document.createElement("input");
  Object.assign(input, { type: "range", min: 0, max: 1 });
  const draw = () => {
    input.step = model.get("step");   // before the value, which it rounds
    input.value = model.get("position");
    input.disabled = model.get("disabled");
    input.setAttribute("aria-label", model.get("label"));
    input.setAttribute("aria-valuetext", model.get("said"));
  };
  input.addEventListener("keydown", (e) => e.stopPropagation());   // arrows would move the notebook's cells
  input.addEventListener("input", () => { model.set("position", Number(input.value)); model.save_changes(); });
  model.on("change", draw);
  draw();
  el.append(input);
}
export default { render };
