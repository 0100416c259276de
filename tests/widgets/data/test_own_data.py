"""The panel for a file of one's own, without a browser; and how the form opens it."""

import html
import re

import pandas as pd
import pytest
from PIL import Image

import fedlab_widgets as fl
from fedlab_widgets.core.advice import advice, advising
from fedlab_widgets.core.language import speaking
from fedlab_widgets.parts.task.arrays import rows_of
from fedlab_widgets.readers.tables.frame_columns import values_of
from fedlab_widgets.widgets.data import data_html, guess_columns
from fedlab_widgets.widgets.data.own_data import YourFile
from fedlab_widgets.widgets.kit.field_types import NOTHING
from fedlab_widgets.widgets.state.settings.partition_preview import preview_of
from fedlab_widgets.widgets.state.settings.quick_starts import STARTS
from fedlab_widgets.widgets.state.settings.screen_advice import ON_SCREEN
from fedlab_widgets.widgets.state.settings.trial import tried
from tests.widgets.data.test_client_files import upload

from ..form.driving import form_of

pytestmark = pytest.mark.slow

# 60 people: ids, ages, two sexes (40 and 20), three hospitals (30, 20 and 10), yes for every other one.
PEOPLE = pd.DataFrame({"patient_id": range(100, 160), "age": [30 + i % 40 for i in range(60)],
                       "sex": ["f"] * 40 + ["m"] * 20, "hospital": ["A"] * 30 + ["B"] * 20 + ["C"] * 10,
                       "note": [f"text {i}" for i in range(60)], "readmitted": ["no", "yes"] * 30})
CSV = PEOPLE.to_csv(index=False, sep=";").encode()


@pytest.fixture
def used():
    return []


@pytest.fixture
def panel(used):
    return YourFile(lambda task, partition: used.append((task, partition)))


def sent(panel, name, content, target="readmitted"):
    """What the page sends when somebody chooses a file, and then its target."""
    upload(panel.chooser, {name: content})
    if target:
        panel.outcome.value = target


def text(widget) -> str:
    return html.unescape(re.sub(r"\s+", " ", re.sub("<[^>]+>", " ", widget.value)))


def test_a_file_is_shown_and_its_other_columns_are_guessed(panel):
    assert panel.below.layout.display == "none" and panel.layout.display is None
    sent(panel, "people.csv", CSV)
    assert "patient_id" not in str(panel.chooser.upload.get_state())   # its rows are not saved with the notebook
    assert "people.csv: 60 rows, 6 columns" in text(panel.chooser.preview) and panel.below.layout.display is None
    assert [c.value for c in (panel.outcome, panel.favourable, panel.sensitive, panel.client)] == [
        "readmitted", "yes", "sex", "hospital"]
    assert {name for name, box in panel.leave_out.items() if box.value} == {"patient_id", "note"}
    assert [b.description for b in panel._boxes.children] == ["patient_id", "age", "note"]   # roles are no features
    assert not panel.button.disabled and not panel.keep.value
    counts = text(panel.counts)
    assert "60 rows were read and 60 are used. Features from the other columns: 1." in counts
    # A holds 30 women; B holds 10 women and 10 men; C holds 10 men.
    assert "hospital f m all A 30 0 30 B 10 10 20 C 0 10 10 all 40 20 60" in counts
    assert "sex no yes all f 20 20 40 m 10 10 20 all 30 30 60" in counts
    assert "Fewer than 20 rows: client C (10)." in counts and "Fewer than 20 rows: group" not in counts


def test_advice_names_the_panels_controls_and_pythons_names_arguments(panel):
    frame = PEOPLE.drop(columns=["patient_id", "note"]).assign(year=range(60), name=[f"Ann B{i}" for i in range(60)])
    sent(panel, "people.csv", frame.to_csv(index=False).encode())
    said = text(panel.counts)
    assert "=" not in said and panel.split.description in said and "Exclude" in said
    with pytest.warns(UserWarning, match="include=.*split_by_time="):
        fl.from_frame(frame, "readmitted")


def test_advice_on_libsvm_photos_and_texts_names_no_argument(panel, tmp_path):
    upload(panel.chooser, {"a.txt": b"1 1:0.5 3:1\n0 2:1.5\n" * 10})
    said = [text(panel.chooser.status)]
    for i in range(90):
        (folder := tmp_path / f"deep/{i % 2}/c{i % 3}/d{i % 5}").mkdir(parents=True, exist_ok=True)
        Image.new("I;16", (8 + i, 8), 100 * i).save(folder / f"{i}.png")
    panel.chooser.status.guarded(lambda: panel.chooser.read(tmp_path / "deep"))
    said.append(text(panel.chooser.status))
    panel.chooser.status.guarded(lambda: panel.chooser.read(tmp_path / "deep/0"))
    said.append(str(panel.photos.task().report))
    reviews = pd.DataFrame({"review": [f"this is text {i} of many" for i in range(30)], "mood": [0, 1] * 15})
    sent(panel, "reviews.csv", reviews.to_csv(index=False).encode(), "mood")
    panel.model.value = ""
    panel.status.guarded(panel.use)
    said.append(text(panel.status))
    for each, word in zip(said, ("CSV", "Target", "resized", panel.model.description), strict=True):
        assert word in each and not re.search(r"\w=|fl\.", each), each


def test_advice_is_translated():
    with advising(ON_SCREEN):
        for subject in ON_SCREEN.keys() - {"no control"}:
            facts = {"removals": [{"privatise": None}]} if subject == "removal" else {"columns": "'age'"}
            with speaking("de"):
                german = advice(subject, "", **facts)
            assert german != advice(subject, "", **facts)


def test_a_refused_choice_and_missing_data_name_their_menus():
    _, why = tried(fl.recipe("dp-fedavg"), {"net": "different_nets"}, {})
    assert why.endswith("change Privacy")
    task = fl.from_frame(PEOPLE[["age", "readmitted"]], "readmitted").model_copy(update={"sha256": "0" * 64})
    _, why = preview_of(fl.Experiment(task=task, partition=fl.IID(clients=2)))
    assert "Dataset" in why and "fl." not in why


def test_use_gives_a_task_and_natural_clients(panel, used):
    sent(panel, "people.csv", CSV)
    panel.favourable.value = "no"
    panel.button.click()
    panel.status.thread.join(20)
    (task, partition), = used
    assert (task.title, task.labels, task.favourable, task.groups) == ("people.csv", ("no", "yes"), 0, ("f", "m"))
    assert partition == fl.Natural() and task.shape == (60, 1) and task.keep_rows is False
    assert rows_of(task)["client"].tolist() == [0] * 30 + [1] * 20 + [2] * 10
    assert "In use: people.csv." in text(panel.status) and "60 rows were read" in text(panel.counts)
    panel.client.value, panel.keep.value = NOTHING, True
    panel.use()
    task, partition = used[1]
    assert partition is None and task.keep_rows is True and "client" not in rows_of(task)
    assert "split by the partition chosen in the settings" in text(panel.counts)


def test_choices_that_cannot_be_are_said_in_place(panel, used):
    sent(panel, "people.csv", CSV)
    panel.leave_out["note"].value = False
    assert "column 'note' has 60 distinct text values" in text(panel.status) and panel.button.disabled
    assert panel.counts.value == "" and panel.plan is None
    panel.leave_out["note"].value = True
    assert text(panel.status).strip() == "" and not panel.button.disabled
    panel.outcome.value = "note"
    assert panel.button.disabled and "'note' has 60 distinct values" in text(panel.status)
    panel.outcome.value = "sex"
    assert panel.favourable.options[1:] == (("f", "f"), ("m", "m")) and panel.favourable.label == "Choose…"
    assert "sensitive = 'sex' is also the outcome" in text(panel.status)
    panel.sensitive.value = NOTHING
    assert "not evaluate group fairness" in text(panel.counts) and not panel.button.disabled
    assert used == []


def test_another_file_begins_anew(panel):
    sent(panel, "people.csv", CSV)
    sent(panel, "people.csv", CSV)   # the same again: its boxes are new ones, and not those that were closed
    assert panel._boxes.children == tuple(panel.leave_out[c] for c in ("patient_id", "age", "note"))
    assert all(box.comm is not None for box in panel._boxes.children)
    sent(panel, "more.csv", b"colour,ok\n" + b"red,0\nblue,1\n" * 10, target=None)
    assert panel.outcome.label == "Choose…" and panel.button.disabled
    panel.outcome.value = "ok"
    assert panel.favourable.value == 1 and panel.client.label == "none"
    assert [*panel.leave_out] == ["colour", "ok"] and "Features from the other columns: 1" in text(panel.counts)


def test_a_path_is_read_and_a_wrong_one_said(panel, tmp_path):
    (tmp_path / "people.csv").write_bytes(CSV)
    there, missing = tmp_path / "people.csv", tmp_path / "no.csv"
    for path, said in ((there, None), (missing, "cannot be opened"), ("", "Enter the path")):
        panel.chooser.path.value = f' "{path}" ' if path else ""   # as file managers copy it
        panel.chooser.go.click()
        panel.chooser.status.thread.join(20)
        assert said is None and panel.chooser.name == "people.csv" or said in text(panel.chooser.status)
    assert len(panel.chooser.frame) == 60   # what was read stays


def test_markup_in_somebodys_data_stays_text(panel):
    evil = "<img src=x onerror=alert(1)>"
    sent(panel, evil, f"{evil},ok,site\n".encode() + f"{evil},0,{evil}\nb,1,c\n".encode() * 10, "ok")
    panel.sensitive.value = evil
    assert evil not in panel.chooser.preview.value + panel.counts.value + panel.status.value
    panel.outcome.value = "site"
    panel.client.value = evil
    assert evil not in panel.counts.value + panel.status.value and evil in html.unescape(panel.counts.value)


def test_every_control_is_explained(panel, unexplained):
    sent(panel, "people.csv", CSV)
    assert unexplained(panel) == []


def test_small_counts_are_marked_and_few_listed():
    shown = data_html.counts(values_of(PEOPLE["hospital"]), values_of(PEOPLE["sex"]), "hospital", "sex")
    assert shown.count('class="few"') == 5   # all but the 30 of the six cells
    said = data_html.few(values_of(pd.Series([f"c{i}" for i in range(8)] + ["big"] * 20)), "client")
    assert said.startswith("Fewer than 20 rows: client c0 (1), c1 (1), c2 (1), c3 (1), c4 (1) and 3 more.")


@pytest.mark.parametrize("columns, role, found", [
    (["age", "predictedIncome", "income"], "prediction", "predictedIncome"),
    (["age", "predicted income", "income"], "outcome", "income"), (["bank_branch", "x"], "client", "bank_branch"),
    (["tv_per_school_day", "School ID"], "client", "School ID"),
    (["Gender", "x"], "group", "Gender"), (["x", "z"], "group", None), (["sexton", "x"], "group", None)])
def test_guesses_read_whole_words(columns, role, found):
    frame = pd.DataFrame({name: ["a", "b"] * 20 for name in columns})
    assert guess_columns.guess(frame, role) == found


def test_what_looks_like_an_id():
    frame = pd.DataFrame({"row": range(1, 31), "phone_number": range(700, 1000, 10), "pay": range(0, 3000, 100),
                          "age": [20, 30] * 15, "born": pd.date_range("1990-01-01", periods=30)})
    assert guess_columns.to_leave_out(frame) == ["row", "phone_number"]


# --- in the form ----------------------------------------------------------------------------------------------------

@pytest.fixture
def form():
    return form_of(fl.Experiment(task=fl.Digits(), partition=fl.Dirichlet(clients=4)))


def choose(form, label):
    control = form.field("task").control
    control.set_state({"index": next(i for i, option in enumerate(control.options) if label in option)})


def test_the_form_offers_your_file_and_opens_the_panel(form):
    field = form.field("task")
    offered = [name for name, _ in field.control.options]
    assert offered[-1] == "Your file…" and {"adult", "digits", "mnist"} < {value for _, value in field.control.options}
    choose(form, "Your file…")
    assert form.upload is field.panel and form.settings.experiment.task == fl.Digits() and form.settings.problem == ""
    form.field("rounds").control.value = 7   # the panel stays open while other things change
    assert field.control.label == "Your file…" and form.upload is field.panel
    sent(field.panel, "people.csv", CSV)
    field.panel.button.click()
    field.panel.status.thread.join(20)
    assert form.settings.experiment.task.title == "people.csv" and form.settings.experiment.partition == fl.Natural()
    assert sorted(name for name, _ in field.control.options) == sorted([*offered, "people.csv"])
    assert field.control.label == "people.csv" and form.upload is None
    assert "Your data. 60 rows were read and 60 are used." in field.says.value
    assert "Clients are numbered: 0 A, 1 B, 2 C." in field.says.value
    assert form.sections["Fairness"].button.description == "Fairness: no mitigation"
    choose(form, "Your file…")
    choose(form, "people.csv")   # back, with nothing changed
    assert form.settings.experiment.task.title == "people.csv" and form.upload is None
    choose(form, "digits")
    assert form.settings.experiment.task == fl.Digits()
    choose(form, "people.csv")
    assert form.settings.experiment.task.title == "people.csv"


def test_a_partition_that_the_rows_cannot_have_becomes_one_that_they_can(form):
    field = form.field("task")
    choose(form, "Your file…")
    sent(field.panel, "people.csv", CSV)
    field.panel.client.value = NOTHING
    field.panel.use()
    assert form.settings.experiment.partition == fl.Dirichlet(clients=4)   # it can be dealt out so, and stays
    field.panel.client.value = "hospital"
    field.panel.use()
    assert form.settings.experiment.partition == fl.Natural()
    field.panel.client.value = NOTHING
    field.panel.use()
    assert form.settings.experiment.partition == fl.ByGroup()   # sex is compared
    assert "these data have no client column, so the partition is now by group." in text(field.says).lower()


@pytest.mark.parametrize("name, partition", [("adult", fl.ByGroup()), ("digits", fl.Dirichlet(clients=4))])
def test_another_data_set_takes_a_partition_that_it_can_have(form, name, partition):
    field, said = form.field("task"), f"no client column, so the partition is now {partition.name.replace('_', ' ')}."
    choose(form, "Your file…")
    sent(field.panel, "people.csv", CSV)
    field.panel.use()
    seen = []
    form.settings.observe(lambda change: seen.append(change.new), "experiment")
    choose(form, name)
    assert [(e.task.name, e.partition) for e in seen] == [(name, partition)]
    assert form.settings.problem == ""   # in one change
    form.field("rounds").control.value = 7
    assert said in text(field.says).lower()
    form.settings.load(form.settings.experiment.changed(partition="iid"))
    assert said not in text(field.says).lower()


def test_a_file_waits_for_its_target_and_start_applies_the_open_form(form):
    start, field = form.settings.experiment, form.field("task")
    choose(form, "Your file…")
    sent(field.panel, "people.csv", CSV, target=None)
    assert text(field.panel.status).strip() == "Choose the target: the column to predict."
    with pytest.raises(fl.BadInput, match="Choose the target"):
        form.settings.current()
    assert form.settings.experiment is start
    field.panel.outcome.value = "readmitted"
    first = form.settings.current()
    assert (first.task.labels, first.partition) == (("no", "yes"), fl.Natural())
    choose(form, "Your file…")
    field.panel.sensitive.value = NOTHING   # after the data were used
    assert form.settings.experiment.task.groups == first.task.groups != form.settings.current().task.groups
    field.panel.client.value = "hospital"
    form.settings.load(start)
    assert form.settings.current() is start


def test_a_file_that_was_only_looked_at_leaves_nothing_behind(form):
    start = form.settings.experiment
    choose(form, "Your file…")
    sent(form.field("task").panel, "people.csv", CSV)
    choose(form, "digits")
    assert form.settings.current() == start


@pytest.mark.parametrize("pending", ["no file", "download", "path", "columns"])
def test_start_refuses_data_that_are_not_ready(form, pending):
    start, field = form.settings.experiment, form.field("task")
    choose(form, "cifar10" if pending == "download" else "Your file…")
    if pending in ("path", "columns"):
        sent(field.panel, "people.csv", CSV)
    if pending == "path":
        field.panel.chooser.path.value = "other.csv"
    if pending == "columns":
        field.panel.sensitive.value = field.panel.outcome.value
    with pytest.raises(fl.BadInput):
        form.settings.current()
    form.settings.load(start)
    assert form.settings.current() is start and not form.settings.awaited_data


def test_a_partition_that_fits_stays_with_another_data_set(form):
    choose(form, "adult")
    assert form.settings.experiment.partition == fl.Dirichlet(clients=4)
    assert "split" not in text(form.field("task").says)
    form.settings.load(form.settings.experiment.changed(partition=fl.Masked()))
    choose(form, "digits")
    assert form.settings.experiment.partition == fl.Dirichlet()
    assert "masked disparity, so it is now dirichlet" in text(form.field("task").says).lower()


def test_a_quick_start_does_not_give_its_name_to_other_data(form):
    quick = {q.experiment.name: q.experiment for q in STARTS}
    for name, then in (("who-is-treated-differently", "fedavg"), ("a-liar-among-us", "fedavg")):
        form.settings.load(quick[name])
        choose(form, "Your file…")
        sent(form.field("task").panel, "people.csv", CSV)
        form.field("task").panel.use()
        assert form.settings.experiment.task.title == "people.csv" and form.settings.experiment.name == then
    form.settings.load(quick["who-is-treated-differently"])
    choose(form, "Your file…")
    choose(form, "adult")   # back to the same data
    assert form.settings.experiment.name == "who-is-treated-differently"
    choose(form, "digits")
    assert form.settings.experiment.name == "fedavg"
    form.settings.load(quick["a-liar-among-us"].changed(name="mine"))
    choose(form, "adult")
    assert form.settings.experiment.name == "mine"


def test_more_clients_than_rows_are_left_to_the_picture(form):
    form.settings.load(fl.Experiment(partition=fl.IID(clients=5000)))
    choose(form, "adult")
    choose(form, "digits")   # 1,437 training rows
    assert form.settings.experiment.partition == fl.IID(clients=5000) and form.settings.experiment.task == fl.Digits()


def test_while_a_run_goes_the_data_stay(form, tmp_path):
    field = form.field("task")
    choose(form, "Your file…")
    sent(field.panel, "people.csv", CSV)
    form.settings.is_locked = True
    assert field.panel.button.disabled
    with pytest.raises(fl.BadInput, match="a run is in progress"):
        field.panel.use()
    form.settings.is_locked = False
    assert not field.panel.button.disabled
    field.panel.use()
    assert form.settings.experiment.task.title == "people.csv"
    run = fl.run(form.settings.experiment.changed(rounds=1), tmp_path / "run", progress=False)
    assert run.status == "finished" and [c["name"] for c in run.events[0].clients] == ["A", "B", "C"]


def test_an_upload_that_is_incomplete_or_too_large_blocks_start_until_another_has_loaded(form):
    choose(form, "Your file…")
    panel = form.field("task").panel
    sent(panel, "people.csv", CSV)
    for size, is_refused in ((10**6, False), (10**9, True)):
        panel.chooser.upload._handle_custom_msg({"files": [["large.csv", size]]}, [])
        assert ("alert" in panel.chooser.status.value) == is_refused
        with pytest.raises(fl.BadInput, match="large.csv"):
            form.settings.current()
    sent(panel, "small.csv", CSV)
    assert form.settings.current().task.title == "small.csv" and panel.uploads_in_use == [(CSV, "small.csv")]
