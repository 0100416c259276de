"""Synthetic data hold valid values in the user's units, which depend on public bounds alone; the adaptive mode."""

import json
import math
from datetime import date

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of, run
from fedlab_widgets.contrib.synthetic_data.schema import ADULT
from fedlab_widgets.core.types import PartState
from fedlab_widgets.engine.build_world import rows_of

BOUNDS = {"income": (0, 1, 20_000, 50_000, 200_000), "children": (0, 5), "rate": (0, 1), "insured": (0, 1),
          "since": (date(2020, 1, 1), "2021-01-01")}


def people(n=600):
    draw = np.random.default_rng(0)
    return pd.DataFrame({
        "income": draw.normal(50_000, 12_000, n).round() * (draw.random(n) < 0.7), "children": draw.integers(0, 4, n),
        "rate": np.where(draw.random(n) < 0.2, np.nan, draw.integers(0, 11, n) / 10), "insured": draw.integers(0, 2, n),
        "since": pd.Timestamp("2020-01-01") + pd.to_timedelta(draw.integers(0, 366, n), "D"),
        "smoker": draw.choice(["yes", "no"], n), "member": draw.random(n) < 0.5,
        "town": draw.choice(["a", "b", None], n), "ill": draw.choice(["yes", "no"], n)})


def experiment(frame, recipe="private-gsd", **changes):
    return fl.recipe(recipe).changed(**{
        "task": fl.from_frame(frame, outcome="ill", keep_rows=True, test=np.arange(len(frame)) % 5 == 4),
        "partition": fl.IID(clients=2), "rounds": 2, "server.generations": 30, "privatise.epsilon": 8.0,
        "net": fl.SyntheticTable(rows=100, bounds=BOUNDS, public_schema=True)} | changes)


@pytest.mark.slow
def test_values_are_valid_and_in_the_users_units(tmp_path):
    done = fl.run(experiment(people()), out=tmp_path / "run", progress=False)
    made = fl.open_run(done.path).synthetic()
    assert set(made.income) == {0, 10_000, 34_999, 125_000} and set(made.children) <= set(range(6))
    assert set(made.insured) == {0, 1} and made.insured.dtype.kind == made.children.dtype.kind == "i"
    assert made.rate.isna().any() and made.rate.dropna().between(0, 1).all()
    assert made.since.between("2020-01-01", "2021-01-01").all() and (made.since == made.since.dt.normalize()).all()
    assert set(made.smoker) == {"yes", "no"} and made.member.dtype == bool
    assert set(made.town.dropna()) == {"a", "b"} and made.town.isna().any()


@pytest.mark.slow
@pytest.mark.parametrize("column, value", [("income", 10**7), ("income", 0), ("children", 40), ("rate", 0.123),
                                           ("since", pd.Timestamp("1950-01-01"))])
def test_one_sample_changes_no_bin_and_no_other_samples_code(column, value):
    """It changes the mean and deviation by which all features are standardised."""
    other = people()
    other.loc[0, column] = value
    levels, codes = [], []
    for frame in (people(), other):
        e = experiment(frame)
        m, data = plan_of(e).world.net.marginals, rows_of(e.task)
        levels.append([c.levels for c in m.columns])
        codes.append(m.codes(data.x, data.y, data.group))
    assert levels[0] == levels[1] and torch.equal(codes[0][1:], codes[1][1:])


@pytest.mark.slow
@pytest.mark.parametrize("net, message", [
    ({}, r"bounds=\{'income': \(low, high\), 'children'"), ({"bounds": BOUNDS}, r"SyntheticTable\(public_schema=True"),
    ({"bounds": {"income": (0, 9)}, "public_schema": True}, r"bounds=\{'children'"),
    ({"standardised": True}, "exact mean and standard deviation"), ({"bounds": {"town": (0, 1)}}, "not a numeric"),
    ({"bounds": {"children": (0.2, 0.8)}}, "contain no integer"), ({"bounds": {"rate": (1, 0)}}, "a higher bound"),
    ({"bounds": {"rate": 1}}, "a higher bound"), ({"bounds": {"rate": (0, math.inf)}}, "a higher bound"),
    ({"bounds": {"rate": ("low", "high")}}, "numbers or ISO dates"), ({"bounds": "[1]"}, "must map columns")])
def test_missing_or_bad_bounds_are_refused(net, message):
    with pytest.raises(fl.BadInput, match=message):
        plan_of(experiment(people(), net=fl.SyntheticTable(**net)))


def test_a_spec_from_before_bounds_keeps_its_bins():
    spec = json.loads(fl.recipe("private-gsd").to_json())
    assert not fl.Experiment.from_json(json.dumps(spec)).net.standardised
    spec["net"] = {k: v for k, v in spec["net"].items() if k not in ("bounds", "public_schema", "standardised")}
    assert fl.Experiment.from_json(json.dumps(spec)).net.standardised


@pytest.mark.slow
def test_adult_is_binned_in_its_own_units():
    data = rows_of(fl.Adult())
    for name, (mean, deviation, edges) in ADULT.items():
        values = data.x[:, data.features.index(name)].double() * deviation + mean
        assert (values - values.round()).abs().max() < 0.02
        assert (values.min().round(), values.max().round()) == (edges[0], edges[-1])


@pytest.mark.slow
def test_the_adaptive_mode_measures_the_worst_marginal_first():
    frame = people()
    frame["smoker"] = np.where(frame.ill == "yes", "yes", "no")
    columns = frame[["smoker", "member", "insured", "ill"]]
    plan = plan_of(experiment(columns, "private-gsd-adaptive", **{
        "net": fl.SyntheticTable(rows=100, bounds={"insured": (0, 1)}, public_schema=True), "privatise.select": 1,
        "server.generations": 200}))
    state, events = run(plan, 1)
    assert state.memory["privatise"].shared["measured"].tolist() == [1, 0, 0, 0, 0, 0]   # smoker and the outcome
    assert (state.memory["server"].shared["answers"][4:] == -1).all()
    table = plan.world.layout.views(state.model)
    assert (table["x"][:, 0] == table["y"]).float().mean() > 0.95
    state, more = run(plan, 1, state)
    assert state.memory["privatise"].shared["measured"].sum() == 2 > state.memory["privatise"].shared["measured"].max()
    first, second = (event["epsilon"] for event in (*events, *more) if event["event"] == "RoundEnded")
    assert first < second == pytest.approx(8, rel=0.01)


@pytest.mark.slow
def test_selection_and_measurement_each_cost_half_of_a_rounds_budget():
    part, z, world = fl.RowNoise(select=1, noise_multiplier=3.0), 3.0, plan_of(experiment(people())).world
    ledger, each = part.ledger(None, 2, 1), 50
    memory = PartState(shared={"marginal": torch.arange(2).repeat_interleave(each), "measured": torch.zeros(2).long()})
    errors = torch.zeros(2 * each).index_fill(0, torch.tensor(0), 5.0)
    released = torch.stack([part.noise(errors, ledger, 1.0, world.keys("test", i, 0), memory)[0] for i in range(1500)])
    first = released[:, 0] != 0
    epsilon = math.sqrt(8 / (4 * z**2))   # the exponential mechanism is epsilon^2 / 8-zCDP
    assert first.float().mean() == pytest.approx(1 / (1 + math.exp(-epsilon * 5 / 2)), abs=0.035)
    assert 2 / (2 * released[~first, each:].var()) == pytest.approx(1 / (4 * z**2), rel=0.05)


def test_the_adaptive_settings_must_agree():
    for change in ({"local.adaptive": True}, {"privatise.select": 2}):
        with pytest.raises(fl.BadInput, match="do not agree"):
            fl.recipe("private-gsd").changed(**change)


@pytest.mark.release
@pytest.mark.parametrize("epsilon, least", [(1.0, 0.82), (0.1, 0.7)])
def test_a_classifier_learns_from_the_adaptive_modes_data(epsilon, least):
    from sklearn.linear_model import LogisticRegression

    adult = rows_of(fl.Adult())
    for seed in range(3):
        plan = plan_of(fl.recipe("private-gsd-adaptive").changed(seed=seed, **{"privatise.epsilon": epsilon}))
        table = plan.world.layout.views(run(plan, plan.experiment.rounds)[0].model)
        accuracy = LogisticRegression(max_iter=300).fit(table["x"], table["y"]).score(adult.test_x, adult.test_y)
        print(f"epsilon {epsilon}, seed {seed}: {accuracy:.1%}")
        assert accuracy > least
