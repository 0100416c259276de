// Colab passes on what a background thread sends only when the page next sends something, so the newest widget of a page
// polls. The kernel ignores an unknown attribute, and ipywidgets sends no further change until it has handled the last.
function poll({ model }) {
  const polling = (globalThis.fedlabPolling ??= []);
  const timer = setInterval(() => {
    if (polling.at(-1) !== model || document.hidden) return;
    model.set("_poll", Date.now());
    model.save_changes();
  }, 300);
  polling.push(model);
  return () => { clearInterval(timer); polling.splice(polling.indexOf(model) >>> 0, 1); };
}
