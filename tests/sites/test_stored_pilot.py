"""The study, sites, ledgers and interrupted runs that releases 0.7 and 0.9 wrote."""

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


@pytest.mark.parametrize("stored_pilot", ["0.9.0"], indirect=True)
def test_a_run_resumes_after_a_new_approval_with_its_split_and_its_client_state(stored_pilot):
    sites, run = Stored(["hungarian"]), fl.open_run("plain")
    assert tasks.described(sites, ["hungarian"], sites.study, "study", sites.cause) == run.experiment.task
    assert len(run.rows) == 2
    run = run.resume(executor=sites.executor(approval=600), progress=False)
    task = fl.Sites.simulated({"hungarian": "hungarian"}, sites.study.table)
    models = run.model(), fl.run(run.experiment.changed(task=task)).model()
    # The two classes get opposite updates, so rounding decides which one top-k keeps. Their difference is the same.
    torch.testing.assert_close(*([weight.diff(dim=0) for weight in model.parameters()] for model in models))
    assert [*sites.screens] == ["hungarian"]
    assert [*Path("hungarian").glob("exports/*/model.pt2")]


def private_sites():
    """Their ledgers still have the totals that the release computed."""
    recorded = json.loads(Path("epsilons.json").read_bytes())
    assert {name: Site(Path(name)).ledger.epsilon() for name in recorded} == pytest.approx(recorded)
    return Stored(["cleveland", "va"])


@pytest.mark.parametrize("stored_pilot", ["0.9.0"], indirect=True)
@pytest.mark.parametrize("from_the_start", [False, True])
def test_a_private_run_continues_and_pays_for_no_round_twice(stored_pilot, from_the_start):
    sites, stored = private_sites(), fl.open_run("private")
    paid, first_rounds = {name: site.ledger.entries() for name, site in sites.sites.items()}, stored.history
    how = {"executor": sites.executor(approval=600), "progress": False}
    run = fl.run(stored.experiment, "again", **how) if from_the_start else stored.resume(**how)
    assert run.status == "finished" and run.history.epsilon.iloc[-1] == pytest.approx(3, rel=0.01)
    assert list(run.history.update_norm[:2]) == pytest.approx(list(first_rounds.update_norm))
    for name, site in sites.sites.items():
        steps_per_round = sum(entry.steps for entry in paid[name]) / 3  # the third was sent, but never recorded
        assert sum(entry.steps for entry in site.ledger.entries()) == 5 * steps_per_round > 0


def test_a_run_of_0_7_opens_with_its_caveat_and_costs_nothing_more(stored_pilot, refused):
    sites, run = private_sites(), fl.open_run("private")
    assert RANKED_SPLIT in run.privacy_report().guarantees[0].caveat_kinds and len(run.rows) == 2
    refused(lambda: run.resume(executor=sites.executor(approval=600), progress=False), "fl.open_run")
    private_sites()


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
