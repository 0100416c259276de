"""Mechanisms default to a target epsilon, which a stated noise replaces."""

import pytest

import fedlab_widgets as fl

MECHANISMS = [fl.CentralDP, fl.AdaptiveClip, fl.DistributedDP, fl.LocalDP, fl.CorrelatedNoise, fl.PrivateSGD]


def budget(part):
    return part.noise_multiplier, part.epsilon


@pytest.mark.parametrize("cls", MECHANISMS)
def test_the_default_and_what_replaces_it(cls):
    assert budget(cls()) == budget(cls(noise_multiplier=None)) == (None, 3)
    assert budget(cls(noise_multiplier=0)) == (0, None)
    with pytest.raises(fl.BadInput):   # it would state no noise at all
        cls(epsilon=None)
    for value in (None, 2):
        with pytest.raises(fl.BadInput):
            cls(noise_multiplier=value, epsilon=value)


@pytest.mark.parametrize("cls", [fl.CentralDP, fl.PrivateSGD])
def test_a_subclass_keeps_its_default(cls):
    class Inherits(cls):
        pass

    class Noisier(cls):
        noise_multiplier: float = 2.0

    class Targeted(Inherits):
        epsilon: float | None = 8.0

    parts = Inherits(), Inherits(epsilon=3), Noisier(), Noisier(epsilon=None), Targeted(), cls()
    assert [*map(budget, parts)] == [(None, 3), (None, 3), (2, None), (2, None), (None, 8), (None, 3)]


@pytest.mark.parametrize(("part", "expected"), [
    (fl.CentralDP(), (None, 3)), (fl.CentralDP(noise_multiplier=1), (1, None)),
    (fl.AdaptiveClip(count_noise=9), (None, 3)), (fl.AdaptiveClip(count_noise=9, epsilon=3), (None, 3))])
def test_saved_specs_and_exported_code_keep_the_budget(part, expected):
    e, scope = fl.Experiment(privatise=part, aggregate=fl.Mean(weights="uniform", denominator="expected")), {}
    exec(e.to_python(), scope)
    assert budget(scope["experiment"].privatise) == budget(fl.Experiment.from_json(e.to_json()).privatise) == expected
