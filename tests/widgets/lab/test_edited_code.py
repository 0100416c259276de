"""The lab and sweeps after the user has edited a cell: results always come from the current code."""

import asyncio
import sys
from types import ModuleType

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.spec import part
from fedlab_widgets.runs.sample_errors import slices_in_steps
from fedlab_widgets.widgets.lab.client_samples import sample_sections
from fedlab_widgets.widgets.state import actions, run_changes
from fedlab_widgets.widgets.state.curves import actions as curves

pytestmark = pytest.mark.slow
BASE = fl.Experiment(task="digits", partition=fl.IID(clients=2), net="logistic", rounds=1)
RULE = "def mine(updates, weights): return {} * weights @ updates"
MODULE = """class Net(nn.Linear):
    def forward(self, x): return {} * super().forward(x.flatten(1))
"""
EDITS = {
    "helper": ("aggregate", "def factor(): return {}\n" + RULE.format("factor()")),
    "module": ("net", MODULE + "torch.manual_seed(0); mine = Net(64, 10)"),
    "factory": ("net", MODULE + "def mine(): return Net(64, 10)"),
    "training": ("local", "def mine(model, loader, client): next(model.parameters()).data *= {}"),
    "loss": ("task", "mine = fl.from_arrays(torch.eye(40), torch.arange(40) % 2, "
                     "loss=lambda out, y: {} * nn.functional.cross_entropy(out, y))"),
    "class": ("aggregate", """@fl.part
class Mine(fl.Aggregate):
    def finish(self, total, weights, expected): return {} * torch.cat(total).mean(0)
mine = Mine()""")}


@pytest.fixture
def cell(monkeypatch):
    """cell(code) runs code in a notebook-like namespace and returns its variable `mine`."""
    fl.catalogue()
    monkeypatch.setitem(part._CATALOGUE, "aggregate", dict(part._CATALOGUE["aggregate"]))
    monkeypatch.setitem(sys.modules, "cells", module := ModuleType("cells"))

    def run(code):
        exec(code, vars(module))
        return vars(module).get("mine")

    run("import torch; from torch import nn; import fedlab_widgets as fl")
    return run


@pytest.fixture
def lab(tmp_path):
    made = fl.Lab(BASE, tmp_path, name=str(tmp_path))
    made.bar.speed.value = 0.0
    yield made
    made.retire()


def started(lab):
    lab.start()
    return asyncio.run(lab.wait(120))


@pytest.mark.parametrize("edit", ["helper", "module", "class"])
def test_a_sweep_retrains_edited_code_and_reuses_the_rest(cell, tmp_path, edit):
    slot, code = EDITS[edit]
    first, edited, reverted = (
        fl.sweep(BASE, {slot: [cell(code.format(factor))]}, seeds=1, out=tmp_path, progress=False).data.iloc[0]
        for factor in (1, 2, 1))
    assert edited.loss != first.loss and edited.folder == first.folder.replace("/", "@2/")
    assert reverted.folder == first.folder and first[slot] in ("mine", "Net", "arrays")


@pytest.mark.release
@pytest.mark.parametrize("edit", ["factory", "training", "loss"])
def test_a_sweep_retrains_other_kinds_of_edited_code(cell, tmp_path, edit):
    test_a_sweep_retrains_edited_code_and_reuses_the_rest(cell, tmp_path, edit)


def test_a_sweep_panel_notices_an_edit_between_two_starts(cell, tmp_path):
    rule = cell("FACTOR = 1\n" + RULE.format("FACTOR"))
    panel = fl.SweepPanel(BASE, {"aggregate": [rule, "mean"], "rounds": [1]}, seeds=1, out=tmp_path)
    panel.start()
    before = panel.wait(120).data.loss
    cell("FACTOR = 2")
    panel.start()
    assert (panel.wait(120).data.loss == before).tolist() == [False, True]


@pytest.mark.parametrize("edit", [RULE.format(2), "@fl.part\n" + RULE.format(2), "FACTOR = 2"])
def test_start_runs_the_current_definition(cell, lab, edit):
    lab.form.settings.submit({"aggregate": cell("FACTOR = 1\n" + RULE.format("FACTOR"))})
    menu, first = lab.form.field("aggregate").control, started(lab)
    cell(edit)
    second = started(lab)
    assert second.rows[0]["update_norm"] == pytest.approx(2 * first.rows[0]["update_norm"])
    assert [label for label, _ in menu.options].count("mine") == 1 and menu.label == "mine"
    assert run_changes.relation(first.experiment, second.experiment).text == "mine, edited"


def test_a_stopped_run_resumes_only_with_its_own_code(cell, lab, tmp_path):
    lab.open_run(fl.run(BASE.changed(aggregate=cell(RULE.format(1))), tmp_path / "run", stop=lambda: True))
    cell(RULE.format(2))
    with pytest.raises(fl.BadInput, match="mine changed"):
        actions.press(lab._state, "pause")
    cell(RULE.format(1))
    actions.press(lab._state, "pause")
    assert asyncio.run(lab.wait(120)).status == "finished"


def test_another_object_of_the_same_name_does_not_replace_the_selected_one(cell, lab):
    make = cell("def mine(k):\n    def rule(updates, weights): return k * weights @ updates\n    return rule")
    lab.form.settings.submit({"aggregate": (selected := make(1))})
    BASE.changed(aggregate=make(2))
    assert lab.form.settings.current().aggregate.value is selected


@pytest.mark.parametrize("slot, definition, instance", [
    ("net", MODULE, "Net(64, 10)"),
    ("task", "class Data:\n    def __len__(self): return 40\n"
             "    def __getitem__(self, i): return torch.ones(3) * {}, i % 2\n", "fl.from_datasets(Data())")])
def test_an_instance_of_an_edited_class_is_refused(cell, lab, slot, definition, instance):
    lab.form.settings.submit({slot: cell(f"{definition.format(1)}mine = {instance}")})
    cell(definition.format(1))
    lab.form.settings.current()
    cell(definition.format(2))
    with pytest.raises(fl.BadInput, match="was redefined"):
        started(lab)
    assert not len(lab._state.history.runs)


def test_an_error_shows_the_users_frames_with_client_and_round(lab):
    def train(model, loader, client):
        if (client.id, client.round) == (1, 2):
            raise KeyError("<oops>")

    lab.form.settings.submit({"local": train, "rounds": 2})
    with pytest.raises(KeyError):
        started(lab)
    visible = lab._problem.value.partition("<details>")[0]
    assert "client 1 in round 2" in visible and "raise KeyError(&quot;&lt;oops&gt;" in visible
    assert "engine" not in visible


@pytest.mark.parametrize("decorator", ["", "@fl.part\n"])
def test_a_redefined_function_keeps_the_keywords_that_it_still_has(decorator, cell, lab):
    rule = decorator + "def mine(updates, weights, {}): return scale * weights @ updates"
    lab.form.settings.load(BASE.changed(aggregate=fl.AggregationFunction.of(
        cell(rule.format("scale=1.0, gone=1")), scale=0.5, gone=2)))
    new = cell(rule.format("scale=1.0, added=1"))
    part = lab.form.settings.current().aggregate
    assert part.value is new and part.keyword_values == {"scale": 0.5, "added": 1}


@pytest.mark.parametrize("edit", ["module", "factory"])
def test_a_run_of_an_earlier_model_is_not_mistaken_for_one_of_the_present(cell, lab, edit):
    code = EDITS[edit][1]
    lab.experiment = BASE.changed(net=cell(code.format(1)))
    run = started(lab)
    shown, mistakes = lab._state.code(), sample_sections(run.experiment, run, 0)[1]
    assert not shown.startswith("#")
    cell(code.format(-1))
    note, _, rest = lab._state.code().partition("\n")
    assert note.startswith("#") and rest == shown
    if edit == "module":   # the run has a copy of it
        assert sample_sections(run.experiment, run, 0)[1] == mistakes
        return
    with pytest.raises(fl.BadInput):
        sample_sections(run.experiment, run, 0)
    with pytest.raises(fl.BadInput):
        [*slices_in_steps(run)]


def test_a_run_whose_model_is_lost_gets_no_curves(lab):
    lost = fl.TorchModule(title="Net", sha256="0" * 64, code_sha256="0" * 64)
    lab._state.settings.load(BASE.model_copy(update={"net": lost}))
    with pytest.raises(fl.BadInput, match="Net"):
        curves.repeat(lab._state, {"former": lab.experiment, "present": BASE})
    assert lab._state.history.variations == ()


def test_a_run_with_other_class_weights_is_compared_and_its_code_says_so(cell, lab):
    code = ("mine = fl.from_arrays(torch.eye(40), torch.arange(40) % 2, "
            "loss=nn.CrossEntropyLoss(weight=torch.tensor([1.0, {}])))")
    for weight in (4.0, 1.0):
        lab.experiment = BASE.changed(task=cell(code.format(weight)))
        started(lab)
    state = lab._state
    first, second = state.history.runs
    assert state.history.reference(second) is first
    assert state.history.relation(first, second).keys == ("task.objective",)
    shown = state.code()
    state.select(first)
    assert state.code().partition("\n")[2] == shown
    lab.experiment = lab.experiment.changed(seed=1)
    assert started(lab).experiment.task == second.experiment.task
    lab.form.settings.load(first.experiment)
    assert started(lab).experiment.task == first.experiment.task
