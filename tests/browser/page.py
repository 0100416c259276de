"""A notebook that is open in JupyterLab, and the controls of its lab."""

import re
import time
from pathlib import Path

FED_BOARD = (Path(__file__).parents[1] / "widgets/lab/fed_board.py").read_text("utf-8")   # the code, for a kernel
POLLING = 50   # milliseconds; by default Playwright makes the browser draw every frame while it waits
CONNECTED = """() => { const w = window.jupyterapp && window.jupyterapp.shell.currentWidget;
    const s = w && w.sessionContext && w.sessionContext.session;
    return s && s.kernel && s.kernel.connectionStatus === 'connected' && s.kernel.status === 'idle'; }"""
RUN = """async code => {
    const k = window.jupyterapp.shell.currentWidget.sessionContext.session.kernel;
    const f = k.requestExecute({code, store_history: false}); let out = '';
    f.onIOPub = m => { if (m.header.msg_type === 'stream') out += m.content.text;
                       if (m.header.msg_type === 'error') out += m.content.traceback.join('\\n'); };
    const r = await f.done; if (r.content.status !== 'ok') throw new Error(out); return out; }"""

# Resolves when nothing fades and no output has moved for five frames; the widgets draw on animation frames.
SETTLED = """async () => {
    const boxes = () => JSON.stringify([...document.querySelectorAll('.jp-OutputArea, .jp-OutputArea :is(div, canvas)')]
        .map(e => e.getBoundingClientRect()));
    const fading = () => document.querySelector('#jupyterlab-splash') || document.getAnimations().some(
        a => a.playState === 'running' && a.effect.getComputedTiming().endTime < Infinity);
    for (let last, still = 0, end = Date.now() + 60000; still < 5; ) {
        if (Date.now() > end) throw new Error('the page did not settle');
        await new Promise(requestAnimationFrame);
        const now = boxes();
        still = now === last && !fading() ? still + 1 : 0;
        last = now;
    } }"""
# Where each piece ends up beyond the visible part of the notebook, px by its words; none of it if all is in sight.
OUT_OF_SIGHT = """() => {
    const find = s => [...document.querySelectorAll('.fedlab-lab ' + s)]
        .filter(e => e.checkVisibility({visibilityProperty: true}));
    const panel = document.querySelector('.jp-WindowedPanel-outer').getBoundingClientRect();
    const start = find('.flb-buttons button').filter(b => ['Start', 'Pause'].includes(b.textContent.trim()));
    const needed = {settings: [8, find('.fls-field').slice(0, 8)], stage: [1, find('.flb-stage')], Start: [1, start],
        round: [1, find('.flb-round')], picture: [1, find('.flb-plots .flb-plot')],
        tiles: [3, find('.flb-tile:not([data-tile=privacy], [data-tile=own])')]}, out = {};
    for (const [name, [count, found]] of Object.entries(needed)) {
        if (found.length !== count) out[name] = `${found.length} instead of ${count}`;
        for (const e of found) { const r = e.getBoundingClientRect();
            const far = Math.max(panel.top - r.top, r.bottom - panel.bottom, panel.left - r.left,
                r.right - panel.right);
            if (far > 0.5 || !r.height) out[`${name}: ${e.textContent.trim().slice(0, 30)}`] = Math.round(far); } }
    return out; }"""
# The texts within an element that are smaller than 11 px on the screen, or cut off by a box that does not scroll.
UNREADABLE = """lab => {
    const found = {};
    const walker = document.createTreeWalker(lab, NodeFilter.SHOW_TEXT), range = document.createRange();
    for (let node; node = walker.nextNode(); ) {
        const holder = node.parentElement, text = node.data.trim().slice(0, 40), around = [];
        range.selectNodeContents(node);
        const box = range.getBoundingClientRect();
        if (!text || !box.width || !holder.checkVisibility({visibilityProperty: true})) continue;
        for (let e = holder; e !== lab.parentElement; e = e.parentElement) around.push([e, getComputedStyle(e)]);
        if (around.some(([, style]) => style.clipPath === 'inset(50%)')) continue;   // for screen readers
        const matrix = holder.getScreenCTM?.(), scale = matrix ? Math.hypot(matrix.a, matrix.b) : 1;
        const size = parseFloat(around[0][1].fontSize) * scale;
        if (size < 10.99) found[text] = `${size.toFixed(1)} px`;
        for (const [e, style] of around) {
            if (/auto|scroll/.test(style.overflow) && e.matches('.flb-rows, .fl-data, pre, .flb-own')) break;
            const edge = e.getBoundingClientRect();
            const beyond = Math.max(edge.left - box.left, box.right - edge.right, edge.top - box.top - 2,
                                    box.bottom - edge.bottom - 2);
            if (style.overflow !== 'visible' && edge.width && beyond > 1) found[text] = `cut by ${e.classList}`;
        } }
    for (const e of lab.querySelectorAll('select, input:not([type=range])'))
        if (e.checkVisibility() && Math.max(e.scrollWidth - e.clientWidth, e.scrollHeight - e.clientHeight) > 1)
            found[e.ariaLabel] = 'cut by its control';
    return found; }"""
POSITION = """(stage, id) => { const { x, y } = stage.targets.find(t => t.id === id);
    const at = new DOMPoint(x, y).matrixTransform(stage.querySelector('svg').getScreenCTM());
    const box = stage.getBoundingClientRect();
    return { x: at.x - box.x, y: at.y - box.y }; }"""
RUN_NAME = ".flb-name > option"
# anywidget throws this for a module that loads slowly, which static/slow_page.js repairs.
LATE = "[anywidget] Failed to initialize model"
TABS = {"Runs": "Compare", "Audit": "Fairness", "Selected run": "Fairness"}


class Page:
    """A notebook open in JupyterLab. `outside` lists what the page asked for anywhere but on its own server, `broken`
    the errors of its scripts."""

    def __init__(self, page, url: str):
        self.page, self.url, self.outside, self.broken = page, url, [], []
        page.set_default_timeout(120_000)
        origin = "/".join(url.split("/")[:3])
        self._own = (origin, "data:", "blob:", origin.replace("http", "ws"))
        self._heard = {"request": self._note, "websocket": self._note, "pageerror": self._note_error}
        for event, handler in self._heard.items():
            page.on(event, handler)

    def _note_error(self, error) -> None:
        if LATE not in str(error):
            self.broken.append(error)

    def _note(self, asked) -> None:
        if not asked.url.startswith(self._own):
            self.outside.append(asked.url)

    def ready(self) -> None:
        """Load the page anew, and wait for its notebook and kernel."""
        self.page.goto(self.url)
        self._connected()

    def show(self, file: str) -> None:
        """Open a notebook in the JupyterLab that is there already, and wait for its kernel."""
        self.command("docmanager:open", path=file)
        self._connected()

    def _connected(self) -> None:
        self.page.wait_for_selector(".jp-NotebookPanel .jp-Notebook", timeout=600_000)
        self.page.wait_for_function(CONNECTED, timeout=600_000, polling=POLLING)

    def leave(self) -> bool:
        """Close what is open without a question, and set JupyterLab as it opens; whether the page can show another
        notebook."""
        for event, handler in self._heard.items():
            self.page.remove_listener(event, handler)
        return self._awaited("""async () => {
            if (!window.jupyterapp || document.querySelector('.jp-Dialog')) return false;
            const { commands, shell } = window.jupyterapp;
            if (!shell.widgets('main')[Symbol.iterator]) return false;   // JupyterLab 3
            [...shell.widgets('main')].forEach(w => w.dispose());
            await commands.execute('application:set-mode', { mode: 'multiple-document' });
            if (document.body.dataset.jpThemeLight !== 'true')
                await commands.execute('apputils:change-theme', { theme: 'JupyterLab Light' });
            shell.expandLeft(); return true; }""")

    def _awaited(self, function: str, argument=None):
        """The result of an asynchronous function. Chromium may collect a promise that nothing in the page holds."""
        return self.page.evaluate(f"argument => window.awaited = ({function})(argument)", argument)

    def command(self, name: str, **arguments) -> None:
        """A command of JupyterLab, waited for."""
        self.page.evaluate("([name, a]) => window.jupyterapp.commands.execute(name, a).then(() => null)",
                           [name, arguments])

    def run_all(self) -> None:
        self.page.evaluate("() => { window.jupyterapp.commands.execute('notebook:run-all-cells'); }")

    def replace(self, code: str) -> None:
        """Make this the notebook's only cell, and run it to its end."""
        errors = self._awaited("""async code => { const { commands, shell } = window.jupyterapp;
            const { cells, sharedModel } = shell.currentWidget.content.model;
            if (cells.length > 1) sharedModel.deleteCellRange(1, cells.length);
            cells.get(0).sharedModel.setSource(code);
            await commands.execute('notebook:run-all-cells');
            return cells.get(0).outputs.toJSON().flatMap(output => output.traceback ?? []); }""", code)
        assert not errors, "\n".join(errors)

    def cell(self, code: str) -> None:
        """Write a cell beneath the others and run it."""
        self._awaited("""async code => { const { commands, shell } = window.jupyterapp;
            const notebook = shell.currentWidget.content;
            notebook.activeCellIndex = notebook.widgets.length - 1;
            await commands.execute('notebook:insert-cell-below');
            notebook.activeCell.model.sharedModel.setSource(code);
            commands.execute('notebook:run-cell'); }""", code)

    def outputs_of(self, code: str) -> list[dict]:
        """Run a new cell beneath the active one, and return its outputs once it has ended."""
        return self._awaited("""async code => { const { commands, shell } = window.jupyterapp;
            await commands.execute('notebook:insert-cell-below');
            const cell = shell.currentWidget.content.activeCell;
            cell.model.sharedModel.setSource(code);
            await commands.execute('notebook:run-cell');
            return cell.model.outputs.toJSON(); }""", code)

    def save(self) -> None:
        self.command("docmanager:save")

    def kernel(self, code: str) -> str:
        """Run code in the notebook's kernel, as another cell would; what it printed. Raises what it raised."""
        return self._awaited(RUN, code)

    def until_in_kernel(self, condition: str, seconds: float = 120) -> None:
        """Wait until a Python expression is true in the kernel, which is free to hear the page between two looks."""
        end = time.monotonic() + seconds
        while self.kernel(f"print(bool({condition}))").strip() != "True":
            assert time.monotonic() < end, f"never true: {condition}"
            time.sleep(0.1)

    def settle(self) -> None:
        """Wait until a change of the theme or of the window's size has taken effect."""
        self._awaited(SETTLED)

    def restart_kernel(self) -> None:
        self.page.evaluate("() => window.jupyterapp.shell.currentWidget.sessionContext.session.kernel.restart()")

    def output(self, text: str):
        return self.page.locator(".jp-OutputArea-output", has_text=text).first

    def more(self) -> None:
        """Open More, which holds the second row of settings, the search box, All settings and Show code."""
        button = self.page.locator(".fls-more").first
        if button.get_attribute("aria-expanded", timeout=120_000) == "false":
            button.click()

    def close_more(self) -> None:
        """Uncover what More lies over."""
        lab = self.page.locator(".fedlab-lab:not(:has(> .fl-is-open, > .fedlab-tools pre))")
        button = lab.locator("[data-lesson=false] .fls-more[aria-expanded=true]")
        if button.count():
            button.first.click()

    def vary(self, name: str) -> None:
        """Make a control the axis of the plots."""
        button = self.page.get_by_role("button", name=f"Vary {name}", exact=True)
        if not button.is_visible():
            self.more()
        button.click()

    def curves(self, runs: int) -> None:
        """Wait until so many runs of the curves have been drawn, which must be all."""
        foot = self.page.locator(".flb-vary-foot[data-busy=false]", has_text=f" of {runs} runs")
        foot.wait_for(timeout=900_000)
        if foot.get_attribute("data-waiting") == "true":   # on a busy machine, the job is long
            foot.get_by_role("button", name="Start").click()
        foot.get_by_text(f"{runs} of {runs} runs").wait_for(timeout=900_000)

    def picture(self, card: str, entry: str = ""):
        """Click a tile, and choose an entry of its picture's menu by its value. Returns the picture."""
        self.close_more()
        self.page.locator(f"[data-tile={card}]").first.click()
        picture = self.page.locator(f"[data-card={card}]").first
        if entry:
            picture.locator(".flb-pick").select_option(entry)
        return picture

    def headline(self, card: str = "convergence"):
        return self.page.locator(f"[data-tile={card}] strong").first

    def client(self, client: int, role: str = "") -> None:
        """Click a client on the stage (-1 is the server), and then the button of a role."""
        self.page.wait_for_function("id => document.querySelector('.flb-stage')?.targets?.some(t => t.id === id)",
                                    arg=client)
        stage = self.page.locator(".flb-stage").first
        self.close_more()
        if stage.locator(".flb-inspector").is_visible():   # it may cover the target
            stage.locator(".flb-scene").press("Escape")
        stage.click(position=stage.evaluate(POSITION, client))
        if role:
            stage.get_by_role("button", name=role).click()
            stage.get_by_role("button", name=role, pressed=True).wait_for()

    def roles(self, *wanted: str) -> None:
        """Wait until the stage shows clients with exactly these roles."""
        self.wait_for("b.querySelector('.flb-stage').targets.filter(t => t.id >= 0).map(t => t.role).join() === "
                      f"'{','.join(wanted)}'")

    def button(self, name: str):
        if name in ("All settings", "Show code"):
            self.more()
        return self.page.locator(".jp-OutputArea-output").get_by_role("button", name=re.compile(f"{name}$")).first

    def open_page(self, title: str) -> None:
        """Open one of the pages beneath the plots, through its tab if it shares one."""
        rows = self.page.locator(".fl-pages > .widget-toggle-buttons")
        rows.first.get_by_role("button", name=TABS.get(title, title), exact=True).click()
        if TABS.get(title) == "Fairness":
            rows.nth(1).get_by_role("button", name=title, exact=True).click()

    def choose(self, option: str) -> None:
        """Choose an option in whichever menu of the lab has it."""
        self.page.locator(f".jp-OutputArea-output select:has(option:text-is('{option}'))").first.select_option(
            label=option)

    def set(self, name: str, value) -> None:
        """Type a number or choose an entry, by its label, on the first screen; wait until the kernel has answered."""
        self.page.locator(".fls[aria-busy=false]").wait_for(timeout=120_000)
        control = self.page.locator(".fls").get_by_label(name, exact=True).and_(self.page.locator("input, select"))
        if not control.is_visible():
            self.more()
        if isinstance(value, str):   # an entry may carry a note on what it conflicts with
            entry = control.locator("option", has_text=re.compile(rf"^{re.escape(value)}( \((conflicts|needs) .*)?$"))
            control.select_option(entry.get_attribute("value"))
        else:
            control.fill(str(value))
            control.press("Enter")
        self.page.locator(".fls[aria-busy=false]").wait_for(timeout=120_000)

    def other_runs(self, group: str, entry: str) -> None:
        """Choose an entry of the menu of the selected run or its reference, such as ("Compare with", "FedAvg")."""
        menu = self.page.locator(f'.flb-runs select:has(optgroup[label="{group}"])').first
        option = menu.locator(f'optgroup[label="{group}"] option').filter(has_text=re.compile(f"^{re.escape(entry)}$"))
        menu.select_option(option.get_attribute("value"))

    def example(self, title: str) -> None:
        """Pick an example, and wait until it has been trained after its baseline."""
        before = int(self.data()["run"])
        self.page.get_by_role("button", name="Examples").click()
        self.page.get_by_role("menuitem", name=title).click()
        self.wait_for(f"b.dataset.run == {before + 2} && b.dataset.state === 'done'", 300)

    def takes(self, seconds: float) -> None:
        """How long the lab's next run takes at least, as its Speed menu says it; 0 is full speed."""
        self.kernel(f"lab.bar.speed.value = {float(seconds)}")

    def board(self):
        return self.page.locator(".jp-OutputArea-output [data-n]").first

    def data(self) -> dict:
        return self.board().evaluate("b => ({...b.dataset})")

    def wait_for(self, condition: str, seconds: float = 180):
        """Wait until a JavaScript condition on the board element `b` holds."""
        find = "document.querySelector('.jp-OutputArea-output [data-n]')"
        self.page.wait_for_function(f"() => {{ const b = {find}; return b && ({condition}); }}", timeout=seconds * 1000,
                                    polling=POLLING)

    def points(self) -> int:
        return int(self.board().get_attribute("data-n"))
