"""The exported model is the evaluated model: `predict` and `save_model` reproduce the metric that the run reports."""

import json
import os
import runpy
import zipfile
from pathlib import Path

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.errors import DiskProblem
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.parts.net.torch_module import TorchModule
from fedlab_widgets.readers.text.byte_texts import as_texts
from fedlab_widgets.runs.export import save_model
from tests.prepared_features import predicted_indices

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

FEWER = {"dp-opt": {"task.households": 50, "privatise": None, "rounds": 4}}


@pytest.fixture
def shortened(shortened):
    return lambda name: shortened(name, seed=3, **FEWER.get(name, {}))


def exported(folder):
    """The function `predict` of an export, loaded from its own script."""
    return runpy.run_path(str(folder / "new_rows.py"))["predict"]


def archive(folder):
    with zipfile.ZipFile(folder / "model.pt2") as file:
        return b"".join(file.read(name) for name in file.namelist())


def check_accuracy(run, tmp_path, column="accuracy", **how):
    """Compare the test accuracy, and that of a random client, with the record; and the export with `predict`."""
    e, world = run.experiment, world_of(run.experiment, torch.device("cpu"))
    data, shards, table = world.data, world.shards, run.clients

    def predict(x, group, client):
        return predicted_indices(run, x, client, np.array(data.groups)[group.numpy()], **how)

    def accuracy(client):
        return np.mean(predict(data.test_x, data.test_group, client) == data.test_y.numpy())

    personal = e.own_models or any(getattr(part, "scope", "global") != "global" for part in e.fairness)
    evaluated = table.index[table.accuracy.notna()] if "accuracy" in table else table.index
    trained = table.index[~table.liar & ((table.trips > 0) | (e.personalise is not None))]
    reported = run.history[column].iloc[run.best_round - 1 if how.get("best") else -1]
    assert np.mean([accuracy(i) for i in (trained if personal else [None])]) == pytest.approx(reported, abs=1e-6)
    client = int(np.random.default_rng(e.seed).choice(evaluated if len(evaluated) else table.index))
    if not how and "accuracy" in table and len(evaluated):
        rows = shards.held_out(torch.tensor([client]))[0]
        correct = predict(shards.x[rows], shards.group[rows], client) == shards.y[rows].numpy()
        assert correct.mean() == pytest.approx(table.accuracy[client], abs=1e-6)
    client = client if personal else None
    folder = run.save_model(tmp_path / f"model of {column}", client, **how)
    x, groups = data.test_x, np.array(data.groups)[data.test_group.numpy()]
    expected = np.array(e.task._class_values(data.labels))[predict(x, data.test_group, client)]
    x = as_texts(x) if isinstance(e.net, fl.TextPrompt) else x
    assert (run.predict(x, client, groups, **how) == expected).all()
    assert (exported(folder)(x, group=groups) == expected).all()
    if not isinstance(e.net, TorchModule):
        assert json.loads((folder / "model.json").read_text("utf-8")).get("batch") is None
    return folder


@pytest.mark.slow
def test_a_learned_prompt(tmp_path, shortened):
    check_accuracy(fl.run(shortened("dp-opt"), tmp_path / "run"), tmp_path)


class Squeezing(nn.Module):
    """Dropout, running statistics, one logit and a bare squeeze()."""

    def __init__(self):
        super().__init__()
        self.layers = nn.Sequential(nn.Linear(4, 8), nn.BatchNorm1d(8), nn.ReLU(), nn.Dropout(0.5), nn.Linear(8, 1))

    def forward(self, x):
        return self.layers(x).squeeze()


@pytest.fixture(scope="module")
def base():
    draw = np.random.default_rng(0)
    group = draw.integers(0, 2, 900)
    x = draw.normal(size=(900, 4)) + group[:, None]
    task = fl.from_arrays(x, x[:, 0] + draw.normal(size=900) > 0.5, np.array(["f", "m"])[group],
                          draw.choice(["Bern", "Oslo", "Rome"], 900))
    return fl.Experiment(task=task, net=fl.MLP(hidden=(8,)), rounds=3, local=fl.SGD(lr=0.2, epochs=1, batch=32))


class Counting(nn.Linear):
    def forward(self, x):
        return super().forward(x.view(len(x), -1))


COMBINATIONS = {
    "a model that calls len": {"net": lambda: Counting(4, 2), "fairness": fl.FairThresholds()},
    "local thresholds": {"fairness": fl.FairThresholds(scope="local")},
    "thresholds on local layers": {"fairness": fl.FairThresholds(scope="both"), "precision": "float64",
                                   "distribute": fl.LocalLayers(layers=("*.bias",))},
    "thresholds on one logit": {"net": Squeezing, "fairness": fl.FairThresholds()},
    "fine-tuning with dropout": {"net": Squeezing, "personalise": fl.FineTune()},
    "local batch norm": {"net": Squeezing, "distribute": fl.LocalLayers(layers=("@norm",))},
    "own module on points": {"task": fl.Points(), "partition": fl.IID(clients=2), "net": lambda: nn.Linear(2, 2)},
}


@pytest.mark.release
@pytest.mark.parametrize("name", COMBINATIONS)
def test_combinations_that_no_recipe_has(name, base, tmp_path):
    run = fl.run(base.changed(**COMBINATIONS[name]), tmp_path / "run")
    folder = check_accuracy(run, tmp_path)
    if name == "thresholds on one logit":
        one = np.ones((1, 4))
        assert exported(folder)(one, group=["m"]).tolist() == run.predict(one, group=["m"]).tolist()


@pytest.mark.release
@pytest.mark.parametrize("recipe", ["dp-opt", "lora", "prompt-tuning", "offsite"])
def test_a_model_of_the_transformers_library(recipe, tmp_path, shortened):
    hf, tokenizers = pytest.importorskip("transformers"), pytest.importorskip("tokenizers")
    learner, path = tokenizers.ByteLevelBPETokenizer(), str(tmp_path / "gpt2")
    learner.train_from_iterator(["she has a cough: tea\nhe has a fever: bed"] * 3, vocab_size=280, show_progress=False)
    tokenizer = hf.PreTrainedTokenizerFast(tokenizer_object=tokenizers.Tokenizer.from_str(learner.to_str()))
    torch.manual_seed(0)
    config = hf.GPT2Config(vocab_size=len(tokenizer), n_positions=32, n_embd=8, n_layer=4, n_head=1,
                           initializer_range=1.0, bos_token_id=None, eos_token_id=None)
    for piece in (hf.GPT2LMHeadModel(config), tokenizer):
        piece.save_pretrained(path)
    changes = {"net.reader": path} if recipe == "dp-opt" else {
        "net.of": fl.HuggingFace(path=path), "task.tokenizer": path, "task.context": 8, "task.common_tokens": 255}
    folder = check_accuracy(fl.run(shortened(recipe).changed(**changes), tmp_path / "run"), tmp_path)
    assert not any(path.encode() in file.read_bytes() for file in folder.rglob("*.*"))


@pytest.mark.slow
def test_a_model_with_two_inputs(tmp_path):
    class Pair(nn.Linear):
        def forward(self, x):
            return super().forward(x[0] - 2 * x[1])

    a, b = torch.randn(2, 60, 3, generator=torch.Generator().manual_seed(0))
    samples = [((first, second), int(first[0] > second[0])) for first, second in zip(a, b, strict=True)]
    task = fl.from_datasets([samples], test=samples)
    run = fl.run(fl.Experiment(task=task, net=Pair(3, 2), rounds=2), tmp_path / "a")
    predicted = exported(run.save_model(tmp_path / "model"))((a, b)).astype(int)
    assert (predicted == run.predict(samples)).all()
    assert np.mean(predicted == [y for _, y in samples]) == pytest.approx(run.history.accuracy.iloc[-1])


@pytest.mark.slow
def test_a_model_that_branches_on_values_is_refused(base, tmp_path, refused):
    class Branching(nn.Linear):
        def forward(self, x):
            return super().forward(x if x.sum() > 0 else -x)

    run = fl.run(base.changed(net=Branching(4, 2), rounds=1), tmp_path / "run")
    refused(lambda: run.save_model(tmp_path / "model"), "Branching cannot be exported as a graph", "state_dict")
    assert [path.name for path in tmp_path.iterdir()] == ["run"]


def test_the_best_round(base, tmp_path):
    evaluate = fl.Evaluation(every=1, keep_best=True)
    run = fl.run(base.changed(rounds=3, evaluate=evaluate, **{"local.lr": 2.0}), tmp_path / "run")
    assert run.history.accuracy.max() > run.history.accuracy.iloc[-1]
    assert json.loads((check_accuracy(run, tmp_path, best=True) / "model.json").read_text())["round"] == run.best_round


def test_thresholds_are_never_dropped_silently(base, tmp_path, refused):
    run = fl.run(base.changed(fairness=fl.FairThresholds(scope="local")), tmp_path / "run")
    x = np.random.default_rng(1).normal(size=(50, 4))
    refused(lambda: run.predict(x, "Oslo"), "threshold for each group (f, m)", "group=", "thresholds=False")
    refused(lambda: run.save_model(tmp_path / "model"), "its own thresholds", "client=0")
    refused(lambda: run.predict(x, "Paris"), "not a valid client", "'Bern'")
    folder = run.save_model(tmp_path / "model", "Oslo")
    with pytest.raises(ValueError, match="threshold for each group"):
        exported(folder)(x)
    assert torch.export.load(folder / "model.pt2").state_dict["offsets"].shape == (3, 2)   # this client's, and no group
    assert (run.predict(x, thresholds=False) == run.model()(torch.tensor(x).float()).argmax(1).numpy()).all()


@pytest.mark.slow
def test_a_model_other_than_the_reported_one_comes_with_a_warning(base, tmp_path):
    x = np.zeros((2, 4))
    with pytest.warns(UserWarning, match="Without client= you get the global model.*shared_accuracy"):
        fl.run(base.changed(personalise=fl.OwnModel()), tmp_path / "ditto").predict(x)
    run = fl.run(base, tmp_path / "run")
    earlier = (run.path / "snapshot.safetensors").read_bytes()
    run.resume(rounds=4)
    (run.path / "snapshot.safetensors").write_bytes(earlier)
    with pytest.warns(UserWarning, match="checkpoint is of round 3, but 4 rounds are recorded"):
        fl.open_run(run.path).predict(x)


@pytest.mark.slow
def test_only_the_owner_gets_the_withheld_blocks(tmp_path, shortened):
    run = fl.run(shortened("crash"), tmp_path / "run")
    model = run.model()
    secret = max(model.withheld[1 - model.order[0]].parameters(), key=torch.numel).detach().numpy().tobytes()
    assert secret not in archive(check_accuracy(run, tmp_path))
    assert secret in archive(check_accuracy(run, tmp_path, "plugged_in_accuracy", plugged_in=True))


@pytest.mark.slow
def test_an_export_holds_no_samples_paths_or_weights_of_others(base, tmp_path, shortened):
    class Pooled(nn.Linear):
        def forward(self, x):
            return super().forward(x.mean(1))

    def padded(samples):
        x, y = zip(*samples, strict=True)
        return nn.utils.rnn.pad_sequence(x, batch_first=True), torch.tensor(y)

    draw = torch.Generator().manual_seed(0)
    samples = [(torch.randn(3 + i % 4, 4, generator=draw), i % 2) for i in range(40)]
    task = fl.from_datasets([torch.utils.data.DataLoader(samples, 8, collate_fn=padded)] * 2)
    content = archive(fl.run(fl.Experiment(task=task, net=Pooled(4, 2), rounds=1), tmp_path / "a").save_model(
        tmp_path / "sequences"))
    assert not any(x[0].numpy().tobytes() in content for x, _ in samples)
    assert not any(part.encode() in content for part in (Path(__file__).name, os.path.dirname(fl.__file__)))

    run = fl.run(shortened("fedmd"), tmp_path / "b")   # every client's row has room for all architectures
    for weight in torch.export.load(run.save_model(tmp_path / "own", 1) / "model.pt2").state_dict.values():
        assert weight.untyped_storage().nbytes() == weight.nbytes


@pytest.mark.slow
@pytest.mark.parametrize(("failure", "allowed"), [(OSError(28, "No space left on device"), 2),
                                                  (KeyboardInterrupt(), 0)])
def test_an_export_is_whole_or_absent(failure, allowed, whole, tmp_path, monkeypatch):
    write_new, target, written = save_model.write_new, tmp_path / "model", []

    def failing(path, content):
        assert not target.exists()
        write_new(path, content)
        if len(written) == allowed:
            raise failure
        written.append(path)

    monkeypatch.setattr(save_model, "write_new", failing)
    with pytest.raises(DiskProblem if isinstance(failure, OSError) else KeyboardInterrupt):
        whole.save_model(target)
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_of_two_exports_to_one_folder_the_first_stays(whole, tmp_path, monkeypatch, refused):
    def other_export_finishes(path, content, write_new=save_model.write_new):
        (tmp_path / "model").mkdir(exist_ok=True)
        (tmp_path / "model/model.json").write_text("theirs")
        write_new(path, content)

    monkeypatch.setattr(save_model, "write_new", other_export_finishes)
    refused(lambda: whole.save_model(tmp_path / "model"), "already exists")
    assert [path.read_text() for path in tmp_path.rglob("*.*")] == ["theirs"]
