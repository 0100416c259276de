"""Checks of lesson 3, *Baselines and evaluation*."""

from __future__ import annotations

from collections.abc import Callable

import torch

from ...parts.distribute.keep_layers import LocalLayers
from ...parts.local.sgd import SGD
from ..built_in import built_in, hospitals, initial_model
from ..expect import as_array, expect, in_short


def accuracy_of_guessing(answer: Callable) -> str | None:
    """`accuracy_of_guessing(train_labels, test_labels)`: the accuracy of the majority-class baseline."""
    return (expect(answer, (["cat", "dog", "cat"], ["cat", "dog", "dog", "dog"]), 0.25,
                   "the majority class of the training labels, cat, has accuracy")
            or expect(answer, ([1, 0, 0, 0], [0, 0, 1, 0, 0]), 0.8, "the majority class, 0, has accuracy")
            or expect(answer, (["a", "b", "b"], ["a", "a"]), 0, "the majority class, b, has accuracy"))


def part_of_the_way(answer: Callable) -> str | None:
    """`part_of_the_way(alone, together, pooled)`: 0 at local-only, 1 at centralised accuracy."""
    return (expect(answer, (60, 84, 90), 0.8)
            or expect(answer, (0.5, 0.5, 0.9), 0)
            or expect(answer, (0.5, 0.9, 0.9), 1)
            or expect(answer, (0.6, 0.5, 0.8), -0.5))


def baselines(answer: Callable) -> str | None:
    """`baselines(model, clients, test, steps, lr)` against the built-in local-only and centralised training."""
    clients, test = hospitals()
    x, y = map(torch.cat, zip(*clients, strict=True))
    for steps, lr in ((20, 0.5), (3, 0.3)):
        found = as_array(answer(initial_model(), clients, test, steps, lr)).ravel()
        if len(found) != 2:
            return f"it returns {in_short(found)}; return two values, the local-only and the centralised accuracy"
        for value, name, parts in zip(found, ("local-only", "centralised"), (clients, [(x, y)]), strict=True):
            right = built_in(parts, rounds=1, local=SGD(lr=lr, steps=steps, batch=None),
                             distribute=LocalLayers(layers=("*",)))[-1].metrics["accuracy"]
            assert right is not None
            if value > 1:
                return f"your {name} accuracy is {value:.4g}; return a fraction from 0 to 1"
            if not abs(value - right) <= 1e-4:
                return (f"after {steps} steps your {name} accuracy is {value:.4f}, but the built-in one is "
                        f"{right:.4f}. Train every model from its own copy of `model`, and evaluate it on `test`")
    return None
