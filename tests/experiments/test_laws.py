"""The five laws of editing, on seeded sequences of edits over the catalogue."""

import copy
import pickle
import random
from functools import cache, partial

import pytest
import torch
from sklearn.datasets import load_wine
from torch.utils.data import DataLoader, TensorDataset

import fedlab_widgets as fl
from fedlab_widgets import cli
from fedlab_widgets.core.spec.auto import as_written
from fedlab_widgets.core.spec.part import built_in_name
from fedlab_widgets.experiments.editing import edit
from fedlab_widgets.experiments.methods.algorithm import METHOD_SLOTS, as_method
from fedlab_widgets.experiments.methods.identity import CHOSEN_SLOTS
from fedlab_widgets.experiments.methods.recipes import defining
from fedlab_widgets.experiments.methods.swap import separate, setting_differences
from fedlab_widgets.experiments.no_effect import idle_slots
from fedlab_widgets.experiments.paths import within
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.studies import sweep_methods
from fedlab_widgets.widgets.state.settings.settings import Settings
from tests.experiments.methods.named_methods import NAMED

pytestmark = pytest.mark.slow

METHODS = [
    *(cls() for cls in NAMED),
    *(cls() for cls in fl.catalogue("local").values() if issubclass(cls, fl.Method) and built_in_name(cls)),
]
BASELINES = (fl.LocalOnly, fl.Centralised)
WORK = {"local.epochs", "local.steps"}  # one setting, in either unit
OPTIMISERS = [fl.SGD(lr=0.05), fl.SGD(epochs=1), fl.SGD(momentum=0.5), fl.Adam(), fl.AdamW(), fl.PrivateSGD()]
on_walks = pytest.mark.parametrize("stride", [8, pytest.param(1, marks=pytest.mark.release)])


@cache
def values():
    """The values that edits choose from, by path."""
    frame = load_wine(as_frame=True).frame
    loaders = [DataLoader(TensorDataset(torch.eye(20), torch.arange(20) % 2), batch_size=5)] * 2
    return {
        "task": [
            fl.from_frame(frame, "target"),
            fl.from_frame(frame.assign(site=frame.index % 4), "target", client="site"),
            fl.from_arrays(frame[["alcohol", "ash"]].to_numpy(), frame.target),
            fl.from_datasets(loaders),
            fl.Digits(),
            fl.HeartDisease(),
        ],
        "partition": [fl.IID(), fl.ByGroup(), fl.Dirichlet(clients=20), fl.NoisyLabels(of=fl.IID()), "auto"],
        "local": OPTIMISERS,
        "local.lr": [0.1, 0.05],
        "local.epochs": [1, 3, "auto"],
        "local.batch": [16, 32],
        "net": [fl.Logistic(), fl.MLP(hidden=(8, 8))],
        "schedule": [fl.Synchronous(sampler=fl.UniformSampler(m=2))],
        "attack": [fl.SignFlip(), None],
        "rounds": [50],
        "method": METHODS,
        "distribute": [fl.LocalLayers()],
        "fairness": [fl.Reweigh(), fl.FairThresholds()],
        "personalise": [fl.FineTune(), None],
        "privatise": [fl.LocalDP(), None],
        "encode": [fl.TopK(), fl.Quantise()],
        "aggregate": [fl.Median(), fl.TrimmedMean()],
        "server": [fl.ServerMomentum()],
        "network": [fl.AccessLines()],
        "probe": [fl.LabelInference()],
        "evaluate": [fl.Evaluation(every=2)],
        "precision": ["float64"],
        "seed": [3],
        "deterministic": [False, True],
    }


def test_the_edits_cover_every_slot():
    assert {path.partition(".")[0] for path in values()} == {*fl.Experiment.model_fields, "method"} - {"name"}


def random_edit(rng):
    path = rng.choice([*values(), "task", "local", "method"])
    return {path: rng.choice(values()[path])}


def attempt(make, changes):
    """The experiment, or None if it is refused."""
    try:
        return make(**changes)
    except fl.BadInput:
        return None


def quietly(e, *edits):
    """The result of several edits; None if one is refused."""
    for changes in edits:
        e = e and attempt(partial(edit_with, e), changes)
    return e


def edit_with(e, **changes):
    """`changed`, which however refuses an optimiser that the experiment already has."""
    return edit(e, changes)


@cache
def steps(stride):
    """Each step of the walks, which begin at every `stride`-th method and recipe, the latter as a hand-written copy."""
    rng = random.Random(0)
    starts = [fl.Experiment(**as_written(entry.experiment)) for entry in [*BOOK.values()][::stride]]
    starts += [attempt(fl.Experiment, {"method": method}) for method in METHODS[::stride]]
    found = []
    for e in filter(None, starts):
        for _ in range(2):
            changes = random_edit(rng)
            new = attempt(e.changed, changes)
            if new is not None:
                found.append((e, changes, new))
                e = new
    assert len(found) > 280 // stride
    return found


def slot_of(changes):
    return next(iter(changes)).partition(".")[0]


def replaces_method(changes):
    """A server optimiser, personalisation or distribution is a method, which another replaces without a notice."""
    return "method" in changes and bool(changes.keys() & {*METHOD_SLOTS} - {*CHOSEN_SLOTS})


def removes_others(changes):
    """A baseline omits parts, and `privatise=None` removes DP-SGD, so their place in the order matters."""
    return isinstance(changes.get("method"), BASELINES) or changes.get("privatise", ...) is None


@on_walks
def test_an_edit_changes_only_what_it_names(stride):
    for e, changes, new in steps(stride):
        before = separate(e)[1]
        allowed = {*changes, *(before.automatic if "task" in changes else ())}
        if slot_of(changes) not in ("schedule", "attack"):  # the others decide the width or the noise
            allowed |= {path for path in before.automatic if within(path, "local")}
        if changes == {"privatise": None}:
            allowed.add("local")
        if isinstance(changes.get("method"), BASELINES):
            allowed |= {"privatise", "encode", "aggregate", "attack", "probe"}
        if allowed & WORK:
            allowed |= WORK
        for path, _ in setting_differences(before, separate(new)[1]):
            assert any(within(path, each) for each in allowed), (e, changes, path)
        still_automatic = {path for path in before.automatic if not any(within(path, each) for each in changes)}
        automatic = {*separate(new)[1].automatic}
        if automatic & WORK or "local.epochs" in changes:
            automatic |= WORK
        assert still_automatic <= automatic, (e, changes)


@on_walks
def test_changing_the_setting_keeps_the_method_and_the_privacy(stride):
    for e, changes, new in steps(stride):
        if slot_of(changes) in changes.keys() - {"method", "privatise", *METHOD_SLOTS}:
            assert new.method == e.method, (e, changes)
            assert new.name == e.name or defining(e.name), (e, changes)
            assert new.is_private >= e.is_private, (e, changes)


@pytest.mark.parametrize("optimiser", [fl.SGD(lr=0.05, epochs=1), fl.Adam(), fl.PrivateSGD()], ids=repr)
@pytest.mark.parametrize("stride", [3, pytest.param(1, marks=pytest.mark.release)])
def test_a_new_optimiser_keeps_every_method_that_the_constructor_accepts_with_it(optimiser, stride):
    kept = 0
    for method in METHODS[::stride]:
        before = attempt(fl.Experiment, {"task": fl.Digits(), "method": method})
        expected = attempt(fl.Experiment, {"task": fl.Digits(), "method": method, "local": optimiser})
        if before and expected and method not in (fl.KMeans(), fl.BoostedTrees()):  # these have no optimiser
            assert quietly(before, {"local": optimiser}) == expected, method
            kept += 1
    assert kept > 25 // stride


@pytest.mark.parametrize(
    "name, changes, expected",
    [
        ("fedsgd", {"local": fl.SGD(lr=0.05)}, "fedavg"),
        ("fedsgd", {"local.lr": 0.05}, "fedsgd"),
        ("dp-fedavg", {"privatise": None}, "fedavg"),
        ("dp-fedavg", {"privatise": fl.CentralDP(epsilon=1)}, "dp-fedavg"),
        ("scaffold", {"local.correct": ()}, "fedavg"),
        ("krum", {"aggregate": fl.TrimmedMean()}, "fedavg"),
    ],
)
def test_a_methods_name_goes_with_what_defines_it(name, changes, expected):
    assert fl.recipe(name).changed(**changes).name == expected


def test_a_method_that_is_taken_out_slot_by_slot_leaves_nothing_behind():
    plain = fl.Experiment(task=fl.Digits())
    slots = {slot: getattr(plain, slot) for slot in ("net", "local", "distribute", "encode", "aggregate")}
    assert attempt(plain.changed(method=fl.IFCA()).changed, slots) == plain


@on_walks
def test_independent_edits_commute(stride):
    rng = random.Random(1)
    compared = 0
    for e, first, _ in steps(stride)[::3]:
        second = random_edit(rng)
        if slot_of(first) == slot_of(second) or "method" in first | second and separate(e)[0].get("local"):
            continue  # the same slot, in which a dotted path may name a field of the method
        takes_method_apart = (first | second).keys() & METHOD_SLOTS & as_method(e.method).defined().keys()
        if replaces_method(first | second) or removes_others(first | second) or takes_method_apart:
            continue
        results = [quietly(e, first, second), quietly(e, second, first), quietly(e, first | second)]
        if None not in results[:2]:
            if (first | second).keys() & {*METHOD_SLOTS}:  # a recipe's name stays when a part is added to it
                results = [each and each.changed(name="any") for each in results]
            assert results[0] == results[1] == results[2], (e, first, second)
            compared += 1
    assert compared > 55 // stride


@pytest.mark.parametrize("count", [16, pytest.param(60, marks=pytest.mark.release)])
def test_edits_in_any_order_equal_the_constructor(count):
    rng = random.Random(2)
    slots = [path for path in values() if "." not in path]
    compared = 0
    for _ in range(count):
        fields = {slot: rng.choice(values()[slot]) for slot in rng.sample(slots, 4)}
        edited = quietly(fl.Experiment(), *({slot: value} for slot, value in fields.items()))
        if edited and "privatise" in fields and "local" in fields:  # in one call, the optimiser is meant literally
            edited = edited.changed(local=fields["local"], privatise=fields["privatise"])
        if edited and not replaces_method(fields) and not isinstance(fields.get("method"), BASELINES):
            assert edited == fl.Experiment(**fields), fields
            compared += 1
    assert compared > 0.75 * count


def from_code(e):
    exec(e.to_python(), scope := {"task": e.task})
    return scope["experiment"]


@on_walks
def test_equal_experiments_behave_alike(stride):
    for e, changes, new in steps(stride)[::13]:
        twins = [fl.Experiment.from_json(e.to_json()), copy.deepcopy(e), from_code(e)]
        if e.task.name != "datasets":
            twins.append(pickle.loads(pickle.dumps(e)))
        for twin in twins:
            assert twin == e
            assert attempt(twin.changed, changes) == new, (e, changes)
        chosen = e.changed(**e.automatic)
        assert (chosen == e) is (not e.automatic)


@on_walks
def test_the_name_decides_nothing(stride):
    for e, changes, new in steps(stride)[::7]:
        for name in ("mine", "krum", "ditto"):
            renamed = attempt(e.changed(name=name).changed, changes)
            assert renamed.changed(name=new.name) == new, (e, name, changes)


def test_the_name_decides_nothing_in_a_sweep():
    rows = ["fedavg", "fedprox", "fedsgd", "dp-fedavg"]
    for e in (fl.Experiment(method=fl.FedProx(mu=0.5)), fl.Experiment(local=fl.SGD(steps=3))):
        for row in rows:
            cells = {sweep_methods.changed(e.changed(name=name), {"method": row}, others=rows) for name in rows}
            assert len(cells) == 1


@on_walks
def test_sweeps_and_the_lab_edit_alike(stride):
    for e, changes, new in steps(stride)[::3]:
        assert not (lab := Settings(e)).submit(changes), (e, changes)
        assert lab.choices.experiment == new or idle_slots(new), (e, changes)  # the lab resets what a baseline ignores
        assert sweep_methods.changed(e, changes).changed(name=new.name) == new, (e, changes)


def test_the_command_line_and_a_branch_edit_alike(tmp_path):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), method=fl.FedProx(), rounds=2)
    expected = e.changed(local=fl.Adam())
    run = fl.run(e, tmp_path / "run", progress=False)
    assert expected.method == fl.FedProx()
    assert cli.read(str(run.path / "spec.json"), ["local=adam"], None) == expected
    assert run.branch(round=1, local=fl.Adam(), out=tmp_path / "branch").experiment == expected
