// Renews the picture that a saved notebook keeps, where the kernel cannot: see lab/saved_output.py.

function followSavedOutput(model, root) {
  function renew({ op, data }) {
    const cell = op === "saved output" && root.closest(".jp-Cell");
    const outputs = cell && model.widget_manager?.context?.model?.cells?.get(+cell.dataset.windowedListIndex)?.outputs;
    if (!outputs) return;
    const isPicture = (output) => /class="fedlab-(still|absent)/.test(output.data?.["text/html"]);
    const places = outputs.toJSON().flatMap((output, i) => (isPicture(output) ? [i] : []));
    const place = places[[...cell.querySelectorAll(".fedlab-lab")].indexOf(root.closest(".fedlab-lab"))];
    if (place !== undefined) outputs.set(place, { output_type: "display_data", data, metadata: {} });
  }
  model.on("msg:custom", renew);
  const greeting = requestAnimationFrame(() => {
    try { if (model.get("controls")?.buttons) model.send({ op: "page", value: Math.random() }); } catch { /* no kernel */ }
  });
  return () => { cancelAnimationFrame(greeting); model.off("msg:custom", renew); };
}
