"""The public names: what is promised is there, what is there is documented, and nothing else is."""

import importlib.util
import inspect
import re
import tomllib
import types
from pathlib import Path

import pandas as pd
import pytest

import fedlab_widgets as fl

PROMISED = """Experiment Evaluation recipe run stream open_run Run decompose catalogue part check_part from_arrays Adult
    MNIST Digits Logistic MLP CNN IID Dirichlet ByGroup Masked Synchronous AllClients UniformSampler PoissonSampler
    Broadcast SGD Proximal ControlVariate Uncompressed TopK SignFlip LabelFlip CentralDP Mean Median ServerSGD
    Adaptive Stacked OneByOne""".split()
PARTS = {   # slot: names of the issue
    "task": "adult mnist digits", "net": "logistic mlp cnn", "partition": "iid dirichlet by_group masked",
    "schedule": "synchronous", "sampler": "all_clients uniform_sampler poisson_sampler", "distribute": "broadcast",
    "local": "sgd",
    "correct": "proximal control_variate", "encode": "uncompressed top_k", "attack": "sign_flip label_flip",
    "privatise": "central_dp", "aggregate": "mean median", "server": "server_sgd adaptive",
}
COLUMNS = ("round time trips seconds accuracy loss mean_client worst_client best_client bytes_up bytes_down epsilon "
           "global_disparity local_disparity unique redundant masked unique_corrected redundant_corrected "
           "masked_corrected unique_lo unique_hi redundant_lo redundant_hi masked_lo masked_hi").split()


def test_all_names_what_is_there_and_no_more():
    there = {name for name, value in vars(fl).items()
             if not name.startswith("_") and not isinstance(value, types.ModuleType)}
    assert len(set(fl.__all__)) == len(fl.__all__)
    parts = [cls.__name__ for shelf in fl.catalogue().values() for cls in shelf.values()
             if cls.__module__.startswith("fedlab_widgets.")]
    # Recipes and slots are folders and functions of one name; the function is what counts.
    there = {*there, *fl._LATER, *fl._METHODS, *parts} - {"import_module"}
    assert there == {n for n in fl.__all__ if not isinstance(getattr(fl, n), types.ModuleType)}
    assert set(PROMISED) <= set(fl.__all__)


@pytest.mark.slow
def test_every_name_is_documented():
    for name in fl.__all__:
        thing = getattr(fl, name)
        text = thing.__doc__ if inspect.isclass(thing) else inspect.getdoc(thing)   # not that of a base class
        assert text and len(text.strip().split("\n")[0]) > 15, f"{name} has no docstring"


@pytest.mark.parametrize("slot", PARTS)
def test_the_parts_are_in_the_catalogue(slot):
    assert set(PARTS[slot].split()) <= set(fl.catalogue(slot))
    for name, cls in fl.catalogue(slot).items():
        assert cls.name == name and cls.summary()
        assert all(field.description for field in cls.model_fields.values())


def test_the_recipes():
    for name in "fedavg fedprox scaffold fedadam dp-fedavg local-only centralised".split():
        assert fl.recipe(name).name == name
    dp = fl.recipe("dp-fedavg")
    assert dp.privatise.epsilon <= 10 and dp.privatise.noise_multiplier is None
    assert dp.schedule.sampler.name == "poisson_sampler" and dp.partition.clients >= 1000


def test_the_default_experiment():
    e = fl.Experiment()
    assert (e.task, e.partition.name, e.partition.clients, e.partition.skew) == (fl.Adult(), "by_group", 10, 0.9)
    assert (e.net.name, e.aggregate.name, e.rounds, e.seed, e.precision) == ("mlp", "mean", 30, 0, "float32")
    assert e.task.sensitive == "sex" and e.task.withhold and e == fl.recipe("fedavg")


def test_fields_that_checks_use():
    dp = fl.recipe("dp-fedavg")
    assert dp.changed(**{"schedule.sampler.q": 0.2}).schedule.sampler.q == 0.2
    assert dp.changed(**{"privatise.noise_multiplier": 2.0, "privatise.delta": 1e-5}).privatise.delta == 1e-5
    solved = dp.changed(**{"privatise.epsilon": 8.0})
    assert solved.privatise.epsilon == 8.0 and solved.privatise.noise_multiplier is None
    e = fl.Experiment().changed(**{"partition.clients": 20, "schedule.clients": (1, 2), "local.lr": 0.05,
                                   "rounds": 100_000, "attack": fl.SignFlip(malicious=0.1)})
    assert e.schedule.clients == (1, 2) and e.attack.malicious == 0.1 and e.rounds == 100_000
    assert e.changed(**{"attack.malicious": (3, 4)}).attack.malicious == (3, 4)


def test_a_run_gives_what_is_promised(tmp_path):
    quick = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), net=fl.Logistic(), rounds=1)
    costs = quick.forecast()
    for name in "bytes_up bytes_down epsilon delta memory_bytes seconds".split():
        assert hasattr(costs, name)
    run = fl.run(quick, out=tmp_path / "run", progress=False)
    assert isinstance(run.history, pd.DataFrame) and list(run.history.columns[:len(COLUMNS)]) == COLUMNS
    assert isinstance(run.clients, pd.DataFrame)
    assert re.fullmatch(r"\d+\.\d+\.\d+.*", fl.__version__)
    names = set("unique redundant masked client_unique global_disparity local_disparity gap corrected band".split())
    found = fl.decompose([[[5, 3], [2, 4]], [[1, 6], [7, 2]]])
    assert all(hasattr(found, name) for name in names)


def test_the_list_of_untyped_modules_names_only_what_is_there():
    """It only shrinks: who moves or deletes a module takes it out."""
    if not (root := Path(__file__).parents[1] / "pyproject.toml").is_file():
        pytest.skip("there is no checkout")
    listed = tomllib.loads(root.read_text("utf-8"))["tool"]["mypy"]["overrides"][0]["module"]
    assert len(listed) <= 252 and len(set(listed)) == len(listed)
    for name in listed:
        assert importlib.util.find_spec(name), name


def test_the_citation_names_this_version():
    citation = Path(__file__).parents[1] / "CITATION.cff"
    assert f"\nversion: {fl.__version__}\n" in citation.read_text("utf-8")
