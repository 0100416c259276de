"""The caveats that follow from an experiment and its data: what reaches private training without noise.

A run records them when it starts, since it may be opened without its data. None of them tells how many samples a
person has, because they are published with the model.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from torch import nn

from ...core.errors import BadInput
from ...core.spec.data_fields import Shape, shown
from ...core.spec.guarantee import EXACT_COUNTS, FITTED, GIVEN, RANKED_SPLIT, SEVERAL_CLIENTS, WARM_START, Caveat
from ...core.spec.part import parts_in, paths_in
from ...core.spec.problem import Problem
from ...core.text import listed
from ...experiments.supplied import is_supplied
from ...parts.net.base import Net
from ...parts.task.base import Task
from ...parts.task.preprocessing import data_dependent_steps, statistics_fix
from ..build_world import cpu_world, split_task, trained_task, trains_privately
from .file_protection import file_caveat

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

FRESH = "start from a model that has not seen them"


def planned_caveats(e: Experiment, trained: Task | None = None) -> Iterator[Caveat]:
    """All of them. The built-in datasets are published, and so are their statistics.

    Args:
        e: The experiment.
        trained: The task that its run trained on, if not today's `trained_task`.
    """
    if not trains_privately(e):
        return
    yield from unit_caveats(e)
    if unprotected := file_caveat(e):  # it names the statistics too
        yield unprotected
    elif is_supplied(e.task):
        yield from _statistics(e, trained)
    if is_supplied(e.task):
        yield from _other_preprocessing(e)
    for net in (part for part in parts_in(e) if isinstance(part, Net) and part._fitted_to_clients):
        yield _public(net._fitted_to_clients)
    if any(isinstance(net, Net) and net._was_trained_on(e.task) for net in parts_in(e)):
        yield Caveat(WARM_START, Problem("ε omits the run that trained the initial weights on the same data", FRESH))
    for value in _given_values(e):
        yield Caveat(GIVEN, f"ε treats {value} as public: never take them from the data")


def unit_caveats(e: Experiment) -> Iterator[Caveat]:
    """Where DP-SGD protects less than a whole person, or less than a row of a site's file."""
    if e.local.protected_unit != "sample" or not trains_privately(e):
        return
    if sites := e.task.sites_split_by_rank:
        yield ranked_split(sites)
    if not e.local.protects_persons:
        return
    with suppress(BadInput):  # the data are missing
        if (most := cpu_world(e, warm=e.net.cached_backbone is None).shards.persons.most_clients) > 1:
            finding = f"a person has samples at up to {most} clients, and so up to {most} times this ε and δ"
            fix = "to avoid this, give each person one client in your data, or use a partition such as fl.IID"
            yield Caveat(SEVERAL_CLIENTS, Problem(finding, fix))


def ranked_split(sites: Sequence[str]) -> Caveat:
    """For the sites that joined their study with an earlier version."""
    finding = (
        f"at {listed(sites)}, ε holds for the training set and not for the file: a row can move others between the "
        "training, validation and test sets, which can more than double its ε"
    )
    return Caveat(RANKED_SPLIT, Problem(finding, "to avoid this, create a new study"))


def _statistics(e: Experiment, trained: Task | None) -> Iterator[Caveat]:
    steps = dict(data_dependent_steps(e.task))
    by_fix: dict[str, list[str]] = defaultdict(list)
    if "feature statistics" in steps and e.local.protected_unit != "label" and not e.net.undoes_feature_scaling:
        fix = statistics_fix(e.task, "feature statistics")
        by_fix[fix].append(f"the feature statistics ({steps['feature statistics']})")
    if "target statistics" in steps and not e.net.own_task:
        source = "training" if (trained or trained_task(e)) == split_task(e) else "test"
        by_fix[statistics_fix(e.task, "target statistics")].append(f"the target statistics of the {source} set")
    for fix, statistics in by_fix.items():
        yield _public(listed(statistics), fix)


def _other_preprocessing(e: Experiment) -> Iterator[Caveat]:
    steps = dict(data_dependent_steps(e.task))
    if "sample counts" in steps:
        yield _public(steps["sample counts"], "each site joins with --noisy-counts, which needs classes", EXACT_COUNTS)
    if "labels and groups" in steps and e.local.protected_unit == "label" and dict(e.task).get("stratified"):
        yield _public("which samples are held out, although a random split is stratified by their labels")
    if "item catalogue" in steps:
        yield _public(steps["item catalogue"])
    if count := e.net.public_rows + e.local.common_rows:
        yield _public(f"up to {count:,} training samples, which are set aside and used without noise")


def _given_values(e: Experiment) -> Iterator[str]:
    """The settings that hold numbers which the user may have taken from the data."""
    for path, part in paths_in(e):
        if part.slot in ("task", "partition", "evaluate"):
            continue
        for name, field in type(part).model_fields.items():
            if not field.repr and isinstance(shown(getattr(part, name), type(part), name), Shape):
                yield f"{path}.{name}"
    objective = getattr(e.task, "objective", None)
    if objective and objective.available and isinstance(loss := objective.value.loss, nn.Module) and [*loss.buffers()]:
        yield "the loss's class weights"


def _public(what: str, fix: str = "", kind: str = FITTED) -> Caveat:
    return Caveat(kind, Problem(f"ε treats as public {what}", fix and f"to avoid this, {fix}"))
