"""What `on_round` and `fl.steps` show after each round."""

from __future__ import annotations

import math
from functools import cached_property
from pathlib import Path

import torch
from torch import Tensor, nn

from ..core.errors import BadInput
from ..core.user_code.module_copy import first_changed
from ..core.user_code.module_settings import changed_setting, settings_of
from ..core.user_code.recurrent import set_cudnn_hooks
from ..core.user_code.token_check import set_token_hooks
from ..engine.completed import Completed
from ..engine.plan import Plan


class RoundResult:
    """One finished round. Its model and updates are copies: changing them does not affect the run.

    Changing the model gives a warning, so fine-tune or prune a `copy.deepcopy` of it.

    Attributes:
        round: The round, from 1.
        metrics: The round's entry of `run.history`. Evaluation metrics are present in evaluated rounds only.
        clients: The IDs of the C clients that participated.
        weights: Their aggregation weights [C], which sum to 1.
        path: The run folder.
        experiment: The experiment that is running.
        caveats: The kind and text of each fact that qualifies `metrics["epsilon"]` so far.
    """

    def __init__(self, plan: Plan, completed: Completed, path: Path, caveats: tuple[tuple[str, str], ...] = ()):
        assert completed.uploads is not None
        cohort, self._updates = completed.uploads.cohort, completed.uploads.updates
        self._world, self._model, self.stopped = plan.world, completed.state.model, False
        self.round, self.path, self.clients = cohort.round, path, cohort.ids.tolist()
        self.experiment, self.caveats = plan.experiment, caveats
        self.metrics = completed.ended.columns() | completed.metrics
        weights = plan.experiment.aggregate.weigh(cohort.sizes) * cohort.weights
        self.weights = (weights / weights.sum().clamp(min=torch.finfo(weights.dtype).tiny)).to(self._model)

    def __repr__(self) -> str:
        primary = self._world.task.primary(self._world.data)[0]
        known = {name: value for name, value in self.metrics.items()
                 if isinstance(value, float) and not math.isnan(value)}
        names = dict.fromkeys((primary if primary in known else "mean_client", "loss", "train_loss"))
        shown = "".join(f", {name} {known[name]:.4g}" for name in names if name in known)
        return f"<Round {self.round}: {len(self.clients)} clients{shown}>"

    @cached_property
    def model(self) -> nn.Module:
        """The global model after the round, in eval mode, on the run's device. Local layers have initial values."""
        model = self._world.module(self._model, share_frozen=False)
        set_cudnn_hooks(model, False)   # it may be pickled or scripted
        set_token_hooks(model, False)
        return model

    def _model_change(self) -> str:
        """The name of a setting or weight of `model` that the user has changed, or ""."""
        if not isinstance(vars(self).get("model"), nn.Module):
            return ""
        weights = dict(self.model.named_parameters())
        return (changed_setting(settings_of(self._world.net), self.model)
                or first_changed(weights, self._world.layout.views(self._model)))

    @cached_property
    def updates(self) -> dict[str, Tensor]:
        """The client updates by parameter name, each [C, *shape], in the order of `clients`.

        They are what the server received: after attacks and compression, before clipping and aggregation.
        """
        if self._updates is None:
            raise BadInput("updates are not available in this run: secure aggregation hides them, the method sends no "
                           "parameters, or all clients' updates together do not fit in memory")
        layout, sent = self._world.layout, self._world.sent
        views = layout.views(sent.put(self._updates))
        return {name: views[name] for name, offset in zip(layout.names, layout.offsets, strict=True)
                if any(first <= offset < end for first, end in sent.ranges)}

    def stop(self) -> None:
        """Stop the run after this round. It can be resumed."""
        self.stopped = True
