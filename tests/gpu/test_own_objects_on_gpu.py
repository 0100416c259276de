"""The user's objects end with each option as on the CPU, although their tensors and modules are on the GPU."""

import pytest

from tests.experiments.own_objects import OBJECTS, OPTIONS, Grid, stored_outcomes

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
KINDS = [pytest.param("cuda", marks=pytest.mark.slow), pytest.param("mps", marks=pytest.mark.release)]


@pytest.mark.parametrize("own", OBJECTS)
@pytest.mark.parametrize("kind", KINDS)
def test_an_object_ends_with_each_option_as_stored(gpu, tmp_path, monkeypatch, kind, own):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    grid, stored = Grid(kind), stored_outcomes()
    with gpu(kind=kind):
        for option in OPTIONS:
            summary, messages = grid.outcome(own, option)
            assert summary == stored[own, option], f"{option}: {messages}"
