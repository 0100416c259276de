from typing import Any, ClassVar

import torch

from ...core.ranking import places
from ...core.spec.part import part
from ...core.types import Kind
from ...parts.attack.base import Attack
from . import EXAMPLE


@part
class ReverseRanks(Attack):
    """Against FRL: malicious clients train honestly, vote on a ranking among themselves, and all send it in reverse.

    Access: own update, shared among the malicious clients. Each sends the ranks [D] that reverse the order of their
    summed ranks, tensor by tensor. A single attacker reverses its own ranking. It applies only to clients that send
    ranks.

    Raises BadInput if `malicious` is out of range.

    Source: Mozaffari et al. (2023), the attack on FRL in its released code.
    """

    in_menu = "no"
    label = "Reversed ranking"
    takes: ClassVar = frozenset({Kind.RANKS})
    needs_all = True

    def lie(self, rows, bad, keys, space=None):
        sizes = [n for block in space.blocks for n in block.sizes]
        turned = places(-rows[bad].sum(0, keepdim=True), sizes)
        return torch.where(bad[:, None], turned.to(rows), rows)

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self):
        return "agreed on a ranking of each layer's weights and sent it in reverse (Mozaffari et al., 2023)"
