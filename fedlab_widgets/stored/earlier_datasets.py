"""The test set that versions up to 0.8 drew from Datasets, client by client. Their stored runs keep it."""

from __future__ import annotations

from collections.abc import Mapping

import torch
from torch import Tensor

from ..core.data.client_data import held_out_together
from ..core.data.stratify import stratified
from ..core.random import seeds


def drawn_test_set(client: Tensor, share: float, keys: Mapping[str, Tensor], classes: Tensor | None) -> Tensor:
    """A mask [n] of a share of each client's samples: by any "times" or "ids", or else at random."""
    if keys:
        return held_out_together(client, share, 0, **keys)
    n = len(client)
    order = seeds.permutations(seeds.keys(0, "test rows", 0, 0), n)
    order, counts = order[client[order].argsort(stable=True)], client.bincount()
    taken = (counts.cumsum(0).double() * share).round().diff(prepend=torch.zeros(1)).minimum(counts - 1)
    if classes is None:
        chosen = torch.arange(n) < (counts.cumsum(0) - counts + taken)[client[order]]
    else:
        chosen = stratified(client[order], classes[order], taken.long(), seeds.keys(0, "test rows", 1, 0))
    return torch.zeros(n, dtype=torch.bool).index_put_((order,), chosen)
