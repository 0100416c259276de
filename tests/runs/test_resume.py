"""What a resumed run computes again is held against its record."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.run import resume


@pytest.mark.slow
def test_a_run_of_which_nothing_is_read_goes_on(six_rounds, stopped, tmp_path):
    """Round 10 has two events of readings, a quick and a slow one, and neither names a figure."""
    folder = stopped(six_rounds.changed(rounds=12, **{"evaluate.readings": []}), tmp_path / "run", 11)
    (folder / "snapshot.safetensors").unlink()
    assert resume(folder, progress=False).status == "finished"
    assert len(fl.open_run(folder).history) == 12
