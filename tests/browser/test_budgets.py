"""The budgets of a live lab, each measured in a real browser and printed as a table. A report, so only what no busy
machine explains is asserted; run it on an idle one: pytest -m release -s tests/browser/test_budgets.py"""

import json
import os
import statistics
import time

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
IMPORT = "import fedlab_widgets as fl, fedlab_widgets.widgets.lab.lab"
CELL = "lab = fl.Lab(out='runs-budgets')\nlab"
# Notes the page's clock at every new round and state, in the same frame that draws it.
WATCH = """() => { const b = document.querySelector('.flb'); window.seen = {}; window.states = [];
    new MutationObserver(() => { window.seen[b.dataset.run + ':' + b.dataset.n] ??= Date.now();
        if (window.states.at(-1)?.[0] !== b.dataset.state) window.states.push([b.dataset.state, Date.now()]); })
        .observe(b, {attributes: true}); }"""
PRESS = """async name => { const find = () => [...document.querySelectorAll('.jp-OutputArea-output button')]
        .find(b => b.textContent.trim() === name && !b.disabled);
    while (!find()) await new Promise(r => setTimeout(r, 20));   // a click before it is enabled is nobody's
    const at = Date.now(); find().click(); return at; }"""
ASK = """async n => { const k = window.jupyterapp.shell.currentWidget.sessionContext.session.kernel, out = [];
    for (let i = 0; i < n; i++) { const began = performance.now();
        await k.requestExecute({code: '1 + 1', store_history: false}).done; out.push(performance.now() - began);
        await new Promise(r => setTimeout(r, 100)); } return out; }"""
EMITTED = """import json, time
emitted = {}
from fedlab_widgets.core.events import Evaluated
from fedlab_widgets.widgets.lab.plotted_run import PlottedRun
_hear = PlottedRun.hear
def _noted(plotted, event):
    if isinstance(event, Evaluated):
        emitted.setdefault(f"{plotted.place}:{event.round}", time.time() * 1000)
    _hear(plotted, event)
PlottedRun.hear = _noted"""

IDLE = """not (lab.busy or any(each.name.startswith("fedlab") and each.name != "fedlab board"
                              for each in __import__("threading").enumerate()))"""


class Wire:
    """What goes over the page's web sockets."""

    def __init__(self, page):
        self.sent, self.received = [], []
        page.on("websocket", self._opened)

    def _opened(self, socket):
        size = lambda data: len(data if isinstance(data, bytes) else data.encode())  # noqa: E731
        socket.on("framesent", lambda data: self.sent.append((time.monotonic(), size(data))))
        socket.on("framereceived", lambda data: self.received.append((time.monotonic(), size(data))))

    def since(self, began, ended):
        both = [(at, n) for at, n in self.sent + self.received if began <= at <= ended]
        return len(both) / (ended - began), sum(n for _, n in both) / (ended - began) / 1000


def state(page, name) -> float:
    """When the page first showed this state since the last look, ms of its clock."""
    page.wait_for(f"b.dataset.state === '{name}'", 120)
    return next(at for what, at in reversed(page.page.evaluate("() => window.states")) if what == name)


def within_minutes(page, script, argument):
    """Playwright's `evaluate` has no timeout, so a script that waits for the page would wait forever."""
    late = "new Promise((_, fail) => setTimeout(fail, 300_000, new Error('the page did not respond')))"
    return page.page.evaluate(f"argument => Promise.race([({script})(argument), {late}])", argument)


def first_point(page, run) -> float:
    """From pressing Start to the first round of this run on the screen, ms."""
    pressed = page.page.evaluate(PRESS, "Start")
    page.wait_for(f"b.dataset.run === '{run}' && +b.dataset.n >= 1", 120)
    seen = page.page.evaluate("() => window.seen")
    return min(at for key, at in seen.items() if key.startswith(f"{run}:") and key != f"{run}:0") - pressed


def test_budgets(notebook, server):
    rows = []
    add = lambda name, value, unit, most: rows.append((name, value, unit, most))  # noqa: E731
    page = notebook("budgets", [IMPORT, CELL, ""], run=False, height=1600)
    wire = Wire(page.page)
    page.ready()   # anew, now that the sockets are listened to
    page.kernel(IMPORT)
    began = time.monotonic()
    page.run_all()
    page.wait_for("b.dataset.seq >= 0")
    add("cell run -> board visible", 1000 * (time.monotonic() - began), "ms", 1500)
    page.page.evaluate(WATCH)
    page.until_in_kernel(IDLE)   # the warm-up, which trains a little, has ended
    idle = page.page.evaluate(ASK, 20)
    page.kernel(EMITTED)
    page.takes(8)

    cold = first_point(page, 1)
    asked = page.page.evaluate(ASK, 25)
    watched = time.monotonic()
    page.page.wait_for_timeout(2000)   # the period measured, while nobody else talks over the socket
    messages, kilobytes = wire.since(watched, time.monotonic())
    state(page, "done")
    lags = [page.page.evaluate("() => window.seen")[key] - at
            for key, at in json.loads(page.kernel("print(json.dumps(emitted))")).items()
            if key in page.page.evaluate("() => window.seen")]
    page.page.locator(".fedlab-still").first.wait_for(state="attached", timeout=60_000)
    page.until_in_kernel(IDLE)
    warm = []
    for run in range(2, 7):
        warm.append(first_point(page, run))
        page.wait_for("+b.dataset.n >= 3")
        pressed = page.page.evaluate(PRESS, "Stop")
        stopped = state(page, "stopped") - pressed
        page.until_in_kernel(IDLE)
    page.page.evaluate(PRESS, "Start")
    page.wait_for("b.dataset.run === '7' && +b.dataset.n >= 3", 60)
    pressed = page.page.evaluate(PRESS, "Pause")
    paused = state(page, "paused") - pressed
    page.page.evaluate(PRESS, "Resume")
    page.kernel("lab._state.selected_run.runner.seconds_a_round = 0")
    state(page, "done")
    page.until_in_kernel(IDLE)
    page.wait_for(f"b.dataset.seq == {page.kernel('print(lab.board._seq)')}")
    gaps, seq = page.data()["gaps"], int(page.data()["seq"])
    page.save()

    add("Start -> first point, cold", cold, "ms", None)
    add("Start -> first point, warm (median of 5)", statistics.median(warm), "ms", 300)
    add("another cell while training, median above idle", statistics.median(asked) - statistics.median(idle), "ms", 30)
    add("another cell while training, p95", sorted(asked)[int(0.95 * len(asked))], "ms", 150)
    add("emitted -> visible, median", statistics.median(lags), "ms", 150)
    add("Pause -> shown", paused, "ms", 300)
    add("Stop -> shown", stopped, "ms", 300)
    add("messages while training, both ways", messages, "/s", 20)
    add("bytes while training, both ways", kilobytes, "kB/s", 50)
    add("board JavaScript", float(page.kernel("print(len(str(lab.board._esm).encode()) / 1000)")), "kB", 180)
    add("saved notebook with results", (server[1] / "budgets.ipynb").stat().st_size / 1000, "kB", 300)
    missed = abs(seq - int(page.kernel("print(lab.board._seq)")))
    add("sequence gaps left unrepaired", missed, "", 0)
    print(f"\nload average {os.getloadavg()}, {os.cpu_count()} cores; warm starts {[round(v) for v in warm]} ms, "
          f"gaps met and repaired: {gaps}, idle round trip {statistics.median(idle):.0f} ms\n")
    for name, value, unit, most in rows:
        met = "" if most is None else "met" if value <= most else "NOT MET"
        print(f"{name:48s} {value:8.1f} {unit:5s} {'' if most is None else f'<= {most}':9s} {met}")
    assert missed == 0 and all(value <= most for name, value, unit, most in rows if most and unit == "kB")


DRAG = """async rounds => { const slider = document.querySelector('.flb-slider'), took = [];
    const frame = () => new Promise(done => requestAnimationFrame(() => setTimeout(done)));   // after it is painted
    for (const round of rounds) {
        await frame();
        const began = performance.now();
        slider.value = round;
        slider.dispatchEvent(new Event('input', {bubbles: true}));
        await frame();
        took.push([performance.now() - began, +document.querySelector('.flb').dataset.round]);
    } return took; }"""


@pytest.mark.parametrize("settings, picture", [
    ("", False), ("", True), ("partition=fl.IID(clients=1000)", True), ("task=fl.Points(), partition=fl.IID()", True)])
def test_dragging_the_slider(notebook, settings, picture):
    page = notebook("slider", [f"import fedlab_widgets as fl\nlab = fl.Lab(round_picture={picture})\n"
                               f"lab.open_run(fl.run(fl.Experiment({settings}), progress=False))\nlab"])
    page.wait_for("b.dataset.state === 'done'", 300)
    page.page.locator(".flb-slider").fill("2")
    page.page.wait_for_timeout(3000)
    rounds = [*range(29, 0, -1), *range(2, 30)]
    took, shown = zip(*page.page.evaluate(DRAG, rounds), strict=True)
    print(f"\nslider ({settings or 'default'}, picture {picture}): median {statistics.median(took):.0f} ms, "
          f"90th percentile {statistics.quantiles(took, n=10)[-1]:.0f} ms")
    assert list(shown) == rounds


SKEW = """async stops => { const slider = document.querySelector('.fls input[type=range]'), took = [];
    const stage = document.querySelector('.fl-federation > g');
    for (const stop of stops) {
        await new Promise(done => setTimeout(done, 400));
        const began = performance.now();
        slider.value = stop;
        slider.dispatchEvent(new Event('input', {bubbles: true}));
        await new Promise(done => new MutationObserver((_, self) => { self.disconnect(); setTimeout(done); })
            .observe(stage, {childList: true, subtree: true}));   // it changes in a frame, which is painted first
        took.push(performance.now() - began);
    } return took; }"""


@pytest.mark.parametrize("settings", ["", "task=fl.Digits(), partition=fl.Dirichlet()",
                                      "partition=fl.ByGroup(clients=1000)"])
def test_dragging_the_partition(notebook, settings):
    page = notebook("partition", [f"import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment({settings}))\nlab"])
    page.page.locator(".fls[aria-busy=false]").wait_for(timeout=120_000)
    page.until_in_kernel(IDLE)
    last = int(page.page.locator(".fls input[type=range]").first.get_attribute("max"))
    took = within_minutes(page, SKEW, [*range(last + 1)] * 2)   # more values than the kernel keeps partitions
    print(f"\npartition ({settings or 'default'}): median {statistics.median(took):.0f} ms, "
          f"90th percentile {statistics.quantiles(took, n=10)[-1]:.0f} ms")
    assert page.kernel(f"print(lab.experiment == fl.Experiment({settings}))").strip() == "False"


TIMED = """import time
from fedlab_widgets.widgets.state.runner import Runner
def timed(is_drawn):
    began = time.perf_counter()
    if is_drawn:
        lab.start()
        runner = lab._state.selected_run.runner
    else:
        runner = Runner()
        runner.start(lab.experiment)
    runner.join()
    print(time.perf_counter() - began)"""


def test_drawing_beside_training(notebook):
    """The default run at full speed, alternately on the lab's runner and on one that nothing draws."""
    page = notebook("drawing", [IMPORT, CELL])
    page.page.locator(".fls[aria-busy=false]").wait_for(timeout=120_000)
    page.kernel(TIMED)
    page.takes(0)
    seconds = {False: [], True: []}
    for is_drawn in [*seconds] * 13:
        page.until_in_kernel(IDLE)
        page.kernel("lab._state.clear()")
        page.page.wait_for_timeout(1000)
        seconds[is_drawn].append(float(page.kernel(f"timed({is_drawn})")))
    ratios = [drawn / plain for plain, drawn in zip(*seconds.values(), strict=True)][1:]
    print(f"\ndrawing: quartiles {[round(each, 2) for each in statistics.quantiles(ratios)]} "
          f"times {statistics.median(seconds[False]):.2f} s")
    page.wait_for("b.dataset.state === 'done' && b.dataset.n === '30'")




# For each stop of the slider: the time from its release to a painted point of another run, in ms.
RELEASE = """async stops => { const slider = document.querySelector('.fls input[type=range]'), took = [];
    const board = document.querySelector('.flb'), frame = () => new Promise(requestAnimationFrame);
    for (const stop of stops) {
        while (board.dataset.state !== 'done') await frame();
        await new Promise(done => setTimeout(done, 1500));
        const before = board.dataset.run;
        slider.value = stop;
        slider.dispatchEvent(new Event('input', {bubbles: true}));
        const began = performance.now();
        slider.dispatchEvent(new Event('change', {bubbles: true}));
        while (board.dataset.run === before || +board.dataset.n < 1) await frame();
        took.push(performance.now() - began);
    } return took; }"""


@pytest.mark.parametrize("setting", ["partition.alpha", "local.lr"])
def test_releasing_a_live_slider(notebook, setting):
    page = notebook("live", ["import fedlab_widgets as fl\n"
                             "e = fl.Experiment(task='digits', partition=fl.Dirichlet(alpha=0.45))\n"
                             f"lab = fl.Lab(e, show=[{setting!r}], views=['stage', 'convergence'], live=True)\nlab"])
    page.wait_for("b.dataset.state === 'done'")
    page.until_in_kernel(IDLE)
    stops, runs = [*range(1, 11)], []
    for kind in ("new", "trained"):
        took = within_minutes(page, RELEASE, stops)
        print(f"\n{setting}, {kind} value: median {statistics.median(took):.0f} ms, at most {max(took):.0f} ms")
        runs.append(int(page.kernel("print(len(lab._state.history.runs))")))
    assert runs[0] == runs[1] >= 10   # one stop may be the starting value

