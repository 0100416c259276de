"""Random numbers for the user's hooks that have no stream of their own, such as `fold`, `decode` and metrics."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING

import torch

from ...core.random import seeds
from ...core.random.rng import seeded_around
from ...core.spec.part import parts_in
from ...core.user_code.user_objects import UserObject, is_custom_class
from ...core.world import seed_of

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


class HookSeeds:
    """Seeds whole steps of a run, so that no hook is left to draw from the caller's generators."""

    def __init__(self, experiment: Experiment, device: torch.device | None = None):
        self._seed, self._device = experiment.seed, device
        # A model is seeded wherever it is called.
        self._needed = any(is_custom_class(part) or isinstance(part, UserObject) and part.slot != "net"
                           for part in parts_in(experiment))
        # So are the reads of a Dataset. A lab that has no other code of the user's need not wait for cells.
        self._has_hooks = getattr(experiment.task, "objective", None) is not None or any(
            is_custom_class(part) or isinstance(part, UserObject) and part.slot not in ("net", "task")
            for part in parts_in(experiment))

    def __call__(self, step: str, round: int = 0) -> AbstractContextManager[None]:
        if not self._needed:
            return nullcontext()
        seed = seed_of(seeds.keys(self._seed, f"hooks of {step}", round, 0))
        return seeded_around(seed, self._device, in_background=self._has_hooks)
