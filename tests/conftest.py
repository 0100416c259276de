"""What several files need: refusals, a short run and its folder, rounds without a folder, rounds on paper."""

import gc
import math
import multiprocessing
import os
import random
import shutil
import socket
import subprocess
import sys
import tempfile
from functools import cache, lru_cache, partial
from pathlib import Path

import hypothesis
import numpy as np
import pytest
import torch
from hypothesis.internal.conjecture import providers
from pydantic import Field
from safetensors.torch import load_file
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core import events
from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.random import secret
from fedlab_widgets.core.spec.part import _CATALOGUE, WATCHERS
from fedlab_widgets.core.threads import one_thread
from fedlab_widgets.engine import build_world, loop
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.parts.net.base import Net
from fedlab_widgets.parts.task.base import Task
from tests.small_recipes import light_recipe

# Workers inherit it: each has a core to itself, and more threads would only wait for each other.
os.environ.setdefault("OMP_NUM_THREADS", "1")
torch.set_num_threads(1)   # without workers, torch has read it already
# Ray's workers are nice to others by default, and starve beside tests that compute.
os.environ.setdefault("RAY_worker_niceness", "0")
os.environ["FEDLAB_AUTO_PROCESSES"] = "0"   # tests run side by side already
# A developer's downloaded datasets must not change a test.
STATE = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)   # labs note their runs there, not in the home folder
os.environ["XDG_STATE_HOME"] = STATE.name
os.environ["FEDLAB_CACHE"] = str(Path(__file__).with_name("absent") / "cache")
if shell := shutil.which("chromium-headless-shell"):   # for figures and PDF: it starts sooner than a whole Chromium
    os.environ.setdefault("BROWSER_PATH", shell)
sys.path.insert(0, str(Path(__file__).with_name("absent")))
os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, (os.environ.get("PYTHONPATH"), sys.path[0])))
fl.catalogue()   # all of it, before a test keeps it and puts it back
gc.set_threshold(50_000, 10, 10)   # looking for garbage each time that a test had made 700 things took 4 %
hypothesis.settings.register_profile("seeded", derandomize=True, database=None)
hypothesis.settings.load_profile("seeded")
# Hypothesis would spend seconds on parsing all imported modules, and mix their constants into its examples. Not a
# function of this file: runs use no worker processes beside a library that the user's code has patched.
providers._get_local_constants = partial(getattr, providers, "_local_constants")

# The engine keeps the samples of its last two tasks, so tests that take turns would parse Adult again and again.
load_samples = build_world._rows.__wrapped__
load_samples_once = cache(load_samples)


@lru_cache(maxsize=build_world._rows.cache_info().maxsize)
def kept_samples(task, code):
    common = task in (fl.Adult(), fl.Digits())
    return load_samples_once(task, code) if common else load_samples(task, code)


build_world._rows = kept_samples


# --- collection -------------------------------------------------------------------------------------------------------

MODULE_METHODS = {}   # by test file


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    """A part may be registered when its file is imported. Only that file's tests may see it."""
    report = yield
    if isinstance(collector, pytest.Module):
        MODULE_METHODS[collector.path] = [shelf.pop(name) for shelf in _CATALOGUE.values()
                                          for name, cls in [*shelf.items()] if cls.__module__.startswith("tests.")]
    return report


def pytest_collection_finish():
    """Thousands of collected tests live until the end: looking through them for garbage again and again took 4 %."""
    gc.collect()
    gc.freeze()


# --- specs ----------------------------------------------------------------------------------------------------------


@pytest.fixture
def refused():
    """refused(make, *words) -> the sentence with which `make` is refused; it holds all the words."""

    def check(make, *words):
        with pytest.raises(fl.BadInput) as caught:
            make()
        text = str(caught.value)
        assert "\n" not in text and "Traceback" not in text and "pydantic" not in text, text
        assert all(word in text for word in words), text
        return text

    return check


@pytest.fixture(autouse=True)
def catalogue_stays_as_it_was(request):
    """What a test registers is gone after it, whatever runs next on its worker."""
    before = {slot: dict(shelf) for slot, shelf in _CATALOGUE.items()}
    for cls in MODULE_METHODS.get(request.path, ()):
        _CATALOGUE[cls.slot][cls.name] = cls
    yield
    _CATALOGUE.clear()
    _CATALOGUE.update(before)


@pytest.fixture(autouse=True)
def secrets_repeat(request, monkeypatch):
    """Secret noise still differs between the runs of a test, but no test passes or fails by chance."""
    monkeypatch.setattr(secret, "urandom", random.Random(request.node.name).randbytes)


@pytest.fixture(scope="module", autouse=True)
def no_forms_of_earlier_files():
    """Each part that a test registers would refresh every form that was left open."""
    WATCHERS.clear()


@pytest.fixture(scope="module", autouse=True)
def no_labs_of_earlier_files():
    """Outside a notebook, `fl.Lab()` takes over the settings of the previous lab, even if that was closed."""
    if open_labs := sys.modules.get("fedlab_widgets.widgets.lab.open_labs"):
        while open_labs._OPEN:
            lab, _ = open_labs._OPEN.popitem()
            lab.retire()


# --- runs and their folders -----------------------------------------------------------------------------------------


SMALL_LM = {"task.stride": 1000, "local.steps": 1}
ACCURACY = {"evaluate.readings": ("accuracy",)}   # the disparity of several groups and ten classes takes seconds
SHORTER = {"fedpem": {"local.step": 8},   # else nothing is sent in two rounds
           "diffusion-experts": {"local.steps": 2, "net.rows": 50, "net.steps": 1, "net.router_steps": 4},
           "fedkseed-austen": SMALL_LM | {"net.steps": 2, "local.steps": 20}, "dp-opt": {"task.households": 400},
           "fedins": ACCURACY | {"task": "digits", "net.of.steps": 20}, "scalearn": ACCURACY | {"net.steps": 5},
           "mhr": {"net.of.steps": 5}, "streaming-diloco": {"task.stride": 1000}}
SHORTER |= dict.fromkeys(("austen", "data-parallel", "diloco"), SMALL_LM)
SHORTER |= dict.fromkeys(("lora", "ffa-lora", "fedex-lora", "adapters", "prompt-tuning", "mos"),
                         SMALL_LM | {"net.of.layers": 1})
SHORTER |= dict.fromkeys(("offsite", "crash"),
                         SMALL_LM | {"net.of.layers": 4, "net.kept": 1, "net.distil": 1, "net.rows": 20})
SHORTER["crash"] = SHORTER["crash"] | {"net.inner": 1, "net.distil": 0}
SHORTER |= {"fedka": {"local.epochs": 1, "local.batch": 128}, "fedd2s": {"local.batch": 128}}
SHORTER |= dict.fromkeys(("federated-mf", "graphhash", "g-rank"), {"task.min_visits": 15})
SHORTER |= dict.fromkeys(("dp-fedavg", "dp-fedavg-adaptive"),   # calibrating the noise takes seconds
                         {"partition.clients": 200, "privatise.noise_multiplier": 1.0})
SHORTER |= {"dp-sgd-local": {"partition.clients": 5, "local.noise_multiplier": 1.0},
            "distributed-dp": {"partition.clients": 20}, "local-dp": {"partition.clients": 30}}
SHORTER |= dict.fromkeys(("ditto", "fedlc", "fedntd", "per-fedavg", "pfedme", "fedbabu", "fedrod", "fedala",
                          "lg-fedavg"), {"partition.clients": 6, "local.epochs": 1, "local.batch": 128})
# Its masks are discontinuous, so longer runs differ between devices. Without noise, equal pixels tie in top-k.
SHORTER |= {"fedcac-top-k": {"local.epochs": 1, "partition": "noisy"}}


@pytest.fixture(scope="session")
def shortened():
    """shortened(name, **changes) -> two rounds of a recipe, with less data, a smaller model or larger batches."""

    def shorten(name, **changes):
        e = light_recipe(name)   # the standard settings have more data
        if fl.recipe(name).task == fl.MNIST() and e.task == fl.Adult() and not e.is_private:
            e = fl.Experiment(**dict(fl.recipe(name)) | {"task": fl.Digits()})   # `changed` would drop the attack
            e = e.changed(**{"partition.clients": min(e.partition.clients, 20)})
        local = dict(e.local)
        few = {"local.batch": 512} if e.task.name == "adult" and local.get("epochs") and local.get("batch") else {}
        few |= {f"evaluate.readings.{i}.length": 2 for i, reading in enumerate(e.evaluate.readings)
                if reading.name == "writing"}
        return e.changed(**{"rounds": 2} | few | SHORTER.get(name, {}) | changes)

    return shorten


@pytest.fixture(scope="session")
def six_rounds():
    """An experiment that takes no time."""
    return fl.Experiment(name="quick", task=fl.Digits(), partition=fl.IID(clients=4), net=fl.MLP(hidden=(16,)),
                         rounds=6, local=fl.SGD(correct=(fl.ControlVariate(),)), aggregate=fl.Mean(weights="uniform"))


@pytest.fixture(scope="module")
def whole(tmp_path_factory, six_rounds):
    """An undisturbed run, never to be changed."""
    return fl.run(six_rounds, out=tmp_path_factory.mktemp("whole") / "run", progress=False)


@pytest.fixture(scope="module")
def original_half(tmp_path_factory, six_rounds, stopped):
    return stopped(six_rounds, tmp_path_factory.mktemp("half") / "run", 3)


@pytest.fixture
def half(tmp_path, original_half):
    """The folder of the same run, stopped just now after round 3. Each test has its own copy."""
    return shutil.copytree(original_half, tmp_path / "half", copy_function=shutil.copy)


@pytest.fixture(scope="session")
def stopped():
    """stopped(experiment, folder, rounds) -> the folder of a run that was stopped after so many rounds."""

    def run_until(experiment, folder, rounds):
        def stop():
            return (folder / "events.jsonl").read_text("utf-8").count("RoundEnded") >= rounds

        run = fl.run(experiment, out=folder, progress=False, stop=stop)
        assert run.status == "stopped" and len(run.history) == rounds
        return folder

    return run_until


@pytest.fixture
def facts():
    """facts(folder) -> what a run says of its rounds, without wall times."""
    kinds = (events.RoundEnded, events.Evaluated)
    return lambda folder: [e.fixed() for e in fl.open_run(folder).events if isinstance(e, kinds)]


@pytest.fixture
def same_bits():
    """same_bits(folder, reference) -> whether the snapshots of two runs hold the same bits."""

    def compare(folder, reference):
        a, b = (load_file(Path(f) / "snapshot.safetensors") for f in (folder, reference))
        return a.keys() == b.keys() and all(a[k].numpy().tobytes() == b[k].numpy().tobytes() for k in a)

    return compare


@pytest.fixture
def python():
    """python(code, *args) -> what a fresh process that runs `code` printed."""

    def run(code, *args, cwd=None, status=0, before=None):
        done = subprocess.run([sys.executable, "-W", "ignore", "-c", code, *map(str, args)], cwd=cwd,
                              capture_output=True, text=True, encoding="utf-8", preexec_fn=before, timeout=600)
        assert done.returncode == status, done.stderr
        return done.stdout

    return run


@pytest.fixture(scope="session")
def warm_processes():
    """A multiprocessing context whose processes begin with the package imported, but with nothing from the tests."""
    if "forkserver" not in multiprocessing.get_all_start_methods():
        return multiprocessing.get_context("spawn")
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["pytest", "fedlab_widgets", "pandas", "scipy.sparse", "clarabel"])
    return context


RUN_SCRIPT = """
import os, runpy, sys
os.chdir(cwd)
sys.argv, sys.stdout = argv, open(output, "w", encoding="utf-8", buffering=1)
sys.path.insert(0, cwd)
runpy.run_path(argv[0], run_name="__main__")
"""


@pytest.fixture(scope="session")
def warm_python(warm_processes, tmp_path_factory):
    """Like `python`, seconds sooner. Not for tests of imports, memory, environment variables, hash seeds or exiting."""

    def run(code, *args, cwd=None, status=0):
        script = tmp_path_factory.mktemp("script") / "script.py"
        script.write_text(code, "utf-8")
        names = {"argv": [*map(str, (script, *args))], "cwd": str(cwd or Path.cwd()), "output": f"{script}.out"}
        process = warm_processes.Process(target=exec, args=(RUN_SCRIPT, names))
        process.start()
        process.join(300)
        process.kill()
        assert process.exitcode == status
        return Path(names["output"]).read_text("utf-8")

    return run


@pytest.fixture(scope="session")
def warm_kernel(tmp_path_factory):
    """The command of a kernel that begins with the package in memory, for a kernel.json."""
    script, path = Path(__file__).with_name("warm_kernel.py"), tmp_path_factory.mktemp("kernel") / "s"
    with socket.socket(socket.AF_UNIX) as door:
        door.bind(str(path))
        door.listen()
        process = subprocess.Popen([sys.executable, script, str(door.fileno())], pass_fds=[door.fileno()])
        yield [sys.executable, "-SE", str(script), str(path), "-f", "{connection_file}"]
        process.kill()


@pytest.fixture(scope="session")
def ray_folder():
    """One for all clusters of a process: Ray keeps its first token in memory, and each cluster reads it from here."""
    # Ray 2.61 also notes the address in its usual place, and does not make that folder.
    (Path(tempfile.gettempdir()) / "ray").mkdir(exist_ok=True)
    folder = tempfile.mkdtemp(prefix="ray", dir="/tmp")   # short: sockets have names of at most 107 letters
    # Without this file in the home folder, Ray's head asks the clouds' metadata addresses where it is running.
    Path(folder, "ray_bootstrap_config.yaml").write_text("{}")
    yield folder
    shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture(scope="module")
def ray_home(ray_folder):
    """A folder for a Ray cluster of a test, which is also the home folder."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HOME", ray_folder)
        yield ray_folder


# --- rounds without a folder ----------------------------------------------------------------------------------------


@pytest.fixture(scope="session")
def some():
    """some(**fields) -> an experiment of two rounds on 500 digits."""
    from sklearn.datasets import load_digits

    x, y = load_digits(return_X_y=True)
    digits = fl.from_arrays(x[:500].reshape(-1, 1, 8, 8) / 8 - 1, y[:500], name="some digits")

    def make(**fields):
        # Eight of ten clients: chunks of 2, 3 and 5 leave nobody alone.
        return fl.Experiment(**{
            "task": digits, "net": fl.MLP(hidden=(16,)), "partition": fl.Dirichlet(clients=10, alpha=0.4), "seed": 5,
            "schedule": fl.Synchronous(sampler=fl.UniformSampler(m=8)),
            "local": fl.SGD(epochs=1, batch=16, momentum=0.5, lr=0.05),
            "rounds": 2,
        } | fields)

    return make


@pytest.fixture
def played():
    """played(experiment, executor) -> plan, [(event, state or None)], on the CPU with one thread."""

    def play(e, executor, stop=lambda: False, state=None):
        with one_thread():
            plan = prepare(e, world_of(e, torch.device("cpu")))
            return plan, list(loop.rounds(plan, state or begin(plan), executor.settled(plan.world), stop))

    return play


# --- a model of one weight, so that whole rounds can be worked out on paper; and how a decomposition is read ---------

class Points(Task):
    """Points (x, y, client) on a line through the origin, with the loss (w x - y)^2 / 2."""

    name = "points"
    rows: tuple[tuple[float, int, int], ...] = Field(...)

    def load(self):
        x = torch.tensor([[r[0]] for r in self.rows])
        y, client = (torch.tensor([r[i] for r in self.rows]) for i in (1, 2))
        return Data(x, y, y * 0, x, y, y * 0, labels=("0", "1", "2"), groups=("all",), client=client)

    def loss(self, outputs, y):
        return (outputs[..., 0] - y) ** 2 / 2


class Slope(Net):
    """One weight w, 0 at the start: rows [B, 1] -> w x [B, 1]."""

    name = "slope"

    def build(self, inputs, outputs):
        line = nn.Linear(1, 1, bias=False)
        nn.init.zeros_(line.weight)
        return line


# Client 0 holds (1, 1) and (2, 0): its gradient is ((w - 1) 1 + (2 w - 0) 2) / 2 = (5 w - 1) / 2.
# Client 1 holds (1, 2): its gradient is w - 2. No client has five rows, so none is held out.
TWO_CLIENTS = ((1.0, 1, 0), (2.0, 0, 0), (1.0, 2, 1))


@pytest.fixture
def line():
    """line(**fields) -> the plan of an experiment on the two clients, in float64; full batches, lr 0.1, one step."""

    def make(rows=TWO_CLIENTS, **fields):
        e = fl.Experiment(**{"task": Points(rows=rows), "net": Slope(), "partition": fl.Natural(), "name": "line",
                             "local": fl.SGD(lr=0.1, epochs=1, batch=None), "aggregate": fl.Mean(weights="uniform"),
                             "precision": "float64", "evaluate": fl.Evaluation(readings=(fl.Accuracy(),)), **fields})
        return prepare(e, world_of(e, torch.device("cpu")))

    return make


@pytest.fixture(scope="session")
def oracle_keys():
    """The names of a decomposition's values, each with its name in oracles/pid.json."""
    return {
        "unique": "uni_Z_Yhat_given_not_S__unique_disparity",
        "redundant": "red_Z_Yhat_S__redundant_disparity",
        "masked": "syn_Z_Yhat_S__masked_disparity",
        "client_unique": "uni_Z_S_given_not_Yhat",
        "global_disparity": "I_Z_Yhat__global_disparity",
        "local_disparity": "I_Z_Yhat_given_S__local_disparity",
    }


@pytest.fixture(scope="session")
def values(oracle_keys):
    """values(decomposition) -> its values, in the order of oracle_keys."""
    return lambda found: np.array([getattr(found, name) for name in oracle_keys])


@pytest.fixture(scope="session")
def info():
    """info(p, *keep) -> I(Z; the axes in keep), from entropies, apart from the module's own arithmetic."""

    def measure(p, *keep):
        def entropy(axes):
            q = p.sum(tuple(set(range(3)) - set(axes))).ravel()
            return -sum(x * math.log2(x) for x in q if x > 0)

        return entropy((0,)) + entropy(keep) - entropy((0, *keep))

    return measure
