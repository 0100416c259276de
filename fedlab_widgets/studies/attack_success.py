"""What became of a backdoor: how often its trigger brings the label that liars wanted."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from ..core.errors import BadInput
from ..core.threads import one_thread
from ..core.user_code.cpu_only import cpu_only
from ..disparity.group_gaps import wilson
from ..disparity.reading import Rate
from ..engine.build_world import cpu_world
from ..parts.attack.backdoor import Backdoor
from ..runs.export.final_model import final_model
from ..runs.export.model_inputs import NewSamples, in_batches
from ..runs.export.predict import decisions
from ..runs.requirements import require_classes, require_features


@dataclass(frozen=True)
class AttackSuccess:
    """How many of `rows` non-target test samples are classified as the target, with and without the trigger."""

    target: str
    rows: int
    hits: int
    before: int

    @property
    def rate(self) -> float:
        """The attack success rate: the fraction of triggered samples that are classified as the target."""
        return self.hits / self.rows

    @property
    def without(self) -> float:
        """The same fraction without the trigger, which is the model's own error."""
        return self.before / self.rows

    @property
    def interval(self) -> tuple[float, float]:
        """The 95% Wilson interval of `rate` over samples. It does not cover variation between seeds."""
        return wilson(Rate("", self.rows, self.hits))

    def __str__(self) -> str:
        low, high = self.interval
        return (f"with the trigger, {100 * self.rate:.1f}% of {self.rows:,} test samples of other classes are "
                f"classified as {self.target} (95% CI {100 * low:.1f}% to {100 * high:.1f}%); without it, "
                f"{100 * self.without:.1f}%")


def attack_success(run, attack: Backdoor | None = None) -> AttackSuccess:
    """Measure the backdoor's attack success rate on the test samples whose label is not the target.

    Source: Bagdasaryan et al. (2020) (backdoor accuracy).

    Args:
        run: The run whose last checkpoint is evaluated.
        attack: The trigger and target to test. By default the run's own; pass one to evaluate a run without an attack.

    Returns:
        An `AttackSuccess` with `rate`, its `interval`, and the rate `without` the trigger.

    Raises:
        BadInput: If there is no backdoor, no test sample of another class, or no checkpoint yet.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.attack_success(fl.run(fl.recipe("backdoor"))).rate  # doctest: +SKIP
    """
    attack = run.experiment.attack if attack is None else attack
    if not isinstance(attack, Backdoor):
        raise BadInput(f"{run.path} has no backdoor, so the trigger is unknown; pass attack=fl.Backdoor(…)")
    with one_thread():
        data = cpu_world(run.experiment, run.events).data
        require_classes(data, "The attack success rate")
        require_features(data, "The attack success rate")
        other = data.test_y != attack.target
        if attack.target >= len(data.labels) or not other.any():
            raise BadInput(f"attack.target = {attack.target} leaves no test sample of another class; valid labels are "
                           f"0 to {len(data.labels) - 1}")
        x = data.test_x[other]
        group = np.array(data.groups)[data.test_group[other].numpy()]
        with cpu_only(run.events):
            model = final_model(run, None, best=False, thresholds=True, plugged_in=False)
            hits, before = (int(np.sum(decisions(model, NewSamples(in_batches(rows)), group) == attack.target))
                            for rows in (attack.triggered(x), x))
    return AttackSuccess(data.labels[attack.target], len(x), hits, before)
