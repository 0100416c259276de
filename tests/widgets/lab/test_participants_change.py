"""A run without a list of participants has all clients, and not none."""

import fedlab_widgets as fl
from fedlab_widgets.core.language import translate
from fedlab_widgets.widgets.state.run_changes import relation


def test_no_list_means_all_clients():
    everyone = fl.Experiment(task="digits")
    two = everyone.changed(schedule=fl.Synchronous(clients=(0, 1)))
    assert f"{translate('All clients')} → 0, 1" in relation(everyone, two).text
    assert f"0, 1 → {translate('All clients')}" in relation(two, everyone).text
