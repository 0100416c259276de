"""A sweep keeps its runs' notes without warning of them."""

import pytest

import fedlab_widgets as fl

pytestmark = pytest.mark.slow


@pytest.mark.filterwarnings("error::UserWarning")
def test_notes_are_kept_and_not_raised(tmp_path):
    private = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), privatise=fl.LocalDP(), rounds=1)
    notes = fl.run(private, tmp_path / "run").notes
    for _ in range(2):  # the second call reads the stored records
        found = fl.sweep(private, {"local.lr": [0.1]}, seeds=1, out=tmp_path / "sweep", workers=1)
        assert [*found.warnings] == notes != []
