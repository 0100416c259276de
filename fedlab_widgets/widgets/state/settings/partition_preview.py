"""Who holds what, before any training: each client's size, label mix and group mix."""

from __future__ import annotations

import math
from contextlib import nullcontext
from dataclasses import dataclass, replace
from functools import lru_cache
from textwrap import shorten

import torch
from torch import Tensor

from ....core.advice import advising
from ....core.federation import Federation, described
from ....core.random import seeds
from ....core.random.rng import seeded
from ....core.spec.part import parts_in
from ....core.threads import one_thread
from ....core.user_code.user_objects import runs_user_code
from ....core.world import seed_of
from ....engine.build_world import counted, rows_of, set_aside, split_task
from ....engine.recording.federation_record import with_data, with_settings
from ....engine.samples.sample_owners import owners_of
from ....experiments.experiment import Experiment
from ....parts.partition.by_group import ByGroup
from ....parts.partition.natural import client_names
from .main_controls import Control, controls, parameter_control
from .screen_advice import ON_SCREEN


@dataclass(frozen=True)
class Preview:
    """sizes [N], labels [N, L] and groups [N, G] of each client's rows; `apart` [N] is how far each client's
    label-and-group mix is from that of all others: 0 alike, 1 nothing in common.
    """

    sizes: Tensor
    labels: Tensor
    groups: Tensor
    label_names: tuple[str, ...]
    group_names: tuple[str, ...]
    apart: Tensor
    rows: int   # there are in all: fewer than the sum of the sizes, where clients share them
    client_names: tuple[str, ...] = ()   # where the data name the clients
    note: str = ""   # what the partition cannot do with these data
    comparable: bool = True   # whether there are classes, groups or scalar targets to measure heterogeneity by
    by_columns: bool = False   # whether all clients hold the same samples; `client_names` then list their columns
    columns: tuple[tuple[int | str, ...], ...] = ()

    @classmethod
    def of(cls, e: Experiment) -> Preview:
        """Deals out the rows as the run will. Raises BadInput as the run would."""
        return _dealt(split_task(e), e.partition, e.seed, e.net.public_rows)

    @classmethod
    def federation(cls, e: Experiment) -> Federation:
        """The federation that a run of `e` will record. Client IDs out of range are ignored."""
        p = cls.of(e)
        step = described(len(p.sizes)).step
        with one_thread():
            return with_settings(with_data(len(p.sizes), p.labels[::step], p.groups[::step], p.label_names,
                                           p.group_names, p.client_names, p.columns), e)

    def words(self) -> str:
        """Who holds what, and what the partition cannot do."""
        N, least, most = len(self.sizes), int(self.sizes.min()), int(self.sizes.max())
        if self.by_columns:
            return f"Each client holds some columns of the same {most:,} samples. Only the server has the labels."
        each = f"{least:,} to {most:,} each" if least < most else f"{most:,} each"
        hold = "hold" if self.rows == int(self.sizes.sum()) else "share"
        holds = f"1 client holds {most:,} samples" if N == 1 else f"{N:,} clients {hold} {self.rows:,} samples, {each}"
        return f"{holds}. {self.note}".strip()


@lru_cache(maxsize=8)   # a change of anything else must not deal the rows out again
def _dealt(task, partition, seed: int, public_rows: int) -> Preview:
    data = rows_of(task)
    key, custom = seeds.keys(seed, "partition", 0, 0), runs_user_code(partition)
    with one_thread():   # beside a busy browser a second thread makes it 60 to 300 ms instead of 10
        with seeded(seed_of(key), shared=True) if custom else nullcontext():
            (clients, K), owner = counted(partition, data), owners_of(partition, data, key)
            if custom or any(getattr(part, "relabels", False) for part in (partition, *parts_in(partition))):
                data = partition.seen(data, owner, key)
        labels, G = data.labels if data.kind == "classification" else (), len(data.groups)
        targets, L = (data.y, len(labels)) if labels else _target_bins(data.y, data.kind)
        assigned = owner >= 0
        training = data.training_rows
        assigned[training[torch.cat(set_aside(public_rows, 0, len(training), seed))]] = False
        cell = owner * (G + 1) + data.group + 1   # samples without a group come first
        held = (cell * L + targets)[assigned].bincount(minlength=K * (G + 1) * L).view(K, G + 1, L)
        of = torch.arange(clients) % K   # each client's holding
        copies, mix = torch.bincount(of, minlength=K)[:, None], held.flatten(1).double()
        found = Preview(held.sum((1, 2))[of], held.sum(1)[of, :len(labels)], held.sum(2)[of, 1:], labels, data.groups,
                        apart(mix, copies)[of], int(held.sum()),
                        client_names(partition, data), _idle(partition, rows_of(task)), L * G > 1)
    if not partition.splits_columns:
        return found
    names = (f"({shorten(', '.join(map(str, some)), 120)})" for some in partition.column_names(data))
    return replace(found, labels=found.labels[:, :0], label_names=(), comparable=False, by_columns=True,
                   client_names=tuple(names), columns=partition.column_names(data))


def _target_bins(y: Tensor, kind: str) -> tuple[Tensor, int]:
    """What replaces the class in the heterogeneity: the quintile of a scalar target, or else a single bin."""
    if kind != "regression" or y.numel() != len(y):
        return torch.zeros(len(y), dtype=torch.int64), 1
    return torch.bucketize(y.flatten(), y.flatten().sort().values[torch.arange(1, 5) * len(y) // 5]), 5


def _idle(partition, data) -> str:
    """That the skew of "by group" does nothing where all rows are of one group."""
    if not isinstance(getattr(partition, "of", partition), ByGroup) or len(data.groups) > 1:
        return ""
    return ("This dataset has no sensitive groups, so the partition by group is IID and its skew has no effect. Choose "
            "Dirichlet for non-IID clients.")


def apart(mix: Tensor, copies: Tensor | int = 1) -> Tensor:
    """Jensen-Shannon divergence in bits of each row of mix [N, K] (counts) and the sum of the other rows [N].

    0: the same mix; 1: nothing in common. NaN where a client has no rows, or no others. copies [N, 1]: as many clients
    with this row.
    """
    mine, others = (m / m.sum(1, keepdim=True) for m in (mix, (mix * copies).sum(0) - mix))
    middle = (mine + others) / 2
    entropy = [torch.special.entr(p).sum(1) for p in (middle, mine, others)]
    return ((entropy[0] - (entropy[1] + entropy[2]) / 2) / math.log(2)).clamp(0, 1)


@advising(ON_SCREEN)
def preview_of(e: Experiment) -> tuple[Preview | None, str]:
    """The preview and "", or None and why the data cannot be partitioned."""
    try:
        return Preview.of(e), ""
    except Exception as error:   # noqa: BLE001   a user's partition may raise anything
        return None, str(error) if isinstance(error, ValueError) else f"{type(error).__name__}: {error}"


def shown_controls(e: Experiment) -> dict[str, Control]:
    """The controls, with what only the data tell: the number of clients, and the least skew for their groups."""
    if (preview := preview_of(e)[0]) is None:
        return controls(e, None)
    skew = parameter_control(e.partition, groups=len(preview.group_names))
    return controls(e, len(preview.sizes) or None) | {"parameter": skew}
