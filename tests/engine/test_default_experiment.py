"""The default experiment on Adult: how well it learns, what it sends, and where its disparity comes from."""

import itertools
import math

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, RoundEnded, Started

ISSUE_COLUMNS = ("round time trips seconds accuracy loss mean_client worst_client best_client bytes_up bytes_down "
                 "epsilon global_disparity local_disparity unique redundant masked").split()
ATOMS = "unique", "redundant", "masked"


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    return fl.run(fl.Experiment(), out=tmp_path_factory.mktemp("default") / "run", progress=False)


def readings(e, **how):
    """The metrics after each round, and all events."""
    events, metrics = list(fl.stream(e, **how)), {}
    for event in events:
        if isinstance(event, Evaluated):
            metrics.setdefault(event.round, {}).update(event.metrics)
    return metrics, events


def test_it_is_the_experiment_that_was_asked_for():
    e = fl.Experiment()
    assert e == fl.recipe("fedavg")
    assert (e.task, e.net, e.rounds, e.seed) == (fl.Adult(sensitive="sex", withhold=True), fl.MLP(), 30, 0)
    assert e.partition == fl.ByGroup(clients=10, skew=0.9) and e.local.correct == ()
    assert e.attack is None and e.privatise is None and e.precision == "float32"


@pytest.mark.slow
def test_it_learns(run):
    accuracy = run.history.set_index("round").accuracy
    assert run.status == "finished" and list(accuracy.index) == list(range(1, 31))
    assert accuracy[5] > 0.80
    assert 0.850 <= accuracy[30] <= 0.862
    started = next(event for event in run.events if isinstance(event, Started))
    assert round(started.majority, 4) == 0.7638        # 12 435 of 16 281 test rows earn no more than 50 000 dollars
    assert accuracy.min() > started.majority
    assert run.history.loss.iloc[-1] < run.history.loss.iloc[0] < math.log(2)


@pytest.mark.slow
def test_history_has_the_columns_of_the_issue(run):
    assert list(run.history.columns[:len(ISSUE_COLUMNS)]) == ISSUE_COLUMNS
    h = run.history
    assert list(h["round"]) == list(range(1, 31)) and list(h.time) == [float(r) for r in range(1, 31)]
    assert list(h.trips) == [10 * r for r in range(1, 31)]
    assert (h.seconds > 0).all() and h.epsilon.isna().all()
    assert ((h.worst_client <= h.mean_client) & (h.mean_client <= h.best_client)).all()
    assert {"parity_gap", "opportunity_gap", "odds_gap", "unique_corrected", "unique_lo", "unique_hi"} <= set(h.columns)
    # Bands every tenth round and at the end; everything else in every round.
    assert list(h["round"][h.unique_lo.notna()]) == [10, 20, 30]
    assert (h.unique_lo.dropna() <= h.unique_hi.dropna()).all()
    assert h[["accuracy", "loss", "global_disparity", *ATOMS, "parity_gap"]].notna().all().all()


@pytest.mark.slow
def test_the_decomposition_adds_up_in_every_round(run):
    h = run.history
    assert len(h) == 30
    assert ((h.global_disparity - h.unique - h.redundant).abs() < 1e-9).all()
    assert ((h.local_disparity - h.unique - h.masked).abs() < 1e-9).all()
    for name in (*ATOMS, "global_disparity", "local_disparity"):
        assert (h[name] >= 0).all(), name
    assert h.global_disparity.max() > 0.01


@pytest.mark.slow
def test_the_decomposition_is_read_from_the_recorded_table(run):
    """The events hold the counts, so anybody can read them again."""
    for round in (1, 30):
        counts = run.counts(round)                                    # [client, group, label, prediction]
        found = fl.decompose(counts.sum(2).transpose(1, 2, 0))
        row = run.history.set_index("round").loc[round]
        assert [getattr(found, name) for name in ATOMS] == [row[name] for name in ATOMS]
        share = counts.sum((0, 2))[:, 1] / counts.sum((0, 2, 3))      # predicted to earn more, by group
        assert math.isclose(row.parity_gap, share.max() - share.min(), abs_tol=1e-12)
        assert counts.sum() == sum(c["held_out"] for c in run.events[0].clients)


@pytest.mark.slow
def test_bytes_are_four_a_parameter_and_client(run):
    parameters = sum(p.numel() for p in run.model().parameters())
    started = run.events[0]
    assert started.parameters == parameters
    assert (run.history.bytes_up == 4 * parameters * 10).all()
    assert (run.history.bytes_down == 4 * parameters * 10).all()
    forecast = run.experiment.forecast()
    assert forecast.exact and forecast.rounds == 30 and forecast.epsilon is None
    assert forecast.bytes_up == run.history.bytes_up.sum() and forecast.bytes_down == run.history.bytes_down.sum()


@pytest.mark.slow
def test_rows_are_all_there_and_cut_four_to_one(run):
    clients = run.clients
    assert len(clients) == 10 and (clients.train + clients.held_out).sum() == 32_561
    assert (clients.held_out == ((clients.train + clients.held_out) * 0.2).astype(int)).all()
    # 90 % of the men with half of the clients, 90 % of the women with the other half.
    women = clients["group Female"] / (clients["group Female"] + clients["group Male"])
    assert (women[:5] > 0.75).all() and (women[5:] < 0.1).all() or (women[5:] > 0.75).all() and (women[:5] < 0.1).all()


@pytest.mark.slow
def test_the_same_seed_gives_the_same_bits_and_other_seeds_others(run):
    short = fl.Experiment(rounds=2)
    first, events = readings(short)
    again, repeated = readings(short)
    assert [event.fixed() for event in events] == [event.fixed() for event in repeated]
    recorded = [event.fixed() for event in run.events if isinstance(event, RoundEnded)][:2]
    assert [event.fixed() for event in events if isinstance(event, RoundEnded)] == recorded
    losses = {0: first[2]["loss"]} | {seed: readings(short.changed(seed=seed))[0][2]["loss"] for seed in (1, 2)}
    assert all(a != b for a, b in itertools.combinations(losses.values(), 2))
    assert max(losses.values()) - min(losses.values()) < 0.05, "other seeds, the same problem"


@pytest.mark.slow
def test_seeds_make_runs_side_by_side(some, tmp_path):
    run = fl.run(some(rounds=1, seed=0), out=tmp_path / "runs", seeds=3, progress=False)
    everyone = (run, *run.replicates)
    assert [r.experiment.seed for r in everyone] == [0, 1, 2]
    assert len({r.history.loss.iloc[-1] for r in everyone}) == 3


# Three splits, three pictures (Hamman & Dutta, ICLR 2024).

SPLITS = {"redundant": fl.ByGroup(clients=10, skew=0.9), "masked": fl.Masked(clients=10, lam=0.9),
          "unique": fl.IID(clients=10)}


@pytest.mark.release
@pytest.mark.parametrize("dominates, split", SPLITS.items(), ids=lambda v: v if isinstance(v, str) else v.name)
def test_each_split_has_its_own_kind_of_disparity(dominates, split):
    rounds = {"masked": 20}.get(dominates, 6)
    metrics, _ = readings(fl.Experiment(partition=split, rounds=rounds))
    for m in metrics.values():
        assert abs(m["global_disparity"] - m["unique"] - m["redundant"]) < 1e-9
        assert abs(m["local_disparity"] - m["unique"] - m["masked"]) < 1e-9
        assert min(m[name] for name in ATOMS) >= 0
    last = metrics[rounds]
    others = [last[name] for name in ATOMS if name != dominates]
    assert last[dominates] > 2 * max(others), last
    if dominates == "masked":
        assert last["local_disparity"] > 2 * last["global_disparity"]


@pytest.mark.release
def test_race_is_there_too():
    """Five groups: the cone solver; its identities hold within the gap it certifies."""
    metrics, events = readings(fl.Experiment(task=fl.Adult(sensitive="race"), rounds=1))
    assert len(events[0].groups) == 5
    m = metrics[1]
    assert 0 <= m["disparity_gap"] < 1e-6
    assert abs(m["global_disparity"] - m["unique"] - m["redundant"]) < 1e-9
    assert abs(m["local_disparity"] - m["unique"] - m["masked"]) < 1e-9
