"""A sweep's rows are ordinary edits of its experiment."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.studies.sweep_grid import Grid

SETTING = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), rounds=1)
pytestmark = pytest.mark.slow


def test_a_sweep_without_axes_has_one_row_over_its_seeds(tmp_path):
    results = fl.sweep(SETTING, seeds=3, out=tmp_path, workers=1)
    runs = [fl.open_run(tmp_path / folder) for folder in fl.open_sweep(tmp_path).data.folder]
    assert [run.experiment for run in runs] == [SETTING.changed(seed=seed) for seed in range(3)]
    assert len(results.table()) == 1


@pytest.mark.parametrize("own", [fl.FedLC(), fl.SGD(correct=fl.Proximal())], ids=repr)
def test_a_plain_optimiser_beside_a_method_on_one_axis_stays_plain(own):
    grid = Grid.of(SETTING.changed(local=own), {"local": {"own": own, "plain": fl.SGD()}})
    assert [cell.local for cell in grid.cells.values()] == [own, fl.SGD()]


def test_a_method_that_keeps_its_own_part_against_an_axis_is_marked():
    with pytest.warns(UserWarning, match="FedAdam"):
        grid = Grid.of(SETTING, {"method": [fl.FedAvg(), fl.FedAdam()], "server": [fl.ServerSGD()]})
    assert [bool(marks) for marks in grid.marks.values()] == [False, True]
