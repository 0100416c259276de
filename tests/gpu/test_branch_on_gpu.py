"""Branching a run that trains on a GPU."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import Started
from fedlab_widgets.engine.backends import simulation

pytestmark = pytest.mark.slow


@pytest.fixture
def two_rounds(six_rounds):
    return six_rounds.changed(rounds=2, **{"local.steps": 2})


@pytest.mark.filterwarnings("ignore:the parent's rounds were recomputed and differ")
@pytest.mark.filterwarnings("ignore:from round 2 the run continued with device cpu")
def test_a_branch_continues_on_the_gpu_or_on_the_cpu(gpu, tmp_path, two_rounds):
    changes = {"attack": fl.SignFlip(malicious=(3,)), "personalise": fl.recipe("ditto").personalise}
    with gpu():
        parent = fl.run(two_rounds, tmp_path / "parent", device="cuda")
        branches = [parent.branch(1, out=tmp_path / "gpu", **changes)]
    branches.append(parent.branch(1, out=tmp_path / "cpu", device="cpu", **changes))
    assert all(branch.status == "finished" and branch.rows[:1] == parent.rows[:1] for branch in branches)


def failing_chunks(monkeypatch, error, when):
    """Make local training raise whenever `when(plan, cohort)`."""
    def train_chunk(plan, state, stop, cohort, real=simulation.train_chunk):
        if when(plan, cohort):
            raise error
        return real(plan, state, stop, cohort)

    monkeypatch.setattr(simulation, "train_chunk", train_chunk)


@pytest.mark.release
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_recomputed_rounds_fall_back_to_plain_pytorch(gpu, tmp_path, monkeypatch, two_rounds):
    """The parent ran on an optimised path that fails where it is branched."""
    with gpu():
        parent = fl.run(two_rounds, tmp_path / "parent", device="cuda")
        plain = fl.run(two_rounds, tmp_path / "plain", fl.OneByOne(plain=True), "cuda")
        failing_chunks(monkeypatch, RuntimeError("no kernel"), lambda plan, _: not plan.world.unoptimised)
        branch = parent.branch(1, out=tmp_path / "branch")
    assert branch.status == "finished" and branch.rows[:1] == parent.rows[:1]
    paths = [event.settings["path"] for event in branch.events if isinstance(event, Started)]
    assert paths == ["fused", "fused", "plain"]
    assert torch.equal(branch.tensor("model"), plain.tensor("model"))


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_recomputed_rounds_are_retried_with_smaller_chunks(gpu, tmp_path, monkeypatch, two_rounds):
    with gpu():
        parent = fl.run(two_rounds, tmp_path / "parent", fl.Stacked(4), "cuda")
        failing_chunks(monkeypatch, torch.OutOfMemoryError("CUDA out of memory"), lambda _, cohort: len(cohort) > 2)
        branch = parent.branch(1, out=tmp_path / "branch")
    assert branch.status == "finished"
    torch.testing.assert_close(branch.tensor("model"), parent.tensor("model"))


def test_an_error_of_plain_pytorch_too_leaves_no_branch(gpu, tmp_path, monkeypatch, two_rounds):
    with gpu():
        parent = fl.run(two_rounds, tmp_path / "parent", device="cuda")
        failing_chunks(monkeypatch, RuntimeError("no kernel"), lambda *_: True)
        with pytest.raises(RuntimeError, match="no kernel"):
            parent.branch(1, out=tmp_path / "branch")
    assert not (tmp_path / "branch").exists()
