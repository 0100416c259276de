"""An imitation of Google Colab: what the kernel sends between two messages of the page is held until the next one."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
LONG = 100_000
IMITATION = """import sys, threading, types
from ipykernel.comm import Comm
for name in [name for name in sys.modules if name.startswith("fedlab_widgets")]:   # a warm kernel has them already
    del sys.modules[name]
Base = next(cls for cls in Comm.__mro__ if "publish_msg" in vars(cls) or "_publish_msg" in vars(cls))
PUBLISH = "publish_msg" if "publish_msg" in vars(Base) else "_publish_msg"
sys.modules["google.colab"] = colab = types.ModuleType("google.colab")
sys.modules["google.colab.output"] = colab.output = types.SimpleNamespace(
    enable_custom_widget_manager=lambda: None, _widgets=types.SimpleNamespace(_installed_url=None))
sys.modules.setdefault("google", types.ModuleType("google")).colab = colab
held, lock, publish, handle = [], threading.RLock(), getattr(Base, PUBLISH), Base.handle_msg
serving = {threading.current_thread()}

def publish_or_hold(*args, **options):
    with lock:
        held.append((args, options))
        while held and threading.current_thread() in serving:
            args, options = held.pop(0)
            publish(*args, **options)

def deliver_and_handle(comm, message):
    with lock:
        serving.add(threading.current_thread())
        while held:
            args, options = held.pop(0)
            publish(*args, **options)
    handle(comm, message)

setattr(Base, PUBLISH, publish_or_hold)
Base.handle_msg = deliver_and_handle"""
LAB = """import fedlab_widgets as fl
lab = fl.Lab(fl.Experiment(task=fl.TwoGaussians(), net=fl.Logistic(), rounds=2), out="runs-colab")
lab"""
TABLE = """import fedlab_widgets as fl
table = fl.RunsTable("runs-colab-table")
table"""
TRAIN = """def train():
    fl.run(fl.Experiment(task=fl.TwoGaussians(), net=fl.Logistic(), rounds=1), "runs-colab-table/a", progress=False)
    table.refresh()
threading.Thread(target=train).start()"""


def follows_a_run_and_curves(page):
    page.wait_for("b.dataset.seq >= 0")
    page.takes(0)
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'")
    page.open_page("Runs")
    page.page.locator(".flr tbody input").first.wait_for(timeout=LONG)
    page.kernel("lab.vary('local.lr', [0.01, 0.1], seeds=1)")
    page.curves(2)
    assert not page.broken and not page.outside
    page.page.evaluate("fedlabPolling.length = 0")   # the next test gets this page


def test_the_lab_follows_its_threads(notebook):
    follows_a_run_and_curves(notebook("colab-lab", [IMITATION, LAB]))


def test_a_widget_polls_until_it_is_closed(notebook):
    page = notebook("colab-table", [IMITATION, TABLE, "newer = fl.RunsTable('none')\nnewer"])
    page.page.locator(".flr").nth(1).wait_for(timeout=LONG)
    page.kernel("newer.close()")
    page.kernel(TRAIN)
    page.page.locator(".flr tbody input").first.wait_for(timeout=LONG)
    page.kernel("table.close()")
    page.page.wait_for_function("fedlabPolling.length === 0", timeout=LONG)
    assert not page.broken
