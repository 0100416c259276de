"""Recommendation in the lab: choosing a table, a dataset and a method."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.data.own_data import YourFile


def test_the_file_panel_recognises_interactions_and_can_be_overruled(clicks, task):
    used = []
    panel = YourFile(lambda *arguments: used.append(arguments))
    panel.chooser.show(clicks.set_axis(["userId", "movie_id"], axis=1), "my data")
    panel.outcome.value = "movie_id"
    assert (panel.kind.value, panel.client.value, panel.outcome.value) == ("recommendation", "userId", "movie_id")
    assert "400 distinct interactions of 40 users" in panel.counts.value
    panel.use()
    assert (used[0][0].sha256, used[0][1]) == (task.sha256, fl.Natural())
    panel.client.index = 0
    assert panel.button.disabled and "needs a column of users" in panel.status.value
    panel.kind.value = "classification"
    assert (panel.kind.value, panel.outcome.description) == ("classification", "Target")
    assert len(panel.choices.children) == 10


@pytest.mark.slow
def test_the_method_follows_the_data_and_the_data_survive_a_change_of_method(task, tmp_path):
    lab = fl.Lab(out=tmp_path)
    try:
        field, method = (lab.form.field(path) for path in ("task", "method"))
        field._use(task, fl.Natural())
        assert lab.experiment == fl.recipe("federated-mf").changed(task=task, partition=fl.Natural())
        for name in ("graphhash", "g-rank", "federated-mf"):
            method.control.value = name
            assert (lab.experiment.method, lab.experiment.task) == (fl.recipe(name).method, task)
        field.control.value = "digits"
        assert (lab.experiment.task, lab.experiment.local) == (fl.Digits(), fl.Experiment().local)
    finally:
        lab.close()
