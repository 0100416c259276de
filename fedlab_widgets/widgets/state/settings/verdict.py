"""Whether an experiment runs on its data, found fast enough to ask after every choice, and the settings that follow."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, NamedTuple

import torch

from ....core.advice import advising
from ....core.errors import BadInput
from ....core.spec.part import parts_in, paths_in
from ....core.spec.problem import Problem
from ....core.user_code.cpu_only import cpu_only
from ....core.user_code.user_objects import implements, runs_user_code
from ....engine.build_world import rows_of
from ....engine.plan import examined
from ....experiments.experiment import Experiment
from ....experiments.methods.recipes import is_adapter_recipe, untrained_base
from ....experiments.paths import owner_at, value_at, within
from ....parts.net.base import Net
from ....parts.task.benchmarks.downloadable import Downloadable
from .main_controls import controls
from .screen_advice import ON_SCREEN
from .trial import USUAL

ORDINARY_EPSILON = 0.1, 10.0   # a target in this range can always be met, so its noise need not be calibrated
BATCH = "local.batch"
MOST_EXCHANGES = 40   # batches in an epoch of vertical learning, where each is a round trip to the server


class Verdict(NamedTuple):
    """What keeps an experiment from running and, if nothing does, what its parts warn of."""

    problems: tuple[Problem, ...] = ()
    warnings: tuple[Problem, ...] = ()


def is_light(e: Experiment) -> bool:
    """Whether it may be checked unasked: no user's code runs and no model is pretrained or loaded."""
    has_placeholders = bool(e.net.cached_backbone and e.net.cached_backbone.title)   # zeros, for missing features
    return not (e.net.pretrained and not has_placeholders or _pretrains(e) or runs_user_code(*parts_in(e)))


def awaits_download(e: Experiment) -> bool:
    """Whether its data have yet to be downloaded, which the lab offers under *All settings*."""
    return isinstance(e.task, Downloadable) and not e.task.available


def lacks_data(e: Experiment) -> bool:
    """Whether its data cannot be loaded, as before a path is given. That needs input, not another choice."""
    try:
        rows_of(e.task)
    except Exception:   # noqa: BLE001   a user's task may raise anything; the lab shows it
        return True
    return False


def lacks_pretraining(e: Experiment) -> Net | None:
    """The untrained model that the adapter in the Method menu would freeze, if any."""
    return untrained_base(e) if "of" in dict(e.net) and is_adapter_recipe(e.name) else None


def verdict_of(e: Experiment) -> Verdict:
    """Check an experiment as Start would, but on the CPU, so that no GPU is opened before a run.

    Calibrating the noise and pretraining the model can take seconds, and few problems depend on them. They are done
    only to confirm a problem that may.
    """
    if base := lacks_pretraining(e):
        return Verdict((Problem(f"net = {e.net._title} would freeze {base._title}, which is not pretrained",
                                "set net.of to a pretrained model", "net.of"),))
    low, high = ORDINARY_EPSILON
    local = e.privatise if e.privatise and not e.privatise.central else None   # its calibration is quick
    targets = [path for path, part in paths_in(e) if "noise_multiplier" in dict(part) and part is not local
               and isinstance(epsilon := dict(part).get("epsilon"), float) and low <= epsilon <= high]
    quick = _examine(e, {f"{path}.noise_multiplier": 1.0 for path in targets}, warm=False)
    paths = [at for problem in quick.problems for at in problem.paths or ["net"]]
    if any(at.startswith(f"{path}.") for at in paths for path in targets) or "net" in paths and _pretrains(e):
        return _examine(e, {}, warm=e.net.cached_backbone is None)
    return quick._replace(warnings=tuple(found for found in quick.warnings if not {*found.paths} & {*targets}))


def _pretrains(e: Experiment) -> bool:
    return implements(e.net, "warm")


@advising(ON_SCREEN)
def _examine(e: Experiment, changes: dict[str, Any], warm: bool) -> Verdict:
    try:
        memory = is_light(e) and not torch.cuda.is_available()
        with cpu_only():   # Start may use a GPU, which the user's code may name
            problems, plan = examined(e.changed(**changes) if changes else e, "cpu", memory, warm)
        if plan is None:
            return Verdict(tuple(problems))
        return Verdict((), tuple(Problem.of(remark, path) for path, part in paths_in(plan.experiment)
                                 for remark in part.remarks(plan)))
    except Exception as error:   # noqa: BLE001   a user's part may raise anything
        return Verdict((Problem(str(error) if isinstance(error, BadInput) else f"{type(error).__name__}: {error}"),))


def adjusted(e: Experiment, explicit: Collection[str]) -> tuple[Experiment, Verdict]:
    """Let the settings that the user has not touched follow the others, as a defence's `f` follows the attackers.

    Args:
        e: The experiment.
        explicit: Paths that must stay as they are, even at their defaults. So do the numbers of the first screen.

    Returns:
        The experiment after the changes that its problems and warnings propose for fields at their defaults, and its
        verdict.
    """
    explicit = [*explicit, *(control.path for control in controls(e, None).values() if control.kind != "menu")]
    applied: dict[str, Any] = {}
    while True:
        verdict = verdict_of(e)
        proposals = [change for found in verdict.problems or verdict.warnings for change in found.changes]
        if not verdict.problems:
            proposals += _larger_batches(e)
        change = next((change for change in proposals if all(
            path not in applied and _is_free(e, path, explicit) for path in change)), None)
        if not change:
            return e, verdict
        try:
            e = e.changed(**change)
        except BadInput:
            return e, verdict
        applied |= change


def _larger_batches(e: Experiment) -> list[dict[str, Any]]:
    """The change that keeps vertical learning interactive, if it needs one. Its batches cannot run in parallel."""
    if not e.partition.splits_columns or lacks_data(e):
        return []
    batch = 1 << (len(rows_of(e.task).y) // MOST_EXCHANGES).bit_length()
    return [{BATCH: batch}] if batch > _default_at(e, BATCH) else []


def _default_at(e: Experiment, path: str) -> Any:
    """The default of the field at a dotted path."""
    if path == BATCH:
        return value_at(USUAL, path)
    owner, name = owner_at(e, path)
    return type(owner).model_fields[name].get_default(call_default_factory=True)


def _is_free(e: Experiment, path: str, explicit: Collection[str]) -> bool:
    if "." not in path or any(within(path, other) for other in explicit):
        return False
    try:
        return bool(value_at(e, path) == _default_at(e, path))
    except (AttributeError, IndexError, KeyError):
        return False
