"""A stopped run goes on from the lab, where the menus say."""

import asyncio

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded, Started
from fedlab_widgets.widgets.state.runner import Runner
from tests.widgets.lab.driving import buttons, click


@pytest.mark.slow
def test_go_on_with_other_workers_draws_every_round_once(half, whole, same_bits):
    (half / "snapshot.safetensors").unlink()   # so that three rounds are computed again
    lab = fl.Lab(whole.experiment, name=str(half))
    try:
        lab.open_run(fl.open_run(half))
        asyncio.run(lab.wait(60))
        assert buttons(lab)["pause"] == "Resume"
        lab.bar.speed.value, lab.bar.workers.value = 0.0, 8
        click(lab, "pause")
        run = asyncio.run(lab.wait(60))
        assert run.path == half and same_bits(half, whole.path)
        assert [e.settings["workers"] for e in run.events if isinstance(e, Started)][1:] == [8]
        assert [row["round"] for row in lab.board.table()] == [1, 2, 3, 4, 5, 6] and len(lab._state.history.runs) == 1
    finally:
        lab.retire()


@pytest.mark.slow
def test_a_refused_place_can_be_changed_and_the_run_opens_with_one_start(half):
    runner = Runner()
    runner.read(fl.open_run(half))
    for device, phase in (("tpu", "failed"), ("cpu", "done")):
        assert runner.resume(device=device)
        runner.join(60)
        assert runner.phase == phase
    assert not runner.resume()
    runner.read(fl.open_run(half))
    assert [e.round for e in runner.events if isinstance(e, (Started, RoundEnded))] == [0, 1, 2, 3, 4, 5, 6]


def test_a_run_that_somebody_else_writes_is_left_alone(half):
    record, runner = half / "events.jsonl", Runner()
    record.write_bytes(b"".join(record.read_bytes().splitlines(keepends=True)[:-1]))
    runner.read(fl.open_run(half))
    with pytest.raises(fl.BadInput, match="active a moment ago"):
        runner.resume()
