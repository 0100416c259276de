"""All rows once, sorted by who holds them: a client is a range of rows, never a copy."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

import torch
from torch import Tensor

from .. import large_tensors
from ..errors import BadInput
from ..random import seeds
from .activation import Activation
from .lazy_inputs import LazyInputs
from .persons import NO_IDS, Persons, range_positions
from .stratify import stratified
from .targets import IGNORE, KINDS, infer_kind

UPLOAD = 2**24   # values copied to a GPU at a time, so that main memory never holds a second copy of all samples


@dataclass(frozen=True)
class Unlabelled:
    """The user's samples without a label. They take no part in any split, and are never evaluated."""

    x: Any           # [m, ...], a tensor or `LazyInputs`
    group: Tensor    # int64 [m], as are the others; -1 if no labelled sample has the group
    client: Tensor   # likewise
    index: Tensor    # position in the user's dataset
    anchor: Tensor   # the labelled sample that must be a training sample too, because of its ID or time; or -1

    def beside(self, train: Tensor) -> Unlabelled:
        """Those that may be trained on with the labelled samples of the mask `train`, which the anchors then number."""
        rows = ((self.anchor < 0) | train[self.anchor]).nonzero()[:, 0]
        anchor = torch.where(self.anchor < 0, -1, train.cumsum(0)[self.anchor] - 1)
        return Unlabelled(self.x[rows], self.group[rows], self.client[rows], self.index[rows], anchor[rows])


@dataclass(frozen=True, repr=False)
class Data:
    """What a task loads: training rows, the official test rows, and what may be known of each row.

    x [rows, ...] float, y [rows] int64, group [rows] int64 (the sensitive attribute), client [rows] int64 or None (who
    held the row, where the data say so); the same for the test rows. client_names: what the data call these clients.
    A training row without a group has -1. It trains, but no mitigation counts it, and it is never evaluated.
    Unless `kind` is "classification", y may be float and have more axes. x may be `LazyInputs`, which loads targets
    too: y then holds zeros if they are large.
    """

    x: Tensor
    y: Tensor
    group: Tensor
    test_x: Tensor
    test_y: Tensor
    test_group: Tensor
    labels: tuple[str, ...]
    groups: tuple[str, ...]
    features: tuple[str, ...] = ()
    client: Tensor | None = None
    favourable: int | None = None  # the label that is good to get; None where no label is
    client_names: tuple[str, ...] = ()
    window: float | None = None    # of rows that are points in the plane: what to draw of it, from -window to window
    kind: str = ""                 # one of targets.KINDS; inferred from y if empty
    validation: float = 0.2        # share of each client's samples that is held out
    integer_inputs: bool = False   # x was given as integers and is stored as floats
    width: int | None = None       # outputs that a model needs, if y and the labels do not tell
    index: Tensor | None = None    # position of each training sample in the user's dataset, if not 0, 1, 2, ...
    source_size: int | None = None   # length of that dataset
    target_mean: tuple[float, ...] = ()   # y * target_std + target_mean is in the user's units; empty if y is
    target_std: tuple[float, ...] = ()
    probabilities: bool = False    # the model returns probabilities instead of logits
    activation: Activation = ""    # what a trial batch showed the model's predictions to be
    ignore_index: int = IGNORE     # target of pixels or tokens that do not count
    class_axis: int | None = None  # of per-pixel or per-token outputs: 1 or -1; by their shape if None
    columns: tuple[dict, ...] = ()   # how the features were made from a table's columns, if they were
    feature_scales: tuple[tuple[str, float, float], ...] = ()   # without `columns`: (feature, mean, std) it had before
    origin: Tensor | None = None   # int64 [N]: equal for training samples that are one sample; None if all are distinct
    client_columns: tuple[tuple[int, ...], ...] = ()   # in vertical FL: each client's positions on the last axis of x
    times: Tensor | None = None    # int64 [N], from 0: each client's latest samples are its validation samples
    ids: Tensor | None = None      # int64 [N], from 0: samples with the same ID are held out together
    whole_persons: bool = False    # whether simulated partitions give all samples of an ID to one client
    hashes: Tensor | None = None   # int64 [N], equal within an ID: each decides its sample's set and client alone
    positive: int | None = None    # the class that precision, recall and F1 score, if the user named one
    stratified: bool = False       # whether each client's validation samples keep the proportions of its classes
    unlabelled: Unlabelled | None = None
    is_validation: Tensor | None = None   # bool [N]: the user's own validation set, whose client and index may be -1
    test_client: Tensor | None = None     # like `client`, -1 for none; in a world, the clients are the partition's
    test_index: Tensor | None = None      # like `index`, if the test set was split off the user's dataset
    held_out: Tensor | None = None        # bool [N]: the samples that `validation` stands for, if no seed draws them
    test_ids: Tensor | None = None        # like `ids`, of the test samples that were split off the user's dataset

    def __post_init__(self) -> None:
        if self.kind not in ("", *KINDS):
            raise BadInput(f"kind = {self.kind!r} must be one of {', '.join(KINDS)}.")
        # `replace` passes the old kind along with new targets.
        if self.kind in ("", "classification") and isinstance(self.y, Tensor):
            object.__setattr__(self, "kind", infer_kind(self.y, len(self.labels)))

    def __repr__(self) -> str:
        return (f"<Data for {self.kind}: x {list(self.x.shape)}, y {list(self.y.shape)}, {len(self.test_y):,} test "
                f"samples, labels: {len(self.labels)}, groups: {len(self.groups)}>")

    @property
    def outputs(self) -> int:
        """The output width that `Net.build` is given."""
        per_value = self.kind in ("regression", "multilabel")
        return self.width or (self.y.shape[1:].numel() if per_value else len(self.labels))

    @property
    def training_rows(self) -> Tensor:
        """The positions of the samples that may be trained on."""
        return torch.arange(len(self.y)) if self.is_validation is None else (~self.is_validation).nonzero()[:, 0]

    def with_validation_set(self, count: int) -> Data:
        """The data whose last samples are the user's validation set. Their IDs and hashes may still be missing."""
        own = len(self.y) - count
        ids = None if self.ids is None else torch.nn.functional.pad(self.ids[:own], (0, count))
        # These samples never train, so any numbers will do.
        hashes = None if self.hashes is None else torch.cat([self.hashes[:own], torch.arange(count)])
        return replace(self, is_validation=torch.arange(len(self.y)) >= own, ids=ids, hashes=hashes, times=None)

    def with_grouped_test_set(self) -> Data:
        """The data without the test samples that lack a group."""
        if (keep := self.test_group >= 0).all():
            return self
        return replace(self, **{name: values[keep] for name, values in vars(self).items()
                                if name.startswith("test_") and values is not None})

    def to(self, device: torch.device, dtype: torch.dtype) -> Data:
        move = {k: v.to(device, dtype if v.dtype.is_floating_point else v.dtype)
                for k, v in vars(self).items() if isinstance(v, (Tensor, LazyInputs))}
        return Data(**{**vars(self), **move})


@dataclass(frozen=True)
class Shards:
    """Rows, and a range of them for each client: `rows[i]` from `offsets[i]` on, its first `train[i]` to learn from.

    The others (about a fifth, chosen by seed) are held out: client accuracies, gaps and the decomposition read them.
    Clients may share a range: a million of them cost 24 bytes each, whatever their rows weigh.
    """

    x: Tensor
    y: Tensor
    group: Tensor
    offsets: Tensor  # [N] int64, on the CPU, as are the next two
    rows: Tensor
    train: Tensor
    source: Tensor | None = None   # [rows] on the CPU: each row's position among the task's training samples
    true_y: Tensor | None = None   # [rows] on the CPU, if some labels in y are wrong. Only the simulation reads it
    unlabelled: Shards | None = None   # training samples whose labels are hidden, and which are not counted above
    never_labelled: Shards | None = None   # likewise those of `Data.unlabelled`, on the CPU and with placeholder labels
    # If several clients were pooled into this one, on the CPU: the first client that held each sample [rows], and the
    # value of `holder` that marks each client's samples [N]. It is the client's ID unless clients shared their samples.
    holder: Tensor | None = None
    holder_by_client: Tensor | None = None
    ids: Tensor | None = None   # [rows] on the CPU, as in `Data`
    site_persons: Persons | None = None   # at a real site, which knows only the number of the other sites' persons

    @classmethod
    def of(cls, data: Data, owner: Tensor, clients: int, seed: int, holdings: int | None = None,
           held_out: float | None = None, public: Tensor | None = None, device: torch.device | None = None,
           dtype: torch.dtype | None = None, classes: Tensor | None = None) -> Shards:
        """owner [rows] int64 names the holding of each row, of as many as there are clients or of fewer `holdings`, K:
        client i has that of i mod K. A holding keeps at least one row to learn from. Rows of the numbers `public` are
        nobody's, as are those with owner -1. `held_out` defaults to `data.validation`, and `device` and `dtype` to
        those of the data. `classes` are the labels to stratify by, if a partition has changed the task's."""
        held, held_out = owner >= 0, data.validation if held_out is None else held_out
        if public is not None:
            held[public] = False
        count = torch.bincount(owner[held], minlength=holdings or clients)
        which = torch.arange(clients) % len(count)
        train = count - (count * held_out).long()
        # One draw a row, sorted within its client: which rows are held out depends on the seed alone.
        draw = seeds.bits(seeds.keys(seed, "held out", 0, 0), len(owner)).reshape(-1)
        order = draw.argsort(stable=True)
        order = order[held[order]]
        keys = {name: getattr(data, name)[order] for name in ("times", "ids") if getattr(data, name) is not None}
        given = data.held_out if data.is_validation is None else data.is_validation
        if given is None and data.hashes is not None:
            given = own_uniforms(data.hashes, seeds.keys(seed, "held out", 2, 0), 1)[:, 0] < held_out
        if keys or given is not None:
            out = held_out_together(owner[order], held_out, seed, **keys) if given is None else given[order]
            train, order = owner[order[~out]].bincount(minlength=len(count)), torch.cat([order[~out], order[out]])
        elif data.stratified and data.kind == "classification":
            classes = (data.y if classes is None else classes).cpu()
            out = stratified(owner[order], classes[order], count - train, seeds.keys(seed, "held out", 1, 0))
            order = torch.cat([order[~out], order[out]])
        order = order[owner[order].argsort(stable=True)]
        offsets = count.cumsum(0) - count
        x, y, group = (selected(values, order, device, dtype) for values in (data.x, data.y, data.group))
        shards = cls(x, y, group, offsets[which], count[which], train[which], order.cpu(),
                     ids=None if data.ids is None else data.ids[order].cpu())
        has_group = data.group.cpu()[order] >= 0
        return shards if has_group.all() else shards.only(has_group | shards.owners()[1])

    @property
    def clients(self) -> int:
        return len(self.train)

    @cached_property   # looked up in every chunk, and O(N)
    def largest(self) -> int:
        return int(self.train.max())

    @cached_property
    def persons(self) -> Persons:
        """The training samples by ID."""
        if self.ids is None:
            raise BadInput("; ".join(NO_IDS))
        return self.site_persons or Persons.of(self.ids, self.offsets, self.train)

    def owners(self) -> tuple[Tensor, Tensor]:
        """For each sample [rows], on the CPU: the first client that holds it, and whether it is a training sample."""
        positions = torch.arange(len(self.y))
        owner = torch.searchsorted((self.offsets + self.rows).cummax(0).values, positions, right=True)
        return owner, positions < (self.offsets + self.train)[owner]

    def uniforms(self, seed: int, purpose: str, count: int) -> Tensor:
        """Draws [rows, count] by position in the dataset, so a method that sets samples aside meets the same ones."""
        assert self.source is not None
        return seeds.uniforms(seeds.keys(seed, purpose, 0, self.source), count, torch.float64)

    def samples(self, positions: Tensor) -> dict[str, Any]:
        """The fields that hold a value for each sample, at these positions."""
        names = ("x", "y", "group", "source", "true_y", "holder", "ids")
        return {name: selected(value, positions, None, None) for name in names
                if (value := getattr(self, name)) is not None}

    @property
    def before_pooling(self) -> Shards:
        """The clients that were pooled, or else these. Inputs are not copied: `x` has their positions in the pool."""
        return self if self.holder is None else self._separated

    @cached_property
    def _separated(self) -> Shards:
        assert self.holder is not None and self.holder_by_client is not None
        order, which = self.holder.argsort(stable=True), self.holder_by_client
        rows = self.holder.bincount(minlength=len(which))
        train = self.holder[:int(self.train)].bincount(minlength=len(which))
        offsets = rows.cumsum(0) - rows
        samples = replace(self, x=torch.arange(len(order)), holder=None).samples(order)
        return Shards(**samples, offsets=offsets[which], rows=rows[which], train=train[which],
                      unlabelled=self.unlabelled and self.unlabelled.before_pooling)

    def held_out_before_pooling(self, ids: Tensor) -> tuple[Tensor, Tensor]:
        """Like `held_out`, for the clients of `before_pooling`. The indices refer to these shards, on the host."""
        rows, place = self.before_pooling.held_out(ids)
        return rows.cpu() if self.holder is None else self.before_pooling.x[rows.cpu()], place

    def without_holders(self) -> Shards:
        """The same samples, without the record of who held them before pooling."""
        return replace(self, holder=None, holder_by_client=None,
                       unlabelled=self.unlabelled and self.unlabelled.without_holders(),
                       never_labelled=self.never_labelled and self.never_labelled.without_holders())

    def only(self, keep: Tensor) -> Shards:
        """The same clients with the samples of the mask keep [rows], which is on the CPU."""
        before, kept = torch.nn.functional.pad(keep.cumsum(0), (1, 0)), keep.nonzero()[:, 0]
        first = before[self.offsets]
        return replace(self, **self.samples(kept), offsets=first, rows=before[self.offsets + self.rows] - first,
                       train=before[self.offsets + self.train] - first)

    @property
    def true_labels(self) -> Tensor:
        """The targets [rows, ...] without label noise, on the CPU."""
        return self.y.cpu() if self.true_y is None else self.true_y

    def held_out(self, ids: Tensor) -> tuple[Tensor, Tensor]:
        """The held-out rows of clients ids [K]: their indices [R], where the rows are, and whose each is among the ids
        [R], on the host."""
        first = self.offsets[ids] + self.train[ids]
        count = self.rows[ids] - self.train[ids]
        place, within = range_positions(count)
        return (first[place] + within).to(self.y.device), place

    def batch(self, rows: Tensor) -> tuple[Any, Tensor]:
        """Inputs (a tensor or `Inputs`) and targets of the samples rows [B]."""
        return load_batch(self.x, self.y, rows)

    def gather(self, rows: Tensor) -> tuple[Tensor, Tensor]:
        """Inputs [A, B, ...] and targets [A, B, ...] of the samples rows [A, B]."""
        x, y = self.batch(rows.flatten())

        def stacked(values: Tensor) -> Tensor:
            return values.view(*rows.shape, *values.shape[1:])

        return stacked(x) if isinstance(x, Tensor) else x.map(stacked), stacked(y)


def code_counts(codes: Tensor, size: int) -> Tensor:
    """How often each of so many codes occurs [size]. The code -1 stands for none."""
    return torch.bincount(codes + 1, minlength=size + 1)[1:]


def own_uniforms(hashes: Tensor, key: Tensor, count: int) -> Tensor:
    """Draws [n, count] in [0, 1), which for each sample depend only on the key and on its own hash."""
    return seeds.uniforms(seeds.fold(key, hashes), count, torch.float64)


def held_out_together(owner: Tensor, share: float, seed: int, times: Tensor | None = None,
                      ids: Tensor | None = None) -> Tensor:
    """A mask [n] of about `share` of each owner's samples: those of its latest times, or of IDs drawn by the seed.

    No time of an owner is divided, and no ID even between owners. Each owner keeps something to train on.
    """
    rank: Any = times if ids is None else seeds.permutations(seeds.keys(seed, "IDs", 0, 0), int(ids.max()) + 1)[ids]
    _, block, sizes = (owner * (rank.max() + 1) + rank).unique(return_inverse=True, return_counts=True)
    counts = owner.bincount()
    after, size = counts.cumsum(0)[owner] - sizes.cumsum(0)[block], sizes[block]   # the owner's samples after the block
    wanted = (counts * share).long()[owner]
    out = ((after + size / 2 < wanted) | (after == 0) & (wanted > 0)) & (after + size < counts[owner])
    if ids is not None:
        out = (2 * ids.bincount(out.float()) > ids.bincount())[ids]
        out &= ~torch.isin(ids, ids[~torch.isin(owner, owner[~out])])
    return out


def selected(values: Any, rows: Tensor, device: torch.device | None, dtype: torch.dtype | None) -> Any:
    """The samples `rows` of a tensor or of lazy inputs, on `device`. `dtype` applies to floating-point values."""
    device, dtype = device or values.device, dtype if dtype and values.dtype.is_floating_point else values.dtype
    if isinstance(values, LazyInputs):
        return values[rows].to(device, dtype)
    rows = rows.to(values.device)
    if device.type == "cpu":
        out = large_tensors.empty((len(rows), *values.shape[1:]), values.dtype, values.device)
        return torch.index_select(values.detach(), 0, rows, out=out).to(device, dtype)
    out = torch.empty(len(rows), *values.shape[1:], dtype=dtype, device=device)
    step = max(1, UPLOAD // max(1, values.shape[1:].numel()))
    for start in range(0, len(rows), step):
        out[start:start + step].copy_(values.index_select(0, rows[start:start + step]).to(dtype))
    return out


def relabelled(x: Any, y: Tensor, labels: Tensor) -> tuple[Any, Tensor]:
    """Inputs and targets with other class labels [n], which are on the CPU. Lazy inputs load their own targets."""
    if isinstance(x, LazyInputs):
        x = x.transformed(lambda loaded, rows: labels[rows].to(loaded).view_as(loaded), targets=True)
    return x, labels.to(y)


def load_batch(x: Tensor | LazyInputs, y: Tensor, rows: Tensor) -> tuple[Any, Tensor]:
    """Copy the samples rows [B] out of tensors, or load them from a lazy dataset."""
    if isinstance(x, LazyInputs):
        return x[rows].load()
    rows = rows.to(y.device)
    return x.index_select(0, rows), y.index_select(0, rows)
