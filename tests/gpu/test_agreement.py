"""On a GPU every recipe and part gives the CPU's results, and local steps never wait for the device.

Recipes on CUDA are in tests/experiments/recipes/test_every_recipe.py.
"""

import math
from tempfile import mkdtemp
from unittest.mock import patch

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.core import events
from fedlab_widgets.core.random import noise
from fedlab_widgets.core.user_code.user_objects import UserObject
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.experiments.recipes import BOOK

from ..engine import architectures
from ..tiny_language import tiny_model, tiny_texts
from ..tiny_photos import tiny_photos, tiny_vit
from .stand_in import Card

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
# These take minutes with operators dispatched in Python. Other recipes and the text tasks cover their parts.
TRANSFORMERS = {"austen", "fedkseed-austen", "lora", "adapters", "prompt-tuning", "mos", "offsite", "crash"}
# Adam's first steps, top-k masks and finite differences amplify float32's rounding, so these are compared in float64.
DISCONTINUOUS = {"diloco", "streaming-diloco", "fedcac-top-k", "fedkseed-trimmed-mean"}
NEED_FLOAT64 = {"heavy-hitters", "heavy-hitters-dropped", "fedpem", "private-bandits", "private-gsd",
                "private-gsd-adaptive", "dp-opt", "taps"}
PARTS = [cls for slot, shelf in fl.catalogue().items() if slot not in ("task", "partition") for cls in shelf.values()
         if cls.__module__.startswith("fedlab_widgets.")
         and cls not in (fl.HuggingFace, fl.Pretrained, fl.TextMetrics)   # need files
         and not issubclass(cls, UserObject) and cls not in (fl.ResNet18, fl.CharLSTM)]   # see test_own_models


def run_on(e, device, folder):
    """A finished run, whose noise is the CPU's on every device."""
    with patch.object(noise, "SMALL", math.inf):
        done = fl.run(e, out=f"{mkdtemp(dir=folder)}/run", device=device, progress=False)
    assert done.status == "finished" and done.events[0].settings["device"].startswith(device)
    return done


def repeat_on_gpu(expected, folder, kind="cuda"):
    """The stand-in, after it has given the model, metrics and costs of a run on the CPU. Its `places` are those of the
    rounds, without the trial batches before them."""
    def traced_round(*args):
        card.trace = True
        return run_round(*args)

    e = expected.experiment
    with patch("fedlab_widgets.engine.driver.run_round", traced_round), Card(kind=kind) as card:
        found = run_on(e, kind, folder)
    assert card.places
    assert_same(found, expected)
    return card


@pytest.fixture
def run(tmp_path):
    return lambda e, device: run_on(e, device, tmp_path)


@pytest.fixture
def compare(run, tmp_path):
    return lambda e, kind="cuda": repeat_on_gpu(run(e, "cpu"), tmp_path, kind)


def assert_same(found, expected):
    exact = expected.experiment.precision == "float64"
    torch.testing.assert_close(found.tensor("model"), expected.tensor("model"), atol=1e-9 if exact else 1e-4,
                               rtol=0 if exact else 1e-4)
    for a, b in zip(*(of_kind(run, events.RoundEnded) for run in (found, expected)), strict=True):
        assert (a.training or {}) == pytest.approx(b.training or {}, abs=1e-9 if exact else 1e-3)
        assert (a.cohort, a.trips, a.bytes_by_kind, a.epsilon) == (b.cohort, b.trips, b.bytes_by_kind, b.epsilon)
    for a, b in zip(*(of_kind(run, events.Evaluated) for run in (found, expected)), strict=True):
        assert a.metrics == pytest.approx(b.metrics, abs=1e-9 if exact else 2e-3, nan_ok=True)


def of_kind(run, kind):
    return [event for event in run.events if isinstance(event, kind)]


def waits_in(card, *files):
    return [place for kind, place in card.places if kind == "waits" and any(file in place for file in files)]


@pytest.mark.release
@pytest.mark.parametrize("name", sorted(BOOK))
def test_every_recipe_on_an_apple_gpu(gpu, run, compare, refused, name, shortened):
    e = shortened(name, rounds=1)
    if name not in NEED_FLOAT64 | DISCONTINUOUS | TRANSFORMERS:
        compare(e, "mps")
        return
    with gpu(kind="mps"):
        if name in NEED_FLOAT64:
            refused(lambda: run(e, "mps"), "float64", "device=cpu")
        else:
            run(e, "mps")


def check_on_cuda(cls):
    contracts = ["cuda rounds"] if issubclass(cls, fl.Method) else ["cuda", "cuda rounds"]   # its hooks need a round
    with Card():
        assert [*fl.check_part(cls, only=contracts).kept] == contracts


@pytest.mark.slow
def test_a_part():
    check_on_cuda(fl.TrimmedMean)


@pytest.mark.release
@pytest.mark.parametrize("cls", PARTS, ids=lambda cls: f"{cls.slot}-{cls.name}")
def test_parts(cls):
    check_on_cuda(cls)


@pytest.mark.release
@pytest.mark.parametrize("cls", PARTS, ids=lambda cls: f"{cls.slot}-{cls.name}")
def test_parts_on_an_apple_gpu(gpu, run, refused, cls):
    if getattr(cls, "is_hook", False):
        pytest.skip("it runs only with the method that has this hook")
    e = toy.Case(cls()).experiment(rounds=2)
    if cls in (fl.LocalLayers, fl.PooledTraining, fl.DifferentNets):   # the toy's uniform weights would have no effect
        e = e.changed(aggregate=fl.Mean())
    if cls is fl.Replay:   # its checkpoints hold samples, which only bundled data allow by default
        e = e.changed(task=fl.Digits())
    with gpu(kind="mps"):
        if any(e.local.name == fl.recipe(name).local.name for name in NEED_FLOAT64):
            refused(lambda: run(e, "mps"), "float64", "device=cpu")
        else:
            run(e, "mps")


@pytest.mark.slow
def test_a_run_moves_to_the_gpu_and_back(whole, half, gpu):
    with gpu():
        fl.open_run(half).resume(device="cuda", stop=lambda: len(fl.open_run(half).rows) >= 4)
    run = fl.open_run(half).resume(device="cpu")
    assert [e.settings["device"] for e in of_kind(run, events.Started)] == ["cpu", "cuda:0", "cpu"]
    assert torch.allclose(run.tensor("model"), whole.tensor("model"), atol=1e-5)


@pytest.mark.parametrize("name", [
    pytest.param("batch norm and dropout", marks=pytest.mark.slow), pytest.param("lstm", marks=pytest.mark.release),
    pytest.param("transformer", marks=pytest.mark.release), pytest.param("dict in and out", marks=pytest.mark.release),
    pytest.param("u-net", marks=pytest.mark.release)])
def test_own_models(compare, name):
    e = architectures.experiment(name).changed(rounds=1, **{"local.epochs": 1})
    if name == "transformer":   # stacked attention draws other dropout masks than the CPU's kernel
        layer = nn.TransformerEncoderLayer(4, 2, 8, dropout=0, batch_first=True)
        e = e.changed(net=nn.Sequential(layer, *architectures.build(name)[1:]))
    assert not waits_in(compare(e), "plain_path")


@pytest.mark.slow
@pytest.mark.parametrize("changes", [
    architectures.FUNCTIONS | {"distribute": fl.LocalLayers(layers=["@norm"]), "fairness": fl.TERM()},
    pytest.param({"net": fl.ResNet18(width=2), "rounds": 1}, marks=pytest.mark.release)],
    ids=["functions", "resnet"])
def test_methods_on_a_batch_norm_model(compare, changes):
    compare(architectures.experiment("batch norm and dropout").changed(precision="float64", **changes))


@pytest.mark.release
@pytest.mark.parametrize("kind", ["cuda", "mps"])
@pytest.mark.parametrize("model, options", [("gpt2", {}), ("llama", {"responses": tiny_texts(16, 1)}),
                                            ("bert", {"labels": [0, 1] * 8})], ids=["gpt2", "llama", "bert"])
def test_text_tasks_train_evaluate_and_generate(gpu, run, tmp_path, kind, model, options):
    pytest.importorskip("peft")
    path = tiny_model(tmp_path, model, layers=1, chat=True)
    e = fl.Experiment(task=fl.from_texts(tiny_texts(16), tokenizer=path, **options), partition=fl.IID(clients=2),
                      net=fl.LoRA(of=fl.HuggingFace(path=path)), local=fl.SGD(steps=2, batch=4), rounds=1)
    if "labels" not in options:
        e = e.changed(**{"evaluate.readings": (*e.evaluate.readings, fl.TextMetrics(length=4, samples=2))})
    with gpu(kind=kind):
        found = run(e, kind)
    assert_same(found, expected := run(e, "cpu"))
    texts = [[shown.views.get("writing") for shown in of_kind(each, events.Shown)] for each in (found, expected)]
    assert texts[0] == texts[1]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["cuda", pytest.param("mps", marks=pytest.mark.release)])
def test_a_backbone_computes_its_features_on_the_gpu(kind, tmp_path):
    tiny_photos(tmp_path / "photos")
    e = fl.Experiment(task=fl.from_folder(tmp_path / "photos", keep_rows=False), partition=fl.IID(clients=2),
                      net=fl.Pretrained(tiny_vit(tmp_path / "model")), rounds=1)
    expected = run_on(e, "cpu", tmp_path)
    fl.clear_features()
    repeat_on_gpu(expected, tmp_path, kind)
