import pytest
import torch

from fedlab_widgets.core.data.stratify import stratified
from fedlab_widgets.core.random import seeds


@pytest.mark.slow
def test_small_clients_hold_out_their_only_rare_sample_as_often_as_any_other():
    owner, rare, total = torch.arange(50) // 5, torch.arange(50) % 5 == 0, torch.zeros(50)
    for key in seeds.keys(0, "test", 0, torch.arange(400)):
        order = seeds.permutations(seeds.fold(key, 1), 50)
        chosen = order[stratified(owner[order], rare[order].long(), torch.ones(10, dtype=torch.int64), key)]
        assert owner[chosen].bincount().tolist() == [1] * 10 and rare[chosen].sum() == 2
        total[chosen] += 1
    assert (total / 400 - 0.2).abs().max() < 0.08   # four standard errors
