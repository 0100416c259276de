"""DP-SGD with secret noise in a notebook, and the one wording of a guarantee."""

import json
import shutil
from base64 import b64decode
from gzip import decompress

import pytest
import torch
from dp_accounting import get_epsilon_gaussian

import fedlab_widgets as fl
from fedlab_widgets.core.random import secret
from fedlab_widgets.runs.store.run_folder import SNAPSHOT

from ...parts.privatise.test_person_level import CLIP, PATHS, PERSONS, Y, experiment, step

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
SECRET = {"local.secret_noise": True, "local.noise_multiplier": 4}


@pytest.mark.parametrize(
    ("path", "unit", "units"),
    [
        ("plain", "sample", len(Y)),
        ("vmap", "person", PERSONS),
        ("closure", "sample", len(Y)),
        ("momentum", "sample", len(Y)),
        ("explicit", "sample", len(Y)),
        ("explicit", "person", PERSONS),
        ("dropout", "person", PERSONS),
    ],
)
def test_noise_and_batches_come_from_the_secret_generator(path, unit, units, monkeypatch):
    e = experiment(**PATHS[path](), **SECRET, **{"local.unit": unit})
    monkeypatch.setattr(secret, "normals", lambda keys, n, like: like.new_full((*keys.shape, n), 1e6))
    first, second = step(e)[1], step(e)[1]
    assert first.tolist() == pytest.approx([4e6 * CLIP / units] * len(first), rel=1e-4)
    assert first.equal(second) == (path != "dropout")
    sampled = e.changed(**{"local.batch": 10, "local.steps": 3, "local.noise_multiplier": 0})
    assert not step(sampled)[1].equal(step(sampled)[1])


def test_statistics_have_secret_noise_too(monkeypatch):
    widths, draw = [], secret.normals
    monkeypatch.setattr(secret, "normals", lambda keys, n, like: widths.append(n) or draw(keys, n, like))
    step(experiment(**SECRET, fairness="reweigh", net=fl.Logistic()))
    assert widths == [4, 10]


def test_a_resume_costs_nothing_and_no_round_is_trained_twice(tmp_path, refused):
    e, out = experiment(**SECRET, rounds=12), tmp_path / "run"
    for result in fl.steps(e, out):
        if result.round == 8:
            shutil.copy(out / SNAPSHOT, tmp_path)
        if result.round == 10:
            break
    shutil.copytree(out, tmp_path / "damaged")
    shutil.copy(tmp_path / SNAPSHOT, tmp_path / "damaged")
    refused(fl.open_run(tmp_path / "damaged").resume, "round 10")
    assert len(fl.open_run(tmp_path / "damaged").history) == 10

    run = fl.open_run(out).resume(progress=False)
    (guarantee,) = fl.privacy_guarantees(run)
    assert run.status == "finished" and not guarantee.caveats and run.history.train_loss.isna().all()
    assert guarantee.epsilon == pytest.approx(get_epsilon_gaussian(4 / 12**0.5, 1e-5), rel=1e-3)
    assert run.history.epsilon.iloc[-1] == guarantee.epsilon == fl.client_epsilons(run).epsilon.max()
    refused(lambda: run.branch(3, out=tmp_path / "branch"), "secret")


@pytest.mark.slow
@pytest.mark.parametrize("is_secret", [False, True])
def test_every_output_prints_from_the_guarantee(is_secret, tmp_path):
    e = experiment(**SECRET | {"local.secret_noise": is_secret, "local.unit": "sample"})
    run, again = (fl.run(e, tmp_path / name, progress=False) for name in "ab")
    (guarantee,) = fl.privacy_guarantees(run)
    assert guarantee.seeded == torch.equal(run.tensor("model"), again.tensor("model")) != is_secret
    export = json.loads((run.save_model(tmp_path / "model") / "model.json").read_bytes())["privacy"]
    assert ("statement" in export) == is_secret
    if is_secret:  # the export adds an assumption about the user's file
        assert export["statement"].startswith(guarantee.statement.partition(". The noise is secret")[0])
    packed = run.save_page(tmp_path / "page.html").read_text("utf-8").partition('id="data">')[2].partition("<")[0]
    page = json.loads(decompress(b64decode(packed)))["notes"]
    for text in (str(run.privacy_report()), run.methods_text(), run.notes[-1] + ".", page[-1]):
        assert guarantee.conditions in text
