"""The benchmark: the same work on both sides, and figures that add up. Nothing here holds a time."""

import json

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.cli import _status
from fedlab_widgets.cli.bench import WORKS, compare, work
from fedlab_widgets.cli.bench.private import round_times
from fedlab_widgets.engine.build_world import pick_device, rows_of, world_of

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("name", "weights", "inputs"), [
    # 784 x 200 + 200 + 200 x 200 + 200 + 200 x 10 + 10; 104 x 64 + 64 + 64 x 2 + 2; the CNN as in McMahan et al. 2017.
    ("W1", 199_210, (1, 28, 28)), ("W2", 1_663_370, (1, 28, 28)), ("W3", 6_850, (104,)), ("W4", 6_850, (104,))])
def test_nets_have_the_weights_that_are_said(name, weights, inputs):
    e = work(name)
    net = e.net.build(torch.Size(inputs), 10 if len(inputs) == 3 else 2)
    assert sum(p.numel() for p in net.parameters()) == weights


def test_every_client_trains_on_as_many_rows_and_steps_as_said():
    e = work("W3")
    world = world_of(e, pick_device("cpu"))
    assert world.clients == 1000 and set(world.shards.train.tolist()) == {45}
    assert e.local.steps_of(world.shards.train[:1], 45).tolist() == [3]      # 45 rows in batches of 16
    assert len(rows_of(e.task).y) == 56_000                                  # 56 - 11 held out = 45


def test_both_sides_take_the_same_steps_and_shares_add_up():
    found = compare("W3", repeats=1)
    assert found["steps"] == 300 and found["steps_agree"] and found["path"]["path"] == "fused"
    assert sum(found["shares"].values()) == pytest.approx(1, abs=1e-12)
    assert all(0 <= share < 1 for share in found["shares"].values())
    assert found["ratio_raw"] == pytest.approx(found["ms_raw"] / found["ms_round"])


def test_the_command_prints_one_object(capsys):
    assert _status("bench W3 --repeats 1 --no-raw --json".split()) == 0
    found = json.loads(capsys.readouterr().out)
    assert found["work"] == "W3" and "ratio_raw" not in found
    assert _status(["bench", "W6"]) == 2 and "W1, W2, W3, W4, W5" in capsys.readouterr().err


def test_private_and_plain_rounds_are_timed_in_turn(some):
    times = round_times([some(), some(local=fl.PrivateSGD(noise_multiplier=1.0))], 3)
    assert times.shape == (2, 2, 3) and (times[:, 0] > 0).all()


def test_made_rows_are_in_no_menu():
    assert "made" not in fl.catalogue()["task"] and len(WORKS) == 5


def test_the_decomposition_is_timed_too():
    from fedlab_widgets.cli.bench.pid import closed_form

    told = closed_form(1)
    assert len(told) >= 3 and all(ms > 0 for ms in told.values())
