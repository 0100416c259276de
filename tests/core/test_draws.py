"""The C kernel draws the numbers that torch draws, so that saved runs keep their random directions."""

import shutil

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contrib.seeded_updates.random_directions import Pool
from fedlab_widgets.contrib.seeded_updates.seeded_projection import LONG
from fedlab_widgets.core import kernels, large_tensors
from fedlab_widgets.core.random import seeds
from fedlab_widgets.core.types import Block, PartState, UpdateLayout
from fedlab_widgets.engine.build_world import world_of

KEYS = seeds.keys(3, "a test", 1, torch.arange(6))


@pytest.fixture
def both(monkeypatch):
    """both(work): its results with the kernel and without. Vectors are divided into several spans."""
    if not (kernels._RUNS_HERE and shutil.which("cc")):
        pytest.skip("needs Linux, AVX2 and a C compiler")
    monkeypatch.delenv("FEDLAB_COMPILE", raising=False)
    assert kernels.kernel("draws") is not None
    monkeypatch.setattr(large_tensors, "DRAWS", 10_000)
    monkeypatch.setattr(large_tensors, "LARGE", 1000)

    def run(work):
        compiled = work()
        with monkeypatch.context() as patch:
            patch.setenv("FEDLAB_COMPILE", "0")
            return compiled, work()

    return run


@pytest.mark.parametrize("draw", [seeds.normals, seeds.uniforms])
@pytest.mark.parametrize("n", [0, 1, 7, 65, 1024, 1025, 30_001])
def test_the_same_numbers(both, draw, n):
    for keys in (KEYS[0], KEYS[:0], KEYS.view(2, 3).T):
        assert torch.equal(*both(lambda keys=keys: draw(keys, n)))


def test_the_same_sum_of_shared_directions(both):
    e = fl.Experiment(task=fl.Digits(), net=fl.MLP(hidden=(37,)), partition=fl.IID(clients=2))   # with padding
    pool = Pool(5, 9, world_of(e, torch.device("cpu")))
    coefficients = seeds.normals(KEYS[:2], 9) * (torch.arange(9) % 3 > 0)
    assert torch.equal(*both(lambda: pool.combine(coefficients)))
    assert not pool.combine(torch.zeros(9)).any()


@pytest.mark.slow
def test_the_same_projections(both):
    sizes = (LONG + 3, 50, 2 * LONG)
    space = UpdateLayout((Block("update", sum(sizes), shapes=tuple((n,) for n in sizes)),))
    codec = fl.SeededProjection(count=20)
    updates = seeds.normals(KEYS[3:], sum(sizes))
    updates[1, :LONG] = updates[2] = 0
    compiled, plain = both(lambda: codec.encode(updates, space, KEYS[:3], PartState())[0])
    assert torch.equal(compiled["budgets"], plain["budgets"]) and len(plain["budgets"].unique(dim=0)) == 3
    torch.testing.assert_close(compiled["coefficients"], plain["coefficients"], rtol=1e-5, atol=1e-2)   # of about 1e4
    torch.testing.assert_close(*both(lambda: codec.decode(plain, space)), rtol=1e-5, atol=1e-4)   # of about 100
    updates[0, 0] = torch.inf
    assert not codec.decode(codec.encode(updates, space, KEYS[:3], PartState())[0], space)[0].isfinite().all()


def test_large_tensors_give_the_results_of_torch(monkeypatch):
    monkeypatch.setattr(large_tensors, "LARGE", 100)
    a, b = seeds.normals(KEYS[:2], 100_000)
    assert torch.equal(large_tensors.add(a, b, alpha=-1), a - b) and large_tensors.add(a, b).data_ptr() % 64 == 0
    assert large_tensors.add(a, b.double()).dtype == torch.float64
    assert large_tensors.norm(a) == pytest.approx(float(a.double().norm()), rel=1e-12)
    assert large_tensors.all_finite(a) and large_tensors.all_finite(a[:0])
    for value in (torch.nan, torch.inf, -torch.inf):
        assert not large_tensors.all_finite(a.index_fill(0, torch.tensor(777), value))
