"""The study, sites, ledgers and interrupted runs that commit 517e38d0 wrote."""

import json
from pathlib import Path

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.spec.guarantee import RANKED_SPLIT
from fedlab_widgets.readers.tables.declared_schema import SiteTable
from fedlab_widgets.sites import tasks
from fedlab_widgets.sites.site import Invitation, Site, Study, read, write

from .conftest import Direct

pytestmark = [pytest.mark.filterwarnings("ignore"), pytest.mark.slow]


class Stored(Direct):
    """An approval covers one version of the software, so the operators approve again."""

    def __init__(self, names):
        self.study, self.said, self.sent = read(Study, Path("study/study.json"), ""), [], []
        self.sites = {name: Site(Path(name)) for name in names}
        self.online, self.approve_all, self.fault = names, False, lambda site, header: None
        self.restart()
        self.approve()


def test_a_run_resumes_after_a_new_approval_with_its_split_and_its_client_state(stored_pilot):
    sites, run = Stored(["hungarian"]), fl.open_run("plain")
    assert tasks.described(sites, ["hungarian"], sites.study, "study") == run.experiment.task and len(run.rows) == 2
    run = run.resume(executor=sites.executor(approval=600), progress=False)
    task = fl.Sites.simulated({"hungarian": "hungarian"}, sites.study.table)
    torch.testing.assert_close(run.tensor("model"), fl.run(run.experiment.changed(task=task)).tensor("model"))
    assert [*sites.screens] == ["hungarian"]
    assert [*Path("hungarian").glob("exports/*/model.pt2")]


def test_a_private_run_resumes_with_its_noise_and_pays_for_no_round_twice(stored_pilot):
    sites, recorded = Stored(["cleveland", "va"]), json.loads(Path("epsilons.json").read_bytes())
    assert {name: Site(Path(name)).ledger.epsilon() for name in recorded} == pytest.approx(recorded)
    run = fl.open_run("private").resume(executor=sites.executor(approval=600), progress=False)
    assert run.status == "finished" and run.history.epsilon.iloc[-1] == pytest.approx(3, rel=0.01)
    assert RANKED_SPLIT in run.privacy_report().guarantees[0].caveat_kinds and RANKED_SPLIT in sites.screens["va"]
    larger, smaller = (site.ledger.entries() for site in sites.sites.values())
    assert sum(entry.steps for entry in smaller) == 5 * 4
    assert larger[-1].noise_multiplier == pytest.approx(smaller[0].noise_multiplier, rel=1e-3)


def test_a_site_keeps_the_reading_that_it_joined_with(stored_pilot):
    Path("va.csv").write_text("age;thalach;cp;sex;disease\n" + "50;1,400;1;0;1\n" * 10)
    site = Site(Path("va"))
    earlier = SiteTable("va.csv", site.member.table, as_earlier=True, split_key=None)
    site.member = site.member.model_copy(update={"data_sha256": earlier.sha256})
    assert {*site.table().numbers["thalach"]} == {1400}


def test_a_site_keeps_its_split_until_it_joins_another_study(stored_pilot):
    study, before = read(Study, Path("study/study.json"), ""), Site(Path("va"))
    for certificate, is_kept in ((study.certificate, True), ("another", False)):
        invitation = write(Invitation(**dict(study) | {"certificate": certificate}, name="va"), Path("new.json"))
        site = Site.join(invitation, Path("va.csv"), Path("va"), str, epsilon=20)
        assert (site.table().sha256 == before.member.data_sha256) == (site.member.split_key is None) == is_kept
    assert len(site.member.split_key) == 64 and {entry.samples for entry in site.ledger.entries()} == {"all"}
