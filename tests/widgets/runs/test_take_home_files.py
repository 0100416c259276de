"""The buttons of the lab's Export page replace nothing."""

import threading

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.store.run_folder import RunFolder
from fedlab_widgets.widgets.runs import take_home
from fedlab_widgets.widgets.runs.take_home import Keep

pytestmark = pytest.mark.slow


@pytest.fixture
def keep(tmp_path, monkeypatch):
    monkeypatch.setattr(take_home, "FIGURES", ("convergence",))
    monkeypatch.setattr("choreographer.browsers.chromium.Chromium.find_browser", lambda **_: None)
    e = fl.Experiment(task=fl.Points(rows=120), partition=fl.IID(clients=2), net=fl.Logistic(), rounds=1)
    page = take_home.Keep()
    page.show(fl.run(e, tmp_path / "run", progress=False))
    return page


def files(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def test_a_second_click_takes_another_name(keep):
    keep.save()
    for file in (keep.save_page(), *keep.run.path.glob("figures/*")):
        file.write_text("edited")
    before = files(keep.run.path)
    keep.save()
    keep.save_page()
    after = files(keep.run.path)
    added = {path.relative_to(keep.run.path).as_posix() for path in after.keys() - before}
    assert before.items() <= after.items()
    assert added == {"run-2.html", "figures-2/convergence.html", "figures-2/convergence.html.csv"}


def test_nothing_is_saved_of_a_deleted_run(keep):
    page = keep.save_page()
    before = page.read_bytes()
    RunFolder.open(keep.run.path).delete()
    for save in (keep.save_page, keep.save):
        with pytest.raises(fl.BadInput):
            save()
    assert [*page.parent.iterdir()] == [page] and page.read_bytes() == before


def test_a_page_that_is_saved_late_is_not_offered_as_the_next_runs(tmp_path):
    run = fl.run(fl.Experiment(task=fl.Points(), rounds=1), out=tmp_path / "run", progress=False)
    keep, release = Keep(), threading.Event()
    keep.show(run)
    keep.status.work(lambda: release.wait(60) and keep.status.say("the former page"), "saving")
    late = keep.status.thread
    keep.show(run)
    assert not keep.status.busy
    release.set()
    late.join()
    assert keep.status.value == ""
