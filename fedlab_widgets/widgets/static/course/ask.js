// Plain keys are the question's: the notebook would take b for a new cell and d d for deleting this one.
function render({ el }) {
  let gone = false;
  const keep = (e) => { if (!e.ctrlKey && !e.metaKey && !e.altKey && !e.shiftKey) e.stopPropagation(); };
  const wait = () => {
    if (el.isConnected) el.closest(".fl-ask").addEventListener("keydown", keep);
    else if (!gone) requestAnimationFrame(wait);
  };
  wait();
  return () => { gone = true; };
}
export default { render };
