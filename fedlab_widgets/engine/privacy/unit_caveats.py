"""The caveats of an epsilon that protects less than a whole person, or less than a row of a site's file."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...core.spec.guarantee import NOT_PERSONS, RANKED_SPLIT, SEVERAL_CLIENTS, Caveat
from ...core.spec.problem import Problem
from ...core.text import listed
from ..build_world import cpu_world, rows_of, trains_privately

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

SAMPLES_ONLY = Caveat(
    NOT_PERSONS,
    Problem(
        "ε protects one sample, but the data have IDs, and a person with several samples can have a far larger ε",
        'to protect all samples of an ID together, use private(unit="person")',
    ),
)


def ranked_split(sites: Sequence[str]) -> Caveat:
    """For the sites that joined their study with an earlier version."""
    finding = (
        f"at {listed(sites)}, ε holds for the training set and not for the file: a row can move others between the "
        "training, validation and test sets, which can more than double its ε"
    )
    return Caveat(RANKED_SPLIT, Problem(finding, "to avoid this, create a new study"))


def unit_caveats(e: Experiment) -> Iterator[Caveat]:
    """None of them tells how many samples a person has, since they are published with the model."""
    if e.local.protected_unit != "sample" or not trains_privately(e):
        return
    if sites := e.task.sites_split_by_rank:
        yield ranked_split(sites)
    with suppress(BadInput):  # the data are missing
        if not e.local.protects_persons:
            if rows_of(e.task).ids is not None and not e.task.has_ids_of_copies:
                yield SAMPLES_ONLY
        elif (most := cpu_world(e, warm=e.net.cached_backbone is None).shards.persons.most_clients) > 1:
            finding = f"a person has samples at up to {most} clients, and so up to {most} times this ε and δ"
            fix = "to avoid this, give each person one client in your data, or use a partition such as fl.IID"
            yield Caveat(SEVERAL_CLIENTS, Problem(finding, fix))
