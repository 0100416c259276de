"""Optimisers, with changes to their steps and on every path, equal a plain PyTorch loop.

Each step takes all of a client's samples, so the loop here needs none of the package's random streams.
"""

from contextlib import nullcontext
from copy import deepcopy

import pytest
import torch
from torch import nn
from torch.nn.functional import cross_entropy

import fedlab_widgets as fl
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.runs.preparation import ready

from ...gpu.stand_in import Card

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
SIZES, STEPS, ROUNDS, LR, MU, L1, CLIP, DECAY = (5, 8, 3), 2, 2, 0.05, 0.7, 0.02, 0.4, 0.5
X = torch.randn(sum(SIZES), 1, 4, 4, generator=torch.Generator().manual_seed(0)).double()
Y, GROUP = torch.arange(len(X)) % 3, torch.arange(len(X)) % 2
CLIENT = torch.arange(len(SIZES)).repeat_interleave(torch.tensor(SIZES))


class ByCell(fl.Fairness):
    """Fixed weights, of which one is zero."""

    supports_dp_sgd = True

    def rows(self, world, y, group, told):
        return (y + group / 2).to(told.dtype)


class SmallLogits(fl.Fairness):
    """A penalty on each sample of group 1."""

    supports_dp_sgd = True

    def penalty(self, world, outputs, y, group, share, told):
        return (outputs.square().sum(-1) * group * share).sum(1)


class Gated(nn.Module):
    def __init__(self):
        super().__init__()
        self.first, self.last = nn.Linear(16, 4), nn.Linear(4, 3)

    def forward(self, x):
        h = self.first(x.flatten(1))
        return self.last(h * h.tanh())


def mlp():
    return nn.Sequential(nn.Flatten(), nn.Linear(16, 4), nn.ReLU(), nn.Linear(4, 3))


def cnn(*more):
    return nn.Sequential(nn.Conv2d(1, 2, 3), nn.ReLU(), nn.Flatten(), *more, nn.Linear(8, 3))


def with_dropout():
    return cnn(nn.Dropout(1e-300))   # it leaves the fast paths, and never drops anything


def untraceable():
    return cnn(nn.Dropout(1e-300), nn.Softsign())


PATHS = {"layers": (mlp, lambda world: world.is_mlp), "vmap": (Gated, lambda world: world.stacks and not world.chain),
         "convolutions": (cnn, lambda world: world.chain), "traced": (with_dropout, lambda world: world.traced),
         "module": (Gated, lambda world: world.unoptimised), "gpu": (untraceable, lambda world: world.plain),
         "traced on a gpu": (with_dropout, lambda world: world.traced)}
ADAM = {"epochs": None, "batch": None, "eps": 1e-3, "weight_decay": 0.1}
OPTIMISERS = {
    "sgd": (fl.SGD, {"batch": None}, lambda weights: torch.optim.SGD(weights, LR)),
    "momentum": (fl.SGD, {"batch": None, "momentum": 0.8, "keep_momentum": True, "weight_decay": 0.1},
                 lambda weights: torch.optim.SGD(weights, LR, 0.8, weight_decay=0.1)),
    "adam": (fl.Adam, ADAM | {"keep": True}, lambda weights: torch.optim.Adam(weights, LR, eps=1e-3, weight_decay=0.1)),
    "adamw": (fl.AdamW, ADAM | {"keep": True},
              lambda weights: torch.optim.AdamW(weights, LR, eps=1e-3, weight_decay=0.1)),
    "private": (fl.PrivateSGD, {"noise_multiplier": 0, "clip": CLIP}, lambda weights: torch.optim.SGD(weights, LR))}
WEIGHTS, PENALTY, CLIPPED = "weights proximal", "penalty", "proximal clip schedule"
ALL = "weights penalty proximal l1 clip schedule"


def experiment(net, local, **fields):
    task = fl.from_arrays(X, Y, group=GROUP, client=CLIENT, test=(-X, Y, GROUP), validation=0)
    return fl.Experiment(task=task, net=net, local=local, rounds=ROUNDS, precision="float64", **fields)


def seeded(make):
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(0)
        return make().double()


def flat(tensors):
    return torch.cat([tensor.detach().flatten() for tensor in tensors])


def trained(e, executor=None, device="cpu"):
    plan, executor = ready(e, executor, device)
    state = begin(plan)
    for _ in range(e.rounds):
        state = run_round(plan, state, executor, never)[0]
    return plan.world.layout.real.take(state.model).cpu(), plan.world


def by_hand(net, name, changes):
    """The global model after FedAvg. With "scaffold" or "feddyn", the server takes an unweighted mean."""
    def gradient(model, samples):
        outputs, y, group = model(X[samples]), Y[samples], GROUP[samples]
        each = cross_entropy(outputs, y, reduction="none")
        if "penalty" in changes:
            each = each + outputs.square().sum(1) * group
        if "weights" in changes:
            each = each * (y + group / 2)
        return flat(torch.autograd.grad(each.mean(), [*model.parameters()]))

    def clip(g):
        return g * min(1, CLIP / max(g.norm(), 1e-30))

    models, start = [deepcopy(net) for _ in SIZES], flat(net.parameters())
    optimisers = [OPTIMISERS[name][2](model.parameters()) for model in models]
    own, server = torch.zeros(len(SIZES), len(start)).double(), torch.zeros_like(start)
    for round in range(ROUNDS):
        for client, (model, optimiser) in enumerate(zip(models, optimisers, strict=True)):
            nn.utils.vector_to_parameters(start.clone(), model.parameters())
            optimiser.param_groups[0]["lr"] = LR * DECAY**round if "schedule" in changes else LR
            samples = (client == CLIENT).nonzero()
            for _ in range(STEPS):
                w = flat(model.parameters())
                if name == "private":
                    g = torch.stack([clip(gradient(model, sample)) for sample in samples]).mean(0)
                else:
                    g = gradient(model, samples[:, 0])
                terms = {"proximal": MU * (w - start), "l1": L1 * w.sign(), "scaffold": server - own[client],
                         "feddyn": MU * (w - start) - own[client]}
                g = g + sum(term for change, term in terms.items() if change in changes)
                g = clip(g) if "clip" in changes and name != "private" else g
                for weight in model.parameters():
                    weight.grad, g = g[:weight.numel()].view_as(weight), g[weight.numel():]
                optimiser.step()
        updates = torch.stack([flat(model.parameters()) for model in models]) - start
        if "scaffold" in changes:
            own = own - server - updates / (LR * STEPS)
            start, server = start + updates.mean(0), own.mean(0)
        elif "feddyn" in changes:
            own = own - MU * updates
            start = start + updates.mean(0) - own.mean(0) / MU
        else:
            start = start + torch.tensor(SIZES).double() @ updates / sum(SIZES)
    return start


def optimiser(name, **settings):
    cls, own, _ = OPTIMISERS[name]
    return cls(**{"lr": LR, "epochs": None, "steps": STEPS} | own | settings)


def compare_with_a_plain_loop(path, name, changes):
    def chosen(**parts):
        return [part for change, part in parts.items() if change in changes]

    settings = {"correct": chosen(proximal=fl.Proximal(mu=MU), l1=fl.L1Penalty(strength=L1))}
    if "schedule" in changes:
        settings |= {"clip": CLIP, "schedule": "exponential", "lr_decay": DECAY}
    net = seeded(PATHS[path][0])
    e = experiment(net, optimiser(name, **settings), fairness=chosen(weights=fl.part(ByCell)(),
                                                                     penalty=fl.part(SmallLogits)()))
    with Card() if "gpu" in path else nullcontext():
        found, world = trained(e, fl.OneByOne(plain=True) if path == "module" else None,
                               "cuda" if "gpu" in path else "cpu")
    assert PATHS[path][1](world)
    assert bool(world.stacking or world.lanes) == (path == "gpu" and not e.fairness)   # otherwise they step aside
    torch.testing.assert_close(found, by_hand(net, name, changes), rtol=0, atol=1e-10)


@pytest.mark.parametrize("path, name, changes", [
    ("layers", "sgd", WEIGHTS), ("layers", "adamw", ALL), ("layers", "private", ALL),
    ("vmap", "adam", ALL), ("vmap", "private", WEIGHTS),
    ("convolutions", "momentum", ALL), ("convolutions", "private", PENALTY),
    ("traced on a gpu", "momentum", WEIGHTS), ("traced on a gpu", "private", PENALTY),
    ("traced", "sgd", ALL), ("traced", "private", CLIPPED),
    ("module", "momentum", ALL), ("module", "adamw", CLIPPED), ("module", "private", ALL)])
def test_it_equals_a_plain_loop(path, name, changes):
    compare_with_a_plain_loop(path, name, changes)


@pytest.mark.parametrize("name, changes", [
    ("momentum", CLIPPED),
    ("adamw", CLIPPED),
    ("private", CLIPPED),
    ("private", ALL),
    pytest.param("adam", CLIPPED, marks=pytest.mark.release),
])
def test_it_equals_a_plain_loop_on_a_gpu(name, changes):
    compare_with_a_plain_loop("gpu", name, changes)


@pytest.mark.parametrize("change, correct", [("scaffold", fl.ControlVariate()),
                                             ("feddyn", fl.DynamicRegulariser(alpha=MU))])
def test_dp_sgd_with_a_correction_that_has_state(change, correct):
    net = seeded(mlp)
    e = experiment(net, optimiser("private", correct=correct), aggregate=fl.Mean(weights="uniform"))
    torch.testing.assert_close(trained(e)[0], by_hand(net, "private", change), rtol=0, atol=1e-10)


def test_a_correction_changes_neither_the_noise_nor_epsilon(tmp_path):
    """A first step starts at the global model, where the proximal term is zero, and equal steps need no FedNova."""
    def epsilons(e):
        return [*fl.run(e, tmp_path / str(len([*tmp_path.iterdir()])), progress=False).history.epsilon.dropna()[1:]]

    plain = experiment(seeded(mlp), fl.PrivateSGD(steps=1, batch=2, noise_multiplier=1.0, secret_noise=False))
    for correct in (fl.Proximal(mu=MU), fl.NormaliseSteps()):
        e = plain.changed(**{"local.correct": correct})
        torch.testing.assert_close(trained(e)[0], trained(plain)[0], rtol=0, atol=1e-12)
        assert epsilons(e) == epsilons(plain) and min(epsilons(e)) > 0


def test_ditto_under_dp_sgd_leaves_the_global_model_as_it_is():
    e = experiment(seeded(mlp), fl.PrivateSGD(steps=2, batch=2, noise_multiplier=1.0, secret_noise=False))
    assert torch.equal(trained(e.changed(personalise=fl.OwnModel()))[0], trained(e)[0])


def test_dp_sgd_gives_a_correction_no_samples():
    seen = []

    class Looks(fl.Correct):
        supports_dp_sgd = True

        def step_gradient(self, g, step):
            seen.append((step.x, step.y, step.share))
            return g

    trained(experiment(seeded(mlp), fl.PrivateSGD(steps=1, correct=Looks(), noise_multiplier=1.0)))
    assert set(seen) == {(None, None, None)}


def test_dp_sgd_refuses_what_would_make_epsilon_false():
    class Inherits(fl.Proximal):
        pass

    @fl.part
    class Undeclared(ByCell):
        pass

    class Counts(fl.Reweigh):
        supports_dp_sgd = True

        def answer(self, world, start, ids):
            return super().answer(world, start, ids)

    class Unchecked(fl.PrivateSGD):
        def misfits(self, e):
            return ()

    net = seeded(mlp)
    for correct in (Inherits(), fl.SharpnessAware(), fl.Contrastive(), fl.Prototypes(), fl.MatchFeatures()):
        with pytest.raises(fl.BadInput) as error:
            experiment(net, fl.PrivateSGD(correct=correct, noise_multiplier=1.0))
        assert any("local.correct.0" in problem.paths for problem in error.value.problems)
    for part in (Undeclared(), Counts(scope="local"), Counts(), fl.PropFair()):
        with pytest.raises(fl.BadInput) as error:
            experiment(net, fl.PrivateSGD(noise_multiplier=1.0), fairness=part)
        assert "fairness" in error.value.problems[0].paths
    with pytest.raises(fl.BadInput):
        trained(experiment(net, Unchecked(), fairness=fl.ParityPenalty()))


def test_dp_sgds_new_fields_are_stored_only_when_they_are_set():
    assert fl.PrivateSGD(noise_multiplier=1.0).model_dump().keys().isdisjoint({"correct", "schedule", "lr_end",
                                                                               "lr_decay", "lr_every"})
    e = fl.Experiment(local=fl.PrivateSGD(schedule="cosine", lr_end=0.1, correct=fl.Proximal(), noise_multiplier=1.0))
    assert fl.Experiment.from_json(e.to_json()) == e and e.local.depends_on_rounds()


@pytest.mark.parametrize("path", ["layers", "module"])
def test_adam_gets_each_clients_own_reply(path):
    """Local reweighing tells clients different weights, and clients with more steps are moved to the front."""
    class Overridden(fl.Adam):
        def step(self, *arguments):
            super().step(*arguments)

    fields = {"fairness": (fl.Reweigh(scope="local"), fl.ParityPenalty())}
    net, settings, plain = seeded(mlp), {"lr": LR, "batch": 4, "eps": 1e-3}, fl.OneByOne(plain=True)
    expected = trained(experiment(net, fl.Adam(**settings), **fields), plain)[0]
    found = trained(experiment(net, Overridden(**settings), **fields), plain if path == "module" else None)[0]
    torch.testing.assert_close(found, expected, rtol=0, atol=1e-10)
    assert not torch.allclose(found, trained(experiment(net, fl.Adam(**settings)))[0], rtol=0, atol=1e-4)


def test_streaming_diloco_in_one_fragment_takes_the_same_fair_steps_as_adamw():
    net, settings = seeded(mlp), {"lr": LR, "steps": STEPS, "batch": 4}
    streaming = fl.Streaming(fragments=1, overlap=0, mix=0, **settings)
    ends = [trained(experiment(net, local, fairness=(ByCell(), SmallLogits())), executor)[0] for local, executor in
            ((fl.AdamW(**settings, keep=True), None), (streaming, None), (streaming, fl.OneByOne(plain=True)))]
    torch.testing.assert_close(ends[1:], ends[:1] * 2, rtol=0, atol=1e-10)
