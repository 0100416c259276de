"""On a GPU, clients with Dropout or BatchNorm are stacked, and equal plain PyTorch.

The stand-in's dropout draws what `bernoulli_` does, so here the masks equal the plain path's too. A real GPU's differ.
"""

from dataclasses import replace

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core import plain_path
from fedlab_widgets.core.fast.sample_masks import drawn
from fedlab_widgets.core.fast.stacked_module import SeededDropout, StackedModule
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

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
SIZES = (6, 5, 3, 6)   # in batches of 4, the last batches have 2, 1, 3 and 2 samples
SGD = fl.SGD(batch=4)


def experiment(net, local=SGD, sizes=SIZES, task=None, **fields):
    generator = torch.Generator().manual_seed(0)
    x, y = torch.randn(sum(sizes), 1, 4, 4, generator=generator), torch.arange(sum(sizes)) % 3
    client = torch.arange(len(sizes)).repeat_interleave(torch.tensor(sizes))
    task = fl.from_arrays(x, y, client=client, test=(x[:4], y[:4]), validation=0, **task or {})
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(0)
        net = net()
    return fl.Experiment(task=task, net=net, local=local, **{"precision": "float64", "rounds": 2} | fields)


def trained(plan, executor, rounds=1):
    """The model, client state and losses after some rounds."""
    state, values = begin(plan), {}
    for round in range(rounds):
        state, events = run_round(plan, state, executor, never)
        values[f"loss {round}"] = torch.tensor(events[-1].train_loss, dtype=torch.float64)
    tables = {f"{slot} {name}": table for slot, memory in state.memory.items() for name, table in memory.own.items()}
    values |= {name: table.gather(torch.arange(plan.world.clients)).cpu() for name, table in tables.items()}
    values |= {name: value.cpu() for name, value in plan.world.layout.state(state.model).items()}
    return values


def assert_equals_plain(e, rounds=1, tolerance=1e-9, device="cuda", way="vmap"):
    plan, executor = ready(e, None, device)
    assert (executor.way, executor.chunk) == (way, len(SIZES)), plan.world.obstacle
    expected = trained(replace(plan, world=plan.world.as_plain("")), fl.OneByOne(plain=True), rounds)
    torch.testing.assert_close(trained(plan, executor, rounds), expected, rtol=tolerance, atol=tolerance)


class Applying(nn.Module):
    """`function(self, features [B, 6])` between two linear layers."""

    def __init__(self, function, **layers):
        super().__init__()
        self.first, self.last, self.function = nn.Linear(16, 6), nn.Linear(6, 3), function
        self.register_buffer("level", torch.zeros(()))
        for name, layer in layers.items():
            self.add_module(name, layer)

    def forward(self, x):
        return self.last(self.function(self, self.first(x.flatten(1))))


def cnn(*middle):
    middle = middle or (nn.BatchNorm2d(2), nn.Dropout2d(0.3))
    return nn.Sequential(nn.Conv2d(1, 2, 3), *middle, nn.Tanh(), nn.Flatten(), nn.Dropout(0.25), nn.Linear(8, 3))


def dropout_only():
    return cnn(nn.Dropout2d(0.3))


def untraceable():
    return cnn(nn.Dropout2d(0.3), nn.Softsign())


def frozen():
    norm = nn.BatchNorm2d(2)
    norm.running_mean += 0.5
    return cnn(norm.requires_grad_(False).eval())


def in_place(model, h):
    F.dropout(h, 0.4, model.training, inplace=True)
    return F.dropout1d(h.view(-1, 3, 2), 0.2, model.training).flatten(1)


def assigning(model, h):
    if model.training:
        model.level = 0.5 * model.level + h.detach().mean()
    return h - model.level


MODELS = {
    "cumulative": lambda: cnn(nn.BatchNorm2d(2, momentum=None)), "frozen": frozen,
    "no affine or statistics": lambda: cnn(nn.BatchNorm2d(2, affine=False, track_running_stats=False)),
    "needs two samples": lambda: Applying(lambda m, h: m.norm(m.norm(h).tanh()), norm=nn.BatchNorm1d(6)),
    "functional": lambda: Applying(in_place), "assigns a buffer": lambda: Applying(assigning),
    "weight dropout": lambda: Applying(lambda m, h: h @ F.dropout(m.first.weight[:, :6], 0.5, m.training)),
    "attention": lambda: Applying(lambda m, h: m.attend(*[h.view(-1, 3, 2)] * 3)[0].flatten(1),
                                  attend=nn.MultiheadAttention(2, 2, 0.3, batch_first=True)),
    "fused attention": lambda: Applying(
        lambda m, h: m.attend(*[h.view(-1, 3, 2)] * 3, need_weights=False)[0].flatten(1),
        attend=nn.MultiheadAttention(2, 2, 0.3, batch_first=True))}
METHODS = {
    "epochs": {"local": fl.SGD(batch=4, epochs=2, momentum=0.9, weight_decay=0.1, clip=0.5, stragglers=0.5)},
    "steps, FedProx, label flipping": {"local": fl.SGD(batch=4, steps=3, correct=fl.Proximal(mu=0.5)),
                                       "attack": fl.LabelFlip(malicious=(0, 3))},
    "full batches": {"local": fl.SGD(batch=None)},
    "class weights": {"task": {"loss": nn.CrossEntropyLoss(torch.tensor([1.0, 2.0, 5.0]))}}}
WITH_STATE = {
    "SCAFFOLD": {"local": fl.SGD(batch=4, correct=fl.ControlVariate()), "aggregate": fl.Mean(weights="uniform")},
    "FedBN, kept momentum": {"local": fl.SGD(batch=4, momentum=0.5, keep_momentum=True),
                             "distribute": fl.LocalLayers(layers=["@norm"])},
    "AdamW": {"local": fl.AdamW(batch=4, steps=2, eps=1e-3, clip=0.5, keep=True)},
    "Adam": {"local": fl.Adam(batch=4, eps=1e-3, weight_decay=0.1, correct=fl.Proximal())}}


@pytest.mark.parametrize("name", [
    "cumulative", "needs two samples", "functional", "assigns a buffer", "fused attention",
    pytest.param("frozen", marks=pytest.mark.release), pytest.param("attention", marks=pytest.mark.release),
    pytest.param("no affine or statistics", marks=pytest.mark.release),
    pytest.param("weight dropout", marks=pytest.mark.release)])
def test_models_equal_plain_pytorch(gpu, name):
    with gpu():
        assert_equals_plain(experiment(MODELS[name]), rounds=1 + (name == "cumulative"))


@pytest.mark.parametrize("name", [
    "epochs", "steps, FedProx, label flipping", "FedBN, kept momentum", "AdamW",
    pytest.param("full batches", marks=pytest.mark.release), pytest.param("class weights", marks=pytest.mark.release),
    pytest.param("SCAFFOLD", marks=pytest.mark.release), pytest.param("Adam", marks=pytest.mark.release)])
def test_methods_equal_plain_pytorch(gpu, name):
    with gpu():
        assert_equals_plain(experiment(cnn, **(METHODS | WITH_STATE)[name]), rounds=1 + (name in WITH_STATE))


@pytest.mark.parametrize("fields", [
    METHODS["epochs"], METHODS["class weights"], WITH_STATE["Adam"],
    {"local": fl.PrivateSGD(batch=2, steps=2, noise_multiplier=1.0, secret_noise=False)}],
    ids=["sgd", "class weights", "adam", "dp"])
def test_the_explicit_pass_with_dropout_equals_plain_pytorch(gpu, fields):
    with gpu():
        assert_equals_plain(experiment(dropout_only, **fields), way="fused")


def test_many_samples_are_shuffled_alike_on_the_gpu(gpu, monkeypatch):
    monkeypatch.setattr("fedlab_widgets.parts.local.batches.ON_HOST", 0)
    with gpu() as card:
        assert_equals_plain(experiment(dropout_only), way="fused")
    assert card.operators["sort"]


@pytest.mark.parametrize("kind, precision, tolerance", [("mps", "float32", 1e-4), ("cuda", "fp16-mixed", 0.005)])
def test_other_precisions(gpu, kind, precision, tolerance):
    with gpu(kind=kind):
        e = experiment(cnn, fl.Adam(batch=4, eps=1e-2) if kind == "mps" else SGD, precision=precision)
        assert_equals_plain(e, tolerance=tolerance, device=kind)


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


@pytest.mark.parametrize("net, local", [
    (cnn, SGD), (untraceable, fl.PrivateSGD(batch=2, steps=2, noise_multiplier=1.0, secret_noise=False))],
    ids=["sgd", "dp"])
def test_results_do_not_depend_on_the_chunk(gpu, net, local):
    with gpu():
        plan, executor = ready(experiment(net, local), None, "cuda")
        torch.testing.assert_close(trained(plan, executor), trained(plan, fl.Stacked(3, "vmap")), rtol=0, atol=1e-12)


def drawing(function):
    return {"net": lambda: Applying(lambda m, h: F.dropout(function(h), 0.1, m.training))}


@pytest.mark.parametrize("fields", [
    drawing(lambda h: h + torch.randn_like(h)), drawing(lambda h: h * np.random.rand()),
    drawing(lambda h: h if h.sum() > 0 else -h), drawing(lambda h: F.alpha_dropout(h, 0.2, True)),
    {"net": cnn, "local": fl.SGD(correct=fl.SharpnessAware())}, {"net": dropout_only, "local": fl.HeadThenBody()}],
    ids=["noise", "numpy", "branch", "alpha dropout", "second pass", "other training"])
def test_anything_else_runs_in_plain_pytorch_with_a_reason(gpu, fields):
    with gpu():
        plan, executor = ready(experiment(**fields), fl.Stacked(), "cuda")
        used = settings(plan, executor)
    assert used["path"] == "plain" and plan.world.obstacle and plan.world.obstacle in used["why"]


def test_a_subclass_that_redefines_training_is_not_stacked_like_its_base(gpu):
    with gpu():
        plan, executor = ready(experiment(cnn, fl.PaidLabels(batch=4, checks=2)), None, "cuda")
        expected = trained(replace(plan, world=plan.world.as_plain("")), fl.OneByOne(plain=True))
        torch.testing.assert_close(trained(plan, executor), expected)


def test_the_trial_rejects_wrong_statistics(gpu, monkeypatch):
    gradient = StackedModule.gradient
    monkeypatch.setattr(StackedModule, "gradient", lambda self, w, buffers, *rest: gradient(
        self, w, {name: values.clone() for name, values in buffers.items()}, *rest))
    with gpu():
        assert not world_of(experiment(cnn), torch.device("cuda", 0)).stacking


def test_a_failure_in_the_first_round_falls_back_to_plain_pytorch(gpu, monkeypatch):
    def failing(*_):
        raise RuntimeError("no kernel")

    monkeypatch.setattr(fl.SGD, "train_stacked", failing)
    with gpu():
        events = list(fl.stream(experiment(cnn, rounds=1), device="cuda"))
    assert [event.settings["path"] for event in events if type(event).__name__ == "Started"] == ["vmap", "plain"]
    assert events[-1].reason == "finished"


def test_the_choice_of_path(gpu, monkeypatch):
    def choice(executor=None, device="cuda"):
        used = settings(*ready(e, executor, device))
        assert ("stacked" in used["why"]) == (used["path"] == "vmap")
        return used["path"]

    e = experiment(cnn)
    assert choice(fl.Stacked(), "cpu") != "vmap"
    with gpu():
        assert choice(fl.OneByOne()) == "plain"
        monkeypatch.setattr(fast_path_checks, "MOST_PARAMETERS", 10)
        assert (choice(), choice(fl.Stacked())) == ("plain", "vmap")


@pytest.mark.release
@pytest.mark.parametrize("executor, path", [(None, "vmap"), (fl.OneByOne(), "plain")])
def test_a_run_resumes_on_its_path(gpu, tmp_path, executor, path):
    with gpu():
        e = experiment(cnn, rounds=1)
        run = fl.run(e, out=tmp_path / "run", executor=executor, device="cuda", progress=False)
        run = run.resume(rounds=2, progress=False)
        assert [event.settings["path"] for event in run.events if type(event).__name__ == "Started"] == [path] * 2
        assert torch.equal(run.model()[0].weight.cpu(), trained(*ready(e, executor, "cuda"), 2)["0.weight"])


def counts(card, e, executor=None):
    plan, executor = ready(e, executor, "cuda")
    state, before = begin(plan), card.counts.copy()
    run_round(plan, state, executor, never)
    return card.counts - before


@pytest.mark.release
@pytest.mark.parametrize("net, local, most_waits", [
    (cnn, fl.SGD(batch=4, steps=4), 9),
    (dropout_only, fl.PrivateSGD(batch=4, steps=4, noise_multiplier=1.0, secret_noise=False), 9),
    (lambda: nn.Sequential(nn.Conv2d(1, 2, 3), nn.Flatten(), nn.Linear(8, 3)),
     fl.PrivateSGD(batch=4, steps=4, noise_multiplier=1.0, secret_noise=False), 9),
    (dropout_only, fl.PrivateSGD(batch=4, steps=4, noise_multiplier=1.0), 11)],
    ids=["sgd", "dp with dropout", "dp", "secret noise"])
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
    for net, path in ((fl.CNN(hidden=8), "fused"), (fl.CNN(hidden=8, batch_norm=True), "vmap")):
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
