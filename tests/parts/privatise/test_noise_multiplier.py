"""A noise multiplier that no accountant can handle is refused by every mechanism, but a stored one still opens."""

import math

import numpy as np
import pytest

import fedlab_widgets as fl

pytestmark = pytest.mark.filterwarnings("ignore")


def test_every_mechanism_refuses_too_little_noise():
    mechanisms = [fl.PrivateSGD, *fl.catalogue("privatise").values()]
    mechanisms = [each for each in mechanisms if "noise_multiplier" in each.model_fields]
    assert len(mechanisms) >= 7
    for mechanism in mechanisms:
        assert [mechanism(noise_multiplier=z).noise_multiplier for z in (0, 0.01)] == [0, 0.01]
        with pytest.raises(fl.BadInput, match="noise_multiplier"):
            mechanism(noise_multiplier=0.009)


def test_a_stored_run_with_too_little_noise_opens_but_its_settings_start_no_run(tmp_path):
    local = fl.SGD(lr=0.1, steps=1).private(noise_multiplier=12.5)
    run = fl.run(
        fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), local=local, rounds=1),
        tmp_path / "run",
        progress=False,
    )
    probabilities, spec = run.predict().probabilities, run.path / "spec.json"
    spec.write_text(spec.read_text("utf-8").replace("12.5", "0.001"), "utf-8")

    stored = fl.open_run(run.path)
    assert stored.experiment.local.noise_multiplier == 0.001
    assert stored.history.epsilon.tolist() == [math.inf]
    np.testing.assert_array_equal(stored.predict().probabilities, probabilities)
    assert [problem.paths for problem in stored.experiment.problems()] == [("local.noise_multiplier",)]
    with pytest.raises(fl.BadInput, match="noise_multiplier"):
        fl.run(stored.experiment, tmp_path / "again", progress=False)
    assert not (tmp_path / "again").exists()
