// Space, → and a click go on, and first show the answer where one is asked for; ← goes back. The address keeps the page.
const main = document.querySelector("main"), slides = [...document.querySelectorAll("section")];
let at = 0;

function show(number) {
  at = Math.min(Math.max(number, 0), slides.length - 1);
  slides.forEach((slide, i) => slide.classList.toggle("now", i === at));
  history.replaceState(null, "", `#${at + 1}`);
}

function tell(slide) {
  slide.classList.add("told");
  fit(slide);
}

function on() {
  const slide = slides[at];
  if (slide.matches(".asks:not(.told)")) tell(slide);
  else show(at + 1);
}

// What is too much for a slide gets smaller.
function fit(slide) {
  const body = slide.querySelector(".body");
  for (let size = 1; size > 0.4; size -= 0.05) {
    body.style.zoom = size;
    if (body.scrollHeight <= body.clientHeight + 1 && body.scrollWidth <= body.clientWidth + 1) break;
  }
}

function fill() {
  const size = Math.min(innerWidth / 1280, innerHeight / 720);
  main.style.transform = `translate(${(innerWidth - 1280 * size) / 2}px, ${(innerHeight - 720 * size) / 2}px) scale(${size})`;
}

// A widget that draws itself needs no kernel, only a model that holds its state. Clicks on it do not turn the page.
async function draw(el) {
  const state = JSON.parse(el.dataset.state), listeners = [];
  const model = { get: (name) => state[name], on: (_, listener) => listeners.push(listener), off() {}, send() {}, save_changes() {},
    set(name, value) { state[name] = value; listeners.forEach((listener) => listener()); } };
  document.head.append(Object.assign(document.createElement("style"), { textContent: state._css }));
  const module = await import(`data:text/javascript;charset=utf-8,${encodeURIComponent(state._esm)}`);
  module.default.render({ model, el });
  el.addEventListener("click", (event) => event.stopPropagation());
  new ResizeObserver(() => fit(el.closest("section"))).observe(el);
}

const keys = { ArrowRight: on, ArrowDown: on, PageDown: on, " ": on, Enter: on, ArrowLeft: () => show(at - 1),
  ArrowUp: () => show(at - 1), PageUp: () => show(at - 1), Home: () => show(0), End: () => show(slides.length - 1) };

addEventListener("keydown", (event) => {
  if (!keys[event.key] || event.ctrlKey || event.altKey || event.metaKey) return;
  event.preventDefault();
  (event.shiftKey && event.key === " " ? keys.ArrowLeft : keys[event.key])();
});
addEventListener("click", () => { if (getSelection().isCollapsed) on(); });
addEventListener("hashchange", () => show(parseInt(location.hash.slice(1)) - 1 || 0));
addEventListener("resize", fill);

document.documentElement.classList.add("moves");
fill();
slides.forEach(fit);
document.querySelectorAll(".widget").forEach(draw);
show(parseInt(location.hash.slice(1)) - 1 || 0);
