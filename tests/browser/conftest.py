"""A real JupyterLab on a free port and a real Chromium: what a user meets."""

import asyncio
import contextlib

import pytest

from .opener import CHROMIUM, FLAGS, IDLE, opener
from .page import Page
from .servers import OPEN, jupyterlab, serving

# A new lab would take over the settings and the run of the one before it.
CLOSE_LABS = """from fedlab_widgets.widgets.lab.open_labs import _OPEN
while _OPEN:
    closing, _ = _OPEN.popitem()
    if closing.busy:
        closing._state.trainer.halt()
    closing.retire()"""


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


@pytest.fixture(scope="module")
def shared_page(shared_notebook, request):
    return shared_notebook(request.path.stem, [""], run=False)


@pytest.fixture
def cell(shared_page):
    """cell(code, width, height) -> Page whose only cell has run, in the notebook and kernel that a file shares."""
    def run(code, width=1400, height=1000):
        shared_page.page.set_viewport_size({"width": width, "height": height})
        shared_page.replace(code)
        return shared_page

    shared_page.broken.clear()
    yield run
    shared_page.command("notebook:clear-all-cell-outputs")
    shared_page.kernel(CLOSE_LABS)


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
