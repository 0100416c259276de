"""`optimiser.private()` changes only the gradient, and a target epsilon is spent on the rounds that clients train."""

from dataclasses import replace
from unittest.mock import patch

import dp_accounting
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.core.accounting.sampled_gaussian import step_loss
from fedlab_widgets.core.data.public_sizes import KEPT
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.engine.privacy.privacy_record import PrivacyRecord
from fedlab_widgets.experiments.privacy_choice import without_dp_sgd
from fedlab_widgets.parts.local.noise_level import noise_per_weight
from fedlab_widgets.parts.local.private_loop import PrivateRound
from fedlab_widgets.runs.preparation import ready
from fedlab_widgets.stored.sweep_versions import _trained_differently
from fedlab_widgets.widgets.state.run_changes import relation

from .test_class_weights import CLIP, CROSS_ENTROPY, X, Y, closure, model_and_inputs, noisy_sum, sample_gradients

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
WORK = {"steps": 3, "batch": None, "weight_decay": 0.1}
OPTIMISERS = [
    fl.SGD(**WORK, schedule="cosine", stragglers=0.5),
    fl.SGD(**WORK, momentum=0.9, correct=fl.Proximal()),
    fl.SGD(**WORK, momentum=0.5, keep_momentum=True),
    fl.Adam(**WORK, lr=0.05, beta1=0.5),
    fl.AdamW(**WORK, lr=0.05, eps=1e-3, keep=True),
]


class Scaled(nn.Linear):
    """Its buffer must not decay."""

    def __init__(self):
        super().__init__(4, 2)
        self.register_buffer("scale", torch.full((4,), 0.5))

    def forward(self, x):
        return super().forward(x * self.scale)


def experiment(**settings):
    task = fl.from_arrays(X, Y, X[:, 1] > 0, client=torch.arange(len(Y)) > 12, test=(X + 1, Y, Y > 0), validation=0)
    return fl.Experiment(task=task, rounds=3, precision="float64").changed(**settings)


def trained(e, executor=None):
    plan, executor = ready(e, executor, "cpu")
    return run(plan, e.rounds, executor=executor)[0].model


@pytest.mark.slow
@pytest.mark.parametrize(
    "optimiser, path",
    [
        *((optimiser, "stacked") for optimiser in OPTIMISERS),
        (OPTIMISERS[1], "module"),
        (OPTIMISERS[4], "closure"),
        *(pytest.param(OPTIMISERS[i], "module", marks=pytest.mark.release) for i in (0, 2, 3, 4)),
        *(pytest.param(optimiser, "closure", marks=pytest.mark.release) for optimiser in OPTIMISERS[:4]),
    ],
    ids=str,
)
def test_without_clipping_and_noise_it_takes_the_steps_of_torch(optimiser, path):
    settings = {"stacked": {}, "module": {"net": Scaled}, "closure": {"method": closure()}}[path]
    private = optimiser.private(noise_multiplier=0, clip=1e6)
    assert without_dp_sgd(private) == optimiser
    expected = trained(experiment(local=optimiser).changed(**settings), fl.OneByOne(plain=True))
    torch.testing.assert_close(trained(experiment(local=private).changed(**settings)), expected)


@pytest.mark.parametrize(
    "plain", [fl.SGD(momentum=0.9, weight_decay=0.1), fl.Adam(lr=1e-3), fl.AdamW(lr=1e-3)], ids=repr
)
@pytest.mark.parametrize("path", [{}, {"executor": fl.OneByOne(plain=True)}])
def test_every_rule_gets_the_same_clipped_and_noisy_gradient(plain, path):
    """`test_class_weights.py` checks the sensitivity and the noise of that gradient."""
    private = plain.private(noise_multiplier=2.0, clip=CLIP, steps=1, batch=100, secret_noise=False)
    start = nn.utils.parameters_to_vector(model_and_inputs(path, X)[0].parameters()).detach()
    weights = start.clone().requires_grad_()
    weights.grad = noisy_sum(path, noise=2.0) / len(Y)
    plain._torch([weights], lr=plain.lr).step()
    torch.testing.assert_close(noisy_sum(path, local=private) / len(Y), start - weights.detach())


@pytest.mark.slow
def test_a_client_that_has_finished_adds_nothing_to_its_momentum():
    optimiser = fl.SGD(epochs=1, batch=4, momentum=0.9, keep_momentum=True)
    e = experiment(local=optimiser.private(noise_multiplier=1, secret_noise=False))
    torch.testing.assert_close(trained(e), trained(e, fl.OneByOne(plain=True)))


def test_settings_and_refusals():
    class Own(fl.SGD):
        def steps_of(self, sizes, most):
            return super().steps_of(sizes, most) * 2

    class Coupled(fl.AdamW):
        decoupled = False

    class Extended(fl.SGD):
        epsilon: float = 100.0

    class Slow(fl.Adam):
        lr: float = 0.0001

    assert Slow().private(8) == fl.Adam(lr=0.0001).private(8)
    assert fl.SGD().private() == fl.PrivateSGD()
    assert fl.SGD(clip=2).private(8) == fl.PrivateSGD(clip=2, epsilon=8)
    assert fl.Adam().private(noise_multiplier=1).private(2) == fl.Adam().private(epsilon=2)
    scaffold = fl.Adam(correct=fl.ControlVariate())
    with pytest.raises(fl.BadInput):
        fl.Adam().private(eps=1)
    for subclass in (Own, Coupled, Extended):
        with pytest.raises(fl.BadInput):
            subclass().private()
    for refused in (lambda: fl.SGD().private(-1), lambda: experiment(local=scaffold.private())):
        with pytest.raises(fl.BadInput):
            refused()


def sampled(sampler, **settings):
    task = fl.from_arrays(X, Y, Y, client=[0] * 8 + [1] * 8 + [2] * 12 + [3] * 12, test=(X + 1, Y, Y), validation=0)
    local = fl.Adam(batch=4, steps=2).private(epsilon=3)
    return fl.Experiment(task=task, local=local, schedule=fl.Synchronous(sampler=sampler), rounds=8).changed(**settings)


@pytest.mark.parametrize(
    "sampler",
    [
        fl.RoundRobin(size=1),
        fl.PoissonSampler(q=0.3),
        fl.BySize(m=1),
        pytest.param(fl.UniformSampler(m=2), marks=pytest.mark.release),
    ],
    ids=repr,
)
def test_sampled_clients_spend_the_target_by_the_noise_and_the_steps_that_they_took(sampler, tmp_path):
    taken, finish = {}, PrivateRound.finish

    def recorded(self):
        for client, size, noise, steps in zip(self.cohort.ids, self.cohort.sizes, self.noise, self.total, strict=True):
            step = dp_accounting.PoissonSampledDpEvent(4 / int(size), dp_accounting.GaussianDpEvent(float(noise) / 5))
            taken.setdefault((int(client), step), {})[self.cohort.round] = int(steps)
        return finish(self)

    e = sampled(sampler)
    with patch.object(PrivateRound, "finish", recorded):
        done = fl.run(e, tmp_path / "run", workers=1)
    table = fl.client_epsilons(done)
    for (client, step), steps in taken.items():
        accountant = dp_accounting.pld.PLDAccountant(value_discretization_interval=1e-3)
        spent = accountant.compose(step, sum(steps.values())).get_epsilon(1e-5)
        assert spent <= 3 and table.epsilon[client] == pytest.approx(spent, abs=0.03)
    unlisted = [replace(event, cohort=None) if isinstance(event, RoundEnded) else event for event in done.events]
    assert taken and table.rounds.max() < e.rounds
    for events in ((), done.events, unlisted):
        assert 2.99 <= PrivacyRecord(e, events).of_training().epsilon <= 3


@pytest.mark.slow
def test_statistics_share_that_target_and_an_extension_is_refused(tmp_path):
    done = fl.run(sampled(fl.RoundRobin(size=1), fairness=fl.ParityPrices()), tmp_path / "run")
    before = fl.client_epsilons(done)
    assert before.epsilon.between(2.99, 3).all()
    with pytest.raises(fl.BadInput, match="budget"):
        done.resume(rounds=12)
    assert fl.client_epsilons(fl.open_run(done.path)).equals(before)


@pytest.mark.slow
def test_a_users_sampler_plans_for_all_rounds():
    class Unrepeatable(fl.UniformSampler):
        pass

    def planned(sampler):
        return ready(sampled(sampler), None, "cpu")[0].world.planned_rounds

    assert planned(fl.RoundRobin(size=1)).tolist() == [2] * 4
    assert planned(Unrepeatable(m=1)) is None


def test_the_warning_on_a_small_budget_knows_the_noise_in_the_weights():
    e = experiment(net=fl.MLP(hidden=(300,)), local=fl.PrivateSGD(lr=0.1, epsilon=0.1, steps=2))
    plan = ready(e, None, "cpu")[0]
    drawn = plan.world.layout.real.take(trained(e)).std().item()
    # The estimate assumes the default validation split, and this task has none.
    assert KEPT * noise_per_weight(e.local, e) == pytest.approx(drawn, rel=0.1)
    automatic = ready(e.changed(**{"local.lr": "auto"}), None, "cpu")[0]
    assert len([*e.local.remarks(plan)]) == len([*automatic.experiment.local.remarks(automatic)]) + 1


@pytest.mark.slow
def test_the_figure_counts_the_gradients_that_exceed_the_clip(tmp_path):
    groups = (X[:, 1] > 0).long()
    task = fl.from_arrays(X, Y, groups, test=(X + 1, Y, groups), validation=0, loss=CROSS_ENTROPY)
    norms = sample_gradients({}).norm(dim=1)
    local = fl.PrivateSGD(lr=1e-12, steps=1, clip=norms.mean().item(), noise_multiplier=1)
    e = fl.Experiment(task=task, net=model_and_inputs({}, X)[0], local=local, partition=fl.IID(clients=2), rounds=1)
    expected = [(norms[2 * Y + groups == cell] > local.clip).double().mean().item() for cell in range(4)]
    assert fl.run(e, tmp_path / "run").figure("clipping").data.clipped.tolist() == pytest.approx(expected)


def test_no_client_of_a_shared_noise_level_exceeds_the_target():
    generator = torch.Generator().manual_seed(0)
    sizes, rounds = torch.arange(400, 408), torch.randint(3, 7, (8,), generator=generator)
    account = fl.PrivateSGD(batch=101).account(sizes, 30, planned=rounds)
    clients, spent = [*zip(sizes.tolist(), rounds.tolist(), strict=True)], []
    (noise,) = {*account.multipliers.values()}
    for size, count in clients:
        step = dp_accounting.PoissonSampledDpEvent(101 / size, dp_accounting.GaussianDpEvent(noise))
        accountant = dp_accounting.pld.PLDAccountant(value_discretization_interval=1e-3)
        spent.append(accountant.compose(step, -(-size // 101) * count).get_epsilon(1e-5))
    assert 2.97 < max(spent) <= account.epsilon(clients, finished=True) <= 3


def test_centralised_training_draws_the_noise_that_its_epsilon_needs(tmp_path):
    local = fl.PrivateSGD(lr=1, steps=1, batch=None, epsilon=0.1)
    e = experiment(net=fl.MLP(hidden=(300,)), local=local, rounds=1).changed(method=fl.Centralised())
    done = fl.run(e, tmp_path / "run")
    drawn = nn.utils.parameters_to_vector(done.model().parameters()).std().item()
    assert drawn * len(Y) / local.clip == pytest.approx(dp_accounting.get_sigma_gaussian(0.1, 1e-5), rel=0.06)
    assert fl.client_epsilons(done).epsilon.tolist() == pytest.approx([0.1], rel=0.01)


@pytest.mark.parametrize(
    "optimiser, others",
    [(fl.SGD(), ()), (fl.SGD(momentum=0.9), ("local.momentum",)), (fl.Adam(lr=0.1), ("local",))],
)
def test_the_lab_names_what_changes_beside_privacy(optimiser, others):
    plain, private = fl.Experiment(), fl.Experiment(local=optimiser.private())
    assert relation(plain, private).keys == relation(private, plain).keys == ("privatise", *others)


@pytest.mark.parametrize("rate", [0.001, 0.1, 0.99])
@pytest.mark.parametrize(("multiplier", "width"), [(0.03, 0.5), (0.6, 0.01), (20, 0.0002)])
def test_the_quick_distribution_of_a_step_is_the_librarys(rate, multiplier, width):
    theirs = dp_accounting.pld.privacy_loss_distribution.from_gaussian_mechanism(
        multiplier, sampling_prob=rate, value_discretization_interval=width
    )
    ours, epsilons = step_loss(rate, multiplier, width), [-1, -0.01, 0, 0.001, 0.01, 0.1, 1, 5, 500]
    assert ours.get_delta_for_epsilon(epsilons) == pytest.approx(theirs.get_delta_for_epsilon(epsilons), rel=1e-7)


@pytest.mark.parametrize(
    ("settings", "is_marked"),
    [
        ({"fairness": fl.FairThresholds()}, False),
        ({"local": fl.PrivateSGD(clip=2)}, False),
        ({"local": fl.PrivateSGD(clip=1)}, True),
        ({"local": fl.PrivateSGD(clip=2), "fairness": fl.FairThresholds()}, True),
        ({"local": fl.PrivateSGD(clip=2), "schedule": fl.Synchronous(sampler=fl.UniformSampler(m=2))}, True),
    ],
)
def test_a_sweep_marks_the_earlier_runs_that_may_have_trained_differently(settings, is_marked):
    assert _trained_differently(fl.Experiment(**settings)) is is_marked
