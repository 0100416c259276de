"""Synthetic rows from private counts: marginals by hand, noise, the search, bad input, and how rows are taken out."""

import math
from dataclasses import replace
from itertools import combinations

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.contrib.synthetic_data.genetic_search import search
from fedlab_widgets.contrib.synthetic_data.marginals import Marginals
from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.random import seeds
from fedlab_widgets.engine.build_world import rows_of, world_of
from fedlab_widgets.engine.plan import begin, prepare

Y, N = torch.tensor([0, 1, 1]), torch.zeros(3, dtype=torch.int64)
# A colour of three, a yes or no, and a number; three rows.
X = torch.tensor([[1, 0, 0, 1, -0.9], [0, 1, 0, 0, 0.1], [0, 0, 1, 1, 7.0]])
TINY = Data(X, Y, N, X, Y, N, labels=("no", "yes"), groups=("all",),
            features=("colour=red", "colour=green", "colour=blue", "tall", "size"))


def people(rows=2000, seed=0):
    """A frame whose columns hang together: who is old and lives in Oslo is paid more often."""
    draw = np.random.default_rng(seed)
    age, city = draw.normal(40, 10, rows), draw.choice(["Rome", "Oslo", "Bonn"], rows, p=[0.5, 0.3, 0.2])
    paid = (age - 40) / 10 + 2 * (city == "Oslo") + 0.5 * draw.normal(size=rows) > 0.5
    return pd.DataFrame({"age": age, "city": city, "paid": np.where(paid, "yes", "no")})


@pytest.fixture(scope="module")
def task():
    return fl.from_frame(people(), outcome="paid", keep_rows=True)


def experiment(task, **changes):
    usual = {"task": task, "partition": fl.IID(clients=4),
             "net": fl.SyntheticTable(rows=200, bounds={"age": (15, 65)}, public_schema=True)}
    return fl.recipe("private-gsd").changed(**usual | changes)


def planned(e):
    return prepare(e, world_of(e, torch.device("cpu")))


def test_columns_and_counts_by_hand():
    m = Marginals.of(TINY, bins=4, reach=1.0, together=2, most=None)
    assert [(c.name, c.values) for c in m.columns] == [("colour", 3), ("tall", 2), ("size", 4), ("outcome", 2)]
    # -0.9 lies in the first quarter of -1 .. 1, 0.1 in the third, and 7 counts as the outermost.
    codes = m.codes(X, Y, N)
    assert codes.tolist() == [[0, 1, 0, 0], [1, 0, 2, 1], [2, 1, 3, 1]]
    assert torch.equal(m.codes(*m.rows(codes)), codes)
    assert m.rows(codes)[0][:, 4].tolist() == [-0.75, 0.25, 0.75], "the middle of each range"
    # Colour and outcome first: red no, green yes, blue yes, of the cells red no, red yes, green no, …
    counts = m.counts(codes[None])[0]
    assert counts[:6].tolist() == [1, 0, 0, 1, 0, 1]
    assert m.count == 6 and m.cells == 3 * 2 + 2 * 2 + 4 * 2 + 3 * 2 + 3 * 4 + 2 * 4 and counts.sum() == 3 * m.count


def test_a_row_moves_two_counts_of_each_marginal():
    m = Marginals.of(TINY, bins=4, reach=1.0, together=2, most=None)
    one, other = m.counts(m.codes(X, Y, N)[:2, None])
    assert float((one - other).norm()) == pytest.approx(math.sqrt(2 * m.count)), "the two differ in every column"


def test_noise_is_added_once_and_as_large_as_epsilon_asks(task):
    from dp_accounting import get_epsilon_gaussian

    plan = planned(experiment(task, **{"privatise.epsilon": 1.0, "privatise.delta": 1e-6}))
    noise, world, e = plan.experiment.privatise, plan.world, plan.experiment
    z, cells, K = plan.ledger.noise_multiplier, world.net.marginals.cells, world.net.marginals.count
    assert get_epsilon_gaussian(z, 1e-6) == pytest.approx(1.0, rel=1e-6)
    assert plan.ledger.so_far(1, e.rounds) == plan.ledger.epsilon(e.rounds) == pytest.approx(1.0, rel=1e-6)
    assert plan.ledger.several(4, e.rounds) == pytest.approx(get_epsilon_gaussian(z / 2, 1e-6))
    mine, key = noise.init(world, 4.0, cells), world.keys("privacy noise", 1, 0)
    drawn, after = noise.noise(torch.zeros(100_000), plan.ledger, 1.0, key, mine)
    assert float(drawn.std()) == pytest.approx(z * math.sqrt(2 * K), rel=0.02)
    assert not noise.noise(torch.zeros(9), plan.ledger, 1.0, key, after)[0].any()


def test_silos_together_send_the_counts_of_all_rows_and_only_once(task):
    plan = planned(experiment(task, privatise=None, rounds=2, **{"server.generations": 1}))
    shards, m = plan.world.shards, plan.world.net.marginals
    state, said = run(plan, 2)
    mine = np.concatenate([np.arange(int(a), int(a + n)) for a, n in zip(shards.offsets, shards.train, strict=True)])
    codes = m.codes(shards.x[mine], shards.y[mine], shards.group[mine]).numpy()
    tables = [pd.crosstab(codes[:, a], codes[:, b]).to_numpy().ravel() for a, b in ((0, 2), (1, 2), (0, 1))]
    got = state.memory["server"].shared["answers"]
    assert np.allclose(got[got > 0], [n for t in tables for n in t / len(mine) if n], atol=1e-6)
    assert [e["bytes_up"] for e in said if e["event"] == "RoundEnded"] == [4 * 4 * m.cells, 0]


def test_the_search_is_exact_and_finds_a_table_that_is_there():
    m = Marginals.of(TINY, bins=4, reach=1.0, together=2, most=None)
    drawn = np.random.default_rng(0)
    sought, begun = (torch.tensor(np.column_stack([drawn.integers(0, c.values, 12) for c in m.columns])) for _ in "ab")
    answers = m.counts(sought[None])[0] / 12

    pairs = combinations(enumerate(c.values for c in m.columns), 2)
    pairs = [(a, b, p, q) for (a, p), (b, q) in pairs]

    def shares(codes):   # counted anew, pair by pair
        found = [np.bincount(codes[:, a] * q + codes[:, b], minlength=p * q) for a, b, p, q in pairs]
        return np.concatenate(found) / 12

    def squares(codes):
        return float(((shares(codes) - shares(sought.numpy())) ** 2).sum())

    key, table, before = seeds.keys(0, "test", 0, 0), begun, squares(begun.numpy())
    for i in range(5):
        table = search(m, table, answers, 1, 2000, seeds.fold(key, i))
        # All changes of one cell are among 2000 drawn ones, nearly surely: no other would have been better.
        tried = [squares(_with(begun, r, j, v)) for r in range(12) for j, c in enumerate(m.columns)
                 for v in range(c.values)] if i == 0 else [squares(table.numpy())]
        assert squares(table.numpy()) == pytest.approx(min(tried)) and min(tried) < before
        before = min(tried)
    assert squares(search(m, table, answers, 300, 100, key).numpy()) < 0.1 * squares(begun.numpy())


def _with(codes, row, column, value):
    changed = codes.numpy().copy()
    changed[row, column] = value
    return changed


@pytest.mark.slow
def test_rows_can_be_taken_out_and_learnt_from(task, tmp_path):
    made = fl.run(experiment(task, rounds=4, **{"privatise.epsilon": 20.0}), out=tmp_path / "run", progress=False)
    frame = made.synthetic()
    assert list(frame) == ["age", "city", "outcome"] and len(frame) == 200
    assert set(frame.city) <= {"Rome", "Oslo", "Bonn"} and 35 < frame.age.mean() < 45
    rich = (frame.outcome == "yes").groupby(frame.city).mean()
    assert rich["Oslo"] > rich["Rome"] + 0.3, "as in the real rows"
    assert fl.from_frame(frame, outcome="outcome").shape == (200, 4)
    assert made.history.count_error.iloc[-1] < 0.01
    with pytest.raises(fl.BadInput, match="net = Logistic, which is not a synthetic table"):
        fl.run(fl.Experiment(task=task, net="logistic", rounds=1), out=tmp_path / "other", progress=False).synthetic()


@pytest.mark.slow
def test_adult_comes_back_with_its_names():
    e = fl.recipe("private-gsd")
    from fedlab_widgets.contrib.synthetic_data.as_frame import as_frame

    frame = as_frame(world_of(e, torch.device("cpu")).net, rows_of(e.task), None)
    assert list(frame)[:3] == ["age", "workclass", "education-num"] and list(frame)[-2:] == ["outcome", "group"]
    assert set(frame.outcome) == {"<=50K", ">50K"} and "Private" in set(frame.workclass)


@pytest.mark.slow
@pytest.mark.parametrize("changes, said", [
    ({"privatise.epsilon": 0.035}, r"supports (\d) marginals of 1,280 samples, but 3 are.* set net.marginals to \1"),
    ({"partition": fl.Dirichlet(clients=400, alpha=0.05, min_rows=0)}, "leaves client .* without samples"),
    ({"schedule": fl.Synchronous(dropout=0.1)}, "needs every silo in the first round"),
    ({"local": "sgd"}, "MarginalCounts"),
    ({"server": "server_sgd"}, "server = ServerSGD does not search for synthetic data; set server to 'genetic_search'"),
    ({"net": fl.MLP()}, "SyntheticTable"),
    ({"privatise": "central_dp"}, "privatise = CentralDP accepts values, but local = MarginalCounts sends counts"),
])
def test_what_does_not_fit_is_refused_with_the_way_out(task, changes, said):
    with pytest.raises(fl.BadInput, match=said):
        planned(experiment(task, **changes))


def test_as_many_marginals_as_are_said_to_fit_do(task):
    hidden = {"privatise.epsilon": 0.035}
    with pytest.raises(fl.BadInput, match="set net.marginals to 1 or fewer"):
        planned(experiment(task, **hidden))
    assert planned(experiment(task, **hidden, **{"net.marginals": 1})).world.net.marginals.count == 1


def test_columns_that_cannot_be_counted_are_refused():
    many = replace(TINY, x=torch.eye(70), features=tuple(f"town={i}" for i in range(70)))
    with pytest.raises(fl.BadInput, match="column 'town' has 70 distinct values, but at most 64"):
        Marginals.of(many, 4, 1.0, 2, None)
    wide = replace(TINY, x=torch.randn(3, 200), features=())
    with pytest.raises(fl.BadInput, match="201 columns give 20,100 marginals of 2 columns, but at most 5,000"):
        Marginals.of(wide, 4, 1.0, 2, None)
    assert Marginals.of(wide, 4, 1.0, 2, 300).count == 300


def test_half_spaces_count_the_outcome_on_one_side(task):
    plan = planned(experiment(task, privatise=None, **{"net.half_spaces": 5, "net.bins": 100}))
    m = plan.world.net.marginals
    age = torch.arange(100)
    codes = torch.stack([age, 0 * age, 0 * age + 1], 1)   # of every age, from one city, and paid
    inside = m.places(codes) - m.first == 1
    assert m.cells == 5 * 3 and m.places(codes[~inside.all(1)]).max() < 15
    assert bool(((m.places(codes) - m.first)[~inside] == 2).all()), "the others share one cell"
    assert bool((inside.int().diff(dim=0).abs().sum(0) <= 1).all()), "with one number, a plane is a limit"


@pytest.mark.release
def test_made_up_rows_miss_shares_by_less_than_the_noise_and_teach_nearly_what_real_ones_do():
    """On Adult. Errors are on 10,000 rows, at delta 1e-8; accuracy is on the 16,281 test rows, of a logistic regression
    on 500 made-up rows from the counts of 26,052 people, and on all 32,561 real ones."""
    from sklearn.linear_model import LogisticRegression

    adult = rows_of(fl.Adult())
    few = fl.from_arrays(adult.x[:15_625].numpy(), adult.y[:15_625].numpy(), adult.group[:15_625].numpy(), name="few")

    def learnt(x, y):
        return LogisticRegression(max_iter=300).fit(x, y).score(adult.test_x.numpy(), adult.test_y.numpy())

    real = learnt(adult.x.numpy(), adult.y.numpy())
    print(f"\nreal rows: {real:.1%}\nepsilon seed  error made up   noisy counts  worst  worst noisy  accuracy")
    found = {}
    for epsilon in (1.0, 0.1):
        for seed in range(3):
            e = fl.recipe("private-gsd").changed(seed=seed, **{"privatise.epsilon": epsilon, "evaluate.every": 100})
            plan = planned(e.changed(task=few, **{"privatise.delta": 1e-8}))
            assert int(plan.world.shards.train.sum()) == 10_000
            off = e.server.figures(plan, run(plan, e.rounds)[0])
            whole = planned(e)
            table = whole.world.layout.views(run(whole, e.rounds)[0].model)
            accuracy = learnt(table["x"].numpy(), table["y"].numpy())
            found[epsilon, seed] = off["count_error"], off["noise_error"], accuracy
            print(f"{epsilon:7} {seed:4} {off['count_error']:14.5f} {off['noise_error']:14.5f} "
                  f"{off['worst_count_error']:6.3f} {off['worst_noise_error']:12.3f} {accuracy:9.1%}")
    for seed in range(3):
        made, noise, accuracy = found[1.0, seed]
        assert made <= 0.6 * noise and made < 0.006 and made < found[0.1, seed][0]
        assert accuracy > real - 0.02


@pytest.mark.release
def test_half_spaces_of_10_000_rows_are_matched_better_than_they_are_measured():
    """Two numbers in three clusters, and which it is: 300 half-spaces with 3 categories each, 15,000 generations."""
    print("\nepsilon seed   start  made up   noisy  worst  worst noisy")
    found = {}
    for epsilon in (1.0, 0.1):
        for seed in range(3):
            draw = np.random.default_rng(seed)
            which, middle = draw.choice(3, 15_625, p=[0.6, 0.3, 0.1]), draw.uniform(-0.8, 0.8, (3, 2))
            x = middle[which] + draw.normal(size=(15_625, 2)) * np.array([0.02, 0.2, 0.1])[which, None]
            e = fl.recipe("private-gsd").changed(
                task=fl.from_arrays(x.clip(-1, 1), which, name="clusters"), seed=seed,
                net=fl.SyntheticTable(half_spaces=300, bins=1000, reach=1.0),
                **{"privatise.epsilon": epsilon, "privatise.delta": 1e-8, "server.generations": 1000})
            plan = planned(e)
            assert int(plan.world.shards.train.sum()) == 10_000
            first = e.server.figures(plan, begin(plan))["count_error"]
            off = found[epsilon, seed] = e.server.figures(plan, run(plan, e.rounds)[0])
            print(f"{epsilon:7} {seed:4} {first:7.4f} {off['count_error']:8.4f} {off['noise_error']:7.4f} "
                  f"{off['worst_count_error']:6.3f} {off['worst_noise_error']:12.3f}")
    for seed in range(3):
        made, noise = found[1.0, seed]["count_error"], found[1.0, seed]["noise_error"]
        assert made <= 0.6 * noise and made <= 0.006 and made < found[0.1, seed]["count_error"]


@pytest.mark.release
@pytest.mark.parametrize("seed", [11, 12, 13])
def test_the_largest_error_of_a_table_that_knows_nothing(seed):
    """The trivial baseline of the adaptive mode's scenario: the random table with which the search begins."""
    e = fl.recipe("private-gsd-adaptive").changed(seed=seed, **{"net.together": 3})
    plan = prepare(e, world_of(e, torch.device("cpu")))
    error = e.server.figures(plan, begin(plan))["worst_count_error"]
    print(f"seed {seed}: {error:.3f}")
    assert error > 0.2
