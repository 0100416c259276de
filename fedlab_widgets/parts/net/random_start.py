"""Whether a model starts from random weights, for the methods that are meant to fine-tune a pretrained one."""

from __future__ import annotations

from collections.abc import Iterator

from ...core.spec.part import parts_in
from ...core.spec.problem import Problem
from ...core.user_code.user_objects import runs_user_code
from .base import Net


def has_random_start(net: Net) -> bool:
    """Whether a model is known to be untrained. A user's own model is not, because it may hold any weights."""
    pretrained = any(isinstance(inner, Net) and inner.pretrained for inner in (net, *parts_in(net)))
    return not (pretrained or runs_user_code(net))


def frozen_base_warnings(wrapper: Net, base: Net) -> Iterator[Problem]:
    """Yield a warning if the model `base`, which `wrapper` freezes, is untrained."""
    if has_random_start(base):
        yield Problem(f"net = {wrapper._title} freezes a model with random weights ({base._title}), so it may learn "
                      "little or diverge", "set net.of to a pretrained model, or for classification to 'warm_start'",
                      "net.of")
