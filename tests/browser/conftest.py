"""A real JupyterLab on a free port and a real Chromium: what a user meets."""

import asyncio
import contextlib
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

import pytest

# The headless shell is the same engine without windows of its own to draw.
NAMES = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")
CHROMIUM = next(filter(None, map(shutil.which, NAMES)), None)
FLAGS = ["--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync"]
QUIET = {"@jupyterlab/apputils-extension:notification": {"fetchNews": "false", "checkForUpdates": False,
                                                         "doNotDisturbMode": True}}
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
POSITION = """(stage, id) => { const { x, y } = stage.targets.find(t => t.id === id);
    const at = new DOMPoint(x, y).matrixTransform(stage.querySelector('svg').getScreenCTM());
    const box = stage.getBoundingClientRect();
    return { x: at.x - box.x, y: at.y - box.y }; }"""


def free_port() -> int:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return s.getsockname()[1]


@contextlib.contextmanager
def serving(home: Path, command: list[str], ready: str = "/api/status", environment: dict | None = None,
            kernel: tuple[str, ...] = (sys.executable, "-m", "ipykernel_launcher", "-f", "{connection_file}")):
    """(address, root folder) of a server without token on a free port of loopback, gone when the test is.

    command: the program, to which port and root are added; "{root}" in it is the root. `home` is its configuration;
    kernels are those of the environment that runs the tests, so that the two can differ.
    """
    root, kernels = home / "root", home / "d/kernels/python3"
    for folder in (root, kernels):
        folder.mkdir(parents=True, exist_ok=True)
    (kernels / "kernel.json").write_text(json.dumps(
        {"argv": kernel, "language": "python", "display_name": "Python 3"}))
    runtime = tempfile.mkdtemp(dir="/tmp")   # short: socket paths are limited to about 100 characters
    own = {"HOME": str(home), "JUPYTER_CONFIG_DIR": str(home), "JUPYTER_DATA_DIR": str(home / "d"),
           "IPYTHONDIR": str(home / "i"), "JUPYTER_RUNTIME_DIR": runtime,
           "JUPYTER_PREFER_ENV_PATH": "0"}   # else the kernel of a virtual environment comes before ours
    port = free_port()
    # Over TCP, another process can take a kernel's ports before the kernel binds them.
    command = [*(word.format(root=root) for word in command), "--no-browser", f"--port={port}",
               "--KernelManager.transport=ipc"]
    with (home / "server.log").open("w") as log:
        process = subprocess.Popen(command, env=os.environ | own | (environment or {}), stdout=log, stderr=log,
                                   cwd=root)
    address = f"http://127.0.0.1:{port}"
    try:
        for _ in range(300):
            with contextlib.suppress(OSError):
                urllib.request.urlopen(address + ready, timeout=1)
                break
            time.sleep(0.2)
        else:
            pytest.fail((home / "server.log").read_text()[-2000:])
        yield address, root
    finally:
        process.terminate()
        try:
            process.wait(20)
        except subprocess.TimeoutExpired:
            process.kill()
        shutil.rmtree(runtime, ignore_errors=True)


OPEN = ["--allow-root", "--ServerApp.ip=127.0.0.1", "--ServerApp.port_retries=0", "--IdentityProvider.token=",
        "--ServerApp.disable_check_xsrf=True", "--ServerApp.root_dir={root}",
        "--KernelSpecManager.ensure_native_kernel=False"]   # a throw-away server


def jupyterlab(home: Path, python: str = sys.executable, **how):
    """(address, root folder) of a JupyterLab without news or updates. python: whose environment the server is."""
    settings = home / "settings"
    settings.mkdir(parents=True, exist_ok=True)
    (settings / "overrides.json").write_text(json.dumps(QUIET))
    no_build = "--ServerApp.tornado_settings={{'page_config_data': {{'buildCheck': False}}}}"
    return serving(home, [python, "-m", "jupyterlab", *OPEN, no_build, "--LabApp.expose_app_in_browser=True",
                          f"--LabApp.app_settings_dir={settings}"], **how)


# anywidget throws this for a module that loads slowly, which static/slow_page.js repairs.
LATE = "[anywidget] Failed to initialize model"
TABS = {"Runs": "Compare", "Sweep": "Compare", "Tuning": "Compare", "Audit": "Fairness", "Last run": "Fairness"}


class Page:
    """A notebook open in JupyterLab. `outside` lists what the page asked for anywhere but on its own server, `broken`
    the errors of its scripts."""

    def __init__(self, page, url: str):
        self.page, self.url, self.outside, self.broken = page, url, [], []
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
        self.page.wait_for_selector(".jp-NotebookPanel .jp-Notebook", timeout=120_000)
        self.page.wait_for_function(CONNECTED, timeout=120_000)

    def leave(self) -> bool:
        """Close what is open without a question, and set JupyterLab as it opens; whether the page can show another
        notebook."""
        for event, handler in self._heard.items():
            self.page.remove_listener(event, handler)
        return self.page.evaluate("""async () => {
            if (!window.jupyterapp || document.querySelector('.jp-Dialog')) return false;
            const { commands, shell } = window.jupyterapp;
            if (!shell.widgets('main')[Symbol.iterator]) return false;   // JupyterLab 3
            [...shell.widgets('main')].forEach(w => w.dispose());
            await commands.execute('application:set-mode', { mode: 'multiple-document' });
            if (document.body.dataset.jpThemeLight !== 'true')
                await commands.execute('apputils:change-theme', { theme: 'JupyterLab Light' });
            shell.expandLeft(); return true; }""")

    def command(self, name: str, **arguments) -> None:
        """A command of JupyterLab, waited for."""
        self.page.evaluate("([name, a]) => window.jupyterapp.commands.execute(name, a).then(() => null)",
                           [name, arguments])

    def run_all(self) -> None:
        self.page.evaluate("() => { window.jupyterapp.commands.execute('notebook:run-all-cells'); }")

    def cell(self, code: str) -> None:
        """Write a cell beneath the others and run it."""
        self.page.evaluate("""async code => { const { commands, shell } = window.jupyterapp;
            const notebook = shell.currentWidget.content;
            notebook.activeCellIndex = notebook.widgets.length - 1;
            await commands.execute('notebook:insert-cell-below');
            notebook.activeCell.model.sharedModel.setSource(code);
            commands.execute('notebook:run-cell'); }""", code)

    def save(self) -> None:
        self.command("docmanager:save")

    def kernel(self, code: str) -> str:
        """Run code in the notebook's kernel, as another cell would; what it printed. Raises what it raised."""
        return self.page.evaluate(RUN, code)

    def until_in_kernel(self, condition: str, seconds: float = 120) -> None:
        """Wait until a Python expression is true in the kernel, which is free to hear the page between two looks."""
        end = time.monotonic() + seconds
        while self.kernel(f"print(bool({condition}))").strip() != "True":
            assert time.monotonic() < end, f"never true: {condition}"
            time.sleep(0.1)

    def settle(self) -> None:
        """Wait until a change of the theme or of the window's size has taken effect."""
        self.page.evaluate(SETTLED)

    def restart_kernel(self) -> None:
        self.page.evaluate("() => window.jupyterapp.shell.currentWidget.sessionContext.session.kernel.restart()")

    def output(self, text: str):
        return self.page.locator(".jp-OutputArea-output", has_text=text).first

    def more(self) -> None:
        """Open More, which holds the second row of settings, the search box, All settings and Show code."""
        button = self.page.locator(".fls-more").first
        if button.get_attribute("aria-expanded", timeout=120_000) == "false":
            button.click()

    def enlarge(self, card: str) -> None:
        """Enlarge a plot, or shrink it again."""
        self.page.locator(f"[data-card={card}] .flb-expand").first.click()

    def client(self, client: int, role: str = "") -> None:
        """Click a client on the stage (-1 is the server), and then the button of a role."""
        self.page.wait_for_function("id => document.querySelector('.flb-stage')?.targets?.some(t => t.id === id)",
                                    arg=client)
        stage = self.page.locator(".flb-stage").first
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
        if title in TABS:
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

    def wait_for(self, condition: str, seconds: float = 90):
        """Wait until a JavaScript condition on the board element `b` holds."""
        find = "document.querySelector('.jp-OutputArea-output [data-n]')"
        self.page.wait_for_function(f"() => {{ const b = {find}; return b && ({condition}); }}", timeout=seconds * 1000)

    def shot(self, name: str) -> None:
        """Keep a picture for people, when FEDLAB_SHOTS names a folder."""
        if "FEDLAB_SHOTS" in os.environ:
            self.page.screenshot(path=Path(os.environ["FEDLAB_SHOTS"]) / f"{name}.png")

    def points(self) -> int:
        return int(self.board().get_attribute("data-n"))


@contextlib.contextmanager
def opener(chromium, address: str, root: Path):
    """open(name, cells, width=1400) -> Page with all cells run; what was opened is closed, its kernels shut down.

    JupyterLab takes seconds to load, so a page that is done with one notebook shows the next.
    """
    import nbformat

    opened = []
    context = chromium.contexts[0] if chromium.contexts else chromium.new_context()

    def open_(name, cells=None, width=1400, height=1000, run=True, scale=1):
        if cells is not None:   # else the notebook is there already
            note = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(c) for c in cells])
            note.metadata["kernelspec"] = {"name": "python3", "display_name": "Python 3", "language": "python"}
            nbformat.write(note, root / f"{name}.ipynb")
        idle = [page for page in IDLE if scale == 1 and page.url.startswith(address)]
        if idle:
            IDLE.remove(idle[0])
        browser_page = (*idle, None)[0] or (
            context.new_page() if scale == 1 else chromium.new_page(device_scale_factor=scale))
        browser_page.set_viewport_size({"width": width, "height": height})
        page = Page(browser_page, f"{address}/lab/tree/{name}.ipynb?reset")
        opened.append((page, scale))
        if idle:
            page.show(f"{name}.ipynb")
        else:
            page.ready()
        if run:
            page.run_all()
        return page

    yield open_
    for page, scale in opened:
        if page.leave() and scale == 1:
            IDLE.append(page.page)
        else:
            page.page.close()
    with urllib.request.urlopen(address + "/api/sessions") as answer:
        sessions = json.load(answer)
    for session in sessions:   # kernels left over would slow the next test down
        request = urllib.request.Request(f"{address}/api/sessions/{session['id']}", method="DELETE")
        with contextlib.suppress(OSError):
            urllib.request.urlopen(request)


IDLE = []   # pages of JupyterLab that show no notebook


@pytest.fixture(scope="session")
def browser():
    """(the browser, the event loop that Playwright keeps running for it)."""
    if CHROMIUM is None:
        pytest.skip("no Chromium here: install Debian's package chromium")
    sync_api = pytest.importorskip("playwright.sync_api")
    with sync_api.sync_playwright() as p:
        started, loop = p.chromium.launch(executable_path=CHROMIUM, args=FLAGS), asyncio.get_running_loop()
        asyncio._set_running_loop(None)
        yield started, loop
        asyncio._set_running_loop(loop)
        IDLE.clear()
        started.close()


@pytest.fixture(scope="module")
def chromium(browser):
    """The browser that all files share: JupyterLab takes it nine seconds of a core to load. Between them nothing of it
    is seen, since later files call asyncio.run."""
    started, loop = browser
    asyncio._set_running_loop(loop)
    yield started
    asyncio._set_running_loop(None)


@pytest.fixture(scope="session")
def server(tmp_path_factory, warm_kernel):
    """(address, root folder) of the JupyterLab that most tests share."""
    with jupyterlab(tmp_path_factory.mktemp("lab"), kernel=warm_kernel) as served:
        yield served


@pytest.fixture
def notebook(chromium, server):
    """open(name, cells, width=1400) -> Page with all cells run."""
    with opener(chromium, *server) as open_:
        yield open_


@pytest.fixture(scope="module")
def shared_notebook(chromium, server):
    """The same, open until the file is done."""
    with opener(chromium, *server) as open_:
        yield open_


@pytest.fixture
def front(chromium, tmp_path):
    """front(command, ready) -> (root folder, open(path, width=1400) -> Page) on a front end other than JupyterLab.

    The page is not loaded yet: `page.ready()` waits for a notebook, `page.page.goto(page.url)` for nothing.
    """
    with contextlib.ExitStack() as stack:
        def start(command, **how):
            address, root = stack.enter_context(serving(tmp_path, command, **how))

            def open_(path, width=1400):
                context = chromium.new_context(viewport={"width": width, "height": 1000})
                stack.callback(context.close)
                return Page(context.new_page(), f"{address}/{path}")
            return root, open_
        start.open = OPEN
        yield start


@pytest.fixture
def other_server(chromium, tmp_path):
    """start(python=…, environment=…) -> open(name, cells), on a JupyterLab of its own; `start.home` is its home."""
    with contextlib.ExitStack() as stack:
        def start(**how):
            return stack.enter_context(opener(chromium, *stack.enter_context(jupyterlab(tmp_path, **how))))
        start.home = tmp_path
        yield start
