"""The rest of the package with a task whose samples are elsewhere."""

import asyncio
import time

import pytest
import torch

import fedlab_widgets as fl

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]


def test_what_sites_do_not_run_is_refused_before_anything_is_sent(direct, refused):
    sites = direct()
    e, sent = fl.Experiment(task=sites.task), len(sites.sent)
    for path, value in [("privatise", "central_dp"), ("privatise", "local_dp"), ("encode", "secure_aggregation"),
                        ("attack", "sign_flip"), ("probe", "label_inference"), ("schedule", "buffered_async"),
                        ("network", "access_lines"), ("partition", "iid"), ("net", torch.nn.Linear(10, 2)),
                        ("local", lambda model, loader, client: None), ("local", "feddf"), ("schedule.unseen", 0.4),
                        ("fairness", fl.FairThresholds(scope="local")),
                        ("evaluate.readings", [fl.Decomposition(epsilon=1)]), ("evaluate.validation", 0.5),
                        ("local", fl.FedNTD(base_optimiser=fl.PrivateSGD())), ("local", fl.PrivateSGD(clip=1e-25))]:
        refused(lambda change={path: value}: e.changed(**change), path)
    refused(lambda: fl.run(e), "executor")
    refused(lambda: fl.run(e, executor=sites.executor(minimum=4)), "minimum")
    refused(lambda: fl.run(fl.Experiment(task=fl.Digits()), executor=sites.executor()), "study.task")
    for read in (lambda x: x[0], lambda x: x.sum(), lambda x: torch.cat([x])):
        refused(lambda read=read: read(sites.task.load().x), "sites")
    assert len(sites.sent) == sent


def test_a_run_folder_and_its_exports_need_no_site(direct, files, equals_simulation, refused, tmp_path):
    sites = direct()
    e = fl.Experiment(task=sites.task, rounds=3)
    simulated, run = equals_simulation(fl.run(e, "run", sites.executor(), progress=False)), fl.open_run("run")
    assert run.experiment == e and run.clients.equals(simulated.clients) and run.majority == simulated.majority
    assert not (run.path / "data.safetensors").exists()
    assert (run.predict(files["va"]) == simulated.predict(files["va"])).all()
    assert (run.save_model("model") / "model.pt2").exists() and run.save_page("page.html").exists()
    assert "cleveland" in run.methods_text() and "study.executor()" in run.code()
    assert e.forecast().bytes_up == run.history.bytes_up.sum()
    for tool in (run.slices, lambda: run.branch(1, executor=sites.executor()), lambda: fl.membership(e),
                 lambda: fl.tune(e, executor=sites.executor())):
        refused(tool, "sites")
    personal = fl.run(e.changed(method="ditto"), executor=sites.executor(), progress=False)
    refused(lambda: personal.model("va"), "models/")


def test_seeds_and_sweeps_run_one_after_another(direct, equals_simulation):
    sites = direct()
    e = fl.Experiment(task=sites.task, rounds=2)
    equals_simulation(fl.run(e, executor=sites.executor(), seeds=2, workers=2, progress=False).replicates[0])
    sweep = fl.sweep(e, {"method": ["fedavg", "scaffold"]}, seeds=1, executor=sites.executor(), progress=False)
    assert sweep.data.status.tolist() == ["finished"] * 2


def test_the_lab_trains_and_follows_the_connections(direct, equals_simulation):
    sites = direct()
    lab = fl.Lab(fl.Experiment(task=sites.task, rounds=2), executor=sites.executor(), name="sites")
    lab.settings(True)
    lab.bar.speed.value = 0.0
    assert "3 connected" in lab.board.preview[1] and len(sites.sent) == 3
    sites.online.remove("va")
    lab.start()
    end = time.monotonic() + 60
    while "va " not in lab.board._status.get("waiting", ""):
        assert time.monotonic() < end
        time.sleep(0.05)
    sites.online.append("va")
    equals_simulation(asyncio.run(lab.wait(120)))
    sites.online.remove("va")
    end = time.monotonic() + 60
    while "2 connected, 1 offline" not in lab.board._scene[1]:
        assert time.monotonic() < end
        time.sleep(0.05)
    lab.retire()
