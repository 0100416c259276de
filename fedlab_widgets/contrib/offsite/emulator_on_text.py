"""Comparing and distilling the blocks of a `transformers` model on the samples of a text task.

Work is bounded in tokens, and the output layer never runs: the logits of one token take 200 kB. Hidden states are
compared relative to each token's norm, because a few tokens, such as GPT-2's first, have far larger ones than the rest.
"""

from contextlib import ExitStack, suppress
from typing import Any

import torch
from torch import Tensor, nn

from ...core.activity import track
from ...core.data.lazy_inputs import LazyInputs
from ...core.data.model_io import Inputs, call
from ...core.data.targets import IGNORE
from .emulator import Emulated, blocks_of

COMPARED_TOKENS = 2048
STEP_TOKENS = 256   # per distillation step
LR = 1e-4


class _Reached(Exception):
    """Ends a forward pass at the last block that is needed."""


def block_inputs(net: nn.Module, x: Any, y: Tensor, count: int) -> list[Tensor]:
    """The inputs [tokens, W] of the first `count` blocks, for the tokens of a batch that are targets or not padding."""
    real = x.value["attention_mask"].bool() if isinstance(x, Inputs) else y != IGNORE
    states: list[Tensor] = []

    def record(_: nn.Module, args: tuple[Any, ...], named: dict[str, Any]) -> None:
        states.append((*args, *named.values())[0][:, -real.shape[1]:][real])
        if len(states) == count:
            raise _Reached

    with ExitStack() as hooks, suppress(_Reached):
        for block in set(blocks_of(net)):
            hooks.enter_context(block.register_forward_pre_hook(record, with_kwargs=True))
        call(net, x)
    return states


def _samples_for(tokens: int, samples: LazyInputs) -> int:
    """How many samples of average length hold about so many tokens."""
    source: Any = samples.source
    return max(1, round(tokens / source.lengths[samples.indices].mean()))


@torch.no_grad()
def token_states(net: nn.Module, samples: LazyInputs) -> list[Tensor]:
    """The normalised input [tokens, W] of every block, on the first of the samples."""
    some = samples[:_samples_for(COMPARED_TOKENS, samples)]
    each = (block_inputs(net, *some[rows].load(), len(blocks_of(net))) for rows in some.batches())
    return [nn.functional.normalize(torch.cat(states), dim=1) for states in zip(*each, strict=True)]


@torch.enable_grad()
def distil(module: Emulated, middle: nn.Module, samples: LazyInputs, steps: int) -> None:
    """Train the emulator's `middle` in place to give the last blocks what the full model's middle gives them."""
    whole, batch = module.plugged_in(), _samples_for(STEP_TOKENS, samples)
    optimiser = torch.optim.Adam(middle.requires_grad_().parameters(), LR)
    for _ in track(range(steps), "training", steps):
        x, y = samples[torch.randint(len(samples), (batch,))].load()
        target, ours = (block_inputs(net, x, y, len(blocks_of(net)) - module.ends + 1)[-1]
                        for net in (whole, module.net))
        ((ours - target).square().sum(1) / target.square().sum(1).clamp(min=1e-12)).mean().backward()
        optimiser.step()
        optimiser.zero_grad()
    middle.requires_grad_(False)
