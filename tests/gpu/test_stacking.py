"""On a GPU, the explicit passes and DP-SGD stack clients with Dropout, and equal plain PyTorch.

The stand-in's dropout draws what `bernoulli_` does, so here the masks equal the plain path's too. A real GPU's differ.
"""

from dataclasses import replace

import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core import plain_path
from fedlab_widgets.core.fast.sample_masks import drawn
from fedlab_widgets.core.fast.seeded_dropout import SeededDropout
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.model import fast_path_checks
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.parts.local import clipped_gradients
from fedlab_widgets.parts.local.private_loop import step_masks
from fedlab_widgets.parts.local.task_gradients import TaskGradients
from fedlab_widgets.runs.preparation import ready
from fedlab_widgets.runs.run_settings import settings

from .small_models import METHODS, SIZES, WITH_STATE, Applying, dropout_only, experiment, frozen, trained, untraceable

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]


def assert_equals_plain(e, rounds=1, tolerance=1e-9, device="cuda", way="vmap", executor=None):
    plan, executor = ready(e, executor, device)
    assert (executor.way, executor.chunk) == (way, len(SIZES)), plan.world.obstacle
    expected = trained(replace(plan, world=plan.world.as_plain("")), fl.OneByOne(plain=True), rounds)
    torch.testing.assert_close(trained(plan, executor, rounds), expected, rtol=tolerance, atol=tolerance)


@pytest.mark.parametrize("fields", [
    METHODS["epochs"], METHODS["class weights"], WITH_STATE["Adam"],
    {"local": fl.PrivateSGD(batch=2, steps=2, noise_multiplier=1.0, secret_noise=False)}],
    ids=["sgd", "class weights", "adam", "dp"])
def test_the_explicit_pass_with_dropout_equals_plain_pytorch(gpu, fields):
    with gpu():
        assert_equals_plain(experiment(dropout_only, **fields), way="fused", executor=fl.Stacked(way="fused"))


def test_many_samples_are_shuffled_alike_on_the_gpu(gpu, monkeypatch):
    monkeypatch.setattr("fedlab_widgets.parts.local.batches.ON_HOST", 0)
    with gpu() as card:
        assert_equals_plain(experiment(dropout_only), way="fused")
    assert card.operators["sort"]


def test_an_apple_gpu_has_the_explicit_pass(gpu):
    with gpu(kind="mps"):
        e = experiment(dropout_only, fl.Adam(batch=4, eps=1e-2), precision="float32")
        assert_equals_plain(e, tolerance=1e-4, device="mps", way="fused")


@pytest.mark.parametrize("options", [
    {"is_causal": True, "scale": 0.3}, {"attn_mask": torch.ones(3, 3, dtype=torch.bool).tril(-1)},
    {"attn_mask": torch.arange(3.0, dtype=torch.float64)[None]}, {"enable_gqa": True}], ids=str)
def test_attention_equals_the_fused_function(options):
    query = torch.randn(2, 4, 3, 5, dtype=torch.float64, requires_grad=True)
    key, results = query[:, :2] if "enable_gqa" in options else query, []
    for mode in (SeededDropout([torch.Generator().manual_seed(1)]), torch.random.fork_rng(devices=[])):
        with mode:
            torch.manual_seed(1)
            out = F.scaled_dot_product_attention(query, key, key * 2, dropout_p=0.3, **options)
        results.append((out, *torch.autograd.grad(out.square().sum(), query)))
    torch.testing.assert_close(*results)


PRIVATE = fl.PrivateSGD(batch=2, steps=2, noise_multiplier=1.0, secret_noise=False)


def test_results_do_not_depend_on_the_chunk(gpu):
    with gpu():
        plan, executor = ready(experiment(untraceable, PRIVATE), None, "cuda")
        torch.testing.assert_close(trained(plan, executor), trained(plan, fl.Stacked(3, "vmap")), rtol=0, atol=1e-12)


@pytest.mark.parametrize("function", [lambda h: h + torch.randn_like(h), lambda h: h if h.sum() > 0 else -h],
                         ids=["noise", "branch"])
def test_what_vmap_cannot_batch_runs_in_plain_pytorch_with_a_reason(gpu, function):
    with gpu():
        e = experiment(lambda: Applying(lambda m, h: F.dropout(function(h), 0.1, m.training)), PRIVATE)
        plan, executor = ready(e, fl.Stacked(), "cuda")
        used = settings(plan, executor)
    assert used["path"] == "plain" and plan.world.obstacle and plan.world.obstacle in used["why"]


def test_the_choice_of_path(gpu, monkeypatch):
    def choice(executor=None, device="cuda"):
        used = settings(*ready(e, executor, device))
        assert ("stacked" in used["why"]) == (used["path"] == "vmap")
        return used["path"]

    e = experiment(untraceable, PRIVATE)
    assert choice(fl.Stacked(), "cpu") != "vmap"
    with gpu():
        assert choice(fl.OneByOne()) == "plain"
        monkeypatch.setattr(fast_path_checks, "MOST_PARAMETERS", 10)
        assert (choice(), choice(fl.Stacked())) == ("plain", "vmap")


def counts(card, e, executor=None):
    plan, executor = ready(e, executor, "cuda")
    state, before = begin(plan), card.counts.copy()
    run_round(plan, state, executor, never)
    return card.counts - before


@pytest.mark.release
@pytest.mark.parametrize("net, local, most_waits", [
    (dropout_only, fl.PrivateSGD(batch=4, steps=4, noise_multiplier=1.0, secret_noise=False), 9),
    (lambda: nn.Sequential(nn.Conv2d(1, 2, 3), nn.Flatten(), nn.Linear(8, 3)),
     fl.PrivateSGD(batch=4, steps=4, noise_multiplier=1.0, secret_noise=False), 9),
    (dropout_only, fl.PrivateSGD(batch=4, steps=4, noise_multiplier=1.0), 11)],
    ids=["dp with dropout", "dp", "secret noise"])
def test_more_clients_add_few_launches_and_no_waits(gpu, net, local, most_waits):
    with gpu() as card:
        two, ten = (counts(card, experiment(net, local, (8,) * n, precision="float32")) for n in (2, 10))
    assert ten["launches"] < 1.5 * two["launches"] and ten["waits"] == two["waits"] <= most_waits


def test_private_gradients_are_clipped_one_by_one_with_masks_of_their_own(gpu):
    def net():
        return Applying(lambda m, h: F.dropout(h, 0.5, m.training))

    with gpu():
        world = prepare(e := experiment(net, fl.PrivateSGD(noise_multiplier=1.0, secret_noise=False)),
                        world_of(e, torch.device("cuda", 0))).world
        w = world.layout.flatten(world.net, world.dtype, world.device).repeat(2, 1)
        x, y = world.shards.gather(torch.arange(10).view(2, 5))
        there, keys = torch.tensor([[1.0] * 4 + [0], [1] * 2 + [0] * 3], dtype=torch.float64), torch.tensor([3, 4])
        x[1, 4] = torch.nan   # an empty slot has no effect
        gradients = TaskGradients(world, w[0], None)
        found = gradients.of_clients(w, (x, y), w.new_ones(2, 5), [4, 2], 0.1, step_masks(world, keys))[0].cpu()
        masks = drawn(step_masks(world, keys), 0, (5, 6), 0.5, world.device)
        expected = torch.zeros_like(found)
        for client, slot in there.nonzero().tolist():
            model = world.module(w[client], train=True)
            model.function = lambda m, h, mask=masks[client][slot]: 2 * h * mask
            F.cross_entropy(model(x[client, slot][None]), y[client, slot][None]).backward()
            g = plain_path.flat_gradient(world, model).cpu()
            assert g.norm() > 0.1
            expected[client] += g * 0.1 / g.norm()
    torch.testing.assert_close(found, expected)


@pytest.mark.release
@pytest.mark.parametrize("limits", [{}, {"HELD_ON_GPU": 200}], ids=["stacked", "in pieces"])
def test_private_training_equals_plain_pytorch(gpu, monkeypatch, limits):
    for name, value in limits.items():
        monkeypatch.setattr(clipped_gradients, name, value)
    local = fl.PrivateSGD(batch=3, steps=2, clip=0.5, noise_multiplier=1.0, secret_noise=False)
    with gpu():
        assert_equals_plain(experiment(lambda: nn.Sequential(nn.Conv2d(1, 2, 3), nn.Flatten(), nn.Linear(8, 3)), local),
                            way="fused")


@pytest.mark.release
def test_private_training_keeps_class_weights(gpu):
    task = {"loss": nn.CrossEntropyLoss(torch.tensor([0.1, 0.2, 5.0]))}
    with gpu():
        assert_equals_plain(experiment(lambda: frozen()[:4].append(nn.Linear(8, 3)),
                                       fl.PrivateSGD(batch=3, steps=2, noise_multiplier=1.0, secret_noise=False),
                                       task=task))


@pytest.mark.release
def test_tf32_does_not_change_the_path(gpu):
    x, y = torch.rand(16, 1, 28, 28), torch.arange(16) % 4
    for net, path in ((fl.CNN(hidden=8), "fused"), (fl.CNN(hidden=8, batch_norm=True), "graphs")):
        with gpu(tf32=True):
            e = fl.Experiment(task=fl.from_arrays(x, y), net=net, partition=fl.IID(clients=2))
            assert settings(*ready(e, None, "cuda"))["path"] == path


def wide():
    return nn.Sequential(nn.Conv2d(1, 256, 1), nn.ReLU(), nn.AvgPool2d(4), nn.Flatten(), nn.Linear(256, 3))


def test_the_default_chunk_fits_the_cohort_and_the_activations(gpu):
    def chunk(batch, **fields):
        e = experiment(wide, fl.SGD(batch=batch), (32,) * 8, precision="float32", **fields)
        return ready(e, None, "cuda")[1].chunk

    with gpu(memory=10**7):
        assert chunk(1) == 8 and chunk(1,
                                       schedule=fl.Synchronous(sampler=fl.UniformSampler(m=3))) == 3 and chunk(32) == 2


def test_each_retry_halves_the_clients_that_ran(gpu):
    e = experiment(wide, fl.SGD(steps=1), (32,) * 8, precision="float32", rounds=1)
    with gpu(memory=6 * 10**6):
        events = list(fl.stream(e, fl.Stacked(100), "cuda"))
    retries = [event.chunk for event in events if getattr(event, "chunk", None)]
    assert retries == [3, 1][:len(retries)] != [] and events[-1].reason == "finished"
