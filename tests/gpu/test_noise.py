"""Noise from a GPU's own generator is cheap and depends on its key alone; everything else keeps its numbers."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.core.random import noise, seeds
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import prepare

from ..parts.fairness.private_settings import experiment, planned

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
KEYS, N = seeds.keys(3, "noise", 1, torch.arange(4)), 20_000
DRAWS = [(noise.normals, seeds.normals), (noise.uniforms, seeds.uniforms)]


@pytest.mark.parametrize("kind", ["cuda", "mps"])
@pytest.mark.parametrize("draw, mean, variance", [(noise.normals, 0, 1), (noise.uniforms, 1 / 2, 1 / 12)])
def test_a_draw_takes_one_launch_and_depends_on_its_key_alone(gpu, kind, draw, mean, variance):
    with gpu(kind=kind) as card, noise.from_device():
        like, state = torch.empty(0, device=kind), card.generator.get_state()
        together = draw(KEYS, N, like)
        assert card.counts == {"launches": 4} and together.device == like.device
        assert torch.equal(draw(KEYS[2], N, like), together[2])
        assert torch.equal(draw(KEYS.flip(0).view(2, 2), N, like), together.flip(0).view(2, 2, N))
        assert torch.equal(card.generator.get_state(), state)
        related = draw(torch.tensor([1, 1 + 2**32, 1 + 2**62, 1 - 2**63]), N, like).cpu()
    assert related.mean() == pytest.approx(mean, abs=0.02) and related.var() == pytest.approx(variance, rel=0.03)
    assert (related.corrcoef() - torch.eye(4)).abs().max() < 0.04


@pytest.mark.parametrize("draw, portable", DRAWS)
@pytest.mark.parametrize("device, dtype, n", [
    ("cpu", torch.float32, N), ("cuda", torch.float64, N),
    ("cuda", torch.float32, noise.SMALL)], ids=["cpu", "float64", "small"])
def test_other_draws_are_the_same_on_every_device(gpu, draw, portable, device, dtype, n):
    with gpu() as card, noise.from_device():
        found = draw(KEYS, n, torch.empty(0, dtype=dtype, device=device))
        assert n == N or card.counts["launches"] == card.counts["waits"] == 0
    assert (found.device.type, found.dtype) == (device, dtype)
    torch.testing.assert_close(found.cpu(), portable(KEYS, n).to(dtype), atol=1e-6, rtol=0)


@pytest.mark.parametrize("changes, operator", [
    ({"privatise": fl.CentralDP(noise_multiplier=1.0, secret_noise=False),
      "schedule": fl.Synchronous(sampler=fl.PoissonSampler(q=0.8)),
      "aggregate": fl.Mean(weights="uniform", denominator="expected")}, "normal_"),
    ({"privatise": fl.LocalDP(noise_multiplier=0.01, secret_noise=False)}, "normal_"),
    ({"attack": fl.GaussianNoise(std=0.01, malicious=(1,))}, "normal_"), ({"encode": fl.Quantise()}, "uniform_")],
    ids=["central", "local", "attack", "codec"])
def test_runs_use_it_in_any_chunks(gpu, some, tmp_path, changes, operator):
    e = some(net=fl.MLP(hidden=(64,)), local=fl.SGD(steps=1), rounds=1, partition=fl.IID(clients=2),
             evaluate=fl.Evaluation(readings=(fl.Accuracy(),)), **{"schedule": fl.Synchronous()} | changes)

    def model(name, device, **options):
        return fl.run(e, out=tmp_path / name, device=device, progress=False, **options).tensor("model")

    with gpu() as card:
        new = model("new", "cuda")
        assert card.operators[operator] > 0
        torch.testing.assert_close(model("chunked", "cuda", chunk=1), new)
    assert not torch.allclose(new, model("cpu", "cpu"), atol=1e-4)


@pytest.mark.parametrize("kind, mechanism, fairness", [
    ("cuda", "dp-sgd", ("reweigh", "parity_penalty", "steer", "qffl", "fair_thresholds")),
    ("mps", "dp-sgd", ("worst_group", "steer", "fair_weights")), ("mps", "distributed", ("reweigh", "fair_batch"))])
def test_private_statistics_are_those_of_the_cpu(gpu, kind, mechanism, fairness):
    e = experiment(mechanism, fairness, rounds=2)
    expected = toy.run(planned(e), 2)[0]
    with gpu(kind=kind):
        found = toy.run(prepare(e, world_of(e, torch.device(kind, 0))), 2)[0]
        torch.testing.assert_close(found.model.cpu(), expected.model, atol=1e-4, rtol=0)
        torch.testing.assert_close(found.memory["fairness"].shared, expected.memory["fairness"].shared)


@pytest.mark.parametrize("kind", ["cuda", "mps"])
def test_shared_noise_gives_the_cpus_model(gpu, kind):
    local = fl.SGD().private(epsilon=2, shared_by=6)
    e = experiment("", ("reweigh", "fair_thresholds"), local=local, encode="secure_aggregation", rounds=2)
    expected = toy.run(planned(e), 2)[0]
    with gpu(kind=kind):
        found = toy.run(prepare(e, world_of(e, torch.device(kind, 0))), 2)[0]
        torch.testing.assert_close(found.model.cpu(), expected.model, atol=1e-4, rtol=0)
