"""`fl.difference` on real runs: what it compares, what it leads with, and when it gives no verdict."""

import itertools
import math
from dataclasses import replace
from functools import cache

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn.metrics import balanced_accuracy_score

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, Started
from fedlab_widgets.disparity.gap_sources import GapSource
from fedlab_widgets.runs.comparison.changes import aimed_metrics
from fedlab_widgets.runs.comparison.contrast import Contrast
from fedlab_widgets.runs.comparison.pair import Pair
from fedlab_widgets.runs.comparison.record import Record
from fedlab_widgets.runs.comparison.sampling_error import sampling_error
from fedlab_widgets.runs.report.run_metrics import HELD_OUT_BALANCED, TEST_BALANCED, describe

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


def people(size, seed):
    rng = np.random.default_rng(seed)
    group = rng.integers(2, size=size)
    score = rng.normal(size=size) + group
    columns = {"score": score, "age": rng.normal(size=size), "sex": np.array(["f", "m"])[group]}
    return pd.DataFrame(columns).assign(approved=score + rng.normal(0, 0.5, size) > 0.7)


TRAINING, TEST = people(4000, 0), people(1000, 1)


def task(training=TRAINING, test=TEST):
    return fl.from_frame(training, "approved", sensitive="sex", test=test)


@cache
def setting():
    return fl.Experiment(
        task=task(),
        partition=fl.IID(clients=4),
        net=fl.Logistic(),
        local=fl.SGD(lr=0.5, steps=5),
        rounds=10,
        evaluate=fl.Evaluation(readings=(fl.Accuracy(), fl.Gaps()), record_updates=False),
    )


@pytest.fixture(scope="module")
def train(tmp_path_factory):
    folder, numbers = tmp_path_factory.mktemp("runs"), itertools.count()

    def trained(options=None, **changes):
        out = folder / str(next(numbers))
        return fl.run(setting().changed(**changes), out, progress=False, workers=1, **options or {})

    return trained


@pytest.fixture(scope="module")
def plain(train):
    return train()


@pytest.mark.slow
def test_thresholds_lead_with_their_gap_and_the_table_has_the_runs_values(plain, train):
    fair = train(fairness=fl.FairThresholds())
    found = fl.difference(plain, fair)
    table = found.table()
    assert list(found.changes) == ["fairness"] and found.seeds == 1
    assert list(table.verdict.items())[:2] == [("parity_gap", "better"), ("accuracy", "worse")]
    for name in ("parity_gap", "accuracy", "worst_client"):
        assert tuple(table.loc[name, ["before", "after"]]) == (plain.reported[name], fair.reported[name])
    reverse = fl.difference(fair, plain).table()
    assert reverse.low.accuracy == pytest.approx(-table.high.accuracy)
    assert (table.before + table.low).min() >= 0


@pytest.mark.slow
def test_thresholds_change_the_model_only_after_the_last_round(plain, train):
    records = Record.of(plain), Record.of(train(fairness=fl.FairThresholds()))
    earlier, at_end = Pair(*records, round=9), Pair(*records)
    assert earlier.awaits_post_processing and earlier._scores_same_model("parity_gap")
    assert not at_end.awaits_post_processing and not at_end._scores_same_model("parity_gap")


def test_a_run_equals_itself(plain):
    assert set(fl.difference(plain, fl.open_run(plain.path)).verdicts.values()) == {"equal"}


@pytest.mark.release
def test_a_harmless_change_rarely_gets_a_verdict_and_a_real_one_always(train):
    false, true = [], []
    for seed in range(20):
        reference = train(seed=seed)
        verdicts = fl.difference(reference, train(seed=seed, **{"local.batch": 33})).verdicts
        false.append(bool({"better", "worse"} & set(verdicts.values())))
        if seed < 5:
            true.append(fl.difference(reference, train(seed=seed, fairness=fl.FairThresholds())).verdicts["parity_gap"])
    assert sum(false) <= 1 and true == ["better"] * 5


@pytest.mark.slow
def test_seeds_are_paired_in_whatever_order_they_come(train):
    before, after = train({"seeds": 3}), train({"seeds": 4}, fairness=fl.FairThresholds())
    first, second = ([fl.open_run(run.path) for run in (each, *each.replicates)] for each in (before, after))
    gaps = ([run.reported["parity_gap"] for run in runs[:3]] for runs in (second, first))
    differences = np.subtract(*gaps)
    for found in fl.difference(before, after), fl.difference(first, second[::-1]):
        effect = found.effects["parity_gap"]
        assert found.seeds == 3 and effect.by_seed == pytest.approx(tuple(differences))
    assert after.reported["parity_gap"] == pytest.approx(np.mean([run.reported["parity_gap"] for run in second]))


@pytest.mark.slow
def test_a_sweep_over_seeds_gives_the_same_table_as_its_runs(train, tmp_path):
    swept = fl.sweep(setting(), seeds=2, out=tmp_path / "sweep", progress=False, workers=1)
    repeated, fair = train({"seeds": 2}), train({"seeds": 2}, fairness=fl.FairThresholds())
    pd.testing.assert_frame_equal(fl.difference(swept, fair).table(), fl.difference(repeated, fair).table())


@pytest.mark.slow
def test_different_models_that_tie_on_a_few_samples_are_not_called_equal(train):
    easy = task(test=TEST[(TEST.score - 0.7).abs() > 1.5][:30])
    first, second = (train(task=easy, **{"local.lr": rate}) for rate in (0.2, 0.5))
    effect = fl.difference(first, second).effects["accuracy"]
    assert (effect.difference, effect.verdict) == (0, "undecided")
    assert fl.difference(first, first).verdicts["accuracy"] == "equal"


def test_the_changed_part_states_the_leading_metric():
    class Calibrated(fl.Median):
        def aimed_metric(self):
            return "loss"

    cases = [
        ({"encode": fl.TopK()}, ["upload_mb"]),
        ({"encode": fl.SecureAggregation()}, []),
        ({"fairness": fl.FairThresholds(gap="opportunity")}, ["opportunity_gap"]),
        ({"fairness": fl.AFL()}, ["worst_client"]),
        ({"local": fl.PrivateSGD(epsilon=3)}, ["epsilon"]),
        ({"aggregate": Calibrated()}, ["loss"]),
        ({"aggregate": fl.Median()}, []),
    ]
    for change, expected in cases:
        changed = setting().changed(**change)
        assert aimed_metrics(setting(), changed) == aimed_metrics(changed, setting()) == expected
        assert aimed_metrics(changed, changed.changed(seed=1)) == []


@pytest.mark.slow
def test_a_backdoor_leads_with_its_success_and_personalisation_with_the_clients(plain, train):
    found = fl.difference(plain, train(attack=fl.Backdoor(malicious=(0,))))
    assert found.leading == ("attack_success", "accuracy") and found.verdicts["attack_success"] is None
    assert fl.difference(plain, train(method=fl.Ditto())).leading == ("mean_client",)


def test_a_stopped_run_is_compared_at_equal_rounds_and_a_shorter_one_at_its_end(plain, train):
    ended = []
    stopped = train({"on_round": ended.append, "stop": lambda: len(ended) >= 4})
    found = fl.difference(plain, stopped)
    assert found.rounds == ((4, 4),) and set(found.verdicts.values()) == {"equal"}
    shorter = fl.difference(plain, train(rounds=4))
    assert shorter.rounds == ((10, 4),) and shorter.verdicts["upload_mb"] == "better"


def test_early_stopping_compares_the_selected_model_and_the_cost_of_all_rounds(plain, train):
    early = train(**{"evaluate.patience": 2, "rounds": 50})
    effects = fl.difference(plain, early).effects
    assert early.selected_round < len(early.rows)
    assert effects["loss"].after == early.reported["loss"]
    assert effects["upload_mb"].after == pytest.approx(early.history.bytes_up.sum() / 1e6)


@pytest.mark.slow
def test_clients_are_compared_only_if_they_are_the_same(plain, train):
    cases = [
        ({"method": fl.Centralised()}, True),
        ({"method": fl.LocalOnly()}, True),
        ({"partition": fl.Dirichlet(clients=4)}, False),
        ({"seed": 1}, False),
    ]
    for change, same in cases:
        other = train(**change)
        verdicts = fl.difference(plain, other).verdicts
        assert (verdicts["worst_client"] is not None) == same and verdicts["accuracy"] is not None
        assert len(Pair(Record.of(plain), Record.of(other)).client_effects()) == 4 * same


@pytest.mark.slow
@pytest.mark.parametrize(("clients", "is_clear"), [(200, False), (5, True)])
def test_a_sample_or_two_give_a_client_no_verdict(tmp_path, clients, is_clear):
    setting = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=clients), rounds=12)
    runs = [fl.run(setting.changed(local=fl.SGD(lr=lr)), out=tmp_path / str(lr)) for lr in (1e-4, 0.5)]
    effects = Pair(*map(Record.of, runs)).client_effects().values()
    assert max(effect.difference for effect in effects) > 0.7
    assert {bool(effect.direction) for effect in effects} == {is_clear}


def test_a_model_that_is_no_better_than_a_constant_earns_nothing_for_its_gap(plain, train):
    found = fl.difference(plain, train(attack=fl.SignFlip(malicious=(0, 1))))
    assert [bool(side) for side in found.constant] == [False, True]
    assert found.verdicts["accuracy"] == "worse" and found.verdicts["parity_gap"] is None


@pytest.mark.slow
def test_only_the_same_test_samples_get_a_verdict(plain, train):
    same_labels = people(1000, 2).assign(approved=TEST.approved)
    cases = [
        ({"task": task(training=TRAINING[:500])}, True),
        ({"task": task(TRAINING.drop(columns="age"), TEST.drop(columns="age"))}, True),
        ({"task": task(test=TEST[:999])}, False),
        ({"task": task(test=same_labels)}, False),
        ({"partition": fl.Drift(every=5)}, False),
    ]
    for change, same in cases:
        found = fl.difference(plain, train(**change))
        assert any(found.verdicts.values()) == same == (not found.obstacle), change


@pytest.mark.slow
def test_a_run_without_signatures_is_matched_by_its_settings(plain, train):
    events = [replace(event, settings={}) if isinstance(event, Started) else event for event in plain.events]
    earlier = [Record(plain.experiment, events)]
    assert all(Contrast(earlier, [Record.of(plain)]).at().verdicts.values())
    assert not any(Contrast(earlier, [Record.of(train(task=task(test=people(1000, 2))))]).at().verdicts.values())


@pytest.mark.slow
def test_epsilons_are_compared_only_for_the_same_delta(plain, train):
    weak, other_delta = (train(local=fl.PrivateSGD(epsilon=8, steps=5, delta=delta)) for delta in (1e-5, 1e-4))
    effect = fl.difference(plain, weak).effects["epsilon"]
    assert (effect.before, effect.after, effect.verdict) == (math.inf, weak.history.epsilon.iloc[-1], "better")
    assert fl.difference(weak, other_delta).verdicts["epsilon"] is None


@pytest.mark.slow
def test_regression_prefers_a_lower_error_and_a_failed_run_gets_no_verdict(train):
    prices = fl.from_frame(TRAINING.assign(price=3 * TRAINING.score + TRAINING.age), "price")
    slow, good, diverged = (train(task=prices, **{"local.lr": rate}) for rate in (0.002, 0.1, 100))
    verdicts = fl.difference(slow, good).verdicts
    assert list(verdicts.items())[0] == ("rmse", "better") and verdicts["r2"] == "better"
    assert diverged.status == "failed" and not any(fl.difference(good, diverged).verdicts.values())


@pytest.mark.slow
def test_equally_useful_features_may_suit_the_test_set_differently(train):
    rng = np.random.default_rng(0)
    table = pd.DataFrame(rng.normal(size=(1000, 3)), columns=["a", "b", "c"])
    table["ill"] = table.a + table.b + rng.logistic(size=1000) > 3
    runs = [train(task=fl.from_frame(table, "ill", exclude=[name], metrics="auc")) for name in "ab"]
    found = fl.difference(*runs)
    assert found.verdicts["auc"] == "undecided" and found.changes == {"task.exclude": ("['a']", "['b']")}


def missed(y_true, y_pred):
    return float((y_true != y_pred).mean())


@pytest.mark.slow
def test_own_metrics_and_losses_get_no_guessed_verdict(plain, train):
    own = fl.from_frame(
        TRAINING,
        "approved",
        sensitive="sex",
        test=TEST,
        metrics=["accuracy", missed, {"error_rate": missed}],
        loss=torch.nn.CrossEntropyLoss(label_smoothing=0.2),
    )
    good, bad = train(task=own), train(task=own, attack=fl.SignFlip(malicious=(0, 1)))
    verdicts = fl.difference(good, bad).verdicts
    assert [verdicts[name] for name in ("missed", "error_rate", "loss")] == ["undecided", "worse", "worse"]
    assert fl.difference(plain, good).verdicts["loss"] is None


@pytest.mark.slow
def test_clients_own_validation_data_stay_the_same_for_another_seed(train):
    sites = {"east": TRAINING[:500], "west": TRAINING[500:1000]}
    own = fl.from_frame(sites, "approved", validation={"east": TEST[:100], "west": TEST[100:200]})
    runs = [train(task=own, partition=fl.Natural(), seed=seed) for seed in (0, 1)]
    assert fl.difference(*runs).verdicts["worst_client"] is not None


@pytest.mark.slow
def test_with_a_rare_outcome_balanced_accuracy_tells_which_model_is_constant(train):
    rare = [table.assign(approved=table.score + table.age > 3) for table in (TRAINING, TEST)]
    loss = torch.nn.CrossEntropyLoss(weight=torch.tensor([1.0, 50.0]))
    weighted = fl.from_frame(rare[0], "approved", sensitive="sex", test=rare[1], loss=loss)
    good, broken = train(task=weighted), train(task=weighted, attack=fl.SignFlip(malicious=(0, 1)))
    assert good.reported["accuracy"] < 1 - rare[1].approved.mean()
    assert [bool(side) for side in fl.difference(good, broken).constant] == [False, True]

    by_recall = fl.from_frame(rare[0], "approved", test=rare[1], loss=loss, metrics="recall")
    always = train(task=by_recall, attack=fl.LabelFlip(malicious=(0, 1, 2)))
    found = fl.difference(train(task=by_recall), always)
    assert always.reported["recall"] == 1 and [bool(side) for side in found.constant] == [False, True]
    assert found.leading == ("recall", TEST_BALANCED) and found.verdicts[TEST_BALANCED] == "worse"

    personalised = train(task=weighted, method=fl.LocalOnly())
    for other, name, on in (broken, TEST_BALANCED, "test"), (personalised, HELD_OUT_BALANCED, "validation"):
        samples = good.predict(on=on)
        expected = balanced_accuracy_score(samples.targets, samples.predictions)
        assert fl.difference(good, other).effects[name].before == pytest.approx(expected)

    # The few positives decide this gap, whichever criterion includes it.
    record = Record.of(good)
    opportunity, odds = (sampling_error(record, describe(name), 10) for name in ("opportunity_gap", "odds_gap"))
    assert odds == opportunity > 2 * sampling_error(record, describe("parity_gap"), 10)


@pytest.mark.slow
def test_two_positives_count_in_the_gap_in_recall_but_decide_no_verdict(train):
    rare = people(60, 3).assign(sex="x", score=-3.0, approved=np.arange(60) < 2)
    tables = pd.concat([TRAINING, rare]), pd.concat([TEST, rare.assign(age=0.0)])
    run = train(task=fl.from_frame(tables[0], "approved", sensitive="sex", validation=tables[1], metrics="recall"))
    recall = run.groups.recall
    assert recall["x"] == run.reported["worst_group"] == 0 and run.reported["group_gap"] == recall.max()
    assert sampling_error(Record.of(run), describe("worst_group"), 10) > 1


@pytest.mark.parametrize("size, verdict", [(1, "undecided"), (5, "undecided"), (15, "better")])
def test_a_handful_of_people_decide_no_verdict(plain, size, verdict):
    """A group goes from no correct prediction to the rate of the others, or beyond."""

    def record(found):
        counts = [[[0, 0], [100, 900]], [[0, 0], [110, 890]], [[0, 0], [size - found, found]]]
        rates = [0.9, 0.89, found / size]
        metrics = {"accuracy": 0.9, "parity_gap": np.ptp(rates), "worst_group": min(rates)}
        event = Evaluated(1, metrics, group_counts=counts, gap_source=GapSource.TEST.value)
        return Record(plain.experiment, [replace(Record.of(plain).start, groups=["f", "m", "x"]), event])

    pair = Pair(record(0), record(size))
    assert pair.values("parity_gap") == pytest.approx((0.9, 0.11))
    assert [pair.effect(describe(name)).verdict for name in ("parity_gap", "worst_group")] == [verdict] * 2


def test_a_named_method_is_one_change(plain, train):
    found = fl.difference(plain, train(method=fl.Centralised(), rounds=2))
    assert found.changes == {"method": ("FedAvg()", "Centralised()"), "rounds": ("10", "2")}
    assert found.verdicts["upload_mb"] is None


def test_a_users_text_stays_text(plain):
    found = replace(fl.difference(plain, plain), changes={"net": ("<script>", "<script>")})
    assert "<script>" in repr(found) and "<script>" not in found._repr_html_()


def test_bad_arguments_are_named(plain, train):
    for after in setting(), [], [plain, plain], [plain, train(seed=1, rounds=1)]:
        with pytest.raises(fl.BadInput, match=r"^after "):
            fl.difference(plain, after)
    with pytest.raises(fl.BadInput, match=r"^metric "):
        fl.difference(plain, plain, metric="acuracy")


def test_runs_of_equal_simulated_time_are_compared_at_equal_times(tmp_path):
    ticks = fl.recipe("fedfix").changed(rounds=8, **{"evaluate.every": 1})
    waiting = ticks.changed(method=fl.FedAvg(), rounds=4)
    runs = [fl.run(e, tmp_path / str(e.rounds), progress=False) for e in (waiting, ticks)]
    before, after = map(Record.of, runs)
    assert [Pair(before, after, round).rounds for round in (4, 5, 8, None)] == [(2, 4), (2, 5), (4, 8), (4, 8)]
    assert Pair(after, before, 3).rounds == (6, 3)
    shorter = Record.of(fl.run(ticks.changed(rounds=4), tmp_path / "shorter", progress=False))
    assert Pair(before, shorter, 3).rounds == (3, 3)
