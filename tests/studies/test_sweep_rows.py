"""The user's own methods are rows beside the recipes, under the same conditions and with the right names."""

import warnings
from functools import partial

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.spec.auto import as_written
from fedlab_widgets.experiments.methods.recipes import is_method
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.studies.sweep import Grid

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:.*so its row is marked")]

BASE = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.Dirichlet(clients=3, alpha=0.5), rounds=2,
                     local=fl.SGD(lr=0.3, epochs=2, batch=128), evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))
DP = {"privatise": fl.CentralDP(noise_multiplier=1.0), "aggregate": fl.Mean(weights="uniform", denominator="expected")}


class Shrink(fl.Method):
    mu: float = 0.5

    def after(self, server, replies):
        with torch.no_grad():
            for weight in server.model.parameters():
                weight *= self.mu


class Careful(fl.Method):
    lr: float = 0.1


def smoothed(model, loader, client, smoothing=0.3, lr=0.5):
    optimizer = torch.optim.SGD(model.parameters(), lr=lr)
    for x, y in loader:
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(model(x), y, label_smoothing=smoothing).backward()
        optimizer.step()


def first(updates, weights):
    return updates[0]


def grid(methods, base=BASE, **axes):
    return Grid.of(base, {"method": methods, **axes})


def row(value, base=BASE):
    return grid({"Ours": value}, base).cells["Ours",]


def swept(methods, out, **options):
    return fl.sweep(BASE, {"method": methods}, **{"seeds": 1, "out": out, "progress": False} | options)


@pytest.mark.parametrize("value, changes, name", [
    (Shrink, {"local": Shrink(lr=0.3, epochs=2, batch=128)}, "Shrink"),
    (Shrink(mu=0.1, epochs=1), {"local": Shrink(mu=0.1, lr=0.3, epochs=1, batch=128)}, "Shrink"),
    (Careful(), {"local": Careful(lr=0.1, epochs=2, batch=128)}, "Careful"),
    (fl.Adam(), {"local": fl.Adam(epochs=2, batch=128)}, "Adam"),
    (fl.SGD(steps=3), {"local": fl.SGD(lr=0.3, steps=3, batch=128)}, "SGD"),
    (smoothed, {"local": fl.TrainingFunction.of(smoothed, batch=128)}, "smoothed"),
    (first, {"aggregate": first}, "first"),
    (fl.Median, {"aggregate": fl.Median()}, "Median"),
    (fl.Proximal(mu=1), {"local.correct": fl.Proximal(mu=1)}, None),
    ({"method": "fedprox", "local.correct.0.mu": 1}, {"local.correct": fl.Proximal(mu=1)}, None),
    ({"local": Shrink, "local.mu": 0.2, "aggregate": "median"},
     {"local": Shrink(mu=0.2, lr=0.3, epochs=2, batch=128), "aggregate": fl.Median()}, None),
    (BASE.changed(local=Shrink(), seed=7), {"local": Shrink()}, "Shrink"),
    (BASE.changed(aggregate="median", name="Mine"), {"aggregate": fl.Median()}, "Mine")])
def test_a_row_is_fedavg_with_the_users_changes(value, changes, name):
    for base in (BASE, BASE.changed(method=fl.FedAvgM(encode=fl.TopK()))):
        ((called,), cell), = grid([value], base).cells.items()
        assert as_written(cell.changed(name="fedavg")) == as_written(BASE.changed(**changes))
        assert called == (name or called) and called not in ("FedAvg", "FedProx") and cell.name not in BOOK


@pytest.mark.parametrize("optimiser", [fl.Adam(lr=0.01, epochs=3), fl.SGD(steps=4, batch=None), fl.SGD(clip=0.5)])
def test_a_method_trains_with_the_settings_optimiser(optimiser):
    found = grid([Shrink], BASE.changed(local=optimiser))
    assert found.cells["Shrink",].local.base_optimiser == optimiser and not found.found([]).notes


def test_a_value_that_overrides_a_methods_own_default_survives():
    chosen = BASE.changed(local=Careful(lr=0.007))
    assert chosen.method.lr == row(chosen).local.lr == 0.007


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_mark_names_a_users_model_and_not_its_digests():
    base = BASE.changed(net=torch.nn.Sequential(torch.nn.Flatten(), torch.nn.Linear(64, 10)))
    other = base.changed(net=torch.nn.Sequential(torch.nn.Flatten(), torch.nn.Linear(64, 10, bias=False)))
    assert [*grid({"other": other}, base).marks.values()] == [("has its own model",)]


def test_recipes_that_are_methods_inherit_as_the_users_do():
    for name, recipe in BOOK.items():
        if isinstance(local := recipe.experiment.local, fl.Method) and is_method(name) and local.batch == 32:
            assert fl.studies.sweep_methods.changed(BASE, {"method": name}).local.batch == 128, name


def test_a_recipe_that_is_a_method_passes_its_hyperparameters_on():
    found = grid(["fedavg", "pfedme", "fedrod", Shrink], fl.recipe("pfedme").changed(**{"local.lr": 0.02}))
    assert len({(e.local.lr, e.local.epochs, e.local.batch) for e in found.cells.values()}) == 1
    assert not found.found([]).notes


def test_methods_are_compared_where_fedavg_cannot_run():
    base = fl.recipe("vertical")
    mine = base.changed(**{"local.lr": 0.05})
    assert [cell.local for cell in grid({"a": "vertical", "b": mine}, base).cells.values()] == [base.local, mine.local]
    with pytest.warns(UserWarning, match="FedAvg"):
        cells = Grid.of(base, {"method": ["vertical", "fedavg"]}).cells.values()
    assert [cell.partition for cell in cells] == [base.partition, fl.IID()]


@pytest.mark.parametrize("base, value, noted", [
    ({}, Shrink, False), ({}, fl.Median(), False), (DP, fl.Proximal(), False), ({}, "fedprox", False),
    ({}, {"rounds": 5}, True), ({}, BASE.changed(net=fl.MLP()), True), ({}, Shrink(epochs=9), True),
    ({}, Careful, True), ({"local.momentum": 0.9}, Shrink, False), (DP, BASE.changed(aggregate="median"), True),
    ({"local": fl.SGD()}, smoothed, True)])
def test_the_caption_names_a_row_whose_conditions_differ(base, value, noted):
    with warnings.catch_warnings(action="ignore"):
        assert ("Ours" in grid({"Ours": value}, BASE.changed(**base)).found([]).summary().caption) == noted


@pytest.mark.parametrize("value, axes, said", [
    (BASE.changed(rounds=9), {}, "rounds"), (fl.recipe("fedprox"), {}, "task"),
    (BASE.changed(**{"partition.clients": 5}), {"partition.alpha": [1]}, "partition.clients"),
    (BASE.changed(attack=fl.SignFlip()), {}, "attack"), (fl.SignFlip(), {}, "attack"), (3, {}, "3"),
    ({"seed": 1}, {}, "seed"), ({1: 2}, {}, "paths"), ({"method": "fedprix"}, {}, "recipe"),
    (torch.nn.Linear(2, 2), {}, "Linear"), ({"local.lr": -1}, {}, "local.lr"),
    ({"local": Shrink()}, {"local": [fl.SGD()]}, "local"), ({"local.lr": 1}, {"local.lr": [2]}, "local.lr"),
    (Shrink(), {"local.muu": [1]}, r"local\.muu.*local\.mu\?")])
def test_an_unfair_or_mislabelled_row_is_refused(value, axes, said):
    with pytest.raises(fl.BadInput, match=said):
        grid({"Ours": value}, **axes)


def test_methods_with_different_metrics_are_not_ranked_together():
    with pytest.raises(fl.BadInput, match="accuracy and inertia"):
        grid(["fedavg", "k-means"])


def test_an_experiment_may_differ_in_what_an_axis_sets(monkeypatch):
    monkeypatch.setenv("FEDLAB_ROUNDS", "1")   # which shortens the row's experiment too
    mine = BASE.changed(aggregate="median", **{"partition.alpha": 9})
    assert grid([mine], **{"partition.alpha": [1]}).cells["Median", "1"].partition.alpha == 1


@pytest.mark.parametrize("base", [BASE, BASE.changed(local=Shrink(lr=0.3, epochs=2, batch=128))])
@pytest.mark.filterwarnings("ignore:each row")
def test_an_axis_applies_to_the_methods_that_have_it(base):
    found = grid(["fedavg", Shrink, smoothed], base, **{"local.mu": [0.1, 0.2], "local.smoothing": [0.0]})
    assert found.cells["FedAvg", "0.1", "0.0"] == found.cells["FedAvg", "0.2", "0.0"] == BASE
    assert [found.cells["Shrink", mu, "0.0"].local.mu for mu in ("0.1", "0.2")] == [0.1, 0.2]
    assert found.cells["smoothed", "0.1", "0.0"].local.smoothing == 0
    assert any("FedAvg and smoothed" in note for note in found.notes)


def test_the_centralised_baseline_pools_the_clients_of_each_partition():
    found = grid(["centralised"], **{"partition.alpha": [1, 2]})
    assert [cell.partition.of.alpha for cell in found.cells.values()] == [1, 2] and not found.notes


def test_rows_equal_single_runs_and_only_edited_ones_are_trained_again(tmp_path):
    def define(source):
        scope = {"fl": fl, "__name__": __name__}
        exec(f"class Edited(fl.Method):\n    {source}", scope)
        return {"FedAvg": "fedavg", "Function": partial(smoothed, lr=0.2), "Ours": scope["Edited"]}

    found = swept(define("a: int = 1"), tmp_path / "sweep")
    alone = fl.run(BASE.changed(local=partial(smoothed, lr=0.2)).changed(**{"local.batch": 128}), tmp_path / "alone",
                   progress=False)
    assert found.data.loss[1] == alone.history.loss.iloc[-1] and found.data.loss[2] == found.data.loss[0]
    written = {path: path.stat().st_mtime_ns for path in found.path.rglob("events.jsonl")}
    for source, folder in [("a: int = 1", "Ours"), ("a: int = 2", "Ours@2"), ("b: int = 2", "Ours@3"),
                           ("b: int = 2\n    def before(self, server): server.clients = [0]", "Ours@4"),
                           ("a: int = 1", "Ours")]:
        again = swept(define(source), found.path)
        assert again.data.folder.tolist() == ["FedAvg/seed-0", "Function/seed-0", f"{folder}/seed-0"]
    assert written == {path: path.stat().st_mtime_ns for path in written}


def test_an_interrupted_row_resumes(tmp_path):
    whole, calls = swept([Shrink], tmp_path / "whole"), []
    fl.run(row(Shrink), tmp_path / "cut/Shrink/seed-0", progress=False, on_round=lambda result: calls.append(1),
           stop=lambda: bool(calls))
    assert fl.open_run(tmp_path / "cut/Shrink/seed-0").status == "stopped"
    assert swept([Shrink], tmp_path / "cut").data[["loss", "folder"]].equals(whole.data[["loss", "folder"]])


@pytest.mark.release
def test_workers_give_the_same_results_and_runs_open_without_the_code(tmp_path, warm_python):
    methods, tune = ["fedprox", Shrink, smoothed], {"local.lr": [0.01, 0.3, 100]}
    with warnings.catch_warnings(record=True, action="always") as seen:
        here, apart = (swept(methods, tmp_path / str(n), workers=n, tune=tune, tune_seeds=1) for n in (1, 2))
    assert here.data.loss.equals(apart.data.loss) and not [w for w in seen if "one after" in str(w.message)]
    code = ("import sys, fedlab_widgets as fl; runs = [fl.open_run(p) for p in sys.argv[1:]]; "
            "print(*fl.compare(runs, 'loss').data.query('round == 2')['mean'])")
    printed = warm_python(code, *(apart.path / at for at in apart.data.folder))
    assert [*map(float, printed.split())] == here.data.loss.tolist()
