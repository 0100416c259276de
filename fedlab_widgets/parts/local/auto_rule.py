"""The rule that sets an optimiser's automatic epochs, batch size, learning rate, weight decay and clipping.

It reads only public facts, so it costs no privacy: sizes, the width of what is trained, and the noise of DP-SGD.
`python -m tests.panel` measures it on real data.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Any

from ...core.data.public_sizes import Sizes
from ...core.spec.auto import auto_names

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

BATCH = 32
RATE = 0.1
ADAM_RATE = 1e-3
CLIP = 1.0  # of a regression's gradient, for standardised targets
LOWEST_RATE = 0.01  # that wide inputs alone lead to
HIGHEST_RATE = 0.5  # of a head with many classes
STEPS = 20  # per round; with fewer, a classifier barely learns a rare class
PIXEL_STEPS = 4  # per round; with more, a dense model memorises a few hundred images
LANGUAGE_STEPS = 30  # per round, for Adam: an epoch over a corpus can take hours
CLIENTS = 10  # epochs are those of the default federation, so that comparing partitions keeps the optimiser
LOWEST_DECAY = 0.02  # less makes little difference, so most tables train with plain SGD
HIGHEST_DECAY = 0.05
MOST_NOISE = 0.2  # in a weight, whose initial size is about 0.1
USUAL_WIDTH = 100  # of a model whose layers are unknown


def automatic_settings(optimiser: Any, e: Experiment) -> dict[str, Any]:
    """The settings that suit SGD in an experiment, were there no noise."""
    sizes = e.task._sizes(optimiser.protects_persons)
    # With a chosen learning rate, `SGD(lr=...)` means what it means in PyTorch.
    may_add = "lr" in auto_names(optimiser)
    clips = _is_clipped(optimiser, e)
    return {
        "batch": e.task.batching.size or BATCH,
        "epochs": _epochs(e, sizes),
        "lr": rounded(_learning_rate(e, sizes, clips)),
        "weight_decay": rounded(_weight_decay(e, sizes)) if may_add else 0.0,
        "clip": CLIP if may_add and clips else None,
    }


def for_adam(settings: dict[str, Any], e: Experiment) -> dict[str, Any]:
    """The same for Adam and AdamW, whose steps do not depend on the scale of the gradient."""
    settings = settings | {"lr": ADAM_RATE, "weight_decay": 0.0}
    if e.task._is_corpus:
        return settings | {"epochs": None, "steps": LANGUAGE_STEPS}
    return settings


def input_width(e: Experiment) -> float | None:
    """The number of standardised inputs that a unit of the first trained layer sums; None if that is unknown."""
    if backbone := e.net.cached_backbone:
        return backbone.norm_for(kind_of(e)) ** 2  # its features weigh as much as so many standardised ones
    shape = e.task._sizes().shape
    return math.prod(shape) if len(shape) == 1 or shape and e.net._is_dense else None


def tolerable_noise(e: Experiment) -> float:
    """The noise that a run may add to each weight: at most 1 in a unit's sum, like one more standardised input."""
    noise = min(MOST_NOISE, 1 / math.sqrt(input_width(e) or USUAL_WIDTH))
    if e.net.cached_backbone:  # a head's sums are its logits, which lie closer together if there are few classes
        return noise * min(e.task._sizes().classes / 4, 1)
    return noise


def features_per_sample(sizes: Sizes) -> float:
    """How prone a classifier is to overfit a table, up to 1. A label says more where there are more classes."""
    return min(math.prod(sizes.shape) / (sizes.samples * (sizes.classes - 1)), 1)


def rounded(value: float) -> float:
    """A number with two significant digits, so that it reads well and is the same on every machine."""
    return float(f"{value:.2g}")


def _epochs(e: Experiment, sizes: Sizes) -> int:
    if e.local.needs_columns:  # in vertical FL, one epoch passes over the whole table, and every step is transmitted
        return 1
    if not (e.net.cached_backbone or sizes.adapts_epochs and input_width(e)):  # an epoch may be costly
        return 1
    reads_pixels = len(sizes.shape) > 1 and not e.net.cached_backbone
    steps = PIXEL_STEPS if reads_pixels else STEPS
    steps_per_epoch = math.ceil(sizes.samples / CLIENTS / BATCH)
    return math.ceil(steps / steps_per_epoch)


def _is_clipped(optimiser: Any, e: Experiment) -> bool:
    """Whether a regression's gradient is clipped. Short steps would never reach targets of an unknown scale."""
    is_automatic = "clip" in auto_names(optimiser) and e.local._takes_clipping
    return bool(getattr(e.task, "target_std", ()) and (is_automatic or dict(optimiser).get("clip")))


def _learning_rate(e: Experiment, sizes: Sizes, clips: bool) -> float:
    """The loss's curvature grows with the width if inputs are correlated, as pixels are, and falls with the classes."""
    highest = RATE
    if e.net.cached_backbone:
        highest = min(RATE * sizes.classes / 2, HIGHEST_RATE)
    # Unless it is clipped, the squared error diverges beyond its limit. The gradient of the cross-entropy is bounded.
    limit = 0.6 if kind_of(e) == "regression" and not clips else 100
    return min(highest, max(limit / (input_width(e) or 1), LOWEST_RATE))


def _weight_decay(e: Experiment, sizes: Sizes) -> float:
    """With few samples per feature, a classifier becomes overconfident. The remedy needs features of a known scale."""
    if kind_of(e) != "classification" or not sizes.is_scaled or not e.local._takes_any_sgd:
        return 0.0
    decay = min(features_per_sample(sizes) / 3, HIGHEST_DECAY)
    return decay if decay >= LOWEST_DECAY else 0.0


def kind_of(e: Experiment) -> str:
    return getattr(e.task, "kind", "classification")
