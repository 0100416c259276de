"""Computes the features of a task under `fl.Pretrained` once, and puts them in the place of its inputs."""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Hashable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache, partial
from typing import TYPE_CHECKING, Any
from weakref import WeakValueDictionary

import numpy as np
import torch
from torch import Tensor

from ...core.activity import is_watched, track
from ...core.data.client_data import Data
from ...core.data.model_io import Inputs, map_tensors
from ...core.errors import BadInput
from ...core.random.rng import seeded
from ...core.text import size
from ...core.threads import all_threads, full_precision
from ...core.user_code.module_copy import move
from ...core.watched import watched
from ...readers.features import backbone_files, cache
from ...readers.features.raw_inputs import RawInputs, input_sets
from ...readers.features.saved_backbone import with_norm
from ..build_world import data_version, forget_worlds, rows_of, split_task
from ..model.model_probe import explained

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment
    from ...parts.net.pretrained import Pretrained
    from ...parts.task.base import Task

_BLOCKS: WeakValueDictionary[str, Tensor] = WeakValueDictionary()
_RECENT: deque[dict[str, Tensor]] = deque(maxlen=4)  # keeps the blocks of the last tasks in memory
PLACEHOLDER_WIDTH = 384  # that of the default backbones


@dataclass(frozen=True)
class Features:
    """Those of a task under a backbone. `version` tells apart the data of equal tasks."""

    backbone: Pretrained
    task: Task
    version: Hashable
    are_zeros: bool = False  # placeholders, which serve for checks

    @classmethod
    def of(cls, e: Experiment) -> Features:
        assert e.net.cached_backbone is not None
        task = split_task(e)
        return cls(e.net.cached_backbone, task, data_version(task))

    @property
    def missing(self) -> int:
        """The number of samples that have yet to pass through the backbone."""
        disk = self._disk()
        return sum(disk.count_missing(self._digests(rows)) for rows in self._unknown_blocks().values())

    def blocks(self, device: torch.device) -> dict[str, Tensor]:
        """All features, from memory, from the cache, or else from the backbone on a device."""
        raw = _inputs(self)
        if not self.backbone.digest:
            _download(self.backbone.path, raw)
        layout, disk = self._layout(), self._disk()
        found = {name: block for name in layout if (block := _BLOCKS.get(name)) is not None}
        missing = [rows for rows in self._unknown_blocks().values() if disk.count_missing(self._digests(rows))]
        if all(kept.keys() != layout.keys() for kept in [*_RECENT]):
            _RECENT.append(found)  # already now, so that a stopped pass is not lost
        forward = _Pass(self.backbone, raw, device, sum(len(raw.batches(rows)) for rows in missing))
        is_written = self.task.caches_features
        try:
            for name, rows in layout.items():
                if name not in found:
                    found[name] = disk.features(self._digests(rows), partial(forward.part_of_block, rows), is_written)
                    _BLOCKS[name] = found[name]
                elif is_written and not cache.path_of(name).is_file() and disk.count_missing(self._digests(rows)):
                    disk.features(self._digests(rows), found[name].__getitem__, is_written)
        finally:
            forward.close()
        return found

    def in_place_of_inputs(self, loaded: Data, seen: Data) -> tuple[Data, Data]:
        """The task's data, and those that the partition gives to the clients, with the features as their inputs."""
        if seen.x is not loaded.x or seen.test_x is not loaded.test_x:  # a user's partition, which did not declare it
            raise BadInput("partition changes the inputs, but their features are computed once; train a whole model")
        sizes = [*map(len, input_sets(loaded))]
        values = torch.zeros(sum(sizes), PLACEHOLDER_WIDTH) if self.are_zeros else self._values(loaded)
        x, test_x, *rest = values.split(sizes)
        fields: dict[str, Any] = {"x": x, "test_x": test_x, "window": None, "integer_inputs": False}
        fields |= dict.fromkeys(("features", "columns", "feature_scales"), ())
        unlabelled = loaded.unlabelled and replace(loaded.unlabelled, x=rest[0])
        return replace(loaded, **fields, unlabelled=unlabelled), replace(seen, **fields)

    def _values(self, data: Data) -> Tensor:
        blocks = self.blocks(torch.device("cpu"))
        count = sum(map(len, input_sets(data)))
        values = torch.empty(count, next(iter(blocks.values())).shape[1])
        for name, rows in self._layout().items():
            values[torch.from_numpy(rows)] = with_norm(blocks[name], self.backbone.norm_for(data.kind))
        return values

    def _layout(self) -> dict[str, np.ndarray]:
        return _layout(self, self.backbone.digest)

    def _unknown_blocks(self) -> dict[str, np.ndarray]:
        """Those that are neither in memory nor on disk as a whole."""
        layout = self._layout().items()
        return {name: rows for name, rows in layout if name not in _BLOCKS and not cache.path_of(name).is_file()}

    def _digests(self, rows: np.ndarray) -> list[bytes]:
        digests = _inputs(self).digests
        return [digests[i] for i in rows]

    def _disk(self) -> cache.SampleCache:
        return cache.SampleCache(f"{self.backbone.digest} {_inputs(self).kind}")


def ready_features(e: Experiment, device: torch.device, compute: bool) -> Features:
    """The features of an experiment with a backbone; zeros if some are missing and it may not `compute` them."""
    features = Features.of(e)
    if not compute and features.missing:
        return replace(features, are_zeros=True)
    features.blocks(device)
    return features


def lacks_features(e: Experiment) -> bool:
    """Whether building its world would run a backbone, or fail to. Only a run should do that."""
    try:
        return e.net.cached_backbone is not None and Features.of(e).missing > 0
    except BadInput:
        return True


@lru_cache(maxsize=2)
def _inputs(features: Features) -> RawInputs:
    return features.backbone.inputs(features.task, rows_of(features.task))


@lru_cache(maxsize=4)
def _layout(features: Features, backbone_digest: str) -> dict[str, np.ndarray]:
    raw = _inputs(features)
    return cache.blocks_of(f"{backbone_digest} {raw.kind}", raw.digests, is_text=raw.kind in ("texts", "tokens"))


def _download(path: str, raw: RawInputs) -> None:
    if (count := backbone_files.download_bytes(path)) and not is_watched():  # the lab has stated it already
        print(f"Downloading {path} ({size(count)}) from Hugging Face", file=sys.stderr)
    backbone_files.complete_folder(path, raw.kind == "images")


class _Pass:
    """One pass over some samples, with its progress. The backbone is loaded for the first batch."""

    def __init__(self, net: Pretrained, raw: RawInputs, device: torch.device, batches: int) -> None:
        self._net, self._raw, self._device = net, raw, device
        self._progress: Any = self._steps(batches)

    @staticmethod
    def _steps(count: int) -> Iterator[int]:
        steps = range(count)
        yield from track(steps, "computing features") if is_watched() else watched(steps, "Computing features", count)

    @cached_property
    def _backbone(self) -> Any:
        # A missing pooler is drawn at random, but not from the user's generator.
        with seeded(0, shared=self._net.module is not None):
            backbone = self._net.loaded(self._raw.kind == "images")
        move(backbone.module, self._device, torch.float32)
        twice = [self._prepared(backbone, np.arange(1)) for _ in range(2)]
        first, second = features_of(backbone, twice, self._device)
        if not torch.allclose(first, second, rtol=1e-3, atol=1e-5):
            raise BadInput("net: the backbone is random even in eval mode; pass training=self.training to its dropout")
        return backbone

    def part_of_block(self, rows: np.ndarray, positions: np.ndarray) -> Tensor:
        return self.block(rows[positions])

    def block(self, rows: np.ndarray) -> Tensor:
        batches = self._raw.batches(rows)
        features = features_of(self._backbone, (self._read(rows[batch]) for batch in batches), self._device)
        return features[torch.from_numpy(np.concatenate(batches).argsort())]

    def _read(self, rows: np.ndarray) -> Any:
        next(self._progress, None)
        return self._prepared(self._backbone, rows)

    def _prepared(self, backbone: Any, rows: np.ndarray) -> Any:
        samples = self._raw.read(rows)
        return backbone.prepared(samples) if self._raw.kind in ("images", "texts") else samples

    def close(self) -> None:
        self._progress.close()


def features_of(backbone: Any, batches: Iterable[Any], device: torch.device) -> Tensor:
    """A loaded backbone's features [n, D] for prepared batches, on the CPU. Raises BadInput unless they are finite."""
    found = []
    with torch.no_grad(), all_threads(), full_precision(device):
        for batch in batches:
            inputs = map_tensors(lambda t: t.to(device), batch.value if isinstance(batch, Inputs) else batch)
            with explained("net: the backbone fails on a batch", "check that it takes these samples"):
                found.append(backbone(inputs).float().cpu().clone())  # a view would keep all tokens in memory
    if len({each.shape[1] for each in found}) > 1 or not all(each.isfinite().all() for each in found):
        raise BadInput("net: the backbone must return the same number of finite features for every sample")
    return torch.cat(found)


def blocks_for(experiments: Iterable[Experiment], device: torch.device) -> dict[str, Tensor]:
    """The features that worker processes need, since they have no original images."""
    every = {Features.of(e) for e in experiments if e.net.cached_backbone}
    return {name: block for features in every for name, block in features.blocks(device).items()}


def hold(blocks: dict[str, Tensor]) -> None:
    """Let this process find the blocks that another has sent, for as long as the caller keeps them."""
    _BLOCKS.update(blocks)


def clear_features() -> int:
    """Delete the cached features of `fl.Pretrained`, on disk and in this process. Runs and downloaded models stay.

    Returns:
        The number of bytes freed on disk.

    Example:
        >>> fl.clear_features()  # doctest: +SKIP
    """
    _RECENT.clear()
    _BLOCKS.clear()
    _inputs.cache_clear()
    _layout.cache_clear()
    forget_worlds()
    return cache.delete_all()
