"""Summaries over clients leave out the malicious ones."""

import json

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.cli.tables import _who
from fedlab_widgets.runs.report.primary_metric import PrimaryMetric
from fedlab_widgets.runs.report.summaries import disparity_summary

X = np.random.default_rng(0).normal(size=(900, 4)).astype(np.float32)
CLIENT, GROUP = np.arange(900) % 4, (X[:, 3] > 0).astype(int)
TARGET = np.where(CLIENT == 2, -X[:, 0], X[:, 0] + CLIENT / 4)  # the global model serves client 2 worst
SUMMARIES = ["mean_client", "worst_client", "best_client"]


def experiment(malicious=(2,), target=TARGET > 0, group=None, **changes):
    task = fl.from_arrays(X, target, client=CLIENT, group=group)
    attack = fl.FreeRider(malicious=malicious) if malicious else None
    return fl.Experiment(task=task, net=fl.Logistic(), attack=attack, rounds=2).changed(**changes)


@pytest.mark.parametrize(("target", "name", "sign"), [(TARGET > 0, "accuracy", 1), (TARGET, "rmse", -1)])
def test_the_attacker_is_no_victim(tmp_path, target, name, sign):
    run = fl.run(experiment(target=target), tmp_path / "run", progress=False)
    values, last = run.clients[name], run.history.iloc[-1]
    honest = (sign * values.drop(2)).sort_values() * sign
    assert (sign * values).idxmin() == 2 and last[f"attacker_{name}"] == values[2]
    assert [*last[SUMMARIES]] == pytest.approx([honest.mean(), honest.iloc[0], honest.iloc[-1]])
    worst = f"client {honest.index[0]}"
    assert worst in disparity_summary(run.experiment, run.events).note
    assert worst in _who(run.clients, PrimaryMetric.of(run.events), min)


def test_gains_are_the_honest_clients_and_the_worst_group_is_recorded(tmp_path):
    run = fl.run(experiment(group=GROUP, personalise=fl.FineTune()), tmp_path / "run", progress=False)
    gains, last = (run.clients.accuracy - run.clients.shared_accuracy).drop(2), run.history.iloc[-1]
    assert (last.gain_mean, last.gain_best) == pytest.approx((gains.mean(), gains.max()))
    assert f"{100 * gains.mean():+.1f}".replace("-", "−") in run.figure("gains").widget().value
    assert last.worst_group == pytest.approx(run.groups.accuracy.min())


def test_nobody_is_left_out_if_all_are_malicious(tmp_path):
    run = fl.run(experiment(malicious=(0, 1, 2, 3)), tmp_path / "run", progress=False)
    assert run.history.worst_client.iloc[-1] == run.clients.accuracy.min() and "attacker_accuracy" not in run.history


def test_making_the_worst_client_malicious_does_not_help_the_worst_client(tmp_path):
    before, after = (fl.run(experiment(each), tmp_path / str(len(each)), progress=False) for each in ((), (2,)))
    effect = fl.difference(before, after).effects["worst_client"]
    assert (effect.before, effect.after) == tuple(run.clients.accuracy.drop(2).min() for run in (before, after))


def as_stored_earlier(run):
    """Rewrite a run's events as they were before attackers were left out."""
    file, lines = run.path / "events.jsonl", []
    for event in map(json.loads, file.read_text(encoding="utf-8").splitlines()):
        del event["crc32"]
        if "settings" in event:
            event["settings"]["fedlab_widgets"] = "0.9.0"
        if event.pop("malicious", None):
            event["metrics"]["worst_client"] = event["metrics"].pop("attacker_accuracy")
        lines.append(json.dumps(event) + "\n")
    file.write_text("".join(lines), encoding="utf-8")
    return fl.open_run(run.path)


@pytest.mark.filterwarnings("ignore:version 0.9.0")
def test_a_stored_run_keeps_its_values_and_resumes_unless_they_stop_it_early(tmp_path, refused):
    run = as_stored_earlier(fl.run(experiment(), tmp_path / "plain", progress=False))
    assert run.history.worst_client.iloc[-1] == run.clients.accuracy[2]
    longer = run.resume(rounds=3, progress=False)
    assert longer.history.worst_client.iloc[-1] == longer.clients.accuracy.drop(2).min()

    run = as_stored_earlier(fl.run(experiment(**{"evaluate.patience": 5}), tmp_path / "monitored", progress=False))
    refused(lambda: run.resume(rounds=3, progress=False), "malicious")
