"""Users' models and the built-in optimisers against FedAvg written in plain PyTorch."""

import random
from collections import namedtuple
from functools import partial

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.data import DataLoader

import fedlab_widgets as fl
from fedlab_widgets.core.user_code.fingerprint import fingerprint
from fedlab_widgets.core.user_code.module_copy import copy_module

from .architectures import ARCHITECTURES, BATCH, LR, SIZES, Model, build, datasets, experiment, loss_of, mlp

pytestmark = pytest.mark.filterwarnings("ignore:the outer variable draws")
SGD = partial(torch.optim.SGD, lr=LR, momentum=0.5, weight_decay=0.01)
PATHS = {"named layers": "fused", "functional mlp": "fused", "cnn": "fused",
         "cnn with view": "one net at a time", "dropout": "fused"}
RANDOM_IN_EVAL = ("variational",)
# One architecture for each path, and for each kind of state, randomness, input and loss.
DISTINCT = [*PATHS, "batch norm and dropout", "reassigned buffer", "numpy noise", "frozen backbone", "feature hook",
            "lstm", "dict in and out", "multi-label"]


def random_draws(e):
    """The only input that the reference takes from the package: each client's seed and shuffled batches."""
    draws = {}

    def note(model, loader, client):
        draws[client.round, client.id] = torch.initial_seed(), [*loader, *loader]

    list(fl.stream(e.model_copy(update={"local": fl.TrainingFunction.of(note, batch=BATCH)})))
    return draws


def batch_loss(name, model, batch):
    if isinstance(batch, dict):
        return F.cross_entropy(model(x=batch["x"], n=batch["n"])["logits"], batch["labels"])
    return (loss_of(name) or F.cross_entropy)(model(*batch[:-1]), batch[-1])


def loaded(name, state):
    model = build(name)
    model.load_state_dict(state)
    return model


def plain_fedavg(name, e, optimizer=SGD, mu=0.0, decay=lambda round: 1, local=()):
    """The final global state dict, and each client's."""
    draws, state = random_draws(e), build(name).state_dict()
    trained = [state] * len(SIZES)
    for round in range(1, e.rounds + 1):
        for client in range(len(SIZES)):
            model = loaded(name, state | {key: value for key, value in trained[client].items() if key in local})
            solver, (seed, batches) = optimizer(model.parameters()), draws[round, client]
            solver.param_groups[0]["lr"] *= decay(round)
            for set_seed in (torch.manual_seed, np.random.seed, random.seed):
                set_seed(seed)
            for batch in batches:
                solver.zero_grad()
                pull = mu and mu / 2 * sum((p - state[key]).square().sum() for key, p in model.named_parameters())
                (batch_loss(name, model, batch) + pull).backward()
                solver.step()
            trained[client] = model.state_dict()
        mean = {key: sum(n * own[key] for n, own in zip(SIZES, trained, strict=True)) / sum(SIZES) for key in state}
        state = {key: mean[key] if value.is_floating_point() else mean[key].round().long()
                 for key, value in state.items()}
    return state, trained


def assert_close(model, state):
    for key, value in model.state_dict().items():
        if value.is_floating_point():
            torch.testing.assert_close({key: value}, {key: state[key]}, atol=1e-5, rtol=0)


def assert_matches_plain_fedavg(name, tmp_path):
    model = build(name)
    before, e = fingerprint(model), experiment(name).changed(net=model)
    run, (state, _) = fl.run(e, tmp_path / "run"), plain_fedavg(name, e)
    assert_close(run.model(), state)
    assert fingerprint(model) == before, "the user's module was modified"
    assert run.events[0].settings["path"] == PATHS.get(name, run.events[0].settings["path"])
    if name not in RANDOM_IN_EVAL:
        loss = batch_loss(name, loaded(name, state).eval(), next(iter(DataLoader(datasets(name)[-1], 12)))).item()
        assert run.rows[-1]["loss"] == pytest.approx(loss / (12 if name == "multi-label" else 1), abs=1e-4)


@pytest.mark.slow
@pytest.mark.parametrize("name", DISTINCT)
def test_matches_plain_fedavg(name, tmp_path):
    assert_matches_plain_fedavg(name, tmp_path)


@pytest.mark.release
@pytest.mark.parametrize("name", [name for name in ARCHITECTURES if name not in DISTINCT])
def test_other_architectures_match_plain_fedavg(name, tmp_path):
    assert_matches_plain_fedavg(name, tmp_path)


def test_closures_over_a_module_see_its_copy():
    model = nn.Linear(2, 2)
    own = lambda: model  # noqa: E731
    model.direct, model.listed, model.keyed = own, [own], {"key": own}
    model.named = namedtuple("Pair", "first second")(own, 1)
    copy = copy_module(model)
    for each in (model, copy):
        assert [held() for held in (each.direct, each.listed[0], each.keyed["key"], each.named.first)] == [each] * 4


def test_each_epoch_has_exactly_the_clients_samples_in_a_new_order():
    draws = random_draws(experiment("mlp"))
    assert len({seed for seed, _ in draws.values()}) == len(draws) == 6
    for (_, client), (_, batches) in draws.items():
        first, second = torch.cat([x[:, 0] for x, _ in batches]).view(2, -1).tolist()
        assert first != second
        assert sorted(first) == sorted(second) == sorted(datasets("mlp")[client].tensors[0][:, 0].tolist())


ADAM = {"lr": 0.01, "eps": 1e-3, "weight_decay": 0.1}
# A bias before BatchNorm has no gradient but the proximal term's, so Adam is a descent of rate lr * mu / eps on it.
# Above 2 that oscillates, and amplifies rounding errors, which depend on the processor.
STABLE = ADAM | {"eps": 0.1}
EPOCHS = {"batch": BATCH, "epochs": 2}
PLAIN_SGD = partial(torch.optim.SGD, lr=0.1)
OPTIMISERS = {
    "adam": (fl.Adam(**ADAM, **EPOCHS), {"optimizer": partial(torch.optim.Adam, **ADAM)}),
    "adamw with fedprox": (fl.AdamW(**STABLE, **EPOCHS, keep=False, correct=[fl.Proximal(mu=2)]),
                           {"optimizer": partial(torch.optim.AdamW, **STABLE), "mu": 2}),
    "fedprox": (fl.SGD(**EPOCHS, correct=[fl.Proximal(mu=2)]), {"optimizer": PLAIN_SGD, "mu": 2}),
    "step decay": (fl.SGD(**EPOCHS, schedule="step", lr_decay=0.1, lr_every=2),
                   {"optimizer": PLAIN_SGD, "decay": {1: 1, 2: 1, 3: 0.1}.get}),
    "exponential decay": (fl.Adam(**ADAM, **EPOCHS, schedule="exponential", lr_decay=0.5),
                          {"optimizer": partial(torch.optim.Adam, **ADAM), "decay": {1: 1, 2: 0.5, 3: 0.25}.get}),
}


@pytest.mark.slow
@pytest.mark.parametrize("name, optimiser", [
    ("batch norm 1d", "adam"), ("mlp", "adamw with fedprox"), ("batch norm 1d", "adamw with fedprox"),
    ("batch norm 1d", "fedprox"), ("mlp", "step decay"), ("mlp", "exponential decay")])
def test_optimisers_match_torch(name, optimiser, tmp_path):
    local, reference = OPTIMISERS[optimiser]
    e = experiment(name).changed(local=local, rounds=3)
    assert_close(fl.run(e, tmp_path / "run").model(), plain_fedavg(name, e, **reference)[0])


@pytest.mark.slow
@pytest.mark.parametrize("plain", [False, True])
@pytest.mark.parametrize("method", ["scaffold", "fednova"])
def test_scaffold_and_fednova_with_momentum(method, plain, tmp_path):
    e = experiment("mlp").changed(aggregate=fl.Mean(weights="uniform"), local=fl.SGD(
        **EPOCHS, momentum=0.9, correct=[fl.ControlVariate() if method == "scaffold" else fl.NormaliseSteps()]))
    draws, model = random_draws(e), build("mlp")
    w = nn.utils.parameters_to_vector(model.parameters()).detach()
    variates = torch.zeros(3, len(w))
    for round in (1, 2):
        updates, counts, gradients = torch.zeros_like(variates), torch.zeros(3, 1), torch.zeros_like(variates)
        for i in range(3):
            velocity = raw = count = 0
            for batch in draws[round, i][1]:
                nn.utils.vector_to_parameters(w + updates[i], model.parameters())
                g = nn.utils.parameters_to_vector(torch.autograd.grad(batch_loss("mlp", model, batch),
                                                                      [*model.parameters()]))
                velocity = 0.9 * velocity + g - variates[i] + variates.mean(0)
                raw, count = 0.9 * raw + g, 0.9 * count + 1
                updates[i] -= 0.1 * velocity
                gradients[i] += raw
                counts[i] += count
        if method == "scaffold":
            w, variates = w + updates.mean(0), gradients / counts
        else:
            w = w + counts.mean() * (updates / counts).mean(0)
    run = fl.run(e, tmp_path / "run", fl.OneByOne(plain=True) if plain else None)
    torch.testing.assert_close(nn.utils.parameters_to_vector(run.model().parameters()), w, atol=1e-5, rtol=0)


@pytest.mark.slow
@pytest.mark.parametrize("changes", [
    {"local": fl.AdamW(steps=5, batch=BATCH, clip=0.3, keep=True)},
    {"local": fl.PrivateSGD(batch=4, noise_multiplier=1.0)},
    {"local.correct": [fl.Contrastive()], "local.clip": 0.3}, {"fairness": [fl.Reweigh(), fl.ParityPenalty()]},
    {"fairness": fl.QFFL()}, {"attack": fl.LabelFlip(malicious=(1,))},
    {"personalise": fl.OwnModel(), "local": fl.Adam()},
    {"local": fl.HeadThenBody(), "distribute": fl.LocalLayers(layers=["3.*"])}], ids=lambda changes: ",".join(changes))
def test_methods_agree_on_the_plain_and_fused_paths(changes, tmp_path):
    e = fl.Experiment(task=fl.TwoGaussians(rows=100), partition=fl.Quantity(clients=3), net=fl.MLP(hidden=(4,)),
                      rounds=2, precision="float64", evaluate=fl.Evaluation(readings=[fl.Accuracy()]))
    e = e.changed(**changes)
    fused, plain = fl.run(e, tmp_path / "fused"), fl.run(e, tmp_path / "plain", fl.OneByOne(plain=True))
    assert [run.events[0].settings["path"] for run in (fused, plain)] == ["fused", "plain"]
    torch.testing.assert_close(plain.model(1).state_dict(), fused.model(1).state_dict(), atol=1e-10, rtol=0)


@pytest.mark.release
@pytest.mark.parametrize("name", ["batch norm and dropout", "numpy noise"])
def test_the_executor_changes_no_bit(name, tmp_path, same_bits):
    executors = fl.OneByOne(1), fl.OneByOne(3), fl.Stacked(chunk=2, way="fused")
    first, *others = (fl.run(experiment(name), tmp_path / str(i), executor) for i, executor in enumerate(executors))
    assert all(same_bits(first.path, other.path) for other in others)


def test_running_statistics_are_counted_in_bytes(tmp_path):
    e = experiment("batch norm 1d")
    values = sum(t.numel() for t in build("batch norm 1d").state_dict().values() if t.is_floating_point())
    row, forecast = fl.run(e, tmp_path / "run").rows[0], e.forecast()
    assert row["bytes_up"] == row["bytes_down"] == forecast.bytes_up / 2 == forecast.bytes_down / 2 == 3 * 4 * values


@pytest.mark.slow
@pytest.mark.parametrize("changes", [{"server": fl.ServerMomentum(lr=5)}, {"encode": fl.TopK()},
                                     {"local.correct": [fl.NormaliseSteps()]}], ids=str)
def test_running_statistics_bypass_optimisers_and_codecs(changes, tmp_path):
    e = experiment("batch norm 1d").changed(rounds=1)
    torch.testing.assert_close(fl.run(e.changed(**changes), tmp_path / "run").tensor("model/1.running_var"),
                               plain_fedavg("batch norm 1d", e)[0]["1.running_var"])


@pytest.mark.slow
def test_running_statistics_are_updated_by_any_local_method(tmp_path):
    e = experiment("batch norm 1d").changed(rounds=1)
    runs = [fl.run(e.changed(local=kind(steps=3, weight_decay=1, eps=1e-3, **more)), tmp_path / kind.name)
            for kind, more in ((fl.AdamW, {}), (fl.Streaming, {"fragments": 1}))]
    assert_close(runs[0].model(), runs[1].model().state_dict())


@pytest.mark.slow
@pytest.mark.parametrize("name", ["batch norm 1d", "cumulative batch norm"])
def test_fedbn_keeps_statistics_and_affine_parameters_local(name, tmp_path, refused):
    e = experiment(name).changed(distribute=fl.recipe("fedbn").distribute)
    local = ("1.weight", "1.bias", "1.running_mean", "1.running_var", "1.num_batches_tracked")
    run, (state, trained) = fl.run(e, tmp_path / "run"), plain_fedavg(name, e, local=local)
    for client, own in enumerate(trained):
        assert_close(run.model(client), state | {key: own[key] for key in own.keys() & local})
    assert run.rows[0]["bytes_up"] == 3 * 4 * sum(p.numel() for p in mlp().parameters())
    assert not run.tensor("model/1.running_mean").any(), "the server has seen local statistics"
    refused(run.model, "client=0")


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("changes", [
    {"privatise": fl.CentralDP(noise_multiplier=1.0), "aggregate": fl.Mean(weights="uniform", denominator="expected")},
    {"privatise": fl.LocalDP(noise_multiplier=1.0)}, {"local": fl.PrivateSGD(noise_multiplier=1.0)},
    {"encode": fl.SecureAggregation(), "aggregate": fl.Mean(weights="uniform")}],
                         ids=["central", "local", "dp-sgd", "secure"])
def test_privacy_refuses_running_statistics_and_the_offered_fix_works(changes, tmp_path, refused):
    e = experiment("batch norm and dropout").changed(rounds=1, **changes)
    refused(lambda: fl.run(e, tmp_path / "run"), "GroupNorm", "replace_batch_norm")
    fixed = e.changed(net=fl.replace_batch_norm(build("batch norm and dropout")))
    assert fl.run(fixed, tmp_path / "run").status == "finished"


@pytest.mark.slow
def test_a_last_batch_of_one_sample_is_skipped_only_if_it_would_fail(tmp_path, refused):
    for name, batches in (("batch norm 1d", [4, 2, 1]), ("batch norm and dropout", [4, 3, 2])):
        counting = fl.TrainingFunction.of(lambda model, loader, client: {str(client.id): len([*loader])}, batch=6)
        events = list(fl.stream(experiment(name).changed(local=counting, rounds=1)))
        assert [*next(e.training for e in events if hasattr(e, "trips")).values()] == batches
        assert any("skipped" in getattr(e, "text", "") for e in events) == (name == "batch norm 1d")
    refused(lambda: fl.stream(experiment("batch norm 1d").changed(**{"local.batch": 1})), "local.batch = 1")


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("net", [
    lambda: mlp(nn.BatchNorm1d(8), nn.Dropout()).eval(), lambda: nn.Sequential(nn.LazyLinear(3), nn.LazyBatchNorm1d()),
    lambda: mlp().bfloat16(), lambda: torch.compile(mlp(), backend="eager"),
    lambda: torch.jit._script.script(mlp(nn.Dropout())),
    lambda: torch.fx.symbolic_trace(mlp()), lambda: Model(lambda m, x: (x, m.f(x)), f=mlp())],
    ids=["eval mode", "lazy", "bfloat16", "compiled", "scripted", "traced", "features first"])
def test_other_forms_of_a_module_train_every_tensor(net, tmp_path):
    states = [result.model.state_dict() for result in fl.steps(experiment("mlp").changed(net=net()), tmp_path / "run")]
    assert not [key for key, value in states[0].items() if value.is_floating_point() and value.equal(states[1][key])]


@pytest.mark.slow
@pytest.mark.parametrize("net, inputs, outputs, count", [
    (fl.LeNet(), (1, 28, 28), 10, 61_706), (fl.LeNet(), (3, 32, 32), 10, 62_006),
    (fl.ResNet18(), (3, 32, 32), 10, 11_173_962), (fl.ResNet18(), (3, 224, 224), 1000, 11_689_512),
    (fl.CharLSTM(), (5,), 80, 819_920)], ids=str)
def test_menu_models_have_their_usual_size(net, inputs, outputs, count):
    with torch.device("meta"):
        model = net.build(torch.Size(inputs), outputs)
        assert model(torch.zeros(2, *inputs)).shape == (2, outputs)
    assert sum(p.numel() for p in model.parameters()) == count


@pytest.mark.filterwarnings("ignore:net = LoRA adapts linear layers")
@pytest.mark.slow
@pytest.mark.parametrize("wrapper", [fl.LoRA, fl.SoftMask, fl.SharedWeights, fl.Xavier])
def test_wrappers_pass_dict_inputs_on_and_leave_the_module_alone(wrapper, tmp_path):
    model = build("dict in and out")
    before = fingerprint(model)
    run = fl.run(experiment("dict in and out").changed(net=wrapper(of=model)), tmp_path / "r")
    assert run.rows[0]["loss"] != run.rows[1]["loss"] and fingerprint(model) == before


@pytest.mark.slow
def test_gradient_inversion_runs_on_the_plain_path(tmp_path):
    e = experiment("batch norm and dropout").changed(rounds=1, probe=fl.GradientInversion(steps=8))
    assert fl.run(e, tmp_path / "run").rows[0]["rebuilt_psnr"] > 0


@pytest.mark.slow
@pytest.mark.parametrize("output", [None, 1])
def test_outputs_that_look_alike_give_a_warning_unless_one_is_chosen(output):
    net = Model(lambda m, x: (m.first(x), m.second(x)), first=mlp(), second=mlp())
    events = fl.stream(fl.Experiment(task=fl.from_datasets(datasets("mlp"), output=output), net=net, rounds=1))
    assert sum("output=" in getattr(event, "text", "") for event in events) == (output is None)


def test_a_model_that_squeezes_is_evaluated_on_a_single_sample(tmp_path):
    x, y = datasets("mlp")[-1][:1]
    task = fl.from_datasets(datasets("mlp"), test=(x, y))
    run = fl.run(fl.Experiment(task=task, net=Model(lambda m, x: m.f(x.squeeze()), f=mlp()), rounds=1), tmp_path / "r")
    assert run.rows[0]["loss"] == pytest.approx(F.cross_entropy(run.model().f(x), y).item())


@pytest.mark.slow
@pytest.mark.parametrize("nested", [True, False])
def test_an_optional_argument_takes_a_second_field_but_not_half_of_a_nested_one(nested):
    class Optional(nn.Linear):
        def forward(self, x, mask=None):
            assert (mask is None) == nested
            return super().forward(x[0] if nested else x)

    samples = [((x, 1), y) if nested else (x, 1, y) for x, y in datasets("mlp")[0]]
    e = fl.Experiment(task=fl.from_datasets([samples, samples]), net=Optional(6, 3), rounds=1)
    assert list(fl.stream(e))[-1].reason == "finished"
