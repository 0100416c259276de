"""Each kind of object that a user brings, with each option: it trains, is read and exports, or it is refused.

An accepted option must change the result. The outcomes are stored, so that a new refusal fails too. If that is
intended, run `python -m tests.regenerate grid`.
"""

import pytest

from tests.experiments.own_objects import Grid, stored_outcomes

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
STORED = stored_outcomes()
# Each takes nearly the path of another object or option, and all pairs would take a minute.
VARIANTS = {"model function", "class weights", "indices", "dataset", "method with after"}
VARIANTS |= {"local dp", "distributed dp", "server momentum"}
QUICK = [(own, option) for own, option in STORED if VARIANTS.isdisjoint({own, option}) or option == "dp-sgd"]
PAIRS = [pytest.param(*pair, marks=() if pair in QUICK else pytest.mark.release) for pair in STORED]


@pytest.fixture(scope="module")
def grid(tmp_path_factory):
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.chdir(tmp_path_factory.mktemp("grid"))
        monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path_factory.mktemp("cache")))
        yield Grid("cpu")


@pytest.mark.parametrize("own, option", PAIRS)
def test_a_pair_ends_as_stored(grid, own, option):
    summary, messages = grid.outcome(own, option)
    assert summary == STORED[own, option], messages
