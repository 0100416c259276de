"""DP-SGD weights each gradient after clipping it, on every path, and its noise covers the largest weight."""

from functools import partial

import dp_accounting
import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.runs.preparation import ready
from tests.marks import slow_except

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
CLIP = 1.5
X = 2 * torch.randn(40, 4, generator=torch.Generator().manual_seed(0))
Y = (X[:, 0] > 1.5).long()
CROSS_ENTROPY = nn.CrossEntropyLoss(torch.tensor([0.5, 4.5]))
POS_WEIGHT = nn.BCEWithLogitsLoss(pos_weight=torch.tensor([9.0]))
BALANCING = 5 / 9, 5.0  # the cross-entropy's weights, with a mean of 1 if a tenth of the samples is positive


def closure():
    class Closure(fl.Method):
        def train(self, model, loader, client):
            return self.sgd(model, loader, lambda x, y: client.loss(model, x, y))

    return Closure()


def mlp(outputs=2, bias=True):
    return nn.Sequential(nn.Linear(4, 300), nn.ReLU(), nn.Linear(300, outputs, bias))


def cnn(outputs=2):
    return nn.Sequential(nn.Conv2d(1, 300, 2), nn.ReLU(), nn.Flatten(), nn.Linear(300, outputs))


def normalised():
    return nn.Sequential(nn.Linear(4, 300), nn.LayerNorm(300), nn.Linear(300, 2))


PATHS = {
    "explicit": {},
    "plain": {"executor": fl.OneByOne(plain=True)},
    "convolution": {"model": cnn},
    "untraced": {"model": normalised},
    "closure": {"method": closure},
    "lazy": {"lazy": True},
    "equal weights": {"loss": nn.CrossEntropyLoss(torch.tensor([3.0, 3.0])), "factors": (1, 1)},
    "single logit": {"model": partial(mlp, 1), "loss": nn.BCEWithLogitsLoss(), "factors": (1, 1)},
    "convolution, single logit": {"model": partial(cnn, 1), "loss": nn.BCEWithLogitsLoss(), "factors": (1, 1)},
    "no bias": {"model": partial(mlp, 1, bias=False), "loss": POS_WEIGHT, "factors": (1, 9)},
    "pos_weight": {"model": partial(mlp, 1), "loss": POS_WEIGHT, "factors": (1, 9)},
}


def model_and_inputs(path, x):
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(0)
        model = path.get("model", mlp)().double()
    return model, x.view(-1, 1, 2, 2) if isinstance(model[0], nn.Conv2d) else x


def noisy_sum(path, x=X, y=Y, noise=0.0, **settings):
    """One client's summed gradient in a step whose batch has every sample."""
    model, x = model_and_inputs(path, x)
    options = {"validation": 0, "loss": path.get("loss", CROSS_ENTROPY)}
    if path.get("lazy"):
        task = fl.from_datasets(list(zip(x, y, strict=True)), test=[(x[0] + 1, y[0])], **options)
    else:
        groups = torch.arange(len(y)) % 2
        task = fl.from_arrays(x, y, groups, test=(x[:8] + 1, y[:8], groups[:8]), **options)
    local = fl.PrivateSGD(lr=1, batch=100, steps=1, clip=CLIP, noise_multiplier=noise, secret_noise=False)
    e = fl.Experiment(task=task, net=model, local=local, partition=fl.IID(clients=1), rounds=1, precision="float64")
    e = e.changed(method=path.get("method", fl.FedAvg)()).changed(**settings)
    plan, executor = ready(e, path.get("executor"), "cpu")
    layout = plan.world.layout
    start = layout.flatten(plan.world.net, plan.world.dtype, plan.world.device)
    return len(y) * layout.real.take(start - run(plan, 1, executor=executor)[0].model)


def sample_gradients(path, y=Y):
    """By autograd, without weights."""
    model, x = model_and_inputs(path, X.double())
    logits = model(x)
    losses = F.cross_entropy(F.pad(logits, (2 - logits.shape[1], 0)), y, reduction="none")
    gradients = (torch.autograd.grad(loss, model.parameters(), retain_graph=True) for loss in losses)
    return torch.stack([nn.utils.parameters_to_vector(gradient) for gradient in gradients])


def clipped(gradients):
    return gradients * (CLIP / gradients.norm(dim=1, keepdim=True)).clamp(max=1)


def factors_of(path):
    return torch.tensor(path.get("factors", BALANCING), dtype=torch.float64)


@pytest.mark.parametrize(
    "name",
    [
        "explicit",
        "untraced",
        *slow_except(["plain", "convolution", "closure", "lazy", "no bias", "pos_weight"]),
        pytest.param("equal weights", marks=pytest.mark.release),
        pytest.param("single logit", marks=pytest.mark.release),
        pytest.param("convolution, single logit", marks=pytest.mark.release),
    ],
)
def test_the_sum_its_sensitivity_and_its_noise(name):
    path, factors = PATHS[name], factors_of(PATHS[name])
    exact, sensitivity = noisy_sum(path), CLIP * factors.max().item()
    gradients = sample_gradients(path)
    torch.testing.assert_close(exact, factors[Y] @ clipped(gradients))
    torch.testing.assert_close(noisy_sum(path, **{"local.clip": 1e6}), factors[Y] @ gradients)
    for sign in (1, -1):
        with_outlier = noisy_sum(path, torch.cat([X, sign * 500 * X[:1]]), F.pad(Y, (0, 1), value=1))
        assert (with_outlier - exact).norm() <= sensitivity * (1 + 1e-6)
    noise = noisy_sum(path, noise=2.0) - exact
    assert noise.std().item() == pytest.approx(2.0 * sensitivity, rel=0.06)


def test_a_flipped_label_gets_the_weight_of_its_new_class():
    found = noisy_sum({}, attack=fl.LabelFlip(malicious=(0,)))
    torch.testing.assert_close(found, factors_of({})[1 - Y] @ clipped(sample_gradients({}, 1 - Y)))


@pytest.mark.parametrize("name", ["explicit", "plain"])
def test_the_weights_of_a_mitigation_multiply_them_and_the_noise(name):
    cells = 2 * (torch.arange(len(Y)) % 2) + Y
    counts = cells.bincount().view(2, 2).double()
    table = counts.sum(1, keepdim=True) * counts.sum(0) / counts.sum() / counts
    exact = noisy_sum(PATHS[name], fairness=fl.Reweigh())
    torch.testing.assert_close(exact, (table.flatten()[cells] * factors_of({})[Y]) @ clipped(sample_gradients({})))
    noise = noisy_sum(PATHS[name], noise=0.01, fairness=fl.Reweigh()) - exact
    assert noise.std().item() == pytest.approx(0.01 * CLIP * max(BALANCING) * table.max().item(), rel=0.1)


@pytest.mark.slow
@pytest.mark.parametrize("method, scope", [(fl.FedProx(), "global"), (fl.LocalOnly(), "local")])
def test_unequal_clients_with_a_mitigation_train_as_in_plain_pytorch(method, scope):
    task = fl.from_arrays(X, Y, X[:, 1] > 0, client=torch.arange(len(Y)) > 12, validation=0, loss=CROSS_ENTROPY)
    local = fl.PrivateSGD(batch=4, epochs=1, noise_multiplier=0.0)
    e = fl.Experiment(task=task, local=local, method=method, precision="float64")
    e = e.changed(fairness=fl.Reweigh(scope=scope))
    models = []
    for choice in (None, fl.OneByOne(plain=True)):
        plan, executor = ready(e, choice, "cpu")
        models.append(plan.models(run(plan, 2, executor=executor)[0], plan.panel))
    torch.testing.assert_close(*models)


@pytest.mark.slow
@pytest.mark.parametrize("budget", [{"noise_multiplier": 1.5}, {"epsilon": 3.0}])
def test_among_equally_large_sampled_clients_the_most_frequent_one_decides_epsilon(budget, tmp_path):
    e = fl.Experiment(
        task=fl.from_arrays(X, Y, test=(X + 1, Y), validation=0, loss=CROSS_ENTROPY),
        partition=fl.IID(clients=4),
        schedule=fl.Synchronous(sampler=fl.UniformSampler(m=1)),
        local=fl.PrivateSGD(batch=2, steps=3, **budget),
        rounds=9,
    )
    trained = fl.run(e, tmp_path / "run")
    clients, accountant = trained.clients, dp_accounting.pld.PLDAccountant(value_discretization_interval=1e-3)
    assert set(clients.train) == {10} and clients.trips.max() > clients.trips.min()
    noise = dp_accounting.GaussianDpEvent(fl.client_epsilons(trained).noise_multiplier.max())
    accountant.compose(dp_accounting.PoissonSampledDpEvent(2 / 10, noise), 3 * int(clients.trips.max()))
    assert fl.privacy_guarantees(trained)[0].epsilon == pytest.approx(accountant.get_epsilon(1e-5), abs=0.03)
