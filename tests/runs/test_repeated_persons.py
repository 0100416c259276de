"""Intervals and null ranges of runs on data in which each person has many samples."""

from dataclasses import replace

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, Started, Stopped
from fedlab_widgets.disparity.predictions import ATOMS
from fedlab_widgets.runs.comparison.influence import influence, paired_error
from fedlab_widgets.runs.comparison.record import Record
from fedlab_widgets.runs.report.predictions import of_events
from fedlab_widgets.runs.report.summaries import disparity_summary

VISITS = 8
IDS = np.random.default_rng(0).permutation(np.arange(800).repeat(VISITS))


def trained(folder, are_copies=True, groups=2, **settings):
    x = np.random.default_rng(0).normal(size=(len(IDS), 2))
    x = x[IDS] if are_copies else x
    task = fl.from_arrays(x, x[:, 0] > 0, group=IDS % groups, client=IDS // 400, split_by_id=IDS)
    return fl.run(fl.Experiment(task=task, net=fl.Logistic(), **{"rounds": 1} | settings), folder, progress=False)


@pytest.fixture(scope="module")
def copies(tmp_path_factory):
    return trained(tmp_path_factory.mktemp("copies") / "run")


def width(gap):
    return gap.high - gap.low


def test_copies_of_a_person_add_no_certainty(copies):
    found = copies.predictions()
    once = replace(found, counts=found.counts // VISITS, persons=None, band=None)
    ours, expected = found.reading, once.reading
    for get in (lambda r: r.gap, lambda r: r.data_gap, lambda r: r.clients[1].gap, lambda r: r.errors[0].gap):
        assert width(get(ours)) == pytest.approx(width(get(expected)))
    assert f"{ours.gap.high:.1f}" in disparity_summary(copies.experiment, copies.events).note
    for atom, of_persons in zip(ours.atoms, expected.atoms, strict=True):
        assert atom.high == pytest.approx(of_persons.high, rel=0.5)
        assert atom.interval[1] == pytest.approx(of_persons.interval[1], rel=0.5)


def test_independent_samples_of_a_person_all_count(tmp_path):
    found = trained(tmp_path / "run", are_copies=False).predictions()
    as_samples = replace(found, persons=None, band=None)
    assert width(found.reading.gap) == pytest.approx(width(as_samples.reading.gap), rel=0.25)
    assert found.chance()["masked"][1] == pytest.approx(as_samples.chance()["masked"][1], rel=0.5)


def test_a_report_repeats_the_recorded_range_without_the_ids(copies):
    recorded = {atom: tuple(copies.history.iloc[-1][[f"{atom}_lo", f"{atom}_hi"]]) for atom in ATOMS}
    assert replace(copies.predictions(), band=None).chance() == recorded
    for columns in Record.of(copies).samples.values():
        first = np.unique(columns["person"], return_index=True)
        assert (first[0] == first[1]).all() and len(first[0]) * VISITS == len(columns["person"])


@pytest.mark.parametrize("name", ["loss", "parity_gap"])
def test_comparisons_resample_persons(copies, name):
    terms = influence(Record.of(copies), name, 1)._replace(is_fraction=False)
    as_samples = terms._replace(keys=np.arange(len(terms.keys)))
    errors = [paired_error(each.scaled(0, each.value), each) for each in (terms, as_samples)]
    assert errors[0] / errors[1] == pytest.approx(VISITS**0.5, rel=0.15)


def test_an_earlier_run_assumes_the_worst_and_ignores_its_range(copies):
    def earlier(event):
        if isinstance(event, Started):
            return replace(event, settings={"samples_per_id": float(VISITS)})
        if isinstance(event, Evaluated) and "unique_hi" in event.metrics:
            return replace(event, metrics=dict.fromkeys(event.metrics, 0.0))
        return replace(event, samples=None) if isinstance(event, Stopped) else event

    found, expected = of_events(copies.experiment, [*map(earlier, copies.events)]), copies.predictions()
    assert width(found.reading.gap) == pytest.approx(width(expected.reading.gap))
    assert found.chance()["masked"][1] == pytest.approx(expected.chance()["masked"][1], rel=0.5)


def test_noisy_tables_of_repeated_persons_have_no_range(tmp_path):
    run = trained(tmp_path / "run", evaluate=fl.Evaluation(readings=(fl.Accuracy(), fl.Decomposition(epsilon=1))))
    assert not any("unique_hi" in event.metrics for event in run.events if isinstance(event, Evaluated))
    assert not any(atom.known for atom in run.predictions().reading.atoms)


def test_with_three_groups_only_the_last_round_has_a_range(tmp_path):
    history = trained(tmp_path / "run", groups=3, rounds=11).history
    assert history["round"][history.unique_hi.notna()].tolist() == [11]


def test_groups_beyond_the_decomposition_still_have_a_reported_gap(tmp_path):
    run = trained(tmp_path / "run", groups=60)
    gap = disparity_summary(run.experiment, run.events).value.removeprefix("+").split()[0]
    assert float(gap) == round(100 * run.reported["parity_gap"], 1) and f"{gap} points" in run._repr_html_()
    assert "pairs of groups" in run.methods_text()
