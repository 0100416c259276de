"""The head of a user's module, which is trained in full beside an adapter."""

from __future__ import annotations

from contextlib import suppress
from functools import partial

import torch
from torch import Tensor, nn

from ...core.data.client_data import Data, load_batch
from ...core.data.model_io import main_output, map_tensors
from ...core.errors import BadInput
from ...core.random.rng import seeded
from ...core.user_code.model_head import head_names
from ...core.user_code.module_copy import copy_module, move


def named_head(net: nn.Module, layers: tuple[str, ...]) -> list[nn.Parameter]:
    """The weights of these submodules. Raises BadInput for a name without any."""
    known = {name: layer for name, layer in net.named_modules() if name and list(layer.parameters())}
    for name in layers:
        if name not in known:
            examples = ", ".join(list(known)[-3:])
            raise BadInput(f"net.head = {name!r} is not a layer with weights; choose one such as {examples}")
    return [weight for name in layers for weight in known[name].parameters()]


def found_head(net: nn.Module, data: Data) -> list[nn.Parameter]:
    """The weights of the last layer; in a `transformers` classifier, all outside its base model.

    A language model's output layer belongs to its pretrained vocabulary, so it stays frozen.
    """
    head = {net.get_parameter(name) for name in _last_layer(net, data) & dict(net.named_parameters()).keys()}
    for layer in net.modules():
        if head.isdisjoint(layer.parameters()):
            continue
        if isinstance(layer, nn.Embedding) or getattr(layer, "get_output_embeddings", lambda: None)() is not None:
            return []
        if hasattr(layer, "base_model_prefix") and isinstance(layer.base_model, nn.Module):
            head |= set(layer.parameters()) - set(layer.base_model.parameters())
    return [weight for weight in net.parameters() if weight in head]


def _last_layer(net: nn.Module, data: Data) -> frozenset[str]:
    model = copy_module(net)
    move(model, torch.device("cpu"), torch.float32)
    model.eval()
    select = partial(main_output, classes=data.outputs)
    with seeded(0):
        x = load_batch(data.x, data.y, torch.arange(min(2, len(data.y))))[0]
        if data.integer_inputs:  # they are stored as floats, and may be tokens
            with suppress(Exception):
                return head_names(model, map_tensors(partial(on_cpu, dtype=torch.int64), x), select)
        try:
            return head_names(model, map_tensors(on_cpu, x), select)
        except Exception as error:
            raise BadInput(
                f"net.of = {type(net).__name__} fails on a batch of two samples on the CPU ({error!s:.200}), so its "
                "head cannot be found; check that its layers match the data, or name the head in net.head"
            ) from error


def on_cpu(tensor: Tensor, dtype: torch.dtype = torch.float32) -> Tensor:
    return tensor.to("cpu", dtype if tensor.is_floating_point() else None)
