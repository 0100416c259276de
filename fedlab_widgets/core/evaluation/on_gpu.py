"""Evaluation on a GPU: many blocks in one forward pass, and one wait for the results.

Samples are still loaded and augmented block by block, and a loss that depends on its batch is still computed block by
block, so the size of a pass changes only rounding.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import accumulate, chain
from operator import itemgetter
from typing import Any, NamedTuple

import torch
from torch import Tensor
from torch.utils._pytree import tree_leaves, tree_map, tree_map_only

from ..activity import track
from ..data.client_data import load_batch
from ..data.device_copies import download, upload, wait_for
from ..data.lazy_inputs import LazyInputs
from ..data.model_io import Inputs, map_tensors, tensors_in
from ..data.read_ahead import read_ahead
from ..data.scores import Scores, joined
from ..machine import free, short_of_memory
from ..threads import full_precision
from ..user_code.fingerprint import is_user_code
from ..world import World, seed_of
from .blocks import Batch, Block, Evaluator, run_lengths

MEMORY, MOST_SAMPLES = 2**31, 8192   # of one pass
# Estimated bytes of activations per input value, per token, per token of a language model, and per output value.
PER_VALUE, PER_TOKEN, PER_PREDICTED_TOKEN, PER_OUTPUT = 2**8, 2**15, 2**20, 2**4
LARGE_OUTPUT = 64   # values per sample above which metrics are accumulated on the device
UNREAD = 2**28      # bytes of results after which the host reads them
TOLERANCE = 1e-4


class PassSize:
    """The samples per forward pass. It depends only on their shape, so a resumed run repeats it, unless memory is
    short."""

    def __init__(self, world: World):
        self.world, self.most = world, MOST_SAMPLES
        self.memory = min(MEMORY, 2 ** max(free(world.device).bit_length() - 2, 0))
        self.per_integer = PER_TOKEN if world.reads_tokens else PER_VALUE
        if world.data.kind == "language":
            self.per_integer = PER_PREDICTED_TOKEN

    def of(self, x: Any, y: Tensor) -> int:
        """For samples like those of the batch x, y."""
        data = self.world.data
        costs = [t.shape[1:].numel() * (PER_VALUE if t.is_floating_point() else self.per_integer)
                 for t in tensors_in(x)]
        outputs = max(y.shape[1:].numel() * (data.outputs if data.kind == "segmentation" else 1), data.outputs)
        return max(1, min(self.most, self.memory // max(*costs, PER_OUTPUT * outputs, 1)))

    def map[T](self, work: Callable[[slice], T], ends: Sequence[int], size: int, divide: bool = False) -> Iterator[T]:
        """Cover blocks that end at `ends` with passes of up to `size` samples. A pass that fails is halved, but a block
        is divided only with `divide` or if memory ran out."""
        start = 0
        while start < ends[-1]:
            ahead = [end for end in ends if end > start]
            stop = max(end for end in ahead if end <= start + size or end == ahead[0])
            stop = min(stop, start + size) if divide else stop
            try:
                result = work(slice(start, stop))
            except Exception as error:
                divide = stop <= ahead[0]
                if divide and not (short_of_memory(error) and stop > start + 1):
                    raise
                self.most = size = (stop - start) // 2
                continue
            yield result
            start = stop


class _Loaded(NamedTuple):
    """A block with its inputs and targets on the host; they are None if all samples are on the device."""

    block: Block
    x: Any
    y: Any


class GpuEvaluation:
    """`map(evaluator, blocks)` for a GPU. Large outputs are reduced there by `summarise`, if it is given."""

    def __init__(self, evaluator: Evaluator, summarise: Scores | None):
        self.evaluator, self.world, self.summarise = evaluator, evaluator.world, summarise
        self.size, task = PassSize(self.world), self.world.task
        self.per_sample = not (task.needs_whole_batch or any(
            is_user_code(method.__module__) for method in (task.summed_loss, task.batch_loss)))
        self.merges: bool | None = False if task.batching.fixed_size else None   # None until it has been tried

    def __call__(self, blocks: list[Block]) -> Iterator[list[Batch]]:
        unread, size = [], 0
        for result in (result for alike in self._grouped(blocks) for result in self._passes(alike)):
            unread.append(result)
            size += sum(tensor.nbytes for tensor in tensors_in(result))
            if size > UNREAD:
                yield from self._read(unread)
                unread, size = [], 0
        yield from self._read(unread)

    def _grouped(self, blocks: list[Block]) -> Iterator[list[_Loaded]]:
        """Consecutive blocks that can go through one model together."""
        world, (x, y) = self.world, self.evaluator.samples
        batches: Any = [(None, None)] * len(blocks)
        if isinstance(x, LazyInputs):
            numbers = torch.tensor([int(block.number[0]) for block in blocks], dtype=torch.int64)
            keys = world.keys("evaluation", self.evaluator.round, numbers).tolist()
            batches = read_ahead(x, [block.rows for block in blocks], [*map(seed_of, keys)], world.foreground)
        alike, kind, count, most = list[_Loaded](), None, 0, 0
        for block, batch in track(zip(blocks, batches, strict=True), "evaluating", len(blocks)):
            loaded = _Loaded(block, *batch)
            its = None if self.merges is False else self._kind(loaded)
            fits = self.size.of(*(x, y) if loaded.y is None else batch)
            if alike and (its is None or its != kind or count + len(block.rows) > min(most, fits)):
                yield alike
                alike = []
            count, most = (count + len(block.rows), min(most, fits)) if alike else (len(block.rows), fits)
            alike.append(loaded)
            kind = its
        if alike:
            yield alike

    def _kind(self, loaded: _Loaded) -> Any:
        """Equal for blocks that can be concatenated; None if the inputs have no batch axis, as those of graphs."""
        block, x, y = loaded
        leaves = [] if y is None else tree_leaves((x.value if isinstance(x, Inputs) else x, y))
        if not all(isinstance(leaf, Tensor) and leaf.shape[:1] == block.rows.shape for leaf in leaves):
            return None
        pads = bool(leaves) and self.evaluator.samples[0].source.ignores_padding
        return self.evaluator.model_index(block), [(leaf.dtype, pads or leaf.shape[1:]) for leaf in leaves]

    def _passes(self, alike: list[_Loaded]) -> Iterator[tuple]:
        blocks, xs, ys = zip(*alike, strict=True)
        ends, loaded = [*accumulate(len(block.rows) for block in blocks)], alike[0]
        if len(alike) > 1:
            loaded = loaded._replace(block=Block(*map(torch.cat, zip(*blocks, strict=True))))
        if len(alike) > 1 and loaded.y is not None:
            x = tree_map(lambda *each: joined(each, 0), *(x.value if isinstance(x, Inputs) else x for x in xs))
            loaded = loaded._replace(x=Inputs(x) if isinstance(loaded.x, Inputs) else x,
                                     y=joined(ys, self.world.data.ignore_index))
        if len(alike) > 1 and self.merges is None:
            self.merges = self._independent(loaded, *ends[:2])
        if len(alike) > 1 and not self.merges:
            return chain.from_iterable(self._passes([alone]) for alone in alike)
        if self._kind(loaded) is None:
            return iter([self._started(loaded, None)])
        return self.size.map(partial(self._started, loaded), ends, ends[-1])

    def _independent(self, loaded: _Loaded, first: int, second: int) -> bool:
        """Whether the second block gets the same results alone as behind the first. It does not if the model draws
        random numbers, uses batch statistics in eval mode, or returns a term of the loss for the whole batch."""
        with suppress(Exception), full_precision(self.world.device):
            alone, together = (self._forward(loaded, slice(start, second))[1:3] for start in (first, 0))
            return bool(torch.stack([(a - b[-len(a):]).norm() <= TOLERANCE * a.norm()
                                     for a, b in zip(alone, together, strict=True)]).all())
        return False

    @torch.no_grad()
    def _forward(self, loaded: _Loaded, rows: slice | None) -> tuple[Block, Tensor, Tensor, Tensor]:
        """The block of these rows, its predictions, the loss of each sample or else of each part, and its targets."""
        evaluator, task, data = self.evaluator, self.world.task, self.world.data
        block, x, y = loaded if rows is None else map_tensors(lambda tensor: tensor[rows], loaded)
        if y is None:
            x, y = load_batch(*evaluator.samples, upload(block.rows, self.world.device))
        else:
            x, y = evaluator.samples[0].uploaded(x, y)
        model, lengths = evaluator.model(block), run_lengths(block.part)
        with evaluator.seeded(block):
            raw = evaluator.forward(model, x, len(y))
            outputs = task.prediction(raw, data)
            if self.per_sample and (losses := task.loss(outputs, y)).shape == (len(y),):
                return block, outputs, losses, y
            raw = raw if evaluator.separate else outputs
            parts = [(raw, y)] if len(lengths) == 1 else (
                tree_map_only(Tensor, itemgetter(slice(end - n, end)), (raw, y))
                for n, end in zip(lengths, accumulate(lengths), strict=True))
            losses = torch.stack([task.summed_loss(out, targets, data).reshape(()) for out, targets in parts])
            return block, outputs, losses, y

    def _started(self, loaded: _Loaded, rows: slice | None) -> tuple:
        """The results of a pass, on their way to the host."""
        block, outputs, losses, y = self._forward(loaded, rows)
        if self.summarise is None or outputs.shape[1:].numel() <= LARGE_OUTPUT:
            return block, *download((losses, outputs, y, None))
        parts = (t.split(run_lengths(block.part)) for t in (outputs, y))
        return block, *download((losses, None, None, [*map(self.summarise.summary, *parts)]))

    def _read(self, results: list[tuple]) -> Iterator[list[Batch]]:
        if results:
            wait_for(self.world.device)
        for block, losses, outputs, y, summaries in results:
            lengths = run_lengths(block.part)
            absent: Any = [None] * len(lengths)
            owners, outputs, y, groups = (absent if t is None else t.split(lengths)
                                          for t in (block.owner, outputs, y, block.group))
            sums = [float(part.sum()) for part in losses.double().split(1 if len(losses) == len(lengths) else lengths)]
            yield [*map(Batch, (int(owner[0]) for owner in owners), outputs, y, groups, sums, summaries or absent)]
