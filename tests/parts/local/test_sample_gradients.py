"""DP-SGD's step for any model, loss or method, against a loop with a new copy of the model for each sample."""

import pytest
import torch
from torch import nn
from torch.nn import functional as F
from torch.nn.utils import parameters_to_vector
from torch.nn.utils.rnn import pad_sequence
from torch.utils.data import DataLoader

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.core.fast import sample_masks
from fedlab_widgets.core.user_code.module_copy import copy_module
from fedlab_widgets.engine.build_world import cpu_world
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.parts.local import clipped_gradients, private_loop, sample_gradients
from fedlab_widgets.parts.local.sample_chunks import Samples
from fedlab_widgets.parts.local.task_gradients import TaskGradients
from fedlab_widgets.runs.preparation import ready
from tests.marks import slow_except

from ...gpu.stand_in import Card
from .unusual_models import LOOPED, VECTORISED, Text, mlp

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning", "ignore:.*torch.jit")
RANDOM = torch.Generator().manual_seed(0)
IDS = torch.tensor([0, 1, 1, 2, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5, 6])
X = torch.randn(len(IDS), 8, generator=RANDOM)
TOKENS = torch.randint(7, (len(IDS), 5), generator=RANDOM)
Y = (X[:, 0] > 0).long()
CLIP = 0.9


@pytest.fixture(autouse=True)
def seeded():
    torch.manual_seed(0)


@pytest.fixture
def chunks(monkeypatch):
    """The number of samples in each successful backward pass under vmap."""
    sizes = []
    gradients = sample_gradients.SamplePass.gradients

    def recorded(self, *arguments):
        found = gradients(self, *arguments)
        sizes.append(len(self.losses))
        return found

    monkeypatch.setattr(sample_gradients.SamplePass, "gradients", recorded)
    return sizes


def inputs_of(net):
    return TOKENS if isinstance(net, Text) else X


def experiment(net, loss=None, unit="sample", x=None, **changes):
    """One step on all samples without noise, by two unequal clients, or by one for persons."""
    x = inputs_of(net) if x is None else x
    owners = {"client": IDS % 2} if unit == "sample" else {"client": IDS * 0, "split_by_id": IDS.numpy()}
    task = fl.from_arrays(x, Y, test=(x.flip(1), Y), validation=0, loss=loss, **owners)
    local = fl.PrivateSGD(lr=1, steps=1, batch=None, clip=CLIP, noise_multiplier=0, weight_decay=0, unit=unit)
    return fl.Experiment(task=task, net=net, local=local, rounds=1, precision="float64").changed(**changes)


def step(e, executor=None, device="cpu"):
    plan, executor = ready(e, executor, device)
    end = run(plan, e.rounds, executor=executor)[0].model
    return plan.world.layout.real.take(begin(plan).model - end).cpu()


def cross_entropy(model, x, y):
    return F.cross_entropy(model(x), y)


def looped(net, loss=cross_entropy, unit="sample", inputs=None):
    rows = []
    for x, y in zip(inputs or inputs_of(net), Y, strict=True):
        model = copy_module(net).double()
        loss(model, x[None].double() if x.is_floating_point() else x[None], y[None]).backward()
        trained = [weight for weight in model.parameters() if weight.requires_grad]
        rows.append(parameters_to_vector(torch.zeros_like(w) if w.grad is None else w.grad for w in trained))
    rows = torch.stack(rows)
    if unit == "person":
        rows = torch.stack([rows[person == IDS].mean(0) for person in IDS.unique()])
    return (rows * (CLIP / rows.norm(dim=1, keepdim=True)).clamp(max=1)).mean(0)


def penalised(model, x, y):
    return cross_entropy(model, x, y) + 0.01 * parameters_to_vector(model.parameters()).square().sum()


class Penalised(fl.Method):
    def train(self, model, loader, client):
        held = [*model.parameters()]  # out of the reach of `functional_call`
        self.sgd(model, loader, lambda x, y: client.loss(model, x, y) + 0.01 * sum(w.square().sum() for w in held))


class Unchanged(fl.Method):
    def train(self, model, loader, client):
        self.sgd(model, loader)


def focal(logits, y):
    losses = F.cross_entropy(logits, y, reduction="none")
    return (losses * (1 - (-losses).exp()).square()).mean()


# One model for each way of computing a norm.
@pytest.mark.parametrize(
    "name", slow_except(VECTORISED | LOOPED, "norms", "reused", "conv2d", "padding_idx", "tied", "gru", "branch")
)
def test_models(name, chunks):
    net = (VECTORISED | LOOPED)[name]()
    expected = looped(net)
    for executor in (fl.Stacked(), fl.OneByOne()):
        chunks.clear()
        torch.testing.assert_close(step(experiment(net), executor), expected)
        assert sum(chunks) >= len(Y) if name in VECTORISED else not chunks


@pytest.mark.slow
@pytest.mark.parametrize(
    "loss",
    [
        focal,
        nn.CrossEntropyLoss(label_smoothing=0.2),
        nn.CrossEntropyLoss(reduction="sum"),
        nn.MultiMarginLoss(),
        lambda logits, y: F.cross_entropy(logits, y, ignore_index=0, reduction="sum"),
        lambda logits, y: F.binary_cross_entropy(logits[:, 0].sigmoid(), y.to(logits)),
        lambda logits, y: logits[y == 1].square().sum(),
    ],
)
def test_losses(loss):
    net = mlp(nn.ReLU())
    torch.testing.assert_close(step(experiment(net, loss)), looped(net, lambda model, x, y: loss(model(x), y)))


@pytest.mark.slow
@pytest.mark.parametrize("name, unit", [("norms", "sample"), ("padding_idx", "person"), ("branch", "person")])
def test_methods_and_persons_in_chunks(name, unit, monkeypatch, chunks):
    net = (VECTORISED | LOOPED)[name]()
    for size in (3, 100):
        monkeypatch.setattr(sample_gradients, "CHUNK_SAMPLES", size)
        torch.testing.assert_close(step(experiment(net, unit=unit)), looped(net, unit=unit))
        chunks.clear()
        torch.testing.assert_close(step(experiment(net, unit=unit, method=Penalised())), looped(net, penalised, unit))
        assert bool(chunks) == (name in VECTORISED)


@pytest.mark.parametrize("is_lazy", [False, True])
@pytest.mark.parametrize("y, outputs", [(Y, 2), (100 * X[:, 0], 1)], ids=["classification", "regression"])
def test_no_sample_changes_the_initial_model(is_lazy, y, outputs):
    head = nn.LazyLinear(outputs) if is_lazy else nn.Linear(20, outputs)
    net = nn.Sequential(nn.Embedding(7, 4, max_norm=0.5), nn.Flatten(), head)
    task = fl.from_arrays(TOKENS, y, test=(TOKENS.flip(1), y), validation=0, client=IDS % 2)
    plan, _ = ready(experiment(net, task=task), None, "cpu")
    assert torch.equal(plan.world.net[0].weight, net[0].weight.double())


@pytest.mark.parametrize("changes", [{}, {"method": Unchanged()}], ids=["task", "method"])
def test_a_write_to_a_frozen_weight_is_refused(changes):
    table = torch.zeros(8, 4)
    table[7] = 1  # no trial batch has this token
    net = nn.Sequential(nn.Embedding.from_pretrained(table, max_norm=0.5), nn.Flatten(), nn.Linear(20, 2))
    with pytest.raises(fl.BadInput, match=r"frozen parameter 0\.weight.*remove max_norm"):
        ready(experiment(net, x=TOKENS, **changes), None, "cpu")


@pytest.mark.slow
def test_a_dataset_is_vectorised_without_padding(chunks):
    def collate(samples):
        sequences, labels = zip(*samples, strict=True)
        return pad_sequence(sequences, batch_first=True), torch.stack(labels)

    sequences = [tokens[: 3 + i % 2] for i, tokens in enumerate(TOKENS)]
    loader = DataLoader([*zip(sequences, Y, strict=True)], 4, collate_fn=collate)
    net = VECTORISED["gru"]()
    e = experiment(net)
    task = fl.from_datasets([loader], test=loader, validation=0)
    torch.testing.assert_close(step(e.changed(task=task, local=e.local)), looped(net, inputs=sequences))
    assert chunks == [8, 8]


def test_a_loss_that_records_its_values_gets_ordinary_tensors():
    recorded = []

    def loss(logits, y):
        recorded.append(logits.detach().sum())
        return focal(logits, y)

    step(experiment(mlp(), loss))
    assert torch.stack(recorded).isfinite().all()


@pytest.mark.slow
@pytest.mark.parametrize(
    "activation, loss",
    [(nn.ReLU, nn.CrossEntropyLoss(torch.tensor([0.5, 2.0]))), (nn.Softsign, None)],
    ids=["traced and weighted", "vmap"],
)
def test_dropout_masks_do_not_depend_on_the_path(activation, loss, monkeypatch):
    net = nn.Sequential(nn.Dropout(0.2), *mlp(activation(), nn.Dropout(0.5)))
    e = experiment(net, loss, rounds=2, **{"local.batch": 3, "local.steps": 4})
    expected = step(e)
    assert torch.equal(step(e), expected)
    torch.testing.assert_close(step(e.changed(method=Unchanged())), expected)
    monkeypatch.setattr(sample_gradients, "CHUNK_SAMPLES", 2)
    monkeypatch.setattr(clipped_gradients, "STACKED_ON_CPU", 3)
    for executor in (fl.Stacked(chunk=1), fl.OneByOne(plain=True)):
        torch.testing.assert_close(step(e, executor), expected)


def test_each_sample_has_its_own_dropout_mask():
    net = nn.Sequential(nn.Dropout(0.25), nn.Linear(2000, 2, bias=False))
    e = experiment(net, lambda logits, y: logits[:, 0].mean(), x=torch.ones(len(Y), 2000), **{"local.clip": 1e3})
    mean_masks = step(e)[:2000]
    assert mean_masks.mean() == pytest.approx(1, abs=0.02)
    assert mean_masks.var() == pytest.approx(0.25 / 0.75 / len(Y), rel=0.15)


def test_other_random_layers_do_not_depend_on_the_chunk():
    e = experiment(mlp(nn.AlphaDropout(0.3)))
    assert torch.equal(step(e, fl.Stacked(chunk=1)), step(e, fl.Stacked(chunk=2)))


@pytest.mark.parametrize("changes", [{}, {"method": Unchanged()}], ids=["task", "method"])
def test_sensitivity_and_noise(changes):
    net = VECTORISED["batch statistic"]()
    outlier = X.index_fill(0, torch.tensor(3), -1e3)
    moved = step(experiment(net, focal, **changes)) - step(experiment(net, focal, x=outlier, **changes))
    assert 0 < len(Y) * moved.norm() <= 2 * CLIP
    e = experiment(mlp(nn.Linear(6, 300), nn.Dropout(0.1), nn.Linear(300, 6)), focal, **changes)
    noise = len(Y) * (step(e.changed(**{"local.noise_multiplier": 3.0})) - step(e))
    assert noise.std() == pytest.approx(3 * CLIP * 2**0.5, rel=0.04)  # of two clients


@pytest.mark.parametrize("secret_noise", [False, True])
def test_clipping_and_noise_of_linear_layers(secret_noise):
    net = nn.Sequential(nn.Linear(8, 1000), nn.ReLU(), nn.Linear(1000, 2))
    noisy = experiment(net, **{"local.noise_multiplier": 3.0, "local.secret_noise": secret_noise})
    expected = looped(net)
    torch.testing.assert_close(step(experiment(net)), expected)
    noise = len(Y) * (step(noisy) - expected)
    assert noise.std() == pytest.approx(3 * CLIP * 2**0.5, rel=0.04)  # of two clients


@pytest.mark.slow
@pytest.mark.parametrize(
    "name, device, precision",
    [
        ("conv2d", "cuda", "fp16-mixed"),
        ("transformer", "cpu", "bf16-mixed"),
        pytest.param("norms", "cuda", "fp16-mixed", marks=pytest.mark.release),
    ],
)
def test_mixed_precision(name, device, precision, chunks):
    net = VECTORISED[name]()
    expected = looped(net)
    with Card():
        found = step(experiment(net, precision=precision), device=device)
    assert 1e-6 < (found - expected).norm() / expected.norm() < 0.1
    assert chunks


@pytest.mark.slow
@pytest.mark.parametrize(
    "name, device",
    [
        ("norms", "mps"),
        ("padding_idx", "cuda"),
        ("branch", "mps"),
        pytest.param("conv2d", "cuda", marks=pytest.mark.release),
        pytest.param("rnn", "cuda", marks=pytest.mark.release),
        # The mock GPU dispatches each of their many operators in Python.
        pytest.param("lstm", "cuda", marks=pytest.mark.release),
        pytest.param("lstm", "mps", marks=pytest.mark.release),
        pytest.param("transformer", "cuda", marks=pytest.mark.release),
        pytest.param("transformer", "mps", marks=pytest.mark.release),
    ],
)
def test_a_mock_gpu(name, device, chunks):
    net = (VECTORISED | LOOPED)[name]()
    for loss, changes in ((cross_entropy, {}), (penalised, {"method": Penalised()})):
        chunks.clear()
        with Card(kind=device):
            found = step(experiment(net, precision="float32", **changes), device=device)
        torch.testing.assert_close(found, looped(net, loss).float())
        assert bool(chunks) == (name in VECTORISED)


@pytest.mark.slow
@pytest.mark.parametrize("changes", [{}, {"method": Penalised()}], ids=["task", "method"])
def test_chunks_are_bounded_by_their_gradients(changes, monkeypatch, chunks):
    net = Text(nn.Sequential(nn.Linear(4, 300), nn.Linear(300, 300)), 300)
    monkeypatch.setattr(sample_gradients, "CHUNK_VALUES", 5 * 300**2)
    step(experiment(net, **changes))
    assert 1 < max(chunks) < 5


@pytest.mark.slow
@pytest.mark.parametrize("unit", ["sample", "person"])
@pytest.mark.parametrize("name", ["gelu", "branch"])
@pytest.mark.parametrize("value", [1e300, torch.inf, torch.nan])
def test_no_overflow_escapes_clipping_at_a_site(name, unit, value, monkeypatch):
    world = ready(experiment((VECTORISED | LOOPED)[name](), unit=unit), None, "cpu")[0].world
    monkeypatch.setattr(type(world.task), "at_sites", True)
    w = world.flattened(world.net)

    def total(x):
        samples = Samples((x, Y[: len(x)]), w.new_ones(len(x)), (1,) * len(x))
        return TaskGradients(world, w, None).of_client(w, [samples], CLIP, ())[0]

    x = X.double()
    x[-1] = value
    assert (total(x) - total(x[:-1])).norm() <= CLIP + 1e-9


@pytest.mark.slow
@pytest.mark.parametrize("changes", [{}, {"method": Unchanged()}, {"unit": "person"}], ids=["task", "method", "person"])
def test_a_resumed_run_is_bit_identical(changes, tmp_path):
    settings = {"precision": "float32", "local.batch": 3, "local.noise_multiplier": 1.0, "local.secret_noise": False}
    e = experiment(mlp(nn.GELU(), nn.Dropout(0.3)), focal, **changes, **settings)
    whole = fl.run(e.changed(rounds=3), tmp_path / "whole", progress=False)
    resumed = fl.run(e, tmp_path / "resumed", progress=False).resume(rounds=3, progress=False)
    assert torch.equal(resumed.tensor("model"), whole.tensor("model"))


def test_a_token_beyond_the_vocabulary_reads_no_other_clients_weights():
    world = ready(experiment(Text()), None, "cpu")[0].world
    w = world.flattened(world.net).repeat(2, 1)
    x = TOKENS.view(2, 8, 5).clone()
    x[0, 3, 0] = 7
    with pytest.raises(IndexError):
        TaskGradients(world, w[0], None).of_clients(w, (x, Y.view(2, 8)), w.new_ones(2, 8), [8, 8], CLIP, ())


@pytest.mark.parametrize("is_secret", [False, True])
def test_known_keys_give_the_dropout_masks_only_of_seeded_noise(is_secret):
    """A real site's keys follow from the seed, which the server knows."""
    world = cpu_world(experiment(mlp(nn.Dropout(0.5)), **{"local.secret_noise": is_secret}))
    draws = (private_loop.step_masks(world, torch.arange(2)) for _ in range(2))
    first, second = (sample_masks.drawn(masks, 0, (100,), 0.5, world.device) for masks in draws)
    assert first.equal(second) != is_secret
