"""The table of runs without a browser: what it shows, and what the page may ask of it."""

import re
import shutil
from html import unescape

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.store.run_folder import RunFolder
from fedlab_widgets.widgets.runs.comparison import MOST
from fedlab_widgets.widgets.runs.runs_table import PAGE, RunsTable

pytestmark = pytest.mark.slow


class Page:
    """A table, and a page that talks to it."""

    def __init__(self, folder, **how):
        self.widget = RunsTable(folder, **how)

    def send(self, op, **more):
        """What the page sends; what it is answered."""
        self.widget._handle_custom_msg({"op": op, "id": "page 1", **more}, [])
        assert self.table["answered"] == "page 1"
        return self.table["said"]

    @property
    def table(self):
        return self.widget.table

    def column(self, name):
        return [row[name] for row in self.table["rows"]]


@pytest.fixture
def folder(tmp_path, half, whole):
    """Two runs that were run, and one that has not begun."""
    root = tmp_path / "runs"
    shutil.copytree(half, root / "2024-01-01T10-00-00-a")
    shutil.copytree(whole.path, root / "2024-01-02T10-00-00-b")
    RunFolder.create(root / "2024-01-03T10-00-00-c", whole.experiment.changed(aggregate=fl.Median()))
    return root


def test_runs_are_there_newest_first(folder, whole):
    page = Page(folder)
    assert page.column("name") == ["Median", "Mean (2)", "Mean"]
    assert page.column("state")[1:] == ["done", "stopped"] and page.column("when")[2] == "1 Jan 2024, 10:00"
    assert page.column("accuracy")[:2] == ["–", f"{whole.history.accuracy.iloc[-1]:.1%}"]
    assert not page.table["opens"] and page.widget.comparison == ""


def test_two_that_are_ticked_are_compared_at_equal_rounds(folder, whole):
    page = Page(folder)
    page.send("tick", key="2024-01-01T10-00-00-a", on=True)
    assert page.widget.comparison == ""
    page.send("tick", key="2024-01-02T10-00-00-b", on=True)
    html = page.widget.comparison
    last = whole.history.accuracy.iloc[-1]
    assert re.search(rf"{100 * last:.1f} \(\+?0\.0, round 3\)", html), "one run is the first half of the other"
    assert "<td>3, stopped</td><td>6</td>" in html and html.count("<li>") == 2
    page.send("tick", on=False)
    assert page.table["ticked"] == [] and page.widget.comparison == ""


def test_the_plot_follows_the_menus(folder, whole):
    page = Page(folder)
    assert page.table["menus"] == {}
    for name in ("2024-01-01T10-00-00-a", "2024-01-02T10-00-00-b"):
        page.send("tick", key=name, on=True)
    options, chosen = page.table["menus"]["metric"]
    assert chosen == "accuracy" and ["loss", "Test loss"] in options
    page.send("plot", metric="loss")
    page.send("plot", x="MB")
    html = page.widget.comparison
    assert f" (2): {whole.history.loss.iloc[-1]:.4g}</li>" in html and ">Communication (MB)</text>" in html
    code = unescape(re.search("<pre tabindex=0>(.*?).save", html, re.S)[1])
    assert eval(code, {"fl": fl}).data["mean"].iloc[-1] == whole.history.loss.iloc[-1]
    page.send("plot", metric="none", x=[])
    assert [menu[1] for menu in page.table["menus"].values()] == ["accuracy", "MB"]


def test_what_was_set_otherwise(folder):
    page = Page(folder)
    for name in ("2024-01-02T10-00-00-b", "2024-01-03T10-00-00-c"):
        page.send("tick", key=name, on=True)
    assert '<th scope=row title="aggregate">Aggregator</th><td>mean</td><td>median</td>' in page.widget.comparison


def test_a_new_name_and_none(folder):
    page = Page(folder)
    assert not page.send("rename", key="2024-01-02T10-00-00-b", title="<b>best</b>")
    assert page.column("name") == ["Median", "<b>best</b>", "Mean"]
    page.send("tick", key="2024-01-02T10-00-00-b", on=True)
    page.send("tick", key="2024-01-01T10-00-00-a", on=True)
    assert "<b>best" not in page.widget.comparison and "&lt;b&gt;best" in page.widget.comparison
    page.send("rename", key="2024-01-02T10-00-00-b", title=" ")
    assert page.column("name") == ["Median", "Mean (2)", "Mean"]


def test_only_what_is_ticked_is_deleted(folder):
    (folder / "2024-01-01T10-00-00-a" / "notes.txt").write_text("mine", "utf-8")
    page = Page(folder)
    page.send("delete", key="2024-01-02T10-00-00-b")   # a key alone deletes nothing
    assert len(list(folder.iterdir())) == 3
    for key in ("..", "../..", "/", "", None, 3):
        page.send("tick", key=key, on=True)
        assert page.table["ticked"] == []
    page.send("tick", key="2024-01-01T10-00-00-a", on=True)
    page.send("tick", key="2024-01-02T10-00-00-b", on=True)
    assert "was kept because it contains other files: notes.txt." in page.send("delete")
    assert sorted(p.name for p in folder.iterdir()) == ["2024-01-01T10-00-00-a", "2024-01-03T10-00-00-c"]
    assert page.column("name") == ["fedavg" if page.table["rows"][0]["name"] == "fedavg" else "quick"]


def test_a_run_that_goes_on_stays(folder):
    page = Page(folder)
    page.send("tick", key="2024-01-03T10-00-00-c", on=True)
    assert page.send("delete") == "“Median” is still running. Stop it first."
    assert len(list(folder.iterdir())) == 3


def test_opening(folder):
    opened = []
    page = Page(folder, on_open=opened.append)
    assert page.table["opens"] and not page.send("open", key="2024-01-02T10-00-00-b")
    assert [run.path for run in opened] == [folder / "2024-01-02T10-00-00-b"]
    shutil.rmtree(folder / "2024-01-01T10-00-00-a")
    assert "contains no run" in page.send("open", key="2024-01-01T10-00-00-a")
    assert page.send("open", key="../b") == "That run no longer exists."


def test_pages_search_and_order(tmp_path, six_rounds):
    for i in range(PAGE + 3):
        RunFolder.create(tmp_path / f"2024-01-{i + 1:02}T10-00-00-x", six_rounds.changed(seed=i))
    page = Page(tmp_path)
    assert len(page.column("name")) == PAGE and page.table["pages"] == 2
    assert page.column("name")[0] == f"Random seed {PAGE + 2}"
    page.send("page", to=7)
    assert page.table["page"] == 1 and page.column("name") == ["Random seed 2", "Random seed 1", "Random seed 0"]
    page.send("sort", by="when", down=False)
    assert page.table["page"] == 0 and page.column("name")[0] == "Random seed 0"
    page.send("find", text="SEED 01-12")
    assert page.column("name") == ["Random seed 11"] and page.table["found"] == 1
    page.send("find", text="nothing")
    assert page.table["none"].startswith("No run matches")
    page.send("find", text="")
    for i in range(MOST):
        assert not page.send("tick", key=f"2024-01-{i + 1:02}T10-00-00-x", on=True)
    assert f"{MOST} runs can be compared" in page.send("tick", key="2024-01-11T10-00-00-x", on=True)


def test_a_folder_that_is_not_there_yet(tmp_path, six_rounds):
    page = Page(tmp_path / "runs")
    assert page.table["rows"] == [] and page.table["none"].startswith("No runs yet")
    RunFolder.create(tmp_path / "runs/one", six_rounds)
    page.widget.refresh()
    assert page.column("name") == ["quick"]


def test_other_messages_do_nothing(folder):
    page = Page(folder)
    before = page.column("name")
    for message in (None, [], "x", {}, {"op": "drop"}, {"op": "sort", "by": "name"}, {"op": "tick"}):
        page.widget._handle_custom_msg(message, [])
        assert page.column("name") == before, message


def test_the_table_keeps_the_language_it_was_made_in(tmp_path, monkeypatch):
    monkeypatch.setenv("FEDLAB_LANGUAGE", "de")
    table = RunsTable(tmp_path)
    monkeypatch.delenv("FEDLAB_LANGUAGE")
    table._handle_custom_msg({"op": "open", "key": "gone"}, [])
    assert table.table["said"] == "Diesen Lauf gibt es nicht mehr." and table.table["none"].startswith("Noch keine")
    assert table.sentences["Rename"] == "Umbenennen"
