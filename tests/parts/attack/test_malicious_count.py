"""Attackers given as a count."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.engine.plan import liars

SETTING = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=10), rounds=1)
COUNTED = SETTING.changed(attack=fl.SignFlip(malicious_count=3, scale=5))


def test_count_equals_the_same_fraction(tmp_path):
    counted = fl.run(COUNTED, tmp_path / "count")
    fraction = fl.run(COUNTED.changed(**{"attack.malicious": 0.3}), tmp_path / "fraction")
    assert counted.clients.liar.sum() == 3
    assert counted.tensor("model").equal(fraction.tensor("model"))
    assert fl.open_run(counted.path).experiment == COUNTED
    assert fraction.experiment.changed(**{"attack.malicious_count": 3}) == COUNTED


def test_every_attack_takes_a_count_and_omits_it_when_unused():
    for cls in fl.catalogue("attack").values():
        if cls.__module__.startswith("fedlab_widgets"):
            assert cls(malicious_count=2).malicious is None
            assert "malicious_count" not in cls().model_dump()


@pytest.mark.parametrize(
    "fields", [{"malicious": 2}, {"malicious": 0.1, "malicious_count": 1}, {"malicious_count": 0.5}]
)
def test_wrong_values_name_the_count(fields):
    with pytest.raises(fl.BadInput, match="malicious_count"):
        fl.SignFlip(**fields)


def test_count_is_limited_to_participating_clients():
    [problem] = COUNTED.problems(**{"schedule.clients": (0, 1)})
    assert problem.paths == ("attack.malicious_count",)


def test_only_a_written_integer_one_is_refused(refused):
    refused(lambda: fl.SignFlip(malicious=1), "malicious_count=1", "malicious=1.0")
    refused(lambda: COUNTED.changed(**{"attack.malicious": 1}), "malicious_count=1")
    attack = fl.SignFlip(malicious=1.0)
    saved = SETTING.changed(attack=attack).changed(**{"attack.scale": 2}).to_json()
    assert fl.Experiment.from_json(saved.replace('"malicious": 1.0', '"malicious": 1')).attack.malicious == 1


def test_a_subclass_may_set_either_default():
    class Half(fl.SignFlip):
        malicious: float = 0.5

    class Three(fl.SignFlip):
        malicious_count: int = 3

    attacks = Half(), Half(malicious_count=4), Three(), Three(malicious=0.1), fl.SignFlip()
    assert [len(liars(attack, 10, seed=0)) for attack in attacks] == [5, 4, 3, 1, 2]
    # Version 0.9 stored both, and the fraction trained.
    stored = '{"schema": 1, "attack": {"part": "three", "liars": 0.2, "malicious_count": 3, "scale": 2}}'
    assert fl.Experiment.from_json(stored).attack == Three(malicious=0.2, scale=2)
