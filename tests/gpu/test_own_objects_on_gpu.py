"""The user's objects end with each option as on the CPU, although their tensors and modules are on the GPU."""

from itertools import cycle

import pytest

from tests.experiments.own_objects import OBJECTS, OPTIONS, Grid, stored_outcomes

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


@pytest.fixture
def check(gpu, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))

    def compare(kind, own, options):
        grid, stored = Grid(kind), stored_outcomes()
        with gpu(kind=kind):
            for option in options:
                summary, messages = grid.outcome(own, option)
                assert summary == stored[own, option], f"{option}: {messages}"

    return compare


@pytest.mark.slow
@pytest.mark.parametrize("own, option", list(zip(OBJECTS, cycle(OPTIONS)))[::3])
def test_every_third_object_with_one_option(check, own, option):
    check("cuda", own, [option])


@pytest.mark.release
@pytest.mark.parametrize("own", OBJECTS)
@pytest.mark.parametrize("kind", ["cuda", "mps"], ids=["cuda", "apple"])
def test_each_object_with_all_options(check, kind, own):
    check(kind, own, OPTIONS)
