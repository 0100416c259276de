"""What a remedy moved and cost: on tables worked out by hand, and on runs that are found beside each other."""

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import Started
from fedlab_widgets.core.language import speaking
from fedlab_widgets.core.spec.part import _CATALOGUE
from fedlab_widgets.runs.report import remedy_effect
from fedlab_widgets.runs.report.remedy_effect import (
    Effect,
    _clients,
    _groups,
    _taken,
    effect,
    without_remedy,
)

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def rows():
    """Half of the second group and most of the first deserve the good answer."""
    draw = np.random.default_rng(3)
    group = draw.integers(0, 2, 800)
    y = (draw.random(800) < np.where(group, 0.8, 0.4)).astype(int)
    return fl.from_arrays(draw.normal(size=(800, 3)) + y[:, None] + group[:, None], y, group=group, name="drawn")


@pytest.fixture(scope="module")
def folder(tmp_path_factory, rows):
    """Runs side by side: without a remedy, on another seed, and with a strong remedy."""
    place = tmp_path_factory.mktemp("runs")
    e = fl.Experiment(task=rows, partition=fl.IID(clients=3), net=fl.Logistic(), rounds=3, local=fl.SGD(lr=0.3))
    for name, made in (("plain", e.changed(aggregate="median")), ("seed", e.changed(seed=1)),
                       ("remedy", e.changed(fairness=fl.ParityPenalty(weight=20), aggregate="median"))):
        fl.run(made, out=place / name, progress=False)
    return place


def test_places_are_those_worked_out_by_hand():
    # 56 of 70 and 48 of 80 are given the answer (Newcombe's example); 56 + 32 are right.
    table = np.array([[[[14, 0], [0, 56]], [[32, 48], [0, 0]]]])
    across, up = _groups(table, ("A", "B"), 1)
    assert across == pytest.approx((20.0, 5.24, 33.39), abs=0.005) and up.value == pytest.approx(100 * 102 / 150)
    clients = np.array([[[[9, 1], [0, 0]]], [[[30, 10], [0, 0]]], [[[0, 0], [0, 0]]]])   # one has nobody
    across, up = _clients(clients)
    assert (across.value, up.value) == pytest.approx((82.5, 75.0)) and up.low < 60 < 85 < up.high


def test_a_gap_that_closes_by_taking_from_all_is_said():
    before = np.array([[[[200, 300], [0, 0]], [[400, 100], [0, 0]]]])   # 60 % and 20 %
    after = np.array([[[[400, 100], [0, 0]], [[490, 10], [0, 0]]]])     # 20 % and 2 %
    assert _taken(before, after, 1) == pytest.approx((40, 11)) and _taken(after, before, 1) is None
    said = Effect("groups", _groups(after, "AB", 1), _groups(before, "AB", 1), None, None, (40, 11),
                  clear=(True, True)).sentences
    assert said[:2] == ["The gap fell from 40.0 to 18.0 points.",
                        "But the selection rate fell in every group: 11.0% overall instead of 40.0%."]


@pytest.mark.parametrize(("selected", "is_clear"), [(500, True), (580, False)])
def test_a_change_within_sampling_error_could_be_chance(folder, monkeypatch, selected, is_clear):
    run, before = fl.open_run(folder / "remedy"), fl.open_run(folder / "plain")
    monkeypatch.setattr(remedy_effect, "_counts", lambda which: np.array(
        [[[[1000 - k, 0], [0, k]] for k in (300, selected if which is run else 600)]]))
    found = effect(run, before)
    assert found.clear == (is_clear, False) and ("chance" in found.sentences[0]) != is_clear


def test_the_run_before_is_the_one_on_the_same_settings(folder):
    run = fl.open_run(folder / "remedy")
    assert without_remedy(run).path == folder / "plain"
    found = effect(run)
    assert found.whom == "groups" and found.after.across.value < found.before.across.value
    assert found.sentences[0].startswith("The gap fell from ")
    with speaking("de"):
        assert found.sentences[0].startswith("Der Abstand sank von ") and "%" in found.names[1]
    for place in (found.before, found.after):   # nobody is above the line, and the old answers reach their own place
        assert place.up.value <= np.interp(place.across.value, *found.possible.T) + 1e-9
    assert np.interp(found.before.across.value, *found.corrected.T) == pytest.approx(found.before.up.value, abs=0.1)


def test_without_a_run_before_there_is_no_arrow_and_without_a_remedy_no_figure(folder, refused, tmp_path):
    run = fl.run(fl.open_run(folder / "remedy").experiment, out=tmp_path / "alone", progress=False)
    found = effect(run)
    assert found.before is None and found.corrected is None and found.sentences == []
    refused(lambda: fl.open_run(folder / "plain").figure("remedy"), "no fairness mitigation", "parity_prices")


def test_between_clients_the_worst_lies_over_the_mean(tmp_path):
    @fl.part
    class AllAlike(fl.Aggregate):
        """Let every client count the same."""

        fair_between = "clients"

        def finish(self, total, weights, expected):
            return torch.cat(total).mean(0)

    try:
        e = fl.Experiment(task="digits", partition=fl.Dirichlet(clients=4), net=fl.Logistic(), rounds=2)
        fl.run(e, out=tmp_path / "before", progress=False)
        run = fl.run(e.changed(aggregate="all_alike"), out=tmp_path / "after", progress=False)
        found, last = effect(run), run.history.iloc[-1]
        assert found.after.across.value == pytest.approx(100 * last.mean_client)
        assert found.after.up.value == pytest.approx(100 * last.worst_client)
        assert found.before is not None and "worst client" in found.sentences[0]
    finally:
        del _CATALOGUE["aggregate"]["all_alike"]


def test_the_figure_draws_its_table(folder):
    pytest.importorskip("plotly")
    drawn = fl.open_run(folder / "remedy").figure("remedy")
    marks = drawn.data.dropna(subset=["up low"])
    assert [*marks.what] == ["without mitigation", "with mitigation"]
    traces = {t.name: t for t in drawn.figure.data if t.name}
    assert [traces[name].x[0] for name in marks.what] == [*marks.across]
    assert {"unattainable", "randomised predicted labels"} <= traces.keys()


def test_a_tiny_group_counts_in_the_gap_and_widens_its_interval(folder, monkeypatch):
    run, before = fl.open_run(folder / "remedy"), fl.open_run(folder / "plain")
    start = next(event for event in run.events if isinstance(event, Started))
    start.groups.append("tiny")
    monkeypatch.setattr(fl.Run, "events", [start])
    monkeypatch.setattr(remedy_effect, "_counts", lambda which: np.array(
        [[[[1000 - k, 0], [0, k]] for k in (300, 320 if which is run else 600)] + [[[0, 0], [0, 1]]]]))
    found = effect(run, before)
    assert (found.before.across.value, found.after.across.value) == pytest.approx((70, 70))
    assert found.before.across.low > 25 and found.after.across.low == 0 and not found.clear[0]
