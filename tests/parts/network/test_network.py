"""Seconds on paper: lines of clients' own, the server's that they share, and what they make of every schedule."""

import heapq

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.execution.executors import Stacked
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.parts.network.shared_line import in_turn, waiting
from fedlab_widgets.parts.schedule.virtual_clock import durations

pytestmark = pytest.mark.slow

BYTE = 8e-6   # megabits
ROWS = tuple((1.0, i % 2, i) for i in range(2))   # two clients with a row each: a model of one weight, 8 bytes


@pytest.fixture
def lines():
    """lines(up, down, **fields) -> a network whose clients have these rates, in bytes a second; a step takes 1 s."""

    class Given(fl.AccessLines):
        """Lines [C] as given. Raises nothing. Source: none."""

        ups: tuple[float, ...] = (8.0, 8.0)
        downs: tuple[float, ...] = (8.0, 8.0)

        def lines(self, keys, up):
            rates = torch.tensor(self.ups if up else self.downs, dtype=torch.float64)
            return torch.full((len(keys),), self.latency / 1000).double(), rates[:len(keys)]

    fl.part(Given)
    return lambda ups, downs, **fields: Given(ups=ups, downs=downs, **{"latency": 0.0, "server": None, "step": 1.0}
                                              | fields)


@pytest.fixture
def half():
    """A codec that sends half the bytes of float64."""

    class Half(fl.Encode):
        """float32 [C, D]. Raises nothing. Source: none."""

        def wire(self, space, dtype):
            return {"half": (space.width, torch.float32)}

        def encode(self, rows, space, keys, mine):
            return {"half": rows.float()}, mine

        def decode(self, arrays, space):
            return arrays["half"].double()

    return fl.part(Half)()


def rounds(plan, count):
    """What some rounds say when they end."""
    state, said = begin(plan), []
    for _ in range(count):
        state, events = run_round(plan, state, Stacked(2), never)
        said += [e for e in events if isinstance(e, RoundEnded)]
    return said


def test_one_line_serves_one_after_another():
    # The second comes at 1 and waits until 2; the third comes at 9, when nobody is there.
    ready, takes = torch.tensor([1.0, 0.0, 9.0]), torch.tensor([3.0, 2.0, 1.0])
    assert in_turn(ready, takes, torch.zeros(3).long()).tolist() == [5, 2, 10]
    assert in_turn(ready, takes, torch.tensor([0, 1, 0])).tolist() == [4, 2, 10]   # two lines: nobody waits
    assert in_turn(ready[:0], takes[:0], torch.zeros(0).long()).tolist() == []


def test_turns_are_those_of_a_queue_played_through():
    draw = torch.Generator().manual_seed(0)
    ready, takes = (10 * torch.rand(2, 60, generator=draw, dtype=torch.float64)).unbind()
    line = torch.randint(3, (60,), generator=draw)
    free, due = [0.0] * 3, torch.zeros(60, dtype=torch.float64)
    for i in ready.argsort().tolist():
        due[i] = free[line[i]] = max(free[line[i]], float(ready[i])) + float(takes[i])
    torch.testing.assert_close(in_turn(ready, takes, line), due, rtol=0, atol=1e-9)


def test_a_queue_is_as_long_as_lets_the_line_keep_up():
    # Three that come every 2 s and keep a line busy for 1 s each: every 3 s it keeps up. With two it does so anyway.
    alone = torch.full((5,), 2.0, dtype=torch.float64)
    assert waiting(alone, 1.0, torch.tensor([0, 0, 0, 1, 1])).tolist() == pytest.approx([1, 1, 1, 0, 0])
    assert waiting(alone, 0.0, torch.zeros(5).long()).tolist() == [0] * 5


def test_clients_come_as_often_as_if_their_queue_were_played_through():
    alone, busy, free, count = [1 + 0.1 * i for i in range(30)], 0.1, 0.0, [0] * 30
    heap = [(a - busy, i) for i, a in enumerate(alone)]   # when each is at the line, for 1.4 times what it carries
    for _ in range(5000):
        at, i = heapq.heappop(heap)
        free, count[i] = max(free, at) + busy, count[i] + 1
        heapq.heappush(heap, (free + alone[i] - busy, i))
    times = torch.tensor(alone, dtype=torch.float64)
    reckoned = free / (times + waiting(times, busy, torch.zeros(30).long()))
    assert float(reckoned.sum()) == pytest.approx(5000, rel=0.005)
    torch.testing.assert_close(reckoned, torch.tensor(count).double(), rtol=0.05, atol=0)


def test_a_round_in_step_waits_for_the_slowest_way_there_and_back(line, lines, half):
    # Down 8 bytes at 8 and 4 a second: 1 and 2 s. A step: 1 s. Up 8 bytes at 8 and 2 a second: 1 and 4 s.
    network = lines((8.0, 2.0), (8.0, 4.0))
    assert [e.simulated for e in rounds(line(ROWS, network=network), 2)] == [7, 7]
    assert [e.simulated for e in rounds(line(ROWS, network=network, encode=half), 1)] == [5]   # 4 bytes up: 2 s less
    late = lines((8.0, 2.0), (8.0, 4.0), latency=500.0)
    assert [(e.time, e.simulated) for e in rounds(line(ROWS, network=late), 1)] == [(8, 8)]


def test_fewer_bytes_help_only_while_the_line_is_what_waits(line, lines, half):
    def took(step):
        network = lines((8.0, 2.0), (1e9, 1e9), step=step)
        whole, less = (rounds(line(ROWS, network=network, **codec), 1)[0].simulated for codec in ({}, {"encode": half}))
        return less / whole

    assert took(0.001) == pytest.approx(0.5, abs=1e-3) and took(1000.0) == pytest.approx(1, abs=3e-3)


def test_clients_share_the_line_of_the_server(line, lines):
    # Its line carries 4 bytes a second: models come after 2 and 4 s, are learned from by 3 and 5, and the answers, of
    # 2 s each, are through at 5 and 7.
    network = lines((1e9, 1e9), (1e9, 1e9), server=4 * BYTE)
    assert rounds(line(ROWS, network=network), 1)[0].simulated == pytest.approx(7)
    assert rounds(line(ROWS, network=lines((1e9, 1e9), (1e9, 1e9))), 1)[0].simulated == pytest.approx(1)


def test_clients_out_of_step_come_when_their_lines_let_them(line, lines):
    # Visits take 1 + 1 + 1 and 2 + 1 + 4 s, so that reports come at 3, 6, 7, 9, 12, 14 and 15 s.
    network, far = lines((8.0, 2.0), (8.0, 4.0)), {"distribute": fl.LastSent()}
    plan = line(ROWS, network=network, schedule=fl.BufferedAsync(size=1, spread=0.0), rounds=8, **far)
    assert durations(plan.world, plan.experiment.schedule).tolist() == [3, 7]
    said = rounds(plan, 7)
    assert [e.time for e in said] == [3, 6, 7, 9, 12, 14, 15]
    assert [e.simulated for e in said] == pytest.approx([3, 3, 1, 2, 3, 2, 1])
    assert [e.cohort for e in said] == [[0], [0], [1], [0], [0], [1], [0]]


def test_a_round_at_fixed_times_takes_whoever_is_back(line, lines):
    network = lines((8.0, 2.0), (8.0, 4.0))
    plan = line(ROWS, network=network, schedule=fl.FixedTick(every=3.5, spread=0.0), distribute=fl.LastSent(), rounds=4)
    assert [e.cohort for e in rounds(plan, 4)] == [[0], [0, 1], [0], [0, 1]]
    assert plan.participation.participants(plan.world) == pytest.approx(1.5)


def test_a_full_line_slows_all_who_are_always_at_work(line, lines):
    # Two visits of 3 s each ask for 4 s of the server's line, which therefore sees each client every 4 s.
    network = lines((8.0, 8.0), (1e9, 1e9), server=4 * BYTE)
    plan = line(ROWS, network=network, schedule=fl.BufferedAsync(size=1, spread=0.0), distribute=fl.LastSent())
    # 2 s for the model, 1 s of work, 2 s for the answer: 5 s, more than the 4 s that both need.
    assert durations(plan.world, plan.experiment.schedule).tolist() == pytest.approx([5, 5])


def test_who_drops_out_has_still_kept_the_line_busy(line, lines):
    rows = tuple((1.0, i % 2, i) for i in range(40))
    network = lines((1e9,) * 40, (1e9,) * 40, server=8 * BYTE)
    plan = line(rows, network=network, schedule=fl.Synchronous(dropout=0.5))
    ended = rounds(plan, 1)[0]
    assert ended.bytes_down == 40 * 8 and ended.bytes_up == len(ended.cohort) * 8 < 40 * 8
    # The last who reports had the model after its place in the line of all 40.
    assert ended.simulated == pytest.approx(ended.cohort[-1] + 1 + 1 + 1)


def test_clients_that_send_to_each_other_need_no_server(line, lines):
    fields = {"aggregate": fl.Gossip(topology=fl.Complete()), "distribute": fl.OwnModels()}
    slow = rounds(line(ROWS, network=lines((8.0, 8.0), (8.0, 8.0), server=BYTE / 100), **fields), 1)[0]
    free = rounds(line(ROWS, network=lines((8.0, 8.0), (8.0, 8.0)), **fields), 1)[0]
    assert slow.simulated == free.simulated < 10


def test_without_a_network_nothing_is_said_of_seconds(line, tmp_path):
    assert [(e.time, e.simulated) for e in rounds(line(ROWS), 2)] == [(1, None), (2, None)]
    old = fl.Experiment.from_json('{"schema": 1, "rounds": 2}')
    assert old.network == fl.Instant() and old == fl.Experiment(rounds=2, evaluate=fl.Evaluation(every=1))


def test_a_run_has_seconds_of_its_network(tmp_path):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), rounds=3, network=fl.AccessLines(up=1.0))
    run = fl.run(e, out=tmp_path / "run", progress=False)
    took = run.history.simulated
    unit = took.cumsum() / run.history.time   # seconds in a unit of virtual time: the same in every round
    assert unit.min() == pytest.approx(unit.max()) and unit.min() > 0.01
    assert "Mbit/s" in run.methods_text() and "where time went" in run.views
    waited = run.views["where time went"][-1][1].values
    assert sum(waited) == pytest.approx(took.iloc[-1], rel=1e-5)


def test_a_schedule_that_does_not_heed_it_is_refused(refused):
    class Mine(fl.Synchronous):
        """All clients. Raises nothing. Source: none."""

        heeds_network = False

    fl.part(Mine)
    assert fl.Experiment(schedule="mine").network == fl.Instant()
    refused(lambda: fl.Experiment(schedule="mine").changed(network="access_lines"), "Mine", "'instant'", "Synchronous")


@pytest.mark.parametrize("fields, words", [
    ({"up": 0}, ("network.up = 0", "above 0")), ({"server": 0.0}, ("network.server = 0.0",)),
    ({"latency": -1}, ("network.latency = -1",)), ({"step": 0}, ("network.step = 0",))])
def test_a_line_without_a_rate_is_refused(refused, fields, words):
    refused(lambda: fl.Experiment().changed(network={"part": "access_lines", **fields}), *words)


# --- overlapped communication -----------------------------------------------------------------------------------------

def streaming(latency, overlap, **changes):
    """Ten steps of one second a round, on links where only the latency counts."""
    return fl.Experiment(
        task=fl.Digits(), net=fl.MLP(hidden=(4, 4)), partition=fl.IID(clients=2), distribute=fl.Changes(), rounds=4,
        local=fl.Streaming(steps=10, batch=4, overlap=overlap), evaluate=fl.Evaluation(every=4, readings="accuracy"),
        network=fl.AccessLines(latency=1000 * latency, up=1e6, down=1e6, server=None, spread=0, step=1)
    ).changed(**changes)


def seconds(plan):
    return [event.simulated for event in rounds(plan, 3)]


@pytest.mark.parametrize("latency, overlap, later", [(2, 0, 14), (2, 1, 13), (2, 3, 11), (2, 4, 10), (2, 9, 10),
                                                     (20, 9, 41)])
def test_overlapped_steps_hide_the_round_trip_from_the_second_round_on(latency, overlap, later):
    assert seconds(plan_of(streaming(latency, overlap))) == pytest.approx([10 + 2 * latency, later, later])


def test_overlap_is_counted_in_each_clients_own_steps():
    """The straggler's steps take 5 s, so one of them hides the round trip of 4 s."""
    slow = fl.Synchronous(slow=0.5, slow_factor=5)
    assert seconds(plan_of(streaming(2, 1, schedule=slow))) == pytest.approx([54, 50, 50])


def test_a_resumed_run_keeps_its_head_start(tmp_path, stopped):
    run = fl.open_run(stopped(streaming(2, 3), tmp_path / "run", 2)).resume(progress=False)
    assert run.history.simulated.tolist() == pytest.approx([14, 11, 11, 11])
    assert run.views["where time went"][-1][1].values == pytest.approx([1, 8, 2])


@pytest.mark.parametrize("overlap", [-0.1, 1.5, float("nan")])
def test_an_overlap_must_be_a_fraction(overlap):
    with pytest.raises(fl.BadInput, match="overlap"):
        fl.Message("update", overlap=overlap)
