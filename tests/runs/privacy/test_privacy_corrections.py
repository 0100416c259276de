"""Reopening a run whose recorded epsilon was wrong warns; other runs open quietly."""

import re
import warnings

import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Started
from fedlab_widgets.runs.privacy.privacy_guarantees import privacy_guarantees
from fedlab_widgets.stored.privacy_corrections import correction
from tests.small_recipes import small_recipe

DISTRIBUTED = small_recipe("distributed-dp").changed(
    task="digits", net="logistic", partition=fl.IID(clients=20), rounds=5, local=fl.SGD(steps=1),
    **{"privatise.noise_multiplier": 2.0})
CENTRAL = DISTRIBUTED.changed(privatise=fl.CentralDP(clip=0.5, noise_multiplier=1.0))
FRAME = pd.DataFrame({"income": range(40), "ill": ["yes", "no"] * 20})


def recorded(e, **settings):
    clients = [{"client": i, "train": 57} for i in range(20)]
    return correction(e, [Started(0, 5, 0.1, 650, 359, [], [], clients,
                                  {"noise_multiplier": 2.0, "delta": 1e-5} | settings)])


@pytest.mark.slow
@pytest.mark.parametrize("e, reason", [
    (DISTRIBUTED.changed(**{"schedule.sampler": fl.UniformSampler(m=19)}), "doubles the sensitivity"),
    (DISTRIBUTED.changed(**{"schedule.sampler": fl.PoissonSampler(q=0.5, cap=9)}), "doubles the sensitivity"),
    (DISTRIBUTED.changed(**{"aggregate.weights": "capped"}), "largest client"),
    (CENTRAL.changed(**{"encode.bits": 16}), "longer than the clip"),
    (CENTRAL.changed(**{"schedule.sampler": fl.PoissonSampler(q=0.1)}), "withholds the sum"),
    (CENTRAL.changed(encode="uncompressed", attack="mimic"), "more than the clipping norm"),
    (fl.recipe("private-gsd").changed(task=fl.from_frame(FRAME, "ill")), "do not share these data"),
    (fl.recipe("private-gsd").changed(partition=fl.Reuse()), "several clients"),
    (fl.Experiment(partition=fl.Reuse(), fairness=fl.FairThresholds(epsilon=1.0)), "several clients"),
    (fl.Experiment(partition=fl.Reuse(), evaluate={"readings": fl.Decomposition(epsilon=1.0)}), "several"),
    (fl.recipe("equitable-sampling").changed(local=fl.PrivateSGD(noise_multiplier=1.0)), "training loss"),
    (fl.recipe("equitable-sampling").changed(local=fl.BagSGD(epsilon=1.0)), "training loss")])
def test_affected_settings(e, reason):
    assert reason in recorded(e) and not recorded(e, privacy_accounting=2)


@pytest.mark.parametrize("e", [
    DISTRIBUTED, DISTRIBUTED.changed(**{"schedule.sampler": fl.PoissonSampler(q=0.5)}), CENTRAL,
    DISTRIBUTED.changed(**{"aggregate.weights": "capped", "aggregate.cap": 50}),
    *map(fl.recipe, ("fedavg", "dp-fedavg", "private-gsd", "equitable-sampling", "dp-sgd-local", "heavy-hitters"))])
def test_unaffected_settings(e):
    assert not recorded(e)


@pytest.mark.slow
def test_reopening_warns_and_gives_the_epsilon_that_holds(tmp_path):
    fixed = DISTRIBUTED.changed(**{"schedule.sampler": fl.UniformSampler(m=19)})
    path = fl.run(fixed, out=tmp_path / "run", progress=False).path
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        assert not privacy_guarantees(fl.open_run(path))[0].warning
    events = path / "events.jsonl"
    events.write_text(re.sub(r',"(privacy_accounting|crc32)":\d+', "", events.read_text("utf-8")), "utf-8")
    with pytest.warns(UserWarning, match=r"epsilon recorded for this run is wrong.*epsilon = 12.3 holds"):
        run = fl.open_run(path)
    assert str(privacy_guarantees(run)[0]).endswith("the recorded ε is wrong")
    assert "is wrong" in run.methods_text() and "After 5 rounds epsilon is" not in run.methods_text()
