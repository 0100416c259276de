"""Every named method, on every kind of setting, equals a plain PyTorch loop or is refused: none ignores a setting."""

from dataclasses import replace
from functools import cache
from tempfile import TemporaryDirectory

import dp_accounting
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.engine import loop
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import begin, prepare
from tests.experiments.methods.named_methods import NAMED

from . import plain_loops
from .plain_loops import CLASSES, HIDDEN, INPUTS, ROUNDS, Setting

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

TOLERANCE = 1e-9
SIZES = (6, 10, 7, 11, 8)

# No argument is at its default, and each is strong enough to matter in three rounds.
METHODS = {
    "FedAvg": {}, "FedProx": {"mu": 0.5}, "SCAFFOLD": {}, "FedDyn": {"alpha": 0.3}, "FedNova": {},
    "MOON": {"mu": 0.7, "temperature": 0.4}, "FedSAM": {"rho": 0.1},
    "FedAvgM": {"lr": 0.8, "beta": 0.6, "nesterov": True},
    "FedAdam": {"lr": 0.05, "beta1": 0.7, "beta2": 0.8, "tau": 0.01},
    "FedYogi": {"lr": 0.05, "beta1": 0.7, "beta2": 0.8, "tau": 0.01},
    "FedAdagrad": {"lr": 0.05, "beta1": 0.2, "tau": 0.01}, "FedExP": {"eps": 1e-5}, "LocalOnly": {},
    "Ditto": {"mu": 0.5}, "APFL": {"alpha": 0.6}, "FedPer": {}, "FedRep": {"head_epochs": 2}, "FedBN": {},
    "FedProto": {"mu": 0.7}, "IFCA": {"k": 2}, "QFedAvg": {"q": 2.0}, "FairFed": {"beta": 0.5}, "FedFB": {"step": 0.5},
    "FedPAQ": {"levels": 7}, "FedBuff": {"size": 2, "staleness": 0.7}, "HeteroFL": {"widths": (1.0, 0.5, 0.3)},
    "FjORD": {"widths": (1.0, 0.5, 0.3)}, "FedALA": {"eta": 20.0, "fraction": 0.3}, "FedBABU": {"tune_epochs": 2},
    "FedDF": {"public_samples": 6, "server_steps": 2, "server_lr": 0.01, "server_batch": 4}, "FedLC": {"tau": 0.5},
    "FedNTD": {"beta": 0.7, "tau": 2.0}, "FedRoD": {}, "LGFedAvg": {}, "PerFedAvg": {"alpha": 0.05},
    "PFedMe": {"mu": 3.0, "inner_steps": 2, "inner_lr": 0.07}, "PowerOfChoice": {"candidates": 4, "selected": 2},
    "SplitFed": {}, "FineTune": {"epochs": 2, "scale": 0.5}}
OTHER_MODELS = {"BoostedTrees", "KMeans", "Vertical"}   # they train no network on a client's samples
OTHER_SETTINGS = {"GCE", "PseudoLabel", "Replay", "DriftReset"}   # their loops are in test_imperfect_data.py
OTHER_SETTINGS |= {"DomainAdversarial", "DeepToShallow"}   # theirs are in tests/parts/method

# The settings of a group exclude each other. Each group names the slot that a refusal must point to.
GROUPS = [
    ("local", {"momentum": {"momentum": 0.6}, "momentum and decay": {"momentum": 0.6, "weight_decay": 0.05},
               "kept momentum": {"momentum": 0.6, "keep": True},
               "adam": {"optimiser": "adam", "lr": 0.03, "weight_decay": 0.05},
               "adamw": {"optimiser": "adamw", "lr": 0.03, "weight_decay": 0.05, "keep": True},
               "dp-sgd": {"optimiser": "dp-sgd", "clip": 0.8, "noise": 1.5}}),
    ("local", {"clip": {"clip": 0.3}}),
    ("local", {"stragglers": {"epochs": 2, "stragglers": 0.6}}),
    ("local", {"steps": {"steps": 3}, "epochs": {"epochs": 2, "batch": 8}}),
    ("local", {name: {"schedule": name} for name in ("cosine", "step", "linear", "exponential")}),
    ("encode", {name: {"codec": name} for name in ("top-k", "float16", "secure")}),
    ("schedule", {"sampling": {"sampled": 3}}),
    ("net", {"user's model": {"users_model": True}})]
SETTINGS = {name: values for _, group in GROUPS for name, values in group.items()}
SLOTS = {name: slot for slot, group in GROUPS for name in group}
COMBINED_ONLY = {"step", "linear", "exponential", "float16", "user's model"}   # to save time
# A method meets these without the settings that it refuses. Sampling also makes them cheaper.
COMBINATIONS = {"momentum": ("momentum and decay", "stragglers", "cosine", "top-k", "sampling"),
                "kept momentum": ("kept momentum", "clip", "steps", "exponential", "float16", "sampling"),
                "adamw": ("adamw", "epochs", "linear", "secure", "sampling", "user's model"),
                "dp-sgd": ("dp-sgd", "steps", "step", "sampling")}
# CI gives each method one combination, and DP-SGD to those that change its steps or what it accounts for.
IN_CI = {
    "momentum": "FedAvg FedNova FedDyn FedAvgM FedExP Ditto FedRep FedBN QFedAvg FedBuff FedALA FedDF FedLC SplitFed",
    "kept momentum": "FedAvg FedSAM FedYogi FedAdagrad LocalOnly APFL FedProto IFCA FedPAQ FjORD FedBABU LGFedAvg "
                     "PerFedAvg PFedMe PowerOfChoice",
    "adamw": "FedAvg FedProx SCAFFOLD MOON FedAdam FedPer FairFed FedFB HeteroFL FedNTD FedRoD FineTune",
    "dp-sgd": "FedAvg SCAFFOLD FedNova Ditto APFL FedBuff FedBABU FedNTD FineTune"}

ADAM, DP = {"adam", "adamw"}, {"dp-sgd"}
CODECS = {"top-k", "float16", "secure"}
MOMENTUM = {"momentum", "momentum and decay", "kept momentum"}
REFUSED = {
    "SCAFFOLD": ADAM | {"kept momentum"}, "FedNova": ADAM | {"kept momentum"} | CODECS, "MOON": DP, "FedSAM": DP,
    "FedExP": {"secure"}, "FedRep": DP, "FedBN": DP, "FedProto": DP | {"secure"},
    "IFCA": DP | CODECS, "QFedAvg": ADAM | DP | {"secure"}, "FairFed": DP, "FedFB": DP, "FedPAQ": CODECS,
    "FedBuff": {"secure", "sampling"}, "HeteroFL": DP | CODECS, "FjORD": DP | CODECS, "FedALA": DP,
    "FedDF": {"secure"}, "FedLC": DP, "FedRoD": DP, "PerFedAvg": DP, "PFedMe": DP | ADAM | MOMENTUM,
    "PowerOfChoice": DP, "SplitFed": DP}
# Under DP-SGD these run with noised statistics instead, which tests/parts/fairness checks.
NOISED_STATISTICS = {"QFedAvg", "FairFed", "FedFB"}
# These send no update that a codec could compress, and a warning says so.
NO_EFFECT = {"FedProto": CODECS}


class UsersModel(nn.Module):
    """The same perceptron, written so that no fast path applies."""

    def __init__(self):
        super().__init__()
        self.body, self.head = nn.Linear(INPUTS, HIDDEN), nn.Linear(HIDDEN, CLASSES)

    def forward(self, x):
        return self.head(self.body(x if x.isfinite().all() else x.nan_to_num()).relu())


@cache
def task(classes):
    """Non-IID clients that lack a class, but have three: with two, updates of equal size would be ties for top-k."""
    y = torch.cat([*((i + torch.arange(n) % 5 % 3) for i, n in enumerate(SIZES)), torch.arange(6)]) % classes
    x = torch.randn(len(y), INPUTS, generator=torch.Generator().manual_seed(0), dtype=torch.float64)
    x, group, n = x + nn.functional.one_hot(y, INPUTS), torch.arange(len(y)) // 2 % 2, sum(SIZES)
    client = torch.arange(len(SIZES)).repeat_interleave(torch.tensor(SIZES))
    return fl.from_arrays(x[:n], y[:n], group[:n], client, favourable=1, validation=0, test=(x[n:], y[n:], group[n:]))


@cache
def net(name, users_model):
    with torch.random.fork_rng(devices=()):
        torch.manual_seed(0)
        if name == "FedBN":
            return nn.Sequential(nn.Linear(INPUTS, HIDDEN), nn.ReLU(), nn.BatchNorm1d(HIDDEN),
                                 nn.Linear(HIDDEN, CLASSES))
        if name == "FedFB":   # it needs two classes, so only a single logit avoids ties
            return nn.Sequential(nn.Linear(INPUTS, HIDDEN), nn.ReLU(), nn.Linear(HIDDEN, 1))
        return UsersModel() if users_model else fl.MLP(hidden=(HIDDEN,))


def optimiser(s):
    values = {"lr": s.lr, "batch": s.batch, "clip": s.clip} | ({"steps": s.steps} if s.steps else {"epochs": s.epochs})
    if s.schedule != "constant":
        values |= {"schedule": s.schedule} | {"step": {"lr_decay": 0.5, "lr_every": 2},
                                              "exponential": {"lr_decay": 0.5}}.get(s.schedule, {"lr_end": 0.25})
    if s.optimiser == "sgd":
        return fl.SGD(momentum=s.momentum, keep_momentum=s.keep, weight_decay=s.weight_decay, stragglers=s.stragglers,
                      **values)
    if s.optimiser == "dp-sgd":
        return fl.PrivateSGD(noise_multiplier=s.noise, secret_noise=False, **values)
    return {"adam": fl.Adam, "adamw": fl.AdamW}[s.optimiser](weight_decay=s.weight_decay, keep=s.keep, **values)


def experiment(name, s):
    """The setting with FedAvg, and the changes that put a method on it."""
    setting = fl.Experiment(
        task=task(2 if name == "FedFB" else CLASSES), partition=fl.Natural(), net=net(name, s.users_model),
        local=optimiser(s), rounds=ROUNDS, seed=s.seed, precision="float64",
        schedule=fl.Synchronous(spread=0.8, **{"sampler": fl.UniformSampler(m=s.sampled)} if s.sampled else {}),
        evaluate=fl.Evaluation(readings=(fl.Accuracy(),), every=ROUNDS),
        **{"encode": fl.SecureAggregation()} if s.codec == "secure" else {})
    codec = {"top-k": {"encode": fl.TopK(fraction=0.3)}, "float16": {"encode": fl.Float16()}}.get(s.codec, {})
    return setting, {"method": getattr(fl, name)(**METHODS[name])} | codec


def flat(model):
    return torch.cat([t.detach().flatten() for t in (*model.parameters(), *model.buffers()) if t.is_floating_point()])


def product(e):
    """The plan, and the global model followed by each client's [1 + N, P]."""
    plan = prepare(e, world_of(e, torch.device("cpu")))
    played = loop.rounds(plan, begin(plan), fl.Stacked().settled(plan.world), lambda: False)
    state = [state for _, state in played if state is not None][-1]
    world, rows = plan.predictors(state, torch.arange(len(SIZES)))
    models = [plan.world.module(state.model), *map(world.module, rows.expand(len(SIZES), -1))]
    return plan, torch.stack([*map(flat, models)])


def reference(name, s, world):
    loop = getattr(plain_loops, name)(s, world, **METHODS[name]).run()
    return loop, torch.stack([loop.global_model(), *map(loop.personal, range(len(SIZES)))])


@cache
def on_plain_sgd(name, loop=None):
    setting, changes = experiment(name, Setting())
    return reference(loop or name, Setting(), world_of(setting.changed(**changes), torch.device("cpu")))[1]


@cache
def epsilon(rate, noise, steps):
    step = dp_accounting.PoissonSampledDpEvent(rate, dp_accounting.GaussianDpEvent(noise))
    return dp_accounting.pld.PLDAccountant(value_discretization_interval=0.01).compose(step, steps).get_epsilon(1e-5)


def setting_of(settings):
    s = Setting(seed=len(settings) // 2)
    for each in settings:
        s = replace(s, **SETTINGS[each])
    return s


def accepted(name, settings):
    return [each for each in settings if each not in REFUSED.get(name, ())]


def check(name, settings):
    """Compare the models, and any epsilon, with the plain loop's. Returns the plan and the loop's models."""
    s = setting_of(settings)
    setting, changes = experiment(name, s)
    plan, found = product(setting.changed(**changes))
    loop, expected = reference(name, s, plan.world)
    torch.testing.assert_close(found, expected, rtol=0, atol=TOLERANCE, msg=lambda text: f"{settings}: {text}")
    if s.optimiser == "dp-sgd" and name != "LocalOnly":   # which takes no noisy step
        spent = max(epsilon(min(1, s.batch / loop.sizes[i]), s.noise, steps) for i, steps in loop.noisy_steps.items())
        with TemporaryDirectory() as folder:
            run = fl.run(plan.experiment, out=f"{folder}/run", progress=False)
            assert run.history.epsilon.iloc[-1] == pytest.approx(spent, 0.01)
    return plan, expected


def check_alone(name, setting):
    """Also show that the comparison can fail: the setting moves the result, or a warning says that it cannot."""
    plan, expected = check(name, [setting])
    moved = (expected - on_plain_sgd(name)).abs().max() > 100 * TOLERANCE
    warned = any(isinstance(note, fl.Problem) and {"encode": fl.Uncompressed()} in note.changes for note in plan.notes)
    assert warned == (setting in NO_EFFECT.get(name, ())), setting
    is_omitted = name == "LocalOnly" and setting in ("dp-sgd", *CODECS)   # it sends nothing, and takes plain steps
    assert moved == (not warned and not is_omitted), setting


def test_every_named_method_has_a_plain_loop():
    """That of centralised training is in test_centralised.py."""
    built_in = [cls for cls in fl.Method.__subclasses__() if cls.__module__.startswith(f"{fl.__name__}.")]
    names = {cls.__name__ for cls in (*NAMED, *built_in)}
    assert names - OTHER_MODELS - OTHER_SETTINGS - {"Centralised"} == METHODS.keys() - {"FineTune"}
    assert {name for names in IN_CI.values() for name in names.split()} == METHODS.keys()


@pytest.mark.slow
@pytest.mark.parametrize("name", METHODS)
def test_a_method_equals_its_plain_loop_and_differs_from_fedavg(name):
    expected = check(name, [])[1]
    if name not in ("FedAvg", "FedBN", "IFCA"):   # FedAvg's loop cannot train the latter's models
        assert (expected - on_plain_sgd(name, "FedAvg")).abs().max() > 1e-4


@pytest.mark.slow
@pytest.mark.parametrize("name, combination", [(name, key) for key, names in IN_CI.items() for name in names.split()])
def test_a_method_equals_its_plain_loop_with_combined_settings(name, combination):
    check(name, accepted(name, COMBINATIONS[combination]))


@pytest.mark.slow
@pytest.mark.parametrize("name, settings", [
    ("FedAvg", ["top-k"]), ("FedDyn", ["secure"]), ("FedProx", ["epochs"]), ("LGFedAvg", ["steps", "user's model"])])
def test_dp_sgd_with_other_settings(name, settings):
    check(name, ["dp-sgd", *settings])


@pytest.mark.slow
@pytest.mark.parametrize("name", REFUSED)
def test_a_method_refuses_the_settings_that_it_cannot_keep(name):
    for refused in sorted(REFUSED[name] - (DP if name in NOISED_STATISTICS else set())):
        setting, changes = experiment(name, setting_of([refused]))
        problems = setting.problems(**changes)
        assert problems and all(isinstance(problem, fl.Problem) for problem in problems), refused
        assert all(SLOTS[refused] in {path.partition(".")[0] for path in each.paths} for each in problems), refused
        with pytest.raises(fl.BadInput):
            product(setting.changed(**changes))


@pytest.mark.slow
@pytest.mark.parametrize("name, setting", [
    *(("FedAvg", setting) for setting in SETTINGS if setting not in COMBINED_ONLY),
    ("LocalOnly", "dp-sgd"), ("FedProto", "top-k")])
def test_a_single_setting_moves_the_result_or_is_warned_about(name, setting):
    check_alone(name, setting)


@pytest.mark.release
@pytest.mark.parametrize("name", METHODS)
def test_every_method_with_every_setting_and_combination(name):
    for setting in accepted(name, SETTINGS):
        if setting not in COMBINED_ONLY:
            check_alone(name, setting)
    for settings in COMBINATIONS.values():
        check(name, accepted(name, settings))
