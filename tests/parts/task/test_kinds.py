"""Every kind of target and loss trains as in plain PyTorch, and is evaluated, predicted and exported correctly."""

import copy
from functools import partial

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn import metrics as sk
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core.random.rng import seeded
from fedlab_widgets.runs.export import new_rows

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:.*test samples are also training samples")]
N, CLIENTS = 24, [range(3), range(3, 11), range(11, 24)]
CE, BCE, S = F.cross_entropy, F.binary_cross_entropy_with_logits, nn.Sequential


class Apply(nn.Module):
    def __init__(self, function):
        super().__init__()
        self.function = function

    def forward(self, x):
        return self.function(x)


def flat(loss):
    return lambda out, y: loss(out.flatten(), y.flatten().float())


def soft_dice(out, y):
    p = out.softmax(1)[:, 1]
    return 1 - 2 * (p * y).sum() / (p + y).sum()


def cox(out, y):
    at_risk = y[:, 0] >= y[:, :1]
    return -(out[:, 0] - (out[:, 0].exp() * at_risk).sum(1).log()).mean()


def per_token(out, y):
    return CE(out.transpose(1, 2), y)


with seeded(0):
    X, IMAGES, TOKENS = torch.randn(N, 5), torch.randn(N, 2, 4, 4), torch.randint(7, (N, 6))
    BIT, CLASS, TAGS, MASK = (X[:, 0] > 0).long(), X[:, :3].argmax(1), (X[:, :3] > 0).long(), IMAGES.argmax(1)
    ONE, THREE, WORDS, WEIGHT = nn.Linear(5, 1), nn.Linear(5, 3), nn.Embedding(7, 7), torch.tensor([1.0, 5, 2])
    CONV1, CONV2, POOLED = nn.Conv2d(2, 1, 1), nn.Conv2d(2, 2, 1), S(WORDS, nn.Flatten(), nn.Linear(42, 3))
    BAG = nn.EmbeddingBag(7, 3)

# inputs, targets, model, loss= and, where that does not apply as it is, the loss in plain PyTorch
CASES = {
    "binary column": (X, BIT, ONE, None, flat(BCE)),
    "binary flat": (X, BIT, S(ONE, nn.Flatten(0)), None, flat(BCE)),
    "binary float": (X, BIT.float()[:, None], ONE, lambda out, y: BCE(out, y), None),
    "binary bool": (X, BIT.bool(), ONE, nn.BCEWithLogitsLoss(), flat(BCE)),
    "binary sigmoid": (X, BIT, S(ONE, nn.Sigmoid()), nn.BCELoss(), flat(F.binary_cross_entropy)),
    "classes weighted": (X, CLASS, THREE, nn.CrossEntropyLoss(WEIGHT), None),
    "classes unreduced": (X, CLASS, THREE, nn.CrossEntropyLoss(WEIGHT, reduction="none"), None),
    "classes summed": (X, CLASS, THREE, nn.CrossEntropyLoss(reduction="sum"), None),
    "classes smoothed": (X, CLASS, THREE, nn.CrossEntropyLoss(label_smoothing=0.2), None),
    "classes nll": (X, CLASS, S(THREE, nn.LogSoftmax(1)), F.nll_loss, None),
    "classes partial": (X, CLASS, THREE, partial(CE, weight=WEIGHT), None),
    "classes of tokens": (TOKENS, CLASS, POOLED, None, CE),
    "classes of int32": (TOKENS.int(), CLASS, BAG, None, CE),
    "tokens last": (TOKENS, TOKENS.roll(1), WORDS, None, per_token),
    "tokens second": (TOKENS, TOKENS.roll(1), S(WORDS, Apply(lambda x: x.mT)), nn.CrossEntropyLoss(), None),
    "tokens ignored": (TOKENS, TOKENS.roll(1).masked_fill(TOKENS == 0, -100), WORDS, CE, per_token),
    "regression default": (X, X[:, 0], ONE, None, flat(F.mse_loss)),
    "regression mse": (X, X[:, 0], ONE, nn.MSELoss(), flat(F.mse_loss)),
    "regression column": (X, X[:, :1], S(ONE, nn.Flatten(0)), F.l1_loss, flat(F.l1_loss)),
    "regression integers": (X, CLASS, ONE, nn.HuberLoss(), flat(F.huber_loss)),
    "regression vector": (X, X[:, :3], THREE, None, F.mse_loss),
    "regression image": (IMAGES, IMAGES, CONV2, nn.MSELoss(), None),
    "multilabel long": (X, TAGS, THREE, None, flat(BCE)),
    "multilabel bool": (X, TAGS.bool(), THREE, None, flat(BCE)),
    "multilabel weighted": (X, TAGS.float(), THREE, nn.BCEWithLogitsLoss(pos_weight=WEIGHT), None),
    "multilabel margin": (X, TAGS.float(), THREE, nn.MultiLabelSoftMarginLoss(), None),
    "multilabel function": (X, TAGS.float(), THREE, lambda out, y: (out.sigmoid() - y) ** 2, None),
    "mask default": (IMAGES, MASK, CONV2, None, CE),
    "mask dice": (IMAGES, MASK, CONV2, soft_dice, None),
    "mask logit": (IMAGES, MASK, CONV1, None, flat(BCE)),
    "mask channel": (IMAGES, MASK[:, None].float(), CONV1, nn.BCEWithLogitsLoss(), None),
    "mask channels": (IMAGES, (IMAGES > 0).float(), CONV2, None, BCE),
    "mask void": (IMAGES, MASK.masked_fill(IMAGES[:, 0] > 1, 255), CONV2, nn.CrossEntropyLoss(ignore_index=255), None),
    "other survival": (X, X[:, :2], ONE, cox, None),
    "other soft labels": (X, X[:, :3].softmax(1), THREE, CE, None),
}


@pytest.fixture
def train(tmp_path):
    def run(task, **fields):
        fields = {"partition": CLIENTS, "rounds": 1, "local": fl.SGD(lr=0.1, steps=2, batch=None)} | fields
        return fl.run(fl.Experiment(task=task, **fields), out=tmp_path / "run", progress=False)

    return run


def fedavg(model, x, y, loss):
    mean = 0
    for indices in map(list, CLIENTS):
        own = copy.deepcopy(model)
        for _ in range(2):
            gradients = torch.autograd.grad(loss(own(x[indices]), y[indices]).mean(), [*own.parameters()])
            for weight, gradient in zip(own.parameters(), gradients, strict=True):
                weight.data -= 0.1 * gradient
        mean += nn.utils.parameters_to_vector(own.parameters()) * len(indices) / N
    return mean


# A dataset differs from arrays in how samples are read, so these cases have each form of inputs and targets.
LAZY = ["binary float", "binary bool", "classes of int32", "tokens ignored", "regression integers", "regression image",
        "multilabel long", "mask void", "other soft labels"]


@pytest.mark.parametrize("case, lazy", [*((case, False) for case in CASES), *((case, True) for case in LAZY)])
@pytest.mark.filterwarnings("ignore:There is a performance drop .*embedding_bag")
def test_matches_plain_pytorch(case, lazy, train):
    x, y, model, loss, plain = CASES[case]
    samples, options = list(zip(x, y, strict=True)), {"validation": 0, "loss": loss, "scale_targets": False}
    run = train(fl.from_datasets(samples, samples, **options) if lazy else
                fl.from_arrays(x, y, test=(x, y), **options), net=model)
    trained, last, plain = run.model().requires_grad_(False), run.history.iloc[-1], plain or loss
    assert torch.allclose(nn.utils.parameters_to_vector(trained.parameters()), fedavg(model, x, y, plain), atol=1e-5)
    assert last.loss == pytest.approx(plain(trained(x), y).mean().item() / (N if "summed" in case else 1), 1e-4)
    predicted, y = run.predict(x), y.numpy()
    if case.startswith("regression"):
        assert (run.metric, run.higher_is_better) == ("rmse", False)
        assert last.mae == pytest.approx(np.abs(predicted.flatten() - y.flatten()).mean(), rel=1e-5)
    elif case.startswith("multilabel"):
        assert last[run.metric] == pytest.approx(sk.f1_score(y, predicted, average="micro"))
    elif not case.startswith("other"):
        correct = predicted.reshape(y.shape) == y
        correct = correct.all(1) if case == "mask channels" else correct[~np.isin(y, (-100, 255))]
        assert last.accuracy == pytest.approx(correct.mean())
        if case.startswith("binary"):
            assert (predicted == (trained(x).flatten() > 0.5 * ("sigmoid" in case)).numpy()).all()


@pytest.mark.parametrize("case", ["binary flat", "tokens last", "regression vector", "multilabel long", "mask default"])
def test_saved_model_predicts_the_same(case, train, tmp_path):
    x, y, model, *_ = CASES[case]
    run = train(fl.from_arrays(x, y, test=(x, y)), net=model)
    assert np.allclose(new_rows.predict(x, run.save_model(tmp_path / "model")).astype(float), run.predict(x), atol=1e-6)


def test_house_prices_with_default_settings(tmp_path):
    rng = np.random.default_rng(0)
    frame = pd.DataFrame({"area": rng.uniform(40, 200, 600), "town": rng.choice([*"abc"], 600),
                          "age": rng.choice(["new", "old"], 600)})
    frame["price"] = (3000 * frame.area + rng.normal(size=600) * np.where(frame.age == "old", 3e4, 1e3)).round()
    frame[:500].to_csv(tmp_path / "train.csv", index=False)
    frame[500:].to_csv(tmp_path / "test.csv", index=False)
    task = fl.from_file(tmp_path / "train.csv", "price", kind="regression", client="town", sensitive="age",
                        test=tmp_path / "test.csv")
    run = fl.run(fl.Experiment(task=task, rounds=5), out=tmp_path / "run", progress=False)
    last = run.history.iloc[-1]
    assert last.r2 > 0.94 and "regression" in task._repr_html_()
    assert last.rmse == pytest.approx(sk.root_mean_squared_error(frame.price[500:], run.predict(frame[500:])), rel=1e-4)
    assert last.worst_client == run.clients.rmse.max() > last.best_client
    assert last.worst_group == run.groups.rmse["old"] > 2 * run.groups.rmse["new"]


def test_correlated_columns_do_not_diverge(train):
    rng = np.random.default_rng(0)
    size = rng.normal(size=(300, 1))
    frame = pd.DataFrame(size + rng.normal(size=(300, 60))).add_prefix("c").assign(price=3e5 + 1e5 * size[:, 0])
    run = train(fl.from_frame(frame, "price"), net=fl.Logistic(), local=fl.SGD(), partition=fl.IID(clients=2), rounds=9)
    assert sk.r2_score(frame.price, run.predict(frame)) > 0.85


def test_metric_functions_and_output(train):
    def margin_error(outputs, targets):
        return (outputs.max(1).values - outputs[range(len(targets)), targets]).mean()

    task = fl.from_arrays(X, CLASS, test=(X, CLASS), metrics=[margin_error, {"kappa": sk.cohen_kappa_score}], output=1)
    run = train(task, net=S(THREE, Apply(lambda z: (-z, z))))
    outputs, last = run.model()(X)[1].detach(), run.history.iloc[-1]
    assert (run.metric, run.higher_is_better) == ("margin_error", False)
    assert last.margin_error == pytest.approx(margin_error(outputs, CLASS).item())
    assert last.kappa == pytest.approx(sk.cohen_kappa_score(CLASS, run.predict(X)))


def test_large_vocabulary_needs_no_confusion_matrix(train):
    run = train(fl.from_datasets((X, CLASS), (X, CLASS), classes=60_000), net=fl.Logistic())
    assert run.counts() is None and run.history.accuracy[0] == (run.predict(X) == CLASS.numpy()).mean()


@pytest.mark.parametrize("y, model, options, message", [
    (X[:, 0], ONE, {"loss": lambda out, y: ((out - y) ** 2).mean()}, "broadcasts"),
    (X[:, 0], ONE, {"loss": lambda out, y: F.mse_loss(out, y)}, "broadcasts"),
    (X[:, 0], ONE, {"loss": nn.PoissonNLLLoss()}, "broadcasts"),
    (X[:, 0], THREE, {}, "one output per target"),
    (CLASS, ONE, {}, "3 classes"),
    (BIT, ONE, {"loss": CE}, "single logit"),
    (CLASS, THREE, {"loss": lambda out, y: 1.0}, "must return a tensor"),
    (CLASS, THREE, {"loss": nn.CrossEntropyLoss}, "parentheses"),
    (CLASS, THREE, {"metrics": "acuracy"}, "Did you mean 'accuracy'"),
    (CLASS, THREE, {"metrics": {"round": "f1"}}, "already has a column"),
    (CLASS, THREE, {"output": "logits"}, "output = 'logits'"),
    (X[:, 0], ONE, {"metrics": "f1"}, "not available")])
def test_bad_input(y, model, options, message, train):
    with pytest.raises(fl.BadInput, match=message):
        train(fl.from_arrays(X, y, test=(X, y), **options), net=model)


def test_renumbered_labels_are_reported_for_a_custom_loss():
    with pytest.warns(match="not the labels -1, 1"):
        fl.from_arrays(X, 2 * BIT - 1, loss=nn.SoftMarginLoss())


def test_methods_for_class_labels_refuse_other_kinds():
    assert fl.LabelFlip.needs_classes and fl.Backdoor.needs_classes and not fl.Krum.needs_classes
    with pytest.raises(fl.BadInput, match="LabelFlip needs one class label"):
        fl.Experiment(task=fl.from_arrays(X, X[:, 0]), attack="label_flip")
