"""The code of an experiment on the user's files reads them again."""

import json
from pathlib import Path

import pytest

import fedlab_widgets as fl

pytestmark = pytest.mark.slow

CSV = "site,age,sex,outcome\n" + "".join(f"{'ABC'[i % 3]},{20 + i % 53},{'FM'[i % 2]},{int(i % 53 > 25)}\n"
                                         for i in range(240))


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("visits.csv", "more/a.csv", "more/b.csv"):
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(CSV if name != "more/b.csv" else CSV.replace("A,", "B,"))


def made_by(code):
    exec(code, names := {})
    return names["experiment"]


@pytest.mark.filterwarnings("ignore:.*test samples are also training samples")
@pytest.mark.parametrize("read", [
    lambda: fl.from_file("visits.csv", outcome="outcome", sensitive="sex", client="site"),
    lambda: fl.from_file(Path("more/a.csv").absolute(), outcome="outcome", test="more/b.csv"),
    lambda: fl.from_file("more", outcome="outcome"), lambda: fl.from_file(["more/a.csv", "more/b.csv"], "outcome"),
    lambda: fl.from_file({"north": "more/a.csv", "south": "visits.csv"}, "outcome")], ids=range(5))
def test_the_code_reads_the_files_where_they_are(read):
    e = fl.Experiment(task=read(), rounds=1)
    assert "sha256" not in e.to_python() and "#" not in e.to_python() and made_by(e.to_python()) == e


def test_an_edited_task_is_read_in_a_new_process_too(warm_python):
    e = fl.Experiment(task=fl.from_file("more/a.csv", outcome="outcome"), partition=fl.IID(clients=2), rounds=1)
    e = e.changed(**{"task.validation": 0.4})
    code = e.to_python() + "print(fl.run(experiment, progress=False).history.loss.iloc[-1])"
    assert float(warm_python(code)) == fl.run(e, progress=False).history.loss.iloc[-1]


@pytest.mark.parametrize("call", ["fl.from_file('visits.csv', outcome=injected())", "injected('visits.csv')",
                                  "fl.from_file('visits.csv'); injected()", "fl.from_file('visits.csv', **{'a': 1})"])
def test_a_spec_cannot_put_code_of_its_own_there(call):
    spec = json.loads(fl.Experiment(task=fl.from_file("visits.csv", outcome="outcome")).to_json())
    spec["task"]["made_by"] = call
    e = fl.Experiment.from_json(json.dumps(spec))
    assert made_by(e.to_python()) == e


def test_an_upload_takes_the_boards_place_and_is_saved_only_on_request(tmp_path):
    lab = fl.Lab(out=tmp_path / "runs", name=str(tmp_path))
    lab.setup.handle({"op": "set", "key": "task", "value": "your file"})
    panel = lab.screen.children[0]
    assert panel is lab.form.task_field.panel and not lab.opened
    panel.chooser.read(CSV.encode(), "sent.csv")
    panel.outcome.value = "outcome"
    lab.form.settings.current()   # as Start does
    assert panel not in lab.screen.children and lab.experiment.task.title == "sent.csv"
    lab.code.button.click()
    assert not Path("sent.csv").exists() and lab.code.save.layout.display is None
    Path("sent.csv").write_text("mine")
    lab.code.save.click()
    assert Path("sent.csv").read_text() == "mine" and "alert" in lab.code.status.value
    Path("sent.csv").unlink()
    lab.code.save.click()
    assert made_by(lab.experiment.to_python()) == lab.experiment and lab.code.save.layout.display == "none"
    lab.retire()
