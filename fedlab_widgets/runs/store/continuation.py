"""The private runs that open, but must not train further."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from ...core.errors import BadInput
from ...core.events import Event, RoundEnded, Shown
from ...engine.privacy.privacy_record import PrivacyRecord
from ...experiments.experiment import Experiment
from ...experiments.privacy_checks import budget_problems

NEW_RUN = "It still opens. To train it again, start a new run; in a sweep, delete this folder and repeat the call"


def check_privacy(folder: Path, e: Experiment, known: Sequence[Event], checkpoint: int) -> None:
    """Raise BadInput if the run's guarantee would not hold after training on from the round `checkpoint`."""
    for problem in budget_problems(e):
        raise BadInput(f"{folder} cannot continue: {problem}")
    if not e._has_secret_noise or e.task.at_sites:  # a site repeats its stored replies, which costs no privacy
        return
    record = PrivacyRecord(e, known)
    if record.start and not record.has_secret_noise and any(g.spent and g.seeded for g in record.guarantees()):
        raise BadInput(f"{folder} cannot continue: it began with seeded noise, and noise is now secret. {NEW_RUN}")
    last = max((event.round for event in known if isinstance(event, (RoundEnded, Shown))), default=0)
    if last > checkpoint:
        raise BadInput(
            f"{folder} cannot continue: round {last} has no checkpoint, and repeating it with new secret noise would "
            f"spend its budget twice. {NEW_RUN}"
        )
