"""The installed wheel works away from the checkout, offline, in an empty home, with the data inside."""

import importlib.util
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import sysconfig
import time
import venv
import zipfile
from pathlib import Path

import pytest

from fedlab_widgets.course.slides.run_notebook import ipc_config

from .browser.opener import CHROMIUM, FLAGS
from .browser.page import OUT_OF_SIGHT, Page
from .browser.servers import free_port

CHECKOUT = Path(__file__).parents[1]
BIN = "Scripts" if os.name == "nt" else "bin"
NO_NETWORK = """
import socket

def refuse(self, address, *rest):
    if self.family != getattr(socket, "AF_UNIX", None):
        raise OSError("the network is cut for this test")
    return old(self, address, *rest)

old, socket.socket.connect = socket.socket.connect, refuse
"""
needs_chromium = pytest.mark.skipif(CHROMIUM is None, reason="install Debian's package chromium")
pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not (CHECKOUT / "pyproject.toml").is_file(), reason="there is no checkout to build"),
]


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    """Built by pip from the checkout. hatchling comes from this environment, else from the package index."""
    if importlib.util.find_spec("pip") is None:
        pytest.skip("there is no pip here")
    out = tmp_path_factory.mktemp("wheel")
    here = ["--no-build-isolation"] if importlib.util.find_spec("hatchling") else []
    done = subprocess.run([sys.executable, "-m", "pip", "wheel", ".", "--no-deps", "--wheel-dir", str(out), *here],
                          cwd=CHECKOUT, capture_output=True, text=True)
    if done.returncode and not here and "hatchling" in done.stderr and "No matching distribution" in done.stderr:
        pytest.skip("hatchling is not installed and the package index cannot be reached")
    assert done.returncode == 0, done.stderr
    return next(out.glob("*.whl"))


@pytest.fixture(scope="module")
def python(wheel, tmp_path_factory):
    """The Python of an environment that has this one's libraries, the wheel and no checkout."""
    place = tmp_path_factory.mktemp("installed")
    venv.create(place / "venv", with_pip=False, symlinks=os.name != "nt")
    python = place / "venv" / BIN / ("python.exe" if os.name == "nt" else "python")
    found = subprocess.run([python, "-c", "import sysconfig; print(sysconfig.get_path('purelib'))"], text=True,
                           capture_output=True, check=True)
    site = Path(found.stdout.strip())
    subprocess.run([sys.executable, "-m", "pip", "--python", str(python), "install", "--no-deps", "--no-index",
                    "--no-compile", str(wheel)], check=True, capture_output=True)
    # A line of a .pth file adds a folder, after the venv's own, without reading the .pth files in it: so the libraries
    # are there, and an editable checkout is not.
    (site / "libraries.pth").write_text("\n".join({sysconfig.get_path("purelib"), sysconfig.get_path("platlib")}))
    (site / "no_network.py").write_text(NO_NETWORK)
    (site / "no_network.pth").write_text("import no_network")
    shutil.copy(CHECKOUT / "tests/absent/rfc3987_syntax.py", site)
    for shared in ("share/jupyter/labextensions", "share/jupyter/lab"):   # as the libraries, those of this environment
        shutil.copytree(Path(sys.prefix) / shared, place / "venv" / shared)
    return python


@pytest.fixture
def environment(tmp_path_factory):
    """The variables of a user with an empty home."""
    home = str(tmp_path_factory.mktemp("home"))
    kept = ("SYSTEMROOT", "SYSTEMDRIVE", "TEMP", "LD_LIBRARY_PATH", "BROWSER_PATH", "OMP_NUM_THREADS",
            "FEDLAB_AUTO_PROCESSES")
    return {name: os.environ[name] for name in kept if name in os.environ} | {
        "PATH": os.defpath, "HOME": home, "USERPROFILE": home}


@pytest.fixture
def offline(environment, tmp_path):
    """offline(*command) -> what it printed in an empty folder, without a network."""
    cut = ["unshare", "-rn"]
    if not shutil.which("unshare") or subprocess.run([*cut, "true"], capture_output=True).returncode:
        cut = []   # then no_network.py alone has to do

    def call(*words, status=0):
        done = subprocess.run([*cut, *words], cwd=tmp_path, env=environment, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, encoding="utf-8", timeout=600)
        assert done.returncode == status, done.stdout
        return done.stdout
    return call


def test_what_the_wheel_holds(wheel):
    names = zipfile.ZipFile(wheel).namelist()
    assert {re.sub(r"/.*|-.*", "", n) for n in names} == {"fedlab_widgets"}, "the package, its .dist-info, nothing else"
    modules = {p.relative_to(CHECKOUT).as_posix() for p in (CHECKOUT / "fedlab_widgets").rglob("*.py")}
    data = {"fedlab_widgets/" + p.relative_to(CHECKOUT).as_posix() for p in (CHECKOUT / "data").rglob("*.*")}
    assert modules <= set(names) and data <= set(names)
    assert "fedlab_widgets/data/SOURCES.md" in data and any("adult" in n for n in data)
    assert not [n for n in names if n.endswith((".pyc", ".pkl", ".pt")) or "/tests/" in n]
    assert all(n.startswith("fedlab_widgets/notebooks/docs/assets/") for n in names if n.endswith(".png"))
    assert any(n.endswith("entry_points.txt") for n in names) and any(n.endswith("LICENSE") for n in names)
    assert wheel.stat().st_size < 30e6


def test_the_environment_has_the_wheel_and_no_network(python, offline):
    found = offline(python, "-c", "from importlib.util import find_spec; print(find_spec('fedlab_widgets').origin)")
    assert Path(found.strip()).is_relative_to(python.parents[1])
    with socket.create_server(("127.0.0.1", 0)) as server:
        connect = f"import socket; socket.create_connection({server.getsockname()})"
        assert "the network is cut" in offline(python, "-c", connect, status=1)


@pytest.mark.release
def test_run_and_doctor_offline_from_an_empty_home(python, offline, environment, tmp_path):
    fedlab = python.with_name("fedlab")
    assert "fedavg in mine finished: 2 of 2 rounds" in offline(fedlab, "run", "--rounds", "2", "--out", "mine")
    out = offline(fedlab, "doctor")
    assert f"in {python.parents[1]}" in out and "dataset adult: 48,842 samples" in out
    assert [p.name for p in tmp_path.iterdir()] == ["mine"]
    assert not os.listdir(environment["HOME"]), "nothing is cached or written beside the run folder"


@pytest.mark.release
@needs_chromium
def test_a_figure_is_saved_without_a_network(python, offline, tmp_path):
    offline(python, "-c", "import fedlab_widgets as fl; fl.run(fl.Experiment(rounds=2)).plot().save('accuracy.png')")
    assert (tmp_path / "accuracy.png").read_bytes().startswith(b"\x89PNG")


@pytest.fixture
def lab_address(python, environment, tmp_path):
    """The address that `fedlab lab` prints, once its server listens. The server must end with the command."""
    port, log = free_port(), tmp_path / "server.log"
    with ipc_config() as config, log.open("w") as errors:
        config.LabApp.extension_manager = "readonly"   # the default one asks PyPI for updates
        (tmp_path / "jupyter_server_config.json").write_text(json.dumps(config))
        own = {"JUPYTER_PORT": str(port), "JUPYTER_CONFIG_DIR": str(tmp_path), "FEDLAB_ROUNDS": "2"}
        server = subprocess.Popen([python.with_name("fedlab"), "lab", "--no-browser"], env=environment | own,
                                  stderr=errors, cwd=tmp_path)
        try:
            for _ in range(3000):
                assert server.poll() is None, log.read_text()
                printed = re.search(r"http://127\.0\.0\.1:(\d+)\S+token=\w+", log.read_text())
                with socket.socket() as probe:   # it prints its address before it listens
                    if printed and probe.connect_ex(("127.0.0.1", int(printed[1]))) == 0:
                        break
                time.sleep(0.2)
            yield printed[0]
        finally:
            server.terminate()
            server.wait(120)
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", int(printed[1])))


@needs_chromium
def test_the_first_lesson_trains_and_fits_one_screen(lab_address):
    with (pytest.importorskip("playwright.sync_api").sync_playwright() as playwright,
          playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS) as chromium):
        lab = Page(chromium.new_page(viewport={"width": 1366, "height": 768}), lab_address)
        page = lab.page
        page.set_default_timeout(300_000)
        page.goto(lab_address)
        page.get_by_text("| Idle").wait_for()
        page.locator(".jp-CodeCell .cm-content").first.press("Shift+Enter")
        lab.button("Start").click()
        lab.wait_for("b.dataset.state === 'done' && b.dataset.n === '2'")
        page.locator("[data-tile=disparity] strong", has_text="points").wait_for()
        assert page.evaluate(OUT_OF_SIGHT) == {}
        assert json.loads(page.locator("#jupyter-config-data").text_content())["news"] == {"disabled": True}
        assert page.get_by_text("Jupyter news").count() == 0 and lab.outside == []
