"""Mechanisms default to a target epsilon, and programs that state their noise in any way keep it."""

import pytest

import fedlab_widgets as fl

MECHANISMS = [fl.Gaussian, fl.AdaptiveClip, fl.DiscreteGaussian, fl.LocalNoise, fl.CorrelatedNoise, fl.PrivateSGD]


def budget(part):
    return part.noise_multiplier, part.epsilon


@pytest.mark.parametrize("cls", MECHANISMS)
def test_the_default_and_what_replaces_it(cls):
    assert budget(cls()) == budget(cls(noise_multiplier=None)) == (None, 3)
    assert budget(cls(epsilon=None)) == budget(cls().model_copy(update={"epsilon": None})) == (1, None)
    assert budget(cls(noise_multiplier=0)) == budget(cls().model_copy(update={"noise_multiplier": 0})) == (0, None)
    assert budget(cls(noise_multiplier=2).model_copy(update={"epsilon": None})) == (2, None)
    assert budget(cls(noise_multiplier=2).model_copy(update={"epsilon": 5})) == (None, 5)
    for value in (None, 2):
        with pytest.raises(fl.BadInput):
            cls(noise_multiplier=value, epsilon=value)


@pytest.mark.parametrize("cls", [fl.Gaussian, fl.PrivateSGD])
def test_a_subclass_keeps_its_default(cls):
    class Inherits(cls):
        pass

    class Noisier(cls):
        noise_multiplier: float = 2.0

    class Targeted(Inherits):
        epsilon: float | None = 8.0

    parts = Inherits(), Inherits(epsilon=3), Noisier(), Noisier(epsilon=None), Targeted(), cls()
    assert [*map(budget, parts)] == [(1, None), (None, 3), (2, None), (2, None), (None, 8), (None, 3)]


def test_clearing_a_recipes_epsilon_gives_its_former_noise():
    cleared = fl.recipe("dp-fedavg").changed(**{"privatise.epsilon": None})
    assert cleared.privatise == fl.Gaussian(clip=0.5, noise_multiplier=1)


@pytest.mark.parametrize(("part", "expected"), [
    (fl.Gaussian(), (None, 3)), (fl.Gaussian(noise_multiplier=1), (1, None)),
    (fl.AdaptiveClip(count_noise=0.8), (1, None)), (fl.AdaptiveClip(count_noise=9, epsilon=3), (None, 3))])
def test_saved_specs_and_exported_code_keep_the_budget(part, expected):
    e, scope = fl.Experiment(privatise=part, aggregate=fl.Mean(weights="uniform", denominator="expected")), {}
    exec(e.to_python(), scope)
    assert budget(scope["experiment"].privatise) == budget(fl.Experiment.from_json(e.to_json()).privatise) == expected
