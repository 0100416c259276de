"""Parity prices and FedFB, with and without privacy."""

from unittest.mock import patch

import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core.events import Warned
from fedlab_widgets.parts.fairness import parity_prices
from fedlab_widgets.parts.fairness.base import VARIANT
from fedlab_widgets.parts.fairness.linear_penalty import bounded
from fedlab_widgets.runs.preparation import ready
from fedlab_widgets.runs.store.continuation import why_run_is_outdated

from ...runs.test_older_versions import with_revision
from ..privatise.test_class_weights import CLIP, PATHS, X, Y, clipped, factors_of, model_and_inputs, noisy_sum
from ..privatise.test_private_optimisers import experiment, trained

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
PRICES = torch.tensor([[1.0, -1.0], [-0.3, 0.6]], dtype=torch.float64)


@pytest.mark.slow
@pytest.mark.parametrize("part", [fl.ParityPrices(bound=1), fl.FairBatch(), fl.FairBatch(signal="loss")], ids=repr)
def test_dp_sgd_without_clipping_and_noise_changes_nothing(part):
    e = experiment(local=fl.SGD(lr=0.05, steps=2, batch=None), fairness=part)
    expected = trained(e, fl.OneByOne(plain=True))
    torch.testing.assert_close(trained(e.changed(local=e.local.private(noise_multiplier=0, clip=1e6))), expected)
    assert (expected - trained(e.changed(fairness=()))).abs().max() > 1e-4


@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    [
        "explicit",
        "plain",
        "convolution",
        "untraced",
        "no bias",
        pytest.param("convolution, single logit", marks=pytest.mark.release),
        pytest.param("pos_weight", marks=pytest.mark.release),
    ],
)
def test_the_sum_with_prices_its_sensitivity_and_its_noise(name):
    path, factors = PATHS[name], factors_of(PATHS[name])
    model, x = model_and_inputs(path, X.double())
    logits = model(x)
    logits = F.pad(logits, (2 - logits.shape[1], 0))
    penalties = (PRICES[torch.arange(len(Y)) % 2] * logits.softmax(1)).sum(1)
    losses = F.cross_entropy(logits, Y, reduction="none") + penalties / factors[Y]
    gradients = [torch.autograd.grad(loss, model.parameters(), retain_graph=True) for loss in losses]
    gradients = torch.stack([*map(nn.utils.parameters_to_vector, gradients)])
    expected = factors[Y] @ clipped(gradients)
    sensitivity, priced = CLIP * factors.max().item(), {"fairness": fl.ParityPrices()}
    with patch.object(parity_prices, "moved_prices", return_value=PRICES.flatten()):
        torch.testing.assert_close(noisy_sum(path, **priced), expected)
        # With two classes, prices change only the length of a gradient, which clipping hides.
        torch.testing.assert_close(noisy_sum(path, **priced, **{"local.clip": 1e6}), factors[Y] @ gradients)
        with_outlier = noisy_sum(path, torch.cat([X, -500 * X[:1]]), F.pad(Y, (0, 1), value=1), **priced)
        noise = noisy_sum(path, noise=2.0, **priced) - expected
    assert (with_outlier - expected).norm() <= sensitivity * (1 + 1e-6)
    assert noise.std().item() == pytest.approx(2.0 * sensitivity, rel=0.06)


def test_prices_keep_their_proportions_at_the_bound():
    assert bounded(4 * PRICES, 1).equal(PRICES) and bounded(PRICES, 2).equal(PRICES) and not bounded(PRICES, 0).any()


@pytest.mark.parametrize(
    "bound, codec, expected",
    [
        (None, fl.Uncompressed(), [[-0.25, 4.75], [-4, 1]]),  # the mean prices -1 and 4 are scaled to -0.25 and 1
        (1, fl.Uncompressed(), [[-0.25, 1]] * 2),
        (None, fl.SecureAggregation(), [[-0.25, 1]] * 2),
        (2, fl.SecureAggregation(), [[-0.5, 2]] * 2),
    ],
)
def test_a_small_group_gets_a_high_price_but_no_client_a_high_mean(bound, codec, expected):
    """One client has 80 people of whom none is selected, and the other 20 of another group, who all are."""
    part = fl.ParityPrices(bound=bound, step=0.8)
    world = ready(experiment(fairness=part, encode=codec), None, "cpu")[0].world
    counts = torch.tensor([[80.0, 0, 0, 0], [0, 0, 0, 20]])
    told = part.reply(world, counts, torch.tensor([0.8, 0.2]), part.init(world)).told.view(2, 2, 2)
    torch.testing.assert_close(told[..., 1], torch.tensor(expected))
    torch.testing.assert_close(told[..., 0], -told[..., 1])


@pytest.mark.slow
@pytest.mark.parametrize("bound, codec, differs", [(1, None, False), (2, None, True), (2, "secure_aggregation", False)])
def test_a_stored_run_continues_unless_its_prices_now_differ(bound, codec, differs, tmp_path):
    e = experiment(fairness=fl.ParityPrices(bound=bound), encode=codec or "uncompressed", rounds=1)
    assert not why_run_is_outdated(fl.run(e, tmp_path / "run", progress=False))
    with_revision(tmp_path / "run", 10)
    assert bool(why_run_is_outdated(fl.open_run(tmp_path / "run"))) == differs


@pytest.mark.slow
def test_under_dp_sgd_the_batch_penalty_runs_as_prices_with_a_mark(tmp_path):
    e = experiment(local=fl.PrivateSGD(noise_multiplier=0, steps=2), rounds=12)
    penalty, prices = (
        fl.run(e.changed(fairness=name), tmp_path / name) for name in ("parity_penalty", "parity_prices")
    )
    torch.testing.assert_close(penalty.model().state_dict(), prices.model().state_dict())
    marks = [
        [event.mark for event in run.events if isinstance(event, Warned) and event.mark] for run in (penalty, prices)
    ]
    assert marks == [[VARIANT], []]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["explicit", "pos_weight", "convolution"])
def test_with_class_weights_a_batch_gives_the_statistics_of_single_samples(name):
    together = noisy_sum(PATHS[name], fairness=fl.FairBatch(signal="loss"))
    alone = noisy_sum(PATHS[name] | {"executor": fl.OneByOne(plain=True)}, fairness=fl.FairBatch(signal="loss"))
    torch.testing.assert_close(together, alone)


@pytest.mark.slow
def test_the_explicit_pass_prices_several_classes_and_groups():
    task = fl.from_arrays(X, X[:, :3].argmax(1), X[:, 1:].argmax(1), validation=0)
    local = fl.PrivateSGD(steps=3, batch=8, clip=3, noise_multiplier=0.1, secret_noise=False)
    e = experiment(task=task, partition=fl.IID(clients=2), local=local, fairness=fl.ParityPrices())
    torch.testing.assert_close(trained(e), trained(e, fl.OneByOne(plain=True)))
