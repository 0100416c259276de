"""The graph network, its random graph and G-Rank's search give the CPU's results on a GPU."""

import numpy as np
import pytest
import torch

import fedlab_widgets as fl

pytestmark = pytest.mark.slow


def graph():
    draw = np.random.default_rng(0)
    task = fl.from_graph(draw.integers(40, size=(150, 2)), draw.normal(size=(40, 3)), np.arange(40) % 2,
                         np.arange(40) // 20, neighbours=4)
    return fl.recipe("fed-pub").changed(task=task, rounds=2, **{"net.of": fl.GCN(hidden=4), "aggregate.questions": 10})


def search():
    return fl.recipe("g-rank").changed(rounds=2, **{"task.min_visits": 22})


@pytest.mark.release
@pytest.mark.parametrize("experiment, column", [(graph, "loss"), (search, "search_mrr")])
def test_results_agree(gpu, tmp_path, experiment, column):
    expected = fl.run(experiment(), out=tmp_path / "cpu", device="cpu", progress=False).history[column].iloc[-1]
    with gpu():
        found = fl.run(experiment(), out=tmp_path / "gpu", device="cuda", progress=False).history[column].iloc[-1]
    torch.testing.assert_close(found, expected, atol=1e-4, rtol=0)
