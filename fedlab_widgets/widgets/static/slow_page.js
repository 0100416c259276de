// anywidget 0.11 drops every message to a model whose module took over two seconds to load. If that has happened, pass
// them to the handler of ipywidgets, and fetch the state before anything is drawn. The names are private, hence the guard.
async function hearLate({ model }) {
  try {
    let real, late = false;
    model.on("change:_probe", (changed) => { real = changed; });   // `model` is a proxy; a handler gets the original
    model.set("_probe", true);
    delete real.attributes._probe;
    delete real._buffered_state_diff._probe;
    real._handle_comm_msg({ content: { data: {} } }).catch(() => { late = true; });
    await new Promise((done) => setTimeout(done));
    if (!late || !real.comm_live) return;
    const { _handle_comm_msg: handle } = Object.getPrototypeOf(Object.getPrototypeOf(real));
    await new Promise((done) => {
      real.comm.on_msg(async (message) => {
        await handle.call(real, message);
        if (message.content.data.state?._esm) done();
      });
      real.comm.send({ method: "request_state" }, real.callbacks());
    });
  } catch { /* another version or front end: leave it as it is */ }
}
