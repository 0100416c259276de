"""Contributions in the table of clients, and slices on the Fairness and Audit pages."""

import asyncio
import threading

import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.types import Interrupted
from fedlab_widgets.widgets.audit.audit_tab import AuditTab
from fedlab_widgets.widgets.disparity.slice_finder import SliceFinder
from fedlab_widgets.widgets.kit.job import Job

SMALL = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), net=fl.Logistic(), rounds=2,
                      schedule=fl.Synchronous(clients=(0, 1, 3)), attack=fl.LabelFlip(malicious=[1]))


@pytest.fixture
def lab(tmp_path):
    made = fl.Lab(SMALL, out=tmp_path, name="insights")
    yield made
    made.retire()


def press(job):
    job.button.click()
    job.thread.join()
    return job.status.value


@pytest.mark.slow
def test_the_table_shows_the_values_while_the_settings_are_theirs(lab):
    lab.pages.chosen = "Clients"
    assert "Exact Shapley values from 7" in press(lab.contributions)
    values, shown = lab.contributions.found.table.shapley, lab.table.table["values"]["shapley"]
    assert shown == [f"+{100 * values[0]:.1f}", f"−{-100 * values[1]:.1f}", "–", f"+{100 * values[3]:.1f}"]
    lab.table._asked(None, {"op": "sort", "by": "shapley", "down": True}, [])
    assert [row[0] for row in lab.table.table["rows"]][2:] == [1, 2]
    lab.form.settings.load(SMALL.changed(aggregate=fl.FLTrust(trusted=0)))
    assert lab.table.table["values"] == {} and "settings have changed" in lab.contributions.status.value
    assert 'role="alert"' in press(lab.contributions) and "cannot be trained" in lab.contributions.status.value
    lab.form.settings.load(SMALL)
    assert set(lab.table.table["values"]) == {"leave_one_out", "shapley"}


@pytest.mark.slow
def test_a_run_without_groups_has_slices_too(lab):
    lab.bar.speed.value = 0.0
    lab.start()
    run = asyncio.run(lab.wait(120))
    assert press(lab.groups.slices.job) == "" and lab.groups.slices in lab.groups.children
    assert lab.groups.slices.table.value == run.slices()._repr_html_()


@pytest.mark.slow
def test_an_audit_searches_the_columns_that_have_no_role():
    tab = AuditTab()
    tab.chooser.show(pd.DataFrame({"repaid": [0, 1] * 150, "prediction": [0, 1] * 120 + [1, 0] * 30,
                                   "sex": ["f", "m", "m"] * 100, "site": ["a", "a", "b", "b"] * 75,
                                   "amount": ["500,5"] * 240 + ["1200,5"] * 60}), "loans.csv")
    tab.controls["outcome"].value = "repaid"
    tab.read()
    finder = next(child for child in tab.result.children if isinstance(child, SliceFinder))
    press(finder.job)
    assert [*map(str, finder.found)] == ["amount = 1200.5"]


def test_a_job_can_be_cancelled():
    began = threading.Event()

    def work(stop):
        while not stop():
            job.report(0.5, "Working")
            began.set()
        raise Interrupted

    job = Job("Go", "Start", work, pytest.fail)
    job.button.click()
    began.wait()
    assert job.busy and job.bar.value == 0.5
    job.cancel.click()
    job.thread.join()
    assert "Stopped" in job.status.value and not job.busy
