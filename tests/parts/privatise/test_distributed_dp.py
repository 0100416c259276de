"""Rotation, conditional stochastic rounding, the overflow check and the accounting of distributed DP."""

import json
import math

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of, run
from fedlab_widgets.core.accounting.accountant import Everyone, FixedSampling, PoissonSampling
from fedlab_widgets.core.random import seeds
from fedlab_widgets.parts.privatise.quantisation import conditionally_rounded, rotated, rounded_norm_bound
from tests.small_recipes import small_recipe

KEYS = seeds.keys(0, "test", 0, torch.arange(2000))
SUM = small_recipe("distributed-dp").changed(task="digits", partition=fl.IID(clients=20), rounds=1,
                                              local=fl.SGD(steps=2), **{"privatise.noise_multiplier": 1.0})


@pytest.mark.slow
@pytest.mark.parametrize("width", [1, 7, 64, 1001])
def test_the_rotation_is_orthogonal_and_flat(width):
    matrix = rotated(torch.eye(width), KEYS[0])
    identity = torch.eye(width, dtype=torch.float64)
    assert torch.allclose(matrix @ matrix.T, identity, atol=1e-12)
    assert torch.allclose(rotated(matrix, KEYS[0], inverse=True), identity, atol=1e-12)
    assert matrix.abs().max() <= math.sqrt(2 / width) + 1e-12


def test_the_signs_flatten_what_the_transform_alone_concentrates():
    assert rotated(torch.full((1, 4096), 1 / 64), KEYS[0]).abs().max() < 5 / 64


def test_conditional_rounding_keeps_the_bound_and_nearly_the_mean():
    update = torch.from_numpy(np.random.default_rng(0).normal(size=100))
    update *= 10 / update.norm()
    rounded = conditionally_rounded(update.expand(2000, -1), 10.0, KEYS)
    assert torch.equal(rounded, rounded.round()) and (rounded - update).abs().max() < 1
    assert (rounded.mean(0) - update).abs().max() < 0.06
    unconditional = (update + seeds.uniforms(KEYS, 100)).floor()
    assert rounded.norm(dim=1).max() <= rounded_norm_bound(10.0, 100) < unconditional.norm(dim=1).max()


def test_an_unclipped_update_is_rounded_once():
    assert torch.equal(conditionally_rounded(torch.full((1, 4), 100.0), 1.0, KEYS[:1]), torch.full((1, 4), 100.0))


@pytest.mark.parametrize("changes", [{}, {"aggregate.weights": "capped"},
                                     {"local": fl.Streaming(steps=2, fragments=2, overlap=0), "rounds": 1}])
def test_without_noise_it_is_the_clipped_mean(changes):
    e = SUM.changed(**{"rounds": 2} | changes | {"privatise.noise_multiplier": 0.0, "privatise.clip": 0.05})
    plain = e.changed(encode="uncompressed", privatise=fl.CentralDP(clip=0.05, noise_multiplier=0))
    assert torch.allclose(*(run(plan_of(each), e.rounds)[0].model for each in (e, plain)), atol=2e-6)


@pytest.mark.slow
def test_the_result_does_not_depend_on_the_chunk_size():
    one, other = (run(plan_of(SUM), 1, executor=fl.Stacked(chunk=n))[0].model for n in (3, 20))
    assert torch.equal(one, other)


@pytest.mark.parametrize("sampling", [FixedSampling(19, 20), PoissonSampling(0.9, 15, 20)])
def test_a_bounded_cohort_needs_twice_the_noise(sampling):
    part = fl.DistributedDP(epsilon=4.0)
    bounded, full = (part.ledger(each, 20, 5) for each in (sampling, Everyone()))
    assert bounded.noise_multiplier == pytest.approx(2 * full.noise_multiplier, rel=0.003)
    assert bounded.relation == "replace one client"


def test_rotation_lets_fewer_bits_hold_the_sum():
    narrow = SUM.changed(**{"encode.bits": 16, "privatise.clip": 2.0})
    with pytest.raises(fl.BadInput, match=r"could overflow.*set encode.bits to 32, or set encode.fraction to 9"):
        plan_of(narrow.changed(**{"privatise.rotate": False}))
    norms = [run(plan_of(e), 1)[1][-1]["update_norm"] for e in (narrow, narrow.changed(**{"encode.bits": 32}))]
    assert norms[0] == pytest.approx(norms[1], rel=0.03)


@pytest.mark.parametrize("changes", [{"encode.bits": 16, "privatise.noise_multiplier": 40.0},
                                     {"privatise.noise_multiplier": 1000.0}, {"privatise.clip": 500.0}])
def test_a_sum_that_could_wrap_around_is_refused(changes):
    with pytest.raises(fl.BadInput, match="could overflow"):
        plan_of(SUM.changed(**changes))


@pytest.mark.slow
@pytest.mark.parametrize("part", [fl.DistributedDP(delta=0.5), fl.LocalDP(delta=0.5)])
def test_a_large_delta_is_pointed_out(part):
    assert any("is not below 1 / 20 clients" in note for note in plan_of(SUM.changed(privatise=part)).notes)


def test_a_spec_from_before_rotation_keeps_its_behaviour():
    spec = json.loads(SUM.to_json())
    assert fl.Experiment.from_json(json.dumps(spec)) == SUM
    del spec["privatise"]["rotate"], spec["privatise"]["rounding"]
    older = fl.Experiment.from_json(json.dumps(spec)).privatise
    assert (older.rotate, older.rounding) == (False, "nearest")
