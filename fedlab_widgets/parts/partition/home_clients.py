"""What the skewed partitions share: rows that go home to a block of clients, and rows that go astray."""

import torch
from torch import Tensor

from ...core.random import seeds


def send_home(home: Tensor, blocks: int, clients: int, stay: float, key: Tensor) -> Tensor:
    """Client [rows] of rows with home block [rows] in 0 .. blocks - 1, each staying with chance `stay`.

    The clients form `blocks` runs of (nearly) equal length. Within a block, rows are dealt out evenly after a shuffle.
    Exactly round(stay * n) of a block's n rows stay; the others go to the other blocks in turn.
    With fewer clients than blocks, block b lives on client b mod clients.
    """
    order = seeds.permutations(key, len(home))
    target = home.clone()
    for b in range(blocks):
        mine = order[home[order] == b]
        away = mine[round(stay * len(mine)):]
        if blocks > 1:
            target[away] = (b + 1 + torch.arange(len(away)) % (blocks - 1)) % blocks
    owner = torch.empty_like(target)
    for b in range(blocks):
        first, count = _clients_of(b, blocks, clients)
        members = order[target[order] == b]
        owner[members] = first + torch.arange(len(members)) % count
    return owner


def send_home_alone(home: Tensor, blocks: int, clients: int, stay: float, draws: Tensor) -> Tensor:
    """Like `send_home`, but each sample follows its own uniform draws [samples, 3], so the counts vary by chance."""
    other = (home + 1 + (draws[:, 1] * (blocks - 1)).long()) % blocks
    block = torch.where(draws[:, 0] < stay, home, other)
    first, count = torch.tensor([_clients_of(each, blocks, clients) for each in range(blocks)])[block].T
    return first + (draws[:, 2] * count).long()


def _clients_of(block: int, blocks: int, clients: int) -> tuple[int, int]:
    """The first client of a block, and their number."""
    if clients < blocks:
        return block % clients, 1
    first = block * clients // blocks
    return first, (block + 1) * clients // blocks - first
