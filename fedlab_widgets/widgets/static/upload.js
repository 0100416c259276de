// Sends the names and sizes of the chosen files, and then their content in pieces. Jupyter's server closes the
// connection on a message above 10 MiB, which is how the upload button of ipywidgets sends a file.
const PIECE = 4e6;

function render({ model, el }) {
  const input = Object.assign(document.createElement("input"), { type: "file", multiple: true, accept: model.get("accept") });
  const button = Object.assign(document.createElement("button"), { type: "button", className: "jupyter-button widget-button fl-small",
    textContent: model.get("description"), title: model.get("tooltip") ?? "", onclick: () => input.click() });
  input.addEventListener("change", async () => {
    const files = [...input.files], all = new Blob(files);
    input.value = "";   // so that the same file can be chosen again
    model.send({ files: files.map(({ name, size }) => [name, size]) });
    button.disabled = true;
    try {
      for (let at = 0; at < all.size && all.size <= model.get("most_bytes"); at += PIECE) {
        model.send({}, undefined, [await all.slice(at, at + PIECE).arrayBuffer()]);
      }
    } finally { button.disabled = false; }
  });
  el.append(button);
}
export default { render };
