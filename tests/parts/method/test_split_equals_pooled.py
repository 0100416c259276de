"""SplitFed and vertical FL equal plain PyTorch on pooled data for awkward models, losses and tables, or refuse."""

import copy
from functools import cache, partial

import numpy as np
import pandas as pd
import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl

from .test_split_learning import EXACT, go, same, seen, step  # noqa: F401

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


class Net(nn.Module):
    """Two layers, and whatever `forward` does with them and with further modules."""

    def __init__(self, forward, before=None, **after):
        super().__init__()
        self.first, self.before, self.second = nn.Linear(6, 6), before, nn.Linear(6, 2)
        self.path = forward
        for name, module in after.items():
            self.add_module(name, module)

    def forward(self, x):
        return self.path(self, x)


def zeroed(layer):
    for weight in layer.parameters():
        nn.init.zeros_(weight)
    return layer


def deep(m, x):
    return m.second(m.first(x).tanh())


BYPASSES = {
    "zero wide path": lambda: Net(lambda m, x: deep(m, x) + m.wide(x), wide=zeroed(nn.Linear(6, 2))),
    "zero skip": lambda: Net(lambda m, x: m.second(h := m.first(x)) + m.skip(h.detach()), skip=zeroed(nn.Linear(6, 2))),
    "closed gate": lambda: Net(lambda m, x: deep(m, x) + (m.gate(x) - 100).relu(), gate=nn.Linear(6, 2)),
    "rare category": lambda: Net(lambda m, x: deep(m, x) + m.table((x[:, 5] > 0.5).long()), table=nn.Embedding(2, 2)),
    "only in training": lambda: Net(lambda m, x: deep(m, x) + (x[:, :2].sign().detach() if m.training else 0)),
    "only in evaluation": lambda: Net(lambda m, x: deep(m, x) + (0 if m.training else x[:, :2])),
    "cut layer twice": lambda: Net(lambda m, x: deep(m, x) + m.second(torch.ones_like(x))),
    "shared weights": lambda: Net(lambda m, x: deep(m, x) + m.first.bias[:2]),
    "shared detached weights": lambda: Net(lambda m, x: deep(m, x) + m.first.bias[:2].detach()),
    "late statistics": lambda: Net(lambda m, x: m.second(m.norm(m.first(x))), norm=nn.BatchNorm1d(6, affine=False)),
    "shared statistics": lambda: Net(lambda m, x: m.before(m.second(m.before(m.first(x)[:, :2]).repeat(1, 3))),
                                     nn.BatchNorm1d(2, affine=False)),
    "shared noise": lambda: Net(lambda m, x: m.second(m.first(x) + (e := torch.randn_like(x))) - e[:, :2]),
    "batch axis second": lambda: Net(lambda m, x: m.second(m.first(x).expand(3, -1, -1))[0].view(len(x), 2)),
}


@pytest.mark.parametrize("name", BYPASSES)
def test_a_cut_is_refused_if_anything_else_crosses_it(name):
    x = torch.randn(4, 6, generator=torch.Generator().manual_seed(0)) * torch.tensor([1, 1, 1, 1, 1, 0])
    with pytest.raises(fl.BadInput):
        fl.ModelCut.check(BYPASSES[name](), "second", x)


def test_the_check_accepts_random_layers_and_changes_nothing():
    model = nn.Sequential(nn.Linear(6, 6), nn.RReLU(), nn.Dropout(), nn.BatchNorm1d(6), nn.Linear(6, 6), nn.Dropout(),
                          nn.BatchNorm1d(6), zeroed(nn.Linear(6, 2)))
    before, x, state = copy.deepcopy(model), torch.randn(4, 6), torch.get_rng_state()
    fl.ModelCut.check(model, 1, x)
    same(model, before, 0)
    assert torch.equal(state, torch.get_rng_state())


def test_a_cut_layer_that_is_skipped_at_times_raises_instead_of_training_on_zeros():
    halves = fl.ModelCut(Net(lambda m, x: m.first(x)), "second")
    with pytest.raises(fl.BadInput):
        halves.server(torch.ones(4, 6), torch.zeros(1, 6))


def arrays(**options):
    x = np.random.default_rng(0).normal(size=(60, 6)).astype("float32")
    return fl.from_arrays(x, (x[:, 0] > 0).astype(int), **options)


def test_an_auxiliary_output_before_the_cut_is_refused_only_if_the_loss_reads_it():
    def net():
        return Net(lambda m, x: {"logits": m.second(h := m.first(x)), "aux": m.aux(h)}, aux=nn.Linear(6, 2))

    def both(outputs, y):
        return F.cross_entropy(outputs["logits"], y) + F.cross_entropy(outputs["aux"], y)

    e = fl.Experiment(task=arrays(), net=net, partition=fl.IID(clients=1), local=fl.SplitFed())
    assert e.problems() == [] and "local.cut" in e.problems(task=arrays(loss=both))[0].paths


def trained_both_ways(go, seen, task, net, local, loss):  # noqa: F811
    """Asserts that three full-batch rounds equal three plain steps on all samples."""
    partition = fl.ByColumns() if local.needs_columns else fl.IID(clients=1)
    run, data = go(fl.Experiment(task=task, net=net, partition=partition, local=local, **EXACT)), task.load()
    [model], y = seen["model"], data.y.double() if data.y.is_floating_point() else data.y
    start = copy.deepcopy(model)
    for _ in range(3):
        step(model, loss(model(data.x.double()), y))
    same(run.model(), model, 1e-7)
    assert any(not torch.equal(a, b) for a, b in zip(start.parameters(), model.parameters(), strict=True))
    return run.model()


def repeated_layer():
    return nn.Sequential(layer := nn.Linear(6, 6), nn.Tanh(), layer, nn.Linear(6, 2))


def spectral():
    return nn.Sequential(nn.utils.parametrizations.spectral_norm(nn.Linear(6, 6)), nn.Tanh(), nn.Linear(6, 2))


def transformer():
    layer = nn.TransformerEncoderLayer(2, 1, 4, dropout=0, batch_first=True)
    return nn.Sequential(nn.Unflatten(1, (3, 2)), nn.TransformerEncoder(layer, 2, enable_nested_tensor=False),
                         nn.Flatten(), nn.Linear(6, 2))


def frozen_server():
    return nn.Sequential(nn.Linear(6, 6), nn.Tanh(), nn.Linear(6, 2).requires_grad_(False))


@pytest.mark.slow
@pytest.mark.parametrize("net, cut", [(repeated_layer, 1), (spectral, "2"), (transformer, "1.layers.1"),
                                      (frozen_server, 1)])
def test_splitfed_trains_unusual_models_as_pytorch_does(go, seen, net, cut):  # noqa: F811
    trained_both_ways(go, seen, arrays(), net, fl.SplitFed(cut=cut, epochs=1, batch=None), F.cross_entropy)


@pytest.mark.release
def test_splitfed_trains_a_resnet_of_another_library_as_pytorch_does(go, seen):  # noqa: F811
    from transformers import ResNetConfig, ResNetForImageClassification

    x = np.random.default_rng(0).normal(size=(30, 3, 16, 16)).astype("float32")
    task = fl.from_arrays(x, np.arange(30) % 2)
    net = ResNetForImageClassification(ResNetConfig(embedding_size=4, hidden_sizes=[4, 8], depths=[1, 1]))
    local = fl.SplitFed(cut="resnet.encoder.stages.1", batch=None)
    trained_both_ways(go, seen, task, net, local, lambda outputs, y: F.cross_entropy(outputs.logits, y))
    inside = fl.SplitFed(cut="resnet.encoder.stages.0.layers.0.layer.1")
    assert fl.Experiment(task=task, net=net, local=inside).problems()


@cache
def untidy():
    """Two parties with a skewed column, a sentinel, categories and missing values; the shop lacks some IDs."""
    rng, n = np.random.default_rng(0), 80
    bank = pd.DataFrame({"id": range(n), "income": rng.lognormal(0, 3, n), "job": rng.choice(["a", "b", "c", None], n)})
    shop = pd.DataFrame({"id": range(n), "days": np.where(rng.random(n) < 0.2, -999, rng.integers(30, size=n)),
                         "spent": np.where(rng.random(n) < 0.2, np.nan, rng.normal(size=n))})
    return bank.assign(label=(rng.random(n) < 0.2).astype(int), amount=rng.normal(size=n)), shop[5:]


def focal(outputs, y):
    each = F.cross_entropy(outputs, y, reduction="none")
    return ((1 - (-each).exp()) ** 2 * each).mean()


def pinball(outputs, y):
    error = y.flatten() - outputs.flatten()
    return torch.maximum(0.9 * error, -0.1 * error).mean()


def flat(loss):
    return lambda outputs, y: loss(outputs.flatten(), y.flatten().double())


WEIGHTS = torch.tensor([1.0, 9.0])
LOSSES = {
    "class weights": ("label", nn.CrossEntropyLoss(WEIGHTS), partial(F.cross_entropy, weight=WEIGHTS.double())),
    "smoothed sum": ("label", *[nn.CrossEntropyLoss(reduction="sum", label_smoothing=0.1)] * 2),
    "positive weight": ("label", nn.BCEWithLogitsLoss(pos_weight=WEIGHTS[1]),
                        flat(nn.BCEWithLogitsLoss(pos_weight=WEIGHTS[1].double()))),
    "hinge": ("label", nn.MultiMarginLoss(), F.multi_margin_loss), "focal": ("label", focal, focal),
    "absolute": ("amount", nn.L1Loss(), flat(F.l1_loss)), "huber": ("amount", nn.HuberLoss(), flat(F.huber_loss)),
    "quantile": ("amount", pinball, pinball)}


def one_logit(inputs, outputs):
    return nn.Sequential(nn.Linear(inputs[0], 5), nn.Tanh(), nn.Linear(5, 1))


def untidy_task(outcome, loss):
    return fl.from_frame(list(untidy()), outcome, exclude=[*{"label", "amount"} - {outcome}], join="id", how="left",
                         loss=loss, scale_targets=False)


@pytest.mark.slow
@pytest.mark.parametrize("name", [
    "class weights", "positive weight", "quantile", pytest.param("smoothed sum", marks=pytest.mark.release),
    pytest.param("hinge", marks=pytest.mark.release), pytest.param("focal", marks=pytest.mark.release),
    pytest.param("absolute", marks=pytest.mark.release), pytest.param("huber", marks=pytest.mark.release)])
@pytest.mark.parametrize("local, net", [(fl.SplitFed(lr=0.1, epochs=1, batch=None), fl.MLP(hidden=(5,))),
                                        (fl.Vertical(lr=0.1, batch=None), fl.Joined(embedding=3))])
def test_every_loss_on_an_untidy_table_equals_pytorch(go, seen, name, local, net):  # noqa: F811
    outcome, loss, plain = LOSSES[name]
    if isinstance(loss, nn.BCEWithLogitsLoss):
        net = fl.Joined(top=one_logit) if local.needs_columns else one_logit
    model = trained_both_ways(go, seen, task := untidy_task(outcome, loss), net, local, plain)
    if local.needs_columns:
        assert [{task.report.features[i].split()[0] for i in own} for own in model.columns] == [
            {"income", "job"}, {"days", "spent"}]


@pytest.mark.parametrize("local, net", [(fl.SplitFed(), fl.MLP()), (fl.Vertical(), fl.Joined())])
def test_a_loss_without_a_gradient_is_refused(local, net):
    e = fl.Experiment(task=arrays(loss=lambda outputs, y: (outputs.argmax(1) != y).float().mean()), net=net,
                      local=local, partition=fl.ByColumns() if local.needs_columns else fl.IID(clients=2))
    assert e.problems()
