"""Probabilities are told from logits however they are computed, and metrics, predictions and exports follow."""

import warnings

import pytest
import torch
from sklearn import metrics as sk
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core.data.activation import activation_of
from fedlab_widgets.core.random.rng import seeded
from fedlab_widgets.runs.export import new_rows

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:my data.*test samples are also training samples")]

with seeded(0):
    X, IMAGES = torch.randn(60, 4), torch.randn(24, 2, 4, 4)
BIT, TAGS, CLASS = (X[:, 0] > 0.3).long(), (X[:, :3] > 0.3).float(), X[:, :3].argmax(1)
MASK = (IMAGES[:, :1] > 0.5).float()
ONE_HOT = F.one_hot(torch.cat([IMAGES, 0 * MASK], 1).argmax(1)).movedim(-1, 1).float()


class Ending(nn.Module):
    def __init__(self, layer, function, eval_only=False):
        super().__init__()
        self.layer, self.function, self.eval_only = layer, function, eval_only

    def forward(self, x):
        return self.layer(x) if self.eval_only and self.training else self.function(self.layer(x))


def resized(mode):
    return lambda z: F.interpolate(F.avg_pool2d(z, 2).sigmoid(), scale_factor=2, mode=mode)


ENDINGS = {
    "": [lambda z: z, lambda z: 1e-4 * z, lambda z: 0.5 + 0.01 * z, torch.relu, torch.tanh, lambda z: 0.3 * z.tanh(),
         F.softplus, lambda z: z * z.sigmoid(), lambda z: 0 * z, lambda z: 4 * z.sigmoid()],
    "sigmoid": [torch.sigmoid, resized("bilinear"), resized("bicubic"), lambda z: 1 / (1 + (-z).exp()), F.hardsigmoid,
                lambda z: (z.tanh() + 1) / 2, lambda z: 1 - z.sigmoid(), lambda z: z.softmax(1)[:, 1:2],
                lambda z: z.sigmoid().amax((2, 3)), lambda z: z.sigmoid().detach()],
    "softmax": [lambda z: z.softmax(1), lambda z: z.exp() / z.exp().sum(1, keepdim=True),
                lambda z: z.log_softmax(1).exp(), lambda z: (z.softmax(1) + (2 * z).softmax(1)).mean((2, 3)) / 2],
    "log_sigmoid": [F.logsigmoid, lambda z: (z.sigmoid() + 1e-8).log()],
    "log_softmax": [lambda z: z.log_softmax(1), lambda z: z - z.logsumexp(1, keepdim=True)]}


@pytest.mark.parametrize("expected, ending", [(name, each) for name, some in ENDINGS.items() for each in some])
def test_outputs_are_recognised_at_any_scale_of_the_weights(expected, ending):
    for seed, scale in enumerate((0, 0.01, 1, 10)):
        with seeded(seed):
            model = Ending(nn.Sequential(nn.Conv2d(2, 4, 1), nn.ReLU(), nn.Conv2d(4, 3, 1)), ending)
        for weight in model.layer[2].parameters():
            weight.data *= scale
        assert activation_of(model, IMAGES[:4], lambda outputs: outputs) == expected


def train(path, x, y, net, **options):
    e = fl.Experiment(task=fl.from_arrays(x, y, test=(x, y), validation=0, **options), net=net, rounds=2,
                      partition=fl.IID(clients=2), local=fl.Adam(lr=0.1, steps=4))
    return fl.run(e, path / "run", progress=False)


def squared(outputs, y):
    return (outputs - y.view_as(outputs)).square().mean()


def squared_exp(outputs, y):
    return squared(outputs.exp(), y)


CASES = {   # inputs, targets, outputs of the layer, ending, loss
    "single": (X, BIT, 1, torch.sigmoid, None), "single, own loss": (X, BIT, 1, F.hardsigmoid, squared),
    "single, logarithm": (X, BIT, 1, F.logsigmoid, squared_exp), "tags": (X, TAGS, 3, torch.sigmoid, None),
    "tags, logarithm": (X, TAGS, 3, F.logsigmoid, squared_exp), "resized": (IMAGES, MASK, 1, resized("bicubic"), None),
    "one-hot": (IMAGES, ONE_HOT, 3, lambda z: z.softmax(1), squared),
    "one-hot, logarithm": (IMAGES, ONE_HOT, 3, lambda z: z.log_softmax(1), squared_exp)}


@pytest.mark.filterwarnings("ignore:The y_prob values do not sum to one")
@pytest.mark.parametrize("case", CASES)
def test_metrics_predictions_and_export_equal_scikit_learn(case, tmp_path):
    x, y, width, ending, loss = CASES[case]
    with seeded(0):
        net = Ending(nn.Linear(4, width) if x is X else nn.Conv2d(2, width, 1), ending)
    run = train(tmp_path, x, y, net, loss=loss, metrics=["accuracy", "f1", *["roc_auc", "log_loss"] * (x is X)])
    p = run.model()(x).detach()
    p, last = p.exp() if "logarithm" in case else p, run.history.iloc[-1]
    decided = F.one_hot(p.argmax(1), 3).movedim(-1, 1) if "one-hot" in case else (p > 0.5).long()
    true, said = (t.reshape(p.shape).movedim(1, -1).reshape(-1, width).squeeze(1).long() for t in (y, decided))
    assert 0 < said.float().mean() < 1 and last.accuracy == pytest.approx(sk.accuracy_score(true, said))
    assert last.f1 == pytest.approx(sk.f1_score(true, said, average="binary" if width == 1 else "macro"))
    if x is X:
        assert last.roc_auc == pytest.approx(sk.roc_auc_score(true, p))
        assert last.log_loss == pytest.approx(sk.log_loss(true, p), rel=1e-5)
    if loss is None:
        assert last.loss == pytest.approx(float(F.binary_cross_entropy(p.clamp(0, 1), y.view_as(p).float())), rel=1e-5)
    assert (run.predict(x).flatten() == decided.flatten().numpy()).all()
    if case in ("single, logarithm", "one-hot"):
        assert (new_rows.predict(x.numpy(), run.save_model(tmp_path / "model")).astype(int) == run.predict(x)).all()


def test_a_softmax_before_cross_entropy_trains_as_written_and_is_scored_as_probabilities(tmp_path):
    with pytest.warns(match="probabilities=True"):
        run = train(tmp_path, X, CLASS, Ending(nn.Linear(4, 3), lambda z: z.softmax(1)), metrics="log_loss")
    p = run.model()(X).detach()
    assert run.history.loss.iloc[-1] == pytest.approx(float(F.cross_entropy(p, CLASS)), rel=1e-5)
    assert run.history.log_loss.iloc[-1] == pytest.approx(float(F.nll_loss(p.log(), CLASS)), rel=1e-5)


def test_a_sigmoid_in_eval_mode_only_changes_the_metrics_and_not_the_training(tmp_path):
    layer = nn.Linear(4, 1)
    with warnings.catch_warnings(action="error"):
        warnings.filterwarnings("ignore", ".*also training samples")
        runs = [train(tmp_path / str(i), X, BIT, Ending(layer, ending, eval_only=True))
                for i, ending in enumerate((torch.sigmoid, torch.clone))]
    assert runs[0].history[["accuracy", "train_loss"]].equals(runs[1].history[["accuracy", "train_loss"]])


@pytest.mark.filterwarnings("ignore:fairness = FairThresholds")
def test_thresholds_by_group_decide_alike_for_a_logit_and_its_probability(tmp_path):
    group, layer, found = (X[:, 0] + X[:, 1] > 0).long(), nn.Linear(4, 1), []
    for ending in (torch.sigmoid, torch.clone):
        e = fl.Experiment(task=fl.from_arrays(X, BIT, group=group), net=Ending(layer, ending), rounds=1,
                          partition=fl.IID(clients=2), local=fl.SGD(lr=1, steps=9), fairness=fl.FairThresholds())
        run = fl.run(e, tmp_path / ending.__name__, progress=False)
        found.append(run.predict(X, group=group).tolist())
    assert found[0] == found[1] != run.predict(X, thresholds=False).tolist()
