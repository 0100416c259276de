"""Divide a model's tensors into layers, and its layers into the fragments of Streaming DiLoCo."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import combinations

from ...core.layout import Coordinates, Layout

Tree = dict[str, "Tree"]   # a module's children and tensors by name; a tensor is empty


@lru_cache(maxsize=8)
def layer_names(names: tuple[str, ...], nested: bool = True) -> tuple[str, ...]:
    """The layer of each tensor: a numbered block with all that is in it, or a module outside the blocks.

    Args:
        names: The names of the trained tensors.
        nested: Look for blocks at any depth. Otherwise only the model's children and their numbered children count.

    Returns:
        One layer name per tensor.

    Example:
        >>> layer_names(("gpt.wte.weight", "gpt.h.0.attn.bias", "gpt.h.0.mlp.bias", "gpt.h.1.attn.bias", "scale"))
        ('gpt.wte', 'gpt.h.0', 'gpt.h.0', 'gpt.h.1', 'scale')
    """
    if not nested:
        return tuple(re.findall(r"[^.]+\.\d+(?=\.|$)|[^.]+", name)[0] for name in names)
    root: Tree = {}
    for name in names:
        node = root
        for step in name.split("."):
            node = node.setdefault(step, {})
    layers = set(_layers(root, "", _has_blocks(root), alone=True))

    def layer_of(name: str) -> str:
        return name if name in layers else layer_of(name.rpartition(".")[0])

    return tuple(map(layer_of, names))


def _layers(module: Tree, prefix: str, has_blocks: bool, alone: bool) -> Iterator[str]:
    """The layers among a module's children; `alone` says that the module holds all tensors of the model."""
    alone = alone and len(module) == 1
    for name, child in module.items():
        if not any(child.values()):   # a tensor, a module such as nn.Linear, or a list of tensors
            divide = bool(child) and all(map(str.isdigit, child))
        elif alone or not name.isdigit() and all(map(str.isdigit, child)):   # a wrapper, or a named list
            divide = True
        elif _numbered(name):   # a block, unless it contains the blocks, as a backbone in nn.Sequential does
            divide = _has_twins(child) and not any(name in pair for pair in _twins(module))
        else:
            divide = _has_blocks(child) or not has_blocks
        yield from _layers(child, f"{prefix}{name}.", has_blocks, alone) if divide else (prefix + name,)


def _numbered(name: str) -> bool:
    return name[-1:].isdigit()


def _blocks(module: Tree) -> list[str]:
    """The numbered children that have submodules."""
    return [name for name, child in module.items() if _numbered(name) and any(child.values())]


def _twins(module: Tree) -> Iterator[tuple[str, str]]:
    """Pairs of blocks with equally named submodules, as in a transformer."""
    return ((a, b) for a, b in combinations(_blocks(module), 2) if module[a].keys() == module[b].keys())


def _has_blocks(module: Tree) -> bool:
    return bool(_blocks(module)) or any(map(_has_blocks, module.values()))


def _has_twins(module: Tree) -> bool:
    return any(_twins(module)) or any(map(_has_twins, module.values()))


def fragment_tensors(layout: Layout, count: int, strided: bool, nested: bool = True) -> list[tuple[str, ...]]:
    """The tensors of each of `count` fragments: layer l belongs to fragment l mod count if strided, else fragments are
    runs of layers, of equal length to within one."""
    each = layer_names(layout.names, nested)
    order = list(dict.fromkeys(each))
    belongs = {layer: at % count if strided else at * count // len(order) for at, layer in enumerate(order)}
    return [tuple(n for n, layer in zip(layout.names, each, strict=True) if belongs[layer] == i) for i in range(count)]


def sent_columns(layout: Layout, sent: Coordinates, names: tuple[str, ...]) -> Coordinates:
    """Where some tensors lie in the row of what travels [D]."""
    ranges: list[tuple[int, int]] = []
    at = 0
    for name, shape, offset in zip(layout.names, layout.shapes, layout.offsets, strict=True):
        if any(a <= offset < b for a, b in sent.ranges):
            if name in names:
                begin = ranges.pop()[0] if ranges and ranges[-1][1] == at else at   # neighbours are one range
                ranges.append((begin, at + shape.numel()))
            at += shape.numel()
    return Coordinates(tuple(ranges), at)
