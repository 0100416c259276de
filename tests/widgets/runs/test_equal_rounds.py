"""The Compare page subtracts values of the same round."""

import re

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.store.run_list import find
from fedlab_widgets.widgets.runs.comparison import Ticked


@pytest.mark.slow
@pytest.mark.parametrize("rounds, every, common", [((3, 2), 1, 2), ((3, 4), 2, 2), ((2, 2), 1, 2)])
def test_a_change_is_of_the_last_common_evaluation(rounds, every, common, tmp_path):
    e = fl.Experiment(task=fl.Digits(), partition=fl.Dirichlet(clients=4))
    first = fl.run(e.changed(rounds=rounds[0]), tmp_path / "a", progress=False)
    second = fl.run(e.changed(rounds=rounds[1], aggregate="median", **{"evaluate.every": every}), tmp_path / "b",
                    progress=False)
    table = Ticked([*find(second.path), *find(first.path)]).html().partition("<table>")[2].replace("−", "-")
    change, rest = re.search(r"\(([+-]?\d+\.\d+)(.*?)\)", table).groups()
    expected = 100 * (second.rows[common - 1]["accuracy"] - first.rows[common - 1]["accuracy"])
    assert float(change) == pytest.approx(expected, abs=0.06)
    assert re.findall(r"\d+", rest) == ([] if rounds[0] == rounds[1] else [str(common)])
