"""Training and aggregation written as functions, overridden hooks, and errors in user code."""

import random
import threading

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.data import DataLoader

import fedlab_widgets as fl

from .architectures import FUNCTIONS, SIZES, Model, datasets, experiment, mlp

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


def sgd(model, loader, client):
    optimizer, total = torch.optim.SGD(model.parameters(), lr=0.1), 0.0
    for x, y in loader:
        optimizer.zero_grad()
        loss = F.cross_entropy(model(x), y)
        loss.backward()
        optimizer.step()
        total += loss.item()
    return total / len(loader)


def mean(updates, weights):
    return weights @ updates


COMPOSITIONS = {
    "sampling": {"schedule": fl.Synchronous(sampler=fl.PoissonSampler(q=0.5))},
    "partition": {"partition": fl.Rotated()},
    "backdoor": {"attack": fl.Backdoor()}, "alie": {"attack": fl.ALIE()}, "codec": {"encode": fl.Quantise()},
    "central dp": {"privatise": fl.CentralDP(secret_noise=False),
                   "aggregate": fl.Mean(weights="uniform", denominator="expected")},
    "local dp": {"privatise": fl.LocalDP(secret_noise=False)},
    "personal layers": {"distribute": fl.LocalLayers(layers=["3.*"])}}


@pytest.mark.slow
@pytest.mark.parametrize("changes", COMPOSITIONS.values(), ids=COMPOSITIONS)
def test_functions_compose_like_the_built_in_parts(some, changes, tmp_path):
    e = some(local=fl.SGD(epochs=1), precision="float64", schedule=fl.Synchronous(), partition=fl.Dirichlet(clients=5))
    built_in = fl.run(e.changed(**changes), tmp_path / "built-in")
    own = fl.run(e.changed(**{"local": sgd, "aggregate": mean} | changes), tmp_path / "own")
    torch.testing.assert_close(own.tensor("model"), built_in.tensor("model"), atol=1e-9, rtol=0)
    for column in ("bytes_up", "bytes_down", "epsilon", "train_loss", "accuracy"):
        assert own.rows[-1][column] == pytest.approx(built_in.rows[-1][column])


@pytest.mark.slow
def test_client_state_and_metrics(tmp_path):
    def train(model, loader, client):
        assert model.training and isinstance(loader, DataLoader) and len(loader.dataset) == SIZES[client.id]
        assert client.state.setdefault("id", np.arange(client.id)).tolist() == [*range(client.id)]
        client.state.setdefault((1, "rounds"), []).append(torch.tensor(client.round))
        return {"rounds": sum(client.state[1, "rounds"]), "client": client.id}

    history = fl.run(experiment("mlp").changed(local=train), tmp_path / "run").resume(rounds=3).history
    assert history.train_rounds.tolist() == [1, 3, 6] and history.train_client.tolist() == [1, 1, 1]


def test_a_loader_built_on_the_clients_dataset_is_poisoned_too():
    labels = {}

    def train(model, loader, client):
        labels[client.id] = next(iter(DataLoader(loader.dataset, 99, shuffle=True)))[1].bincount().tolist()

    list(fl.stream(experiment("mlp").changed(local=train, attack=fl.LabelFlip(malicious=(2,)))))
    assert labels[1] == [5, 4, 4] and labels[2] == [2, 2, 3]


@pytest.mark.slow
def test_a_run_neither_uses_nor_changes_the_callers_generators(tmp_path, same_bits):
    e = experiment("numpy noise").changed(**FUNCTIONS)
    for seed in (1, 2):
        for set_seed in (torch.manual_seed, np.random.seed, random.seed):
            set_seed(seed)
        fl.run(e, tmp_path / str(seed)).model()
        e.changed(net=mlp).forecast()
        assert torch.rand(()) == torch.rand((), generator=torch.Generator().manual_seed(seed))
        assert (np.random.rand(), random.random()) == (np.random.RandomState(seed).rand(), random.Random(seed).random())
    assert same_bits(tmp_path / "1", tmp_path / "2")


@pytest.mark.slow
@pytest.mark.parametrize("base, hooks, path, name", [
    (fl.Correct, ["batch"], "local.correct", "dropout"),
    (fl.Correct, ["step_gradient", "affine"], "local.correct", "mlp"),
    (fl.Proximal, ["step_gradient"], "local.correct", "mlp"), (fl.Fairness, ["penalty"], "fairness", "mlp"),
    (fl.Fairness, ["rows"], "fairness", "dropout"), (fl.Attack, ["poison"], "attack", "dropout"),
    (fl.SignFlip, ["poison"], "attack", "mlp"), (fl.AdamW, ["step"], "local", "mlp"),
    (fl.AdamW, ["step"], "local", "dropout")])
def test_an_overridden_hook_is_called_without_a_flag(base, hooks, path, name):
    called = set()

    def noting(hook):
        return lambda *args: called.add(hook) or getattr(base, hook)(*args)

    mine = fl.part(type("Mine", (base,), {"__module__": __name__, **{hook: noting(hook) for hook in hooks}}))
    list(fl.stream(experiment(name).changed(rounds=1, **{path: mine()})))
    assert called == set(hooks)


@pytest.mark.slow
def test_moon_finds_the_last_layer_of_any_module(tmp_path):
    layers, e = mlp(), experiment("mlp").changed(**{"local.correct": [fl.Contrastive(mu=5)]})
    as_class = Model(lambda m, x: m.head(m.body(x).tanh()), head=layers[2], body=layers[0])
    torch.testing.assert_close(fl.run(e.changed(net=as_class), tmp_path / "a").model().body.weight,
                               fl.run(e.changed(net=layers), tmp_path / "b").model()[0].weight)


@pytest.mark.slow
def test_an_exception_names_the_client_the_round_and_the_users_line(tmp_path):
    def train(model, loader, client):
        return 1 / ((client.id, client.round) != (1, 2))

    with pytest.raises(ZeroDivisionError) as caught:
        fl.run(experiment("mlp").changed(local=train), tmp_path / "run")
    assert caught.value.__notes__ == ["Raised on client 1 in round 2."] and caught.traceback[-1].name == "train"
    run = fl.open_run(tmp_path / "run")
    assert run.status == "failed" and len(run.rows) == 1 and "client 1 in round 2" in run.reason
    assert "return 1 / (" in run.events[-1].traceback and "fedlab_widgets" not in run.events[-1].traceback
    fixed = run.resume(local=sgd, strict=False)
    assert fixed.status == "finished" and fixed.rows[0] == run.rows[0]


BAD = {
    "output shape": ({"net": nn.Linear(6, 2)}, "[4, 2]"),
    "input shape": ({"net": nn.Linear(5, 3)}, "[4, 6] float32"),
    "detached output": ({"net": Model(lambda m, x: m.f(x).detach(), f=mlp())}, "no gradient"),
    "no output": ({"net": Model(lambda m, x: None, f=mlp())}, "NoneType"),
    "all frozen": ({"net": mlp().requires_grad_(False)}, "no trainable parameters"),
    "factory result": ({"net": lambda: [mlp()]}, "returned a list"),
    "factory arguments": ({"net": nn.Linear}, "needs arguments"),
    "uncopyable": ({"net": Model(None, lock=threading.Lock())}, "cannot be copied"),
    "train arguments": ({"local": mean}, "train(model, loader, client)"),
    "train result": ({"local": lambda model, loader, client: model.state_dict()}, "in place"),
    "other model": ({"local": lambda model, loader, client: mlp()}, "in place"),
    "new layer": ({"local": lambda model, loader, client: model.append(nn.Linear(1, 1))}, "added, removed"),
    "frozen layer": ({"net": mlp(nn.Linear(8, 8).requires_grad_(False)),
                      "local": lambda model, loader, client: sgd(model.requires_grad_(), loader, client)}, "frozen"),
    "state": ({"local": lambda model, loader, client: client.state.update(old=model)}, "client.state['old']"),
    "rule arguments": ({"aggregate": sgd}, "rule(updates, weights)"),
    "rule shape": ({"aggregate": lambda updates, weights: updates.mean(1)}, "shape [3]"),
    "rule tuple": ({"aggregate": lambda updates, weights: updates.median(0)}, ".values"),
    "rule nan": ({"aggregate": lambda updates, weights: updates[0] / 0}, "NaN"),
}


@pytest.mark.slow
@pytest.mark.parametrize("changes, words", BAD.values(), ids=BAD)
def test_bad_input_is_one_clear_error(changes, words, refused, tmp_path):
    refused(lambda: fl.run(experiment("mlp").changed(**changes), tmp_path / "run"), words)


@pytest.mark.parametrize("loss", [lambda out, y: (out.argmax(1) != y).float().mean(),
                                  lambda out, y: torch.tensor(F.cross_entropy(out, y).item(), requires_grad=True)])
@pytest.mark.parametrize("net", [mlp, fl.MLP()])
def test_a_loss_without_gradient_is_refused_before_the_run(loss, net, refused):
    refused(lambda: fl.stream(fl.Experiment(task=fl.from_datasets(datasets("mlp"), loss=loss), net=net)), "no gradient")


@pytest.mark.slow
def test_augmentation_is_the_same_in_the_foreground_and_beside_a_cell_that_draws(tmp_path, same_bits):
    class Noisy(torch.utils.data.TensorDataset):
        def __getitem__(self, i):
            return self.tensors[0][i] + torch.rand(()), self.tensors[1][i]

    e = experiment("dropout").changed(task=fl.from_datasets([Noisy(*data.tensors) for data in datasets("mlp")]))
    torch.manual_seed(0)
    expected = torch.Generator().manual_seed(0)
    fl.run(e, tmp_path / "foreground")
    background = threading.Thread(target=fl.run, args=(e, tmp_path / "background"))
    background.start()
    while background.is_alive():
        assert torch.rand(()) == torch.rand((), generator=expected)
        background.join(0.001)
    assert same_bits(tmp_path / "foreground", tmp_path / "background")
