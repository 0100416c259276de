"""Emulators of a deep net: which of its blocks stand for the others, and the net that is made of them."""

import math
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from copy import deepcopy
from typing import Any, Self

import torch
from torch import Tensor, nn

from ...core.data.model_io import call
from ...core.float64 import double
from ...core.layout import shallow_copy
from ...parts.net.special_modules import Proxy


def blocks_of(net: nn.Module) -> nn.ModuleList:
    """The blocks of a transformer: its list of modules with most weights. Empty where a net has no such list."""
    lists = (module for module in net.modules() if isinstance(module, nn.ModuleList))
    return max(lists, key=lambda blocks: sum(p.numel() for p in blocks.parameters()), default=nn.ModuleList())


def hidden_states(net: nn.Module, x: Tensor) -> list[Tensor]:
    """What each block is given [B, ..., W] while the net reads rows x [B, ...], in the order of their calls."""
    states: list[Tensor] = []
    with ExitStack() as hooks:
        for block in set(blocks_of(net)):
            hooks.enter_context(block.register_forward_pre_hook(
                lambda _, args, named: states.append((*args, *named.values())[0]), with_kwargs=True))
        net(x)
    return states


def linear_cka(states: Sequence[Tensor]) -> Tensor:
    """How alike L hidden states [..., W] of the same rows are [L, L]: 1 where they differ by a turn and a scale.

    |X'Y|^2 / (|X'X| |Y'Y|) of centred columns (Kornblith et al., 2019); every place of a row is a sample.
    """
    centred = [h - h.mean(0) for h in (state.flatten(0, -2) for state in states)]
    products = torch.tensor([[float(double(a.T @ b).square().sum()) for b in centred] for a in centred],
                            dtype=torch.float64)
    size = products.diagonal().sqrt()
    return (products / size / size[:, None]).nan_to_num()


def uniform(blocks: int, kept: int) -> list[int]:
    """For each block the one that stands for it: the nearest of `kept` at even distances, from first to last.

    >>> uniform(7, 3)
    [0, 0, 3, 3, 3, 6, 6]
    """
    chosen = [round(i * (blocks - 1) / max(kept - 1, 1)) for i in range(kept)]
    return [min((abs(c - block), c) for c in chosen)[1] for block in range(blocks)]


def clustered(alike: Tensor, kept: int) -> list[int]:
    """The same by how alike their outputs are [L, L]: neighbours are joined, the most alike first, until `kept`
    clusters are left. The centre of a cluster stands for it, of two centres the earlier."""
    cuts = (alike.diagonal(1).argsort(stable=True)[:kept - 1] + 1).sort().values
    return [int(cluster[(len(cluster) - 1) // 2]) for cluster in torch.arange(len(alike)).tensor_split(cuts)
            for _ in cluster]


def evenly_inside(kept: list[int], count: int) -> list[int]:
    """`count` of the kept blocks, evenly spaced between the two ends that surround them.

    >>> evenly_inside([1, 2, 3, 5, 9, 12, 15, 18, 20, 22], 2)   # as CRaSh's authors chose for OPT-1.3B
    [5, 18]
    """
    return [kept[math.ceil(i * (len(kept) + 1) / (count + 1)) - 1] for i in range(1, count + 1)]


class Emulated(Proxy):
    """A net as clients have it, with other blocks between its `ends`; `plugged_in()` is the net of its owner."""

    def __init__(self, net: nn.Module, ends: int):
        super().__init__()
        self.net, self.ends = net, ends
        self.withheld = nn.ModuleList(list(blocks_of(net))[ends:-ends])
        self.order = list(range(len(self.withheld)))   # which of them the emulator runs
        self.inner: dict[int, int] = {}                # those that clients tune, and their positions in `order`
        self.alike: list[list[float]] = []             # their outputs, by linear CKA

    def forward(self, x: Tensor) -> Tensor:
        return call(self.net, x)

    def train(self, mode: bool = True) -> Self:
        super().train(mode)
        self.withheld.train(self.net.training)   # a net that keeps its dropout off no longer reaches them
        return self

    def emulate(self, order: list[int], inner: Sequence[int] = ()) -> nn.ModuleList:
        """Run copies of these withheld blocks between the ends, and return those that stay frozen.

        The repeats of a block share one copy. A block in `inner` gets another at its own depth, which is to be tuned.
        """
        self.order, middle = order, deepcopy(nn.ModuleList(self.withheld[i] for i in order))
        self.inner = {i: i if len(order) == len(self.withheld) else order.index(i) for i in inner}
        for position in self.inner.values():
            middle[position] = deepcopy(middle[position])
        self._put(middle)
        return nn.ModuleList(block for position, block in enumerate(middle) if position not in self.inner.values())

    def inner_blocks(self) -> dict[int, nn.Module]:
        """The tuned middle blocks, by the index of the withheld block that each replaces."""
        return {i: blocks_of(self.net)[self.ends + position] for i, position in self.inner.items()}

    def _put(self, middle: nn.ModuleList) -> None:
        blocks = blocks_of(self.net)
        last = list(blocks)[-self.ends:]
        del blocks[self.ends:]
        blocks.extend([*middle, *last])

    def with_weights(self, weights: dict[str, Tensor]) -> "Emulated":
        """A copy that has these named weights, and shares all others: a large net is not in memory twice."""
        shared: dict[int, Any] = {id(p): nn.Parameter(weights[name]) if name in weights else p
                                  for name, p in self.named_parameters()}
        return deepcopy(self, shared)

    def plugged_in(self) -> nn.Module:
        """The owner's whole net with the tuned blocks. It shares its weights with this one."""
        copy: Any = shallow_copy(self)
        for i, block in copy.inner_blocks().items():
            copy.withheld[i] = block
        copy._put(copy.withheld)
        return copy.net

    def unsent(self) -> Iterator[nn.Parameter]:
        return self.withheld.parameters()
