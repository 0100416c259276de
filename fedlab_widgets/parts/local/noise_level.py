"""How much noise DP-SGD leaves in each weight, and the automatic settings that keep it tolerable.

It is estimated from the experiment alone, for equally large clients. No privacy guarantee relies on it.
"""

from __future__ import annotations

import math
from contextlib import suppress
from statistics import fmean
from typing import TYPE_CHECKING, Any, NamedTuple

from ...core.accounting.budget import single_release
from ...core.accounting.sample_account import approximate_multiplier
from ...core.errors import BadInput
from ...core.fast.weighted import WeighsClasses
from ...core.spec.auto import auto_names
from ...core.spec.part import parts_in
from ..partition.base import nested
from .auto_rule import ADAM_RATE, CLIENTS, features_per_sample, for_adam, input_width, kind_of, rounded, tolerable_noise

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment
    from .private_sgd import PrivateSGD

HARMFUL_NOISE = 0.5  # in a weight: predictions are then erratic, whatever the model
FULL_BATCH_GAIN = 5  # in the learning rate, where the loss has a bounded gradient; the squared error would diverge
TWO_CLASS_NOISE = 0.7  # of the tolerable noise: two logits lie close together, as `tolerable_noise` assumes of heads
VALID_DECAY = 10.0  # the field's upper limit


class _Workload(NamedTuple):
    """The number of clients that train, and the average one's samples and steps."""

    clients: int
    size: float
    steps_per_round: float
    steps: float


def with_tolerable_noise(settings: dict[str, Any], private: PrivateSGD, e: Experiment) -> dict[str, Any]:
    """Lower the automatic epochs, and then the learning rate, until the noise is tolerable.

    A chosen learning rate does not change the epochs, so that a sweep over it varies nothing else.
    """
    automatic = auto_names(private)
    if "lr" not in automatic and settings["epochs"] == 1:  # nothing to lower, and the accountant is slow to import
        return settings
    trial = private.model_copy(update={name: value for name, value in settings.items() if name in {*automatic, "lr"}})
    limit = tolerable_noise(e)
    while "epochs" in automatic and trial.epochs and trial.epochs > 1 and noise_per_weight(trial, e) > limit:
        trial = trial.model_copy(update={"epochs": trial.epochs - 1})
    settings = settings | {"epochs": trial.epochs}
    noise = noise_per_weight(trial, e)
    if noise <= limit:
        return settings
    lr = trial.lr * limit / noise
    if "weight_decay" in automatic and settings["weight_decay"]:
        # Over the run, the decay shrinks the weights by exp(-shrinkage). It removes noise too, so steps can be larger.
        shrinkage = features_per_sample(e.task._sizes(private.protects_persons))
        lr = min(lr * (1 + shrinkage), trial.lr)
        settings["weight_decay"] = rounded(min(shrinkage / (lr * _workload(trial, e).steps), VALID_DECAY))
    return settings | {"lr": rounded(lr)}


def for_shared_noise(settings: dict[str, Any], private: PrivateSGD, e: Experiment) -> dict[str, Any]:
    """One step per round on all samples. So few steps need a higher rate than SGD, as far as the noise allows."""
    settings = settings | {"epochs": 1, "batch": None, "weight_decay": 0.0}
    highest = settings["lr"] * (1 if kind_of(e) == "regression" else FULL_BATCH_GAIN)
    automatic = auto_names(private)
    trial = private.model_copy(update={name: settings[name] for name in automatic & settings.keys()} | {"lr": highest})
    limit = tolerable_shared_noise(e)
    return settings | {"lr": rounded(highest * min(limit / (noise_per_weight(trial, e) or limit), 1))}


def tolerable_shared_noise(e: Experiment) -> float:
    """The noise that the clients may add to each weight, before the server's optimiser amplifies it."""
    limit = tolerable_noise(e) / e.server._gain
    if kind_of(e) == "classification" and e.task._sizes().classes == 2 and not e.net.cached_backbone:
        return limit * TWO_CLASS_NOISE
    return limit


def for_private_adam(sgd_settings: dict[str, Any], private: PrivateSGD, e: Experiment) -> dict[str, Any]:
    """Adam divides each gradient by its size, which is mostly noise. This rate restores the steps of SGD."""
    settings = for_adam(sgd_settings, e)
    automatic = auto_names(private)
    is_pretrained = e.net.tuned_base or any(getattr(part, "pretrained", False) for part in (e.net, *parts_in(e.net)))
    if "lr" not in automatic or is_pretrained and not input_width(e):  # the noise could erase its weights
        return settings
    automatic |= {"steps"} if "epochs" in automatic else set()  # on a corpus, they replace the epochs
    trial = private.model_copy(update={name: value for name, value in settings.items() if name in automatic})
    rate_like_sgd = sgd_settings["lr"] * _noise_per_gradient(trial, e)
    workload = _workload(trial, e)
    tolerable_rate = tolerable_noise(e) / math.sqrt(workload.steps / workload.clients)
    lr = min(rate_like_sgd, tolerable_rate)
    return settings | {"lr": rounded(max(lr, ADAM_RATE))}


def noise_per_weight(private: PrivateSGD, e: Experiment) -> float:
    """The standard deviation of all the noise that a weight of the global model receives, under SGD and FedAvg."""
    clients, _, steps_per_round, steps = _workload(private, e)
    momentum_gain = 1 / (1 - private.momentum)
    if not private.keep_momentum:
        momentum_gain = min(momentum_gain, (steps_per_round + 1) / 2)
    return private.lr * momentum_gain * _noise_per_gradient(private, e) * math.sqrt(steps / clients)


def _noise_per_gradient(private: PrivateSGD, e: Experiment) -> float:
    """The standard deviation of the noise in each coordinate of one step's gradient."""
    _, size, _, steps = _workload(private, e)
    batch = min(private.expected_batch, size)
    multiplier = private.noise_multiplier or 0.0
    if private.epsilon is not None:
        # If clients are sampled, each needs less noise, but fewer are averaged. The two about cancel.
        variance = fmean(single_release(epsilon, private.delta) ** 2 for epsilon in private._epsilons)
        multiplier = approximate_multiplier(batch / size, steps, 1 / variance)
    share = multiplier / math.sqrt(private._noise_shares(e))
    return share * private.clip * _largest_class_weight(e) / batch


def _workload(private: PrivateSGD, e: Experiment) -> _Workload:
    sizes = e.task._sizes(private.protects_persons)
    clients = expected_clients(e)
    size = max(sizes.samples / clients, 1)
    clients = min(len(e.participation(clients).eligible), clients)
    steps_per_epoch = max(size / private.expected_batch + 0.5, 1)  # it is rounded up, by a half on average
    steps_per_round = private.steps or (private.epochs or 1) * steps_per_epoch
    return _Workload(clients, size, steps_per_round, steps_per_round * (private.budget_rounds or e.rounds))


def expected_clients(e: Experiment) -> int:
    """Their number as far as it is known without the data, and else the default."""
    return _clients(e) or e.task._sizes().clients or CLIENTS


def _clients(e: Experiment) -> int | None:
    """Their number, unless the data define it."""
    if e.partition.pools:
        return 1
    return next(filter(None, (each._stated_count for each in reversed(nested(e.partition)))), None)


def _largest_class_weight(e: Experiment) -> float:
    with suppress(BadInput):  # a saved spec does not hold the loss
        if isinstance(e.task, WeighsClasses) and (weights := e.task.loss_weights(False) or e.task.loss_weights(True)):
            return float(weights.per_sample.max())
    return 1.0
