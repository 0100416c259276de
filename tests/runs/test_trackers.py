"""TensorBoard and MLflow callbacks, checked by reading their stores back."""

import os
import shutil

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs import trackers

os.environ |= {"MLFLOW_DISABLE_TELEMETRY": "true", "DO_NOT_TRACK": "true"}
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:The ``noload`` loader strategy")]   # in MLflow
E = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), net=fl.Logistic(), rounds=4,
                  evaluate=fl.Evaluation(every=2))


def after(round):
    return lambda result: result.round == round


def curve(run, name):
    return list(run.history.dropna(subset=name)[["round", name]].itertuples(index=False, name=None))


def board(folder):
    from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

    return EventAccumulator(str(folder)).Reload()


def recomputing(tmp_path, tracker):
    """A run that is resumed from a checkpoint that is older than its log, as after a kill."""
    run = fl.run(E, tmp_path / "run", on_round=[tracker, after(1)])
    shutil.copy(run.path / "snapshot.safetensors", tmp_path)
    run.resume(on_round=[tracker, after(3)])
    shutil.copy(tmp_path / "snapshot.safetensors", run.path)
    return run.resume(on_round=tracker)


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    return f"sqlite:///{tmp_path_factory.mktemp('mlflow') / 'mlflow.db'}"


@pytest.fixture
def logged(store, tmp_path, monkeypatch):
    """A tracker, a client of its store, and a function that lists its runs."""
    from mlflow import MlflowClient

    monkeypatch.chdir(tmp_path)
    client = MlflowClient(store)
    return fl.MLflow(tmp_path.name, store), client, lambda: client.search_runs(
        [client.get_experiment_by_name(tmp_path.name).experiment_id], order_by=["attributes.start_time"])


TELEMETRY = """import os, sys
def offline(event, _):
    if event in ("socket.connect", "socket.getaddrinfo"):
        raise OSError("no network in this test")
sys.addaudithook(offline)
home, settings = sys.argv[1], dict(each.split("=") for each in sys.argv[2:])
os.environ.clear()   # MLflow sends nothing under pytest or in CI
os.environ.update(HOME=home, USERPROFILE=home, **settings)
import mlflow.telemetry, fedlab_widgets as fl
records = []
mlflow.telemetry.get_telemetry_client().add_record = records.append
e = fl.Experiment(task=fl.Points(rows=120), partition=fl.IID(clients=2), rounds=1)
fl.run(e, on_round=fl.MLflow(tracking_uri="sqlite:///mlflow.db"), progress=False)
print(len(records))
"""


def test_mlflow_sends_no_telemetry_unless_asked_even_if_it_was_imported_first(python, tmp_path):
    assert int(python(TELEMETRY, tmp_path, cwd=tmp_path)) == 0
    assert int(python(TELEMETRY, tmp_path, "MLFLOW_DISABLE_TELEMETRY=false", cwd=tmp_path)) > 0


def test_tensorboard_has_each_round_once(tmp_path):
    run = recomputing(tmp_path, fl.TensorBoard())
    log = board(run.path / "tensorboard")
    for name in ("accuracy", "train_loss", "bytes_up"):
        assert [(e.step, e.value) for e in log.Scalars(name)] == [(r, pytest.approx(v)) for r, v in curve(run, name)]
    assert b"partition.clients = 3" in log.Tensors("experiment/text_summary")[0].tensor_proto.string_val[0]


def test_tensorboard_keeps_runs_and_seeds_apart(tmp_path):
    tracker = fl.TensorBoard(tmp_path / "logs")
    for parent in "ab":
        fl.run(E, tmp_path / parent / "run", seeds=2, on_round=tracker)
    assert [len(board(folder).Scalars("train_loss")) for folder in (tmp_path / "logs").iterdir()] == [4] * 4


def test_mlflow_has_each_round_once_in_one_run(tmp_path, logged):
    tracker, client, runs = logged
    run = recomputing(tmp_path, tracker)
    (found,) = runs()
    for name in ("accuracy", "train_loss", "bytes_up"):
        assert sorted((m.step, m.value) for m in client.get_metric_history(found.info.run_id, name)) == curve(run, name)
    assert found.info.status == "FINISHED" and found.data.tags["fedlab.folder"] == str(run.path.resolve())
    assert {"partition": "iid", "partition.clients": "3", "evaluate.readings.0": "accuracy"}.items() <= (
        found.data.params.items())


def test_mlflow_records_how_runs_end(tmp_path, logged):
    tracker, _, runs = logged
    fl.run(E, tmp_path / "it's stopped", on_round=[tracker, after(1)])
    with pytest.raises(ZeroDivisionError):
        fl.run(E, tmp_path / "callback", on_round=[tracker, lambda result: 1 / 0])
    fl.run(E.changed(**{"evaluate.target": 0.01}), tmp_path / "early", on_round=tracker)
    for result in fl.steps(E.changed(partition=[range(500), range(500, 900)]), tmp_path / "steps"):
        tracker(result)
    assert [found.info.status for found in runs()] == ["KILLED", "KILLED", "FINISHED", "FINISHED"]


def test_mlflow_makes_a_child_of_the_active_run(tmp_path, logged, store, monkeypatch):
    import mlflow

    tracker, _, runs = logged
    monkeypatch.setenv("MLFLOW_TRACKING_URI", store)
    with mlflow.start_run() as parent:
        fl.run(E, tmp_path / "run", on_round=tracker)
        assert mlflow.get_run(parent.info.run_id).info.status == "RUNNING"
    assert [found.data.tags["mlflow.parentRunId"] for found in runs()] == [parent.info.run_id]


@pytest.fixture
def selectable(store, tmp_path, monkeypatch):
    """MLflow on the tests' store with nothing selected, and a function that names the experiments of a run's logs."""
    import mlflow

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MLFLOW_TRACKING_URI", store)
    monkeypatch.setattr("mlflow.tracking.fluent._active_experiment_id", None)
    for variable in ("MLFLOW_EXPERIMENT_ID", "MLFLOW_EXPERIMENT_NAME"):
        monkeypatch.setenv(variable, "")   # so that it is restored
        monkeypatch.delenv(variable)

    def experiments(run, uri=store):
        client = mlflow.MlflowClient(uri)
        return [each.name for each in client.search_experiments() for found in client.search_runs([each.experiment_id])
                if found.data.tags.get("fedlab.folder") == str(run.path.resolve())]

    return mlflow, experiments


@pytest.mark.release
def test_mlflow_prefers_the_named_experiment_then_the_parents_then_the_selected(tmp_path, selectable, monkeypatch):
    mlflow, experiments = selectable

    def logged_to(*arguments):
        return experiments(fl.run(E.changed(rounds=1), on_round=fl.MLflow(*arguments)), *arguments[1:])

    assert logged_to() == ["fedlab"]
    monkeypatch.setenv("MLFLOW_EXPERIMENT_NAME", "variable")
    assert logged_to() == ["variable"]
    monkeypatch.delenv("MLFLOW_EXPERIMENT_NAME")
    mlflow.set_experiment("selected")
    assert logged_to() == ["selected"]
    with mlflow.start_run(experiment_id=mlflow.create_experiment("parent's")):
        assert logged_to() == ["parent's"]
        assert logged_to("named") == ["named"]
        assert logged_to(None, f"sqlite:///{tmp_path / 'other.db'}") == ["fedlab"]   # IDs mean nothing in another store


def test_mlflow_resumes_a_run_in_the_experiment_where_it_began(tmp_path, selectable):
    mlflow, experiments = selectable
    run = fl.run(E, tmp_path / "run", on_round=[fl.MLflow(), after(1)])
    mlflow.set_experiment("later")
    assert experiments(run.resume(on_round=fl.MLflow())) == ["fedlab"]


@pytest.mark.parametrize("where", ["folder", "store", "_log", "_close"])
def test_a_failing_tracker_warns_once_and_the_run_is_whole(tmp_path, monkeypatch, facts, where):
    (tmp_path / "file").touch()
    tracker = {"folder": fl.TensorBoard(tmp_path / "file"), "store": fl.MLflow(tracking_uri="nothing://")}.get(
        where, fl.TensorBoard())
    if where.startswith("_"):
        monkeypatch.setattr(tracker, where, lambda *_: 1 / 0)
    with pytest.warns(UserWarning, match="failed and logs no more") as caught:
        run = fl.run(E, tmp_path / "run", on_round=tracker)
    assert sum("failed" in str(w.message) for w in caught) == 1
    assert facts(run.path) == facts(fl.run(E, tmp_path / "plain").path)


def test_mistakes_are_refused_before_training(tmp_path, monkeypatch, refused):
    refused(lambda: fl.run(E, tmp_path / "run", on_round=fl.TensorBoard), "fl.TensorBoard()")
    refused(lambda: fl.run(E, tmp_path / "run", on_round=[print, 3]), "on_round = 3")
    monkeypatch.setattr(trackers, "find_spec", lambda name: None)
    refused(fl.MLflow, "pip install mlflow")
    assert not (tmp_path / "run").exists()
