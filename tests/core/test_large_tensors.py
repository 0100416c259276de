"""Operations on long vectors equal PyTorch's."""

import pytest
import torch

from fedlab_widgets.core import large_tensors
from fedlab_widgets.core.random import seeds

KEYS = seeds.keys(3, "a test", 1, torch.arange(6))


def test_large_tensors_give_the_results_of_torch(monkeypatch):
    monkeypatch.setattr(large_tensors, "LARGE", 100)
    a, b = seeds.normals(KEYS[:2], 100_000)
    assert torch.equal(large_tensors.add(a, b, alpha=-1), a - b) and large_tensors.add(a, b).data_ptr() % 64 == 0
    assert large_tensors.add(a, b.double()).dtype == torch.float64
    assert large_tensors.norm(a) == pytest.approx(float(a.double().norm()), rel=1e-12)
    assert large_tensors.all_finite(a) and large_tensors.all_finite(a[:0])
    for value in (torch.nan, torch.inf, -torch.inf):
        assert not large_tensors.all_finite(a.index_fill(0, torch.tensor(777), value))
