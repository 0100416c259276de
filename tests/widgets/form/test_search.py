"""The box for search and requests, without a browser."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.form.search import Search
from fedlab_widgets.widgets.state.run_options import RunOptions

from .driving import form_of

pytestmark = pytest.mark.slow
SMALL = fl.Experiment(task=fl.Points(rows=400), partition=fl.IID(clients=8), net=fl.Logistic())


@pytest.fixture
def box(monkeypatch):
    monkeypatch.delenv("FEDLAB_LLM", raising=False)
    revealed, form = [], form_of(SMALL)
    made = Search(form.settings, revealed.append, RunOptions())
    made.revealed, made.form = revealed, form
    yield made
    form.close()


@pytest.mark.parametrize(("text", "first"), {
    "non-IID": "partition", "Krum": "aggregate/krum", "learning ra": "local.lr", "McMahan": "method/fedavg",
    "learning rate 0.01": "request", "no privacy": "request", "20 clients, Krum": "request",
    "zorbify": "request"}.items())
def test_a_term_is_searched_and_a_sentence_is_a_request(box, text, first):
    assert box.find(text)[0][0] == first and box.form.settings.experiment == SMALL


def test_a_request_is_previewed_and_a_term_can_be_one_too(box):
    assert box.find("12 clients, lr 0.01")[0][3] == "Clients: 12 · Learning rate: 0.01"
    assert box.find("non-IID")[-1][::3] == ("request", "Partition: Dirichlet, clients 8")


@pytest.mark.parametrize(("text", "path"), {
    "batch size": "local.batch", "GPU": "device", "decomposition": "disparity", "client sampling": "schedule.sampler",
    "early stopping": "evaluate.patience", "method": "method"}.items())
def test_a_setting_or_plot_is_revealed(box, text, path):
    box.submit(text)
    assert (box.revealed, box.form.settings.experiment) == ([path], SMALL)


def test_a_field_of_a_part_that_is_not_there_offers_the_part(box):
    box.submit("epsilon")
    assert box.choices[:2] == ["Use Central DP", "Use Local DP"] and box.form.settings.experiment == SMALL
    box.pick(1)
    assert box.form.settings.experiment.privatise == fl.LocalDP(epsilon=3)
    box.submit("epsilon")
    assert box.revealed == ["privatise.epsilon"]


def test_a_part_keeps_the_clients_and_a_method_shows_its_paper(box):
    box.submit("Dirichlet")
    assert box.form.settings.experiment.partition == fl.Dirichlet(clients=8)
    box.submit("scaffold")
    assert "<b>SCAFFOLD</b>" in box.said and "Karimireddy" in box.said
    assert box.form.settings.experiment.name == "scaffold"
    box.undo()
    assert box.form.settings.experiment == SMALL.changed(partition=fl.Dirichlet(clients=8))


@pytest.mark.parametrize("texts", [["Krum, central DP"], ["Krum", "Central DP"]])
def test_a_conflict_changes_nothing_until_a_choice_is_made(box, texts):
    for text in texts:
        before = box.form.settings.experiment
        box.submit(text)
    assert box.form.settings.experiment == before and box.choices[0] == "Keep Krum, use DP-SGD"
    assert "Central DP cannot" in box.said
    box.pick(0)
    assert box.form.settings.experiment == SMALL.changed(aggregate="krum", local=fl.PrivateSGD(epsilon=3))
    box.undo()
    assert box.form.settings.experiment == before


@pytest.mark.parametrize(("text", "slot"), [("epsilon 2", "local"), ("epsilon 2, 100 clients", "privatise"),
                                            ("central DP, epsilon 2", "privatise"), ("Adam, epsilon 2", "local")])
def test_privacy_suits_the_clients_unless_a_mechanism_is_named(box, text, slot):
    box.ask(f"{text}, lr 0.03")
    assert getattr(box.form.settings.experiment, slot).epsilon == 2
    box.ask("no privacy")
    assert not box.form.settings.experiment.is_private and box.form.settings.experiment.local.lr == 0.03


def test_choices_lapse_when_the_settings_change(box):
    box.ask("Krum, central DP")
    box.form.settings.submit({"rounds": 3})
    box.pick(0)
    assert (box.choices, box.form.settings.experiment) == ([], SMALL.changed(rounds=3))


def test_the_device_is_set_and_undone_or_said_to_be_missing(box, monkeypatch):
    places = [(name, name) for name in ("auto", "cpu", "cluster", "cuda:0")]
    monkeypatch.setattr("fedlab_widgets.widgets.form.search.short_options", lambda: places)
    box.ask("5 rounds on the GPU")
    assert (box.options.device, box.form.settings.experiment.rounds) == ("cuda:0", 5)
    box.undo()
    assert (box.options.device, box.form.settings.experiment) == ("auto", SMALL)
    places.pop()
    box.ask("train on the GPU")
    assert box.options.device == "auto" and "No such GPU" in box.said and not box.undoable


def test_a_skipped_clause_can_be_set_anyway_and_text_stays_text(box):
    box.ask("5 rounds, 12 <img> clients")
    assert box.form.settings.experiment == SMALL.changed(rounds=5)
    assert "Not applied: “12 &lt;img&gt; clients”" in box.said
    box.pick(0)
    assert box.form.settings.experiment == SMALL.changed(rounds=5, **{"partition.clients": 12})
    box.undo()
    assert box.form.settings.experiment == SMALL


def test_during_a_run_settings_are_found_but_not_changed(box):
    box.form.settings.is_locked = True
    for text in ("Krum", "FedProx", "5 rounds"):
        box.submit(text)
        assert "in progress" in box.said and box.form.settings.experiment == SMALL
    box.submit("batch size")
    assert box.revealed == ["local.batch"]
