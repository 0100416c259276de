"""The plots' headlines in the situations that users meet, on tables of counts worked out by hand."""

import math
import re

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, Started
from fedlab_widgets.core.language import speaking
from fedlab_widgets.runs.report.headline_metric import headline_of
from fedlab_widgets.runs.report.summaries import Summary, convergence_summary, disparity_summary

pytestmark = pytest.mark.slow

ADULT, DIGITS = fl.Experiment(), fl.Experiment(task=fl.Digits(), partition=fl.IID())


def summaries(table, groups=("Female", "Male"), e=ADULT, test_rows=1000, **metrics):
    """Both headlines after a round with these counts [client, group, label, prediction]."""
    table = np.asarray(table)
    clients = [{"client": i} for i in range(len(table))]
    start = Started(0, 5, 0.75, 10, test_rows, ["<=50K", ">50K"], list(groups), clients)
    events = [start, Evaluated(1, {"accuracy": 0.8} | metrics, list(range(len(table))), table.ravel().tolist(),
                               list(table.shape))]
    return convergence_summary(e, events), disparity_summary(e, events)


def selected(*groups):
    """One client's table from each group's (favourable predictions, samples)."""
    return [[[[n - k, k], [0, 0]] for k, n in groups]]


def by_client(*clients):
    """The disparity headline without groups, from each client's (correct predictions, samples)."""
    return summaries([[[[int(k), int(n - k)], [0, 0]]] for k, n in clients], ("all",), DIGITS)[1]


def test_nothing_is_reported_before_the_first_evaluation():
    for events in ([], [Started(0, 5, 0.7, 10, 100, ["no", "yes"], ["all"], [])]):
        assert convergence_summary(ADULT, events) == disparity_summary(ADULT, events) == Summary()


def test_two_groups_far_apart():
    accuracy, gap = summaries(selected((100, 1000), (300, 1000)))
    assert accuracy == ("Accuracy", "80.0%", "majority class 75.0%", "On 1,000 test samples.")
    # Newcombe's interval of 30% minus 10%, with 1,000 samples each.
    assert gap == ("Parity gap", "+20.0 points", "Male − Female, 95% CI +16.6 to +23.4",
                   "“>50K” is predicted for 30.0% of Male and 10.0% of Female. On 2,000 validation samples.")


def test_a_reversed_gap_changes_its_sign():
    gap = summaries(selected((300, 1000), (100, 1000)))[1]
    assert (gap.value, gap.note) == ("−20.0 points", "Male − Female, 95% CI −23.4 to −16.6")


def test_a_gap_within_chance():
    gap = summaries(selected((20, 100), (25, 100)))[1]
    assert "CI −6.6 to" in gap.note and gap.text.endswith("With 200 samples, this could be chance.")


def test_the_interval_of_three_groups_is_wider():
    two = summaries(selected((100, 1000), (140, 1000)))[1]
    three = summaries(selected((100, 1000), (120, 1000), (140, 1000)), ("a", "b", "c"))[1]
    assert two.value == three.value and three.note.startswith("c − a") and "of 3 groups" in three.text
    assert float(re.findall(r"CI (\S+)", three.note)[0]) < float(re.findall(r"CI (\S+)", two.note)[0])


def test_a_tiny_group_counts_and_hides_no_significant_gap():
    gap = summaries(selected((300, 1000), (600, 1000), (1, 1)), ("north", "south", "coast"))[1]
    assert gap.value == "+70.0 points" and gap.note.startswith("coast − north, 95% CI −")
    assert "south − north, +30.0" in gap.text


def test_a_small_test_set_comes_with_its_interval():
    assert "65% to 90%" in summaries(selected((2, 40), (30, 40)), test_rows=40)[0].text   # Wilson, 32 of 40


def test_a_constant_model_is_named():
    accuracy, gap = summaries(selected((0, 500), (0, 500)), accuracy=0.75)
    assert "no better than a constant" in accuracy.text and gap.value == "0.0 points"


@pytest.mark.parametrize(("accuracy", "than"), [(0.6, "no better"), (0.76, "not clearly better")])
def test_a_model_that_does_not_beat_the_majority_class(accuracy, than):
    assert than in summaries(selected((1, 10), (3, 10)), accuracy=accuracy)[0].text


def test_without_groups_clients_are_compared():
    found = by_client((190, 200), (190, 200), (100, 200))
    assert found[:3] == ("Accuracy by client", "50.0% to 95.0%", "worst: client 2")
    assert "95.0% (n = 200" in found.text


@pytest.mark.release
@pytest.mark.parametrize(("clients", "samples", "rate"), [(50, 7, 0.8), (50, 7, 0.95), (10, 36, 0.9), (2, 100, 0.8)])
def test_iid_clients_are_said_to_differ_at_most_at_the_stated_rate(clients, samples, rate):
    rng, runs, findings = np.random.default_rng(7), 400, 0
    for _ in range(runs):
        sizes = rng.integers(samples // 2, 3 * samples // 2 + 1, clients)
        findings += "p ≤" in by_client(*zip(rng.binomial(sizes, rate), sizes, strict=True)).text
    assert findings <= 0.05 * runs


def test_a_client_that_is_truly_worse_is_found_among_fifty():
    rng = np.random.default_rng(7)
    found = [by_client(*((k, 12) for k in (*rng.binomial(12, 0.8, 49), rng.binomial(12, 0.2)))) for _ in range(200)]
    assert sum(each.note == "worst: client 49" and "p ≤" in each.text for each in found) > 0.6 * 200


def test_the_lowest_of_the_significant_clients_is_named():
    assert "(n = 30," in by_client((850, 1000), (370, 600), (15, 30)).text
    found = by_client((950, 1000), (140, 200), (1, 2))
    assert found.note == "worst: client 2" and "n = 2," in found.text and "client 1 (70.0%)" in found.text


def test_the_p_value_is_fishers_times_the_number_of_clients():
    from scipy.stats import fisher_exact

    p = 5 * fisher_exact([[25, 15], [102, 20]], alternative="less").pvalue
    assert f"p ≤ {math.ceil(1000 * p) / 1000:.3f}" in by_client((30, 40), (35, 40), (36, 40), (1, 2), (25, 40)).text


def test_personalised_accuracy_leads_and_the_test_set_is_labelled():
    found = summaries([[[[9, 1], [0, 0]]]] * 2, ("all",), fl.recipe("ditto"), accuracy=0.466, mean_client=0.98)[0]
    assert found[:3] == ("Personalised accuracy", "98.0%", "Accuracy on the global test set 46.6%")


@pytest.mark.parametrize("missing", [None, math.nan, math.inf])
def test_a_metric_that_is_not_recorded_is_passed_over(missing):
    found = summaries(selected((1, 10), (3, 10)), e=fl.recipe("backdoor"), attack_success=missing)[0]
    assert found[:2] == ("Accuracy", "80.0%")
    assert summaries(selected((1, 10), (3, 10)), accuracy=missing)[0].value == "–"


def test_an_attack_leads_a_personalised_run():
    assert headline_of(fl.recipe("ditto").changed(attack=fl.Backdoor())).column == "attack_success"


def test_a_personalised_regression_reports_rmse(tmp_path):
    x = np.random.default_rng(0).normal(size=(120, 2))
    task = fl.from_arrays(x, x @ [1.0, 2.0], kind="regression")
    for personalise, label, column in ((None, "RMSE", "rmse"), (fl.FineTune(), "Personalised RMSE", "mean_client")):
        e = fl.Experiment(task=task, partition=fl.IID(clients=3), personalise=personalise, rounds=1)
        run = fl.run(e, tmp_path / column, progress=False)
        found = convergence_summary(e, run.events)
        assert (found.label, found.value) == (label, f"{run.rows[-1][column]:.4g}")
        assert disparity_summary(e, run.events).label == "RMSE by client"


def test_the_recorded_attack_success_is_that_of_the_saved_model(tmp_path):
    run = fl.run(DIGITS.changed(attack=fl.Backdoor(), rounds=2), tmp_path / "run", progress=False)
    assert 0 < run.rows[-1]["attack_success"] == fl.attack_success(run).rate


def situations():
    yield from (summaries(selected((100, 1000), (300, 1000)), accuracy=value) for value in (0.6, 0.76, 0.8, None))
    yield from (summaries(selected(*groups), test_rows=40) for groups in (
        [(20, 100), (25, 100)], [(0, 500), (0, 500)], [(5, 100), (0, 0)], [(0, 0), (0, 0)]))
    yield summaries(selected((100, 1000), (120, 1000), (200, 1000)), ("a", "b", "c"), DIGITS)
    yield [by_client(*clients) for clients in ([(190, 200), (100, 200)], [(5, 5), (4, 5)], [(9, 10)] * 2, [(9, 10)])]
    unrecorded = Evaluated(1, {"accuracy": 0.8, "parity_gap": 0.12})
    yield [disparity_summary(ADULT, [Started(0, 5, 0.7, 10, 100, ["no", "yes"], ["Female", "Male"], []), unrecorded])]


def test_every_situation_has_a_headline_in_both_languages():
    english = [summary for some in situations() for summary in some]
    assert all(summary.label and summary.value and summary.text for summary in english)
    with speaking("de"):
        german = [summary for some in situations() for summary in some]
    assert not re.search(r"\bnan\b", str(english + german))
    assert not re.search(r"\b(the|of|is|for|to|and|by)\b|\d\.\d(?!\d\d)", " ".join(map(" ".join, german)))
