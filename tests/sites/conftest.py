"""The heart-disease hospitals' separate files, and their real workers behind a transport without Flower."""

import tarfile
from concurrent.futures import Future
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.sites import roster, tasks
from fedlab_widgets.sites.executor import OnSites, Patience
from fedlab_widgets.sites.keys import node_keys
from fedlab_widgets.sites.messages import unpack
from fedlab_widgets.sites.site import Invitation, Site, Study, write
from fedlab_widgets.sites.worker import Worker

COLUMNS = "age sex cp trestbps chol fbs restecg thalach exang oldpeak slope ca thal disease".split()


@pytest.fixture(scope="session")
def schema():
    return fl.Schema(outcome="disease", labels=["no", "yes"], favourable="no", sensitive="sex", groups=[0, 1],
                     numbers={"age": (55, 10), "chol": None, "thalach": None, "oldpeak": None},
                     categories={"cp": [1, 2, 3, 4], "exang": [0, 1]})


@pytest.fixture(scope="session")
def declared(schema):
    scales = {"age": (55, 10), "chol": (240, 70), "thalach": (140, 25), "oldpeak": (1, 1)}
    return fl.Schema(**dict(schema) | {"numbers": scales})


@pytest.fixture(scope="session")
def files(tmp_path_factory):
    folder = tmp_path_factory.mktemp("hospitals")
    for name in ("cleveland", "hungarian", "va"):
        table = pd.read_csv(Path(__file__).parents[2] / f"data/heart_disease/processed.{name}.data.gz", names=COLUMNS)
        table["disease"] = ["yes" if grade else "no" for grade in table.disease]
        table.to_csv(folder / f"{name}.csv", index=False)
    return {file.stem: file for file in sorted(folder.iterdir())}


class Direct:
    """`fault(site, header)` may return the bytes, or the future, that the server gets in place of the reply."""

    def __init__(self, folder, files, schema, approve_all=True, **budget):
        self.study, self.said, self.sent = Study(address="127.0.0.1:1", certificate="test", table=schema), [], []
        self.sites = {name: Site.join(write(Invitation(**dict(self.study), name=name), folder / "invitation.json"),
                                      file, folder / name, self.said.append, **budget) for name, file in files.items()}
        self.online, self.approve_all, self.fault = [*files], approve_all, lambda site, header: None
        self.restart()
        self.task = tasks.described(self, [*files], self.study, "heart", self.cause)

    def restart(self):
        self.workers = {name: Worker(Site(site.folder), self.said.append, self.approve_all)
                        for name, site in self.sites.items()}

    def cause(self, site):
        return "" if site in self.online else "is not connected"

    def submit(self, site, message, seconds):
        reply = self.workers[site](message) if site in self.online else b""
        self.sent.append((site, message, reply))
        if isinstance(instead := self.fault(site, unpack(message)[0]), Future):
            return instead
        (future := Future()).set_result(reply if instead is None else instead)
        return future

    def approve(self, declining=()):
        """From now on, the operators decide at once. `screens` keeps what each saw last."""
        def operate(name, _):
            for request in self.sites[name].requests():
                self.screens[name] = request.read_text("utf-8")
                self.sites[name].decide(request, name not in declining)

        self.fault, self.screens = operate, {}
        return self

    def run(self, **settings):
        e = fl.Experiment(task=self.task).changed(**{"rounds": 2} | settings)
        return fl.run(e, executor=self.executor(approval=600), progress=False)

    def executor(self, deadline=60, minimum=None, approval=0):
        patience = Patience(deadline=deadline, minimum=minimum, approval=approval)
        return OnSites(self, self.study.sha256, patience, self.cause)


@pytest.fixture
def direct(tmp_path, files, schema, monkeypatch):
    def make(files=files, schema=schema, exports=False, **options):
        if not exports:   # they take longer than a short run
            monkeypatch.setattr("fedlab_widgets.sites.worker.export", lambda *_: None)
        return Direct(tmp_path, files, schema, **options)

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("fedlab_widgets.sites.site.secrets", SimpleNamespace(token_hex=lambda _: "secret"))
    monkeypatch.setattr(roster, "RETRY", 0.05)
    return make


@pytest.fixture(scope="session")
def equals_simulation(files, tmp_path_factory):
    def check(real, since=1, atol=1e-9, **changes):
        assert real.status == "finished", real.reason
        e = real.experiment.changed(task=fl.Sites.simulated(files, real.experiment.task.table), **changes)
        simulated = fl.run(e, tmp_path_factory.mktemp("simulated") / "run", fl.Stacked(chunk=1), progress=False)
        assert torch.equal(real.tensor("model"), simulated.tensor("model"))
        assert np.array_equal(real.counts(), simulated.counts())
        evaluated = (real.history.sites_evaluated == len(files)) & (real.history["round"] >= since)
        assert evaluated.iloc[-1]
        columns = real.history.columns.drop(["seconds", "sites_evaluated", "samples_tested"])
        if e.own_models:   # each is tested at its own site only
            columns = columns.drop([c for c in columns if c in ("accuracy", "loss", *e.task.metrics) or "test" in c])
        pd.testing.assert_frame_equal(real.history[evaluated][columns], simulated.history[evaluated][columns],
                                      rtol=1e-6, atol=atol)
        assert e.own_models or real.reported.get("test_parity_gap") == simulated.reported.get("test_parity_gap")
        assert real.history[["bytes_up", "bytes_down"]].equals(simulated.history[["bytes_up", "bytes_down"]])
        assert real.views == {name: simulated.views[name] for name in real.views}
        return simulated
    return check


@pytest.fixture
def stored_pilot(request, tmp_path, monkeypatch):
    """The folders of a release, by default 0.7, in the working directory, with new keys for the sites."""
    monkeypatch.chdir(tmp_path)
    release = getattr(request, "param", "0.7.0")
    with tarfile.open(Path(__file__).with_name("written_earlier") / f"{release}.tar.gz") as archive:
        archive.extractall()
    for name in ("cleveland", "hungarian", "va"):
        private, public = node_keys()
        for file, text in ((f"{name}/key", private), (f"{name}/{name}.pub", public), (f"study/{name}.pub", public)):
            Path(file).write_text(text)
        Path(name).chmod(0o700)
        Path(f"{name}.csv").chmod(0o600)
