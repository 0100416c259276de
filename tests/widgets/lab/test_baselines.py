"""Examples and the Baseline menu train a baseline first, and the board shows each run's own headline."""

import asyncio
import math

import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.state.baselines import baseline_of
from fedlab_widgets.widgets.state.settings.quick_starts import STARTS
from tests.small_recipes import light_recipe
from tests.widgets.lab.driving import click

ATTACKED = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), attack=fl.SignFlip(malicious=(0,), scale=10),
                         rounds=2)


@pytest.fixture
def lab(tmp_path):
    made = fl.Lab(ATTACKED, tmp_path, name=str(tmp_path))
    made.bar.speed.value = 0.0
    yield made
    made.retire()


def trained(lab, e=None):
    if e is not None:
        lab.form.settings.load(e)
    lab.start()
    return asyncio.run(lab.wait(120))


@pytest.mark.parametrize("example", STARTS, ids=lambda example: example.title)
def test_every_example_has_a_baseline_on_the_same_data(example):
    e, baseline = example.experiment, baseline_of(example.experiment, example.baseline)
    assert (baseline.task, baseline.net, baseline.rounds, baseline.seed) == (e.task, e.net, e.rounds, e.seed)
    assert baseline.changed(name=e.name) != e and baseline.partition.clients == e.partition.clients


@pytest.mark.parametrize("key", ["no privacy", "fedavg", "centralised"])
def test_a_baseline_of_private_adam_trains_with_adam(key):
    assert baseline_of(ATTACKED.changed(local=fl.Adam(lr=0.01).private(3)), key).local == fl.Adam(lr=0.01)


@pytest.mark.slow
def test_examples_are_compared_with_their_own_baseline_not_with_each_other(tmp_path):
    lab = fl.Lab(out=tmp_path, name=str(tmp_path), fixed={"rounds": 2})
    lab.bar.speed.value = 0.0
    for index, label, slot in ((3, "No attack", "attack"), (4, "No privacy", "privatise")):
        lab.examples._handle_custom_msg({"index": index}, [])
        run = asyncio.run(lab.wait(120))
        assert run.experiment == STARTS[index].experiment.changed(rounds=2) == lab.experiment
        name = f"{run.experiment.name}-baseline"
        assert lab.board.runs()[1].made == run.experiment.changed(**{slot: None}, name=name)
        assert lab.board.reference().name == label and len(lab.board.runs()[1].rows) == 2 and lab._point.value
    lab.form.settings.choose_method("fedavg")
    assert not lab._point.value
    lab.retire()


@pytest.mark.slow
def test_a_baseline_is_trained_once_and_leaves_the_menu_with_its_setting(lab):
    assert [key for _, key in lab.board.controls["baselines"]] == ["no attack", "centralised"]
    lab._state.options.baseline = "no attack"
    trained(lab)
    baseline = [row["accuracy"] for row in lab.board.runs()[1].rows.values()]
    trained(lab, ATTACKED.changed(**{"attack.scale": 2}))
    assert len(lab._state.history.runs) == 3
    assert [row["accuracy"] for row in lab.board.runs()[1].rows.values()] == baseline
    trained(lab, ATTACKED.changed(attack=None))
    assert not (lab._state.options.baseline or lab._state.selected_run.baseline)


@pytest.mark.slow
def test_a_request_sets_the_centralised_baseline_and_undo_takes_it_back(lab):
    lab.wish_line.ask("compare with centralized training")
    assert (lab._state.options.baseline, lab.experiment) == ("centralised", ATTACKED)
    lab.wish_line.undo()
    assert lab._state.options.baseline == ""
    lab.wish_line.ask("compare with no privacy")   # there is none to leave out
    assert lab._state.options.baseline == "" and not lab.wish_line.undoable
    lab.wish_line.ask("3 rounds, compared with pooled data")
    trained(lab)
    pooled, rows = lab.board.runs()[1].made, lab.board.runs()[1].rows.values()
    assert (pooled.partition.clients, pooled.attack, pooled.rounds) == (1, None, 3)
    assert pooled.local == ATTACKED.local.with_settings(schedule="exponential")
    assert all(row["bytes_up"] == row["bytes_down"] == 0 and row["accuracy"] > 0.5 for row in rows) and len(rows) == 3


@pytest.mark.slow
def test_stopping_a_baseline_starts_nothing_else(lab):
    lab.form.settings.load(ATTACKED.changed(rounds=5000))
    lab._state.options.baseline = "no attack"
    lab.start()
    click(lab, "stop")
    asyncio.run(lab.wait(120))
    assert len(lab._state.history.runs) <= 1 and not lab.busy and lab.experiment.attack


@pytest.mark.slow
@pytest.mark.parametrize("name, field, column", [
    ("ditto", "mean_client", "mean_client"), ("backdoor", "headline", "attack_success"),
    ("fedavg", "accuracy", "accuracy")])
def test_the_plot_and_its_headline_show_the_recipes_metric(lab, name, field, column):
    run = trained(lab, light_recipe(name).changed(task=fl.Digits(), partition=fl.IID(clients=5), net=fl.Logistic(),
                                                 rounds=2, **{"local.epochs": 1}))
    assert next(iter(lab.board.runs()[0].curves())) == field
    assert [row[field] for row in lab.board.table()] == [row[column] for row in run.rows]
    assert lab.board._status["headlines"][0][1] == f"{100 * run.rows[-1][column]:.1f}%"
    assert sum(size for *_, size in lab.board._status["kinds"]) == run.history[["bytes_up", "bytes_down"]].sum().sum()


@pytest.mark.slow
@pytest.mark.parametrize("name, unit", [("dp-fedavg", "client"), ("dp-sgd-local", "sample"), ("fedavg", "")])
def test_a_private_run_shows_epsilon_delta_and_the_unit(lab, name, unit, shortened):
    run = trained(lab, shortened(name).changed(task=fl.Digits(), partition=fl.IID(clients=10)))
    shown, curve = lab.board._status["privacy"], [row["epsilon"] for row in lab.board.table()]
    lab.pages.chosen = "Privacy"
    assert "What the selected run sent" in lab.pages.made["Privacy"].value
    lab.form.settings.submit({"rounds": 3})
    assert "would send" in lab.pages.made["Privacy"].value
    if unit:
        guarantee = fl.privacy_guarantees(run)[0]
        assert shown.startswith(f"ε = {guarantee.epsilon:.3g} spent, δ = 1e-5 per {unit}")
        assert curve == pytest.approx(guarantee.by_round)
    else:
        assert not shown and all(map(math.isnan, curve))
