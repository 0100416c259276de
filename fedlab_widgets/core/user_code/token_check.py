"""A check of the indices of embeddings, before a GPU looks them up.

There, an index beyond the table fails an assertion in the kernel, after which the process cannot use the GPU any more.
"""

from __future__ import annotations

from typing import Any

import torch
from torch import nn

from ..errors import BadInput

FORWARDS = (nn.Embedding.forward, nn.EmbeddingBag.forward)  # that of a subclass may take something else than indices


class UnknownToken(BadInput):
    """An embedding has no row for an index."""


def set_token_hooks(module: nn.Module, wanted: bool) -> bool:
    """Add the check to a module's embeddings, or remove it. Its copies inherit it. Returns whether it has any."""
    tables = (layer for layer in module.modules() if isinstance(layer, (nn.Embedding, nn.EmbeddingBag)))
    layers = [layer for layer in tables if type(layer).forward in FORWARDS]
    for layer in layers:
        for key in [key for key, hook in layer._forward_pre_hooks.items() if hook is check_tokens]:
            del layer._forward_pre_hooks[key]
        if wanted:
            layer.register_forward_pre_hook(check_tokens)
    return bool(layers)


def check_tokens(layer: Any, inputs: tuple[Any, ...]) -> None:
    """Raise UnknownToken if the layer has no row for one of its inputs. It waits for the GPU."""
    if not inputs or not inputs[0].numel() or inputs[0].is_floating_point():
        return
    tokens, rows = inputs[0], len(layer.weight)
    while torch._C._functorch.is_functorch_wrapped_tensor(tokens):  # DP-SGD runs the model under vmap
        tokens = torch._C._functorch.get_unwrapped(tokens)
    with torch._C._DisableFuncTorch():
        lowest, highest = torch.stack(tokens.aminmax()).tolist()
    if lowest < 0 or highest >= rows:
        raise UnknownToken(
            f"net looks up the index {lowest if lowest < 0 else highest} in {layer}, whose indices are 0 to "
            f"{rows - 1}; enlarge the embedding, or check the tokens and the length of the samples"
        )
