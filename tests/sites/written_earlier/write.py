"""Writes a release's archive. Run it with 517e38d0 or 62d772ed on PYTHONPATH, FEDLAB_FLOWER set, and Caddy installed.

The archive has a study, three sites and two interrupted runs. It has no keys, so tests make their own.
"""

import json
import tarfile
import tempfile
from concurrent.futures import Future
from contextlib import chdir, suppress
from pathlib import Path

import pandas as pd

import fedlab_widgets as fl
from fedlab_widgets.sites import tasks
from fedlab_widgets.sites.executor import OnSites, Patience
from fedlab_widgets.sites.site import Site
from fedlab_widgets.sites.worker import Worker

HERE = Path(__file__).resolve().parent
COLUMNS = "age sex cp trestbps chol fbs restecg thalach exang oldpeak slope ca thal disease".split()
SCHEMA = fl.Schema(outcome="disease", labels=[0, 1], sensitive="sex", groups=[0, 1],
                   numbers={"age": (55, 10), "thalach": (140, 25)}, categories={"cp": [1, 2, 3, 4]})
BUDGETS = {"cleveland": 3, "hungarian": None, "va": 3}


class Approving:
    def __init__(self, sites):
        self.online = {name: Worker(site, str) for name, site in sites.items()}

    def submit(self, name, message, seconds):
        (future := Future()).set_result(self.online[name](message))
        for request in self.online[name].site.requests():
            self.online[name].site.decide(request, True)
        return future


def interrupt(result):
    if result.round == 2:
        raise KeyboardInterrupt


def main():
    sites = {}
    with fl.Sites.create("study", "127.0.0.1:18443", SCHEMA) as study:
        for name, budget in BUDGETS.items():
            table = pd.read_csv(HERE.parents[2] / f"data/heart_disease/processed.{name}.data.gz", names=COLUMNS)
            table.assign(disease=table.disease.clip(upper=1)).to_csv(f"{name}.csv", index=False)
            sites[name] = Site.join(study.invite(name), Path(f"{name}.csv"), Path(name), str, budget)
            study.admit(name, sites[name].public_key)
    transport = Approving(sites)
    executor = OnSites(transport, study._study.sha256, Patience(deadline=60, minimum=None, approval=60))
    for out, names, settings in (("plain", ["hungarian"], {"method": fl.SCAFFOLD()}),
                                 ("private", ["cleveland", "va"], {"local": fl.PrivateSGD(epsilon=3)})):
        e = fl.Experiment(task=tasks.described(transport, names, study._study, "study"), net=fl.Logistic(),
                          encode=fl.TopK(fraction=0.5), rounds=5, **settings)
        with suppress(KeyboardInterrupt):
            fl.run(e, out, executor, progress=False, on_round=interrupt)
    for name, site in sites.items():
        file = site.folder / "site.json"
        file.write_text(file.read_text().replace(site.member.data, f"{name}.csv"))
    Path("epsilons.json").write_text(json.dumps({name: site.ledger.epsilon() for name, site in sites.items()}))
    omitted = ("key", "key.pem", "*.pub", "*.log", "caddy.json", "study/flower")
    with tarfile.open(HERE / f"{fl.__version__}.tar.gz", "w:gz") as archive:
        archive.add(".", filter=lambda entry: None if any(map(Path(entry.name).match, omitted)) else entry)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        main()
