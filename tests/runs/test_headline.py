"""What a cell shows that ends with a run: its sentence and its picture."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.store.run_folder import RunFolder

pytestmark = pytest.mark.slow


def test_a_run_shows_its_end_and_its_picture(whole):
    html, last = whole._repr_html_(), whole.history.accuracy.iloc[-1]
    assert f"quick finished: 6 of 6 rounds. Accuracy after round 6: {100 * last:.1f}%" in html
    assert f"test set: {100 * last:.1f}%" in html and html.count("<li>") == 5
    assert len(html) < 10_000 and "<script" not in html


def test_groups_are_told(tmp_path):
    run = fl.run(fl.Experiment(task=fl.TwoGaussians(), partition=fl.IID(clients=2), rounds=1), tmp_path / "r",
                 progress=False)
    assert "points less often than" in run._repr_html_()


def test_a_run_without_a_round(tmp_path, six_rounds):
    folder = RunFolder.create(tmp_path / "new", six_rounds)
    assert "quick has not ended: 0 of 6 rounds." in fl.open_run(folder.path)._repr_html_()


@pytest.mark.parametrize("task, said", [
    (fl.Digits(), ("1,438 training samples and 359 test samples", "data:image/png;base64,")),
    (fl.TwoGaussians(), ("700 training samples", "Groups: A ", "Favourable label: 1")),
], ids=lambda value: getattr(value, "name", ""))
def test_a_task_shows_what_it_holds(task, said):
    html = task._repr_html_()
    assert all(words in html for words in said) and len(html) < 20_000


def test_clients_and_names_of_ones_own(six_rounds):
    import numpy as np

    who = np.array(["<Kiel>", "Ulm"])[np.arange(40) % 2]
    task = fl.from_arrays(np.eye(40), np.arange(40) % 2, client=who, name="mine")
    assert "Clients: &lt;Kiel&gt; " in task._repr_html_() and "<b>mine</b>" in task._repr_html_()
    gone = type(task)(**{name: getattr(task, name) for name in type(task).model_fields} | {"sha256": "0" * 64})
    assert gone._repr_html_() is None   # its rows are not here
