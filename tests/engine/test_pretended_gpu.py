"""On another device every recipe and part gives the processor's figures, and local steps never wait for it."""

import warnings
from io import StringIO

import pytest
import torch
from rich.console import Console

import fedlab_widgets as fl
from fedlab_widgets.cli import gpu_check
from fedlab_widgets.contracts import toy
from fedlab_widgets.core.spec.part import Part
from fedlab_widgets.core.user_code.user_objects import UserObject
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.evaluation import measure, readings
from fedlab_widgets.engine.plan import prepare
from fedlab_widgets.experiments.recipes import BOOK

pytest.importorskip("torch", "2.10", reason="torch has a way to write a device in Python since 2.10")
from . import architectures  # noqa: E402
from .pretended_gpu import DEVICE, SEEN, Pretended  # noqa: E402

LATE = {"austen", "fedkseed-austen"}   # a transformer, operator by operator in Python
LATE |= {"lora", "adapters", "prompt-tuning", "mos", "offsite", "crash"}
QUICK = ("fedavg", "fedrep", "backdoor", "dp-ftrl", "ifca")
PARTS = [cls for slot, shelf in fl.catalogue().items() if slot not in ("task", "partition") for cls in shelf.values()
         if cls.__module__.startswith("fedlab_widgets.") and cls is not fl.HuggingFace   # it needs a folder
         and not issubclass(cls, UserObject) and cls not in (fl.ResNet18, fl.CharLSTM)]   # see test_own_models


@pytest.fixture
def card(monkeypatch):
    monkeypatch.setattr(toy, "CARD", "pretended:0")
    with Pretended(), warnings.catch_warnings():
        warnings.simplefilter("ignore")
        yield


def played(e, device):
    plan = prepare(e, world_of(e, torch.device(device)))
    SEEN.clear()
    state, said = toy.run(plan, e.rounds)
    seen = dict(SEEN)
    tables = measure(plan, state)
    return state.model.cpu(), said, readings(e, tables, state.round).metrics, seen


def compare(e):
    e = e.changed(precision="float64")
    there, said, read, seen = played(e, DEVICE)
    here, heard, known, _ = played(e, "cpu")
    assert float((there - here).abs().max()) <= 1e-9, "the models differ"
    assert read == pytest.approx(known, abs=1e-9, nan_ok=True)
    for a, b in zip(said, heard, strict=True):
        assert (a.pop("training", None) or {}) == pytest.approx(b.get("training") or {}, abs=1e-9)
        assert all(v == b[k] for k, v in a.items() if type(v) is not float)
    return seen


@pytest.mark.long
@pytest.mark.parametrize("name", QUICK)
def test_some_recipes(card, name, shortened):
    seen = compare(shortened(name))
    assert not [found for found in seen if found[0] == "wait" and "sgd_loop" in found[2]], "a local step waits"
    assert not [found for found in seen if found[0] == "loose"], "an operator may add in any order"


@pytest.mark.long
def test_a_run_moves_to_the_card_and_back(whole, half, card, monkeypatch):
    monkeypatch.setattr("fedlab_widgets.runs.session.pick_device", torch.device)
    fl.open_run(half).resume(device=str(DEVICE), stop=lambda: len(fl.open_run(half).rows) >= 4)
    run = fl.open_run(half).resume(device="cpu")
    assert [e.settings["device"] for e in run.events if hasattr(e, "settings")] == ["cpu", str(DEVICE), "cpu"]
    assert torch.allclose(run.tensor("model"), whole.tensor("model"), atol=1e-5)


@pytest.mark.slow
@pytest.mark.parametrize("name", sorted(BOOK.keys() - LATE))
def test_every_recipe(card, name, shortened):
    assert not [found for found in compare(shortened(name)) if found[0] == "loose"]


@pytest.mark.long
@pytest.mark.parametrize("cls", PARTS[::12], ids=lambda cls: cls.name)
def test_some_parts(card, cls: type[Part]):
    for contract in ("cuda", "cuda rounds"):
        assert contract in fl.check_part(cls, only=contract).kept


@pytest.mark.slow
@pytest.mark.parametrize("cls", PARTS, ids=lambda cls: f"{cls.slot}-{cls.name}")
def test_every_part(card, cls: type[Part]):
    for contract in ("cuda", "cuda rounds"):
        assert contract in fl.check_part(cls, only=contract).kept


@pytest.mark.long
def test_the_doctor_compares_card_and_processor(card):
    page = StringIO()
    some = {"digits": fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), net=fl.Logistic(), rounds=2)}
    assert gpu_check.report(Console(file=page, width=120), DEVICE, some)
    assert "digits" in page.getvalue() and "GPU and CPU results agree" in page.getvalue()


@pytest.mark.long
@pytest.mark.parametrize("name", architectures.REPRESENTATIVES)
def test_own_models(card, name):
    e = architectures.experiment(name).changed(precision="float64")
    (there, _, metrics, seen), (here, _, expected, _) = played(e, DEVICE), played(e, "cpu")
    assert float((there - here).abs().max()) <= 1e-9
    assert metrics == pytest.approx(expected, abs=1e-9, nan_ok=True)
    assert not [found for found in seen if found[0] == "wait" and "plain_path" in found[2]], "a local step waits"


@pytest.mark.long
@pytest.mark.parametrize("changes", [
    architectures.FUNCTIONS, {"local": fl.AdamW(epochs=1, correct=[fl.Proximal()]), "fairness": fl.TERM()},
    {"distribute": fl.KeepLayers(layers=["@norm"])}, {"net": fl.ResNet18(width=2), "rounds": 1}],
    ids=["functions", "adam", "fedbn", "resnet"])
def test_methods_on_a_batch_norm_model(card, changes):
    e = architectures.experiment("batch norm and dropout").changed(precision="float64", **changes)
    assert float((played(e, DEVICE)[0] - played(e, "cpu")[0]).abs().max()) <= 1e-8
