"""Writes runs and sweeps whose experiments depend on how edits and defaults were resolved before version 0.8.

    git archive COMMIT fedlab_widgets data | tar -x -C SCRATCH
    PYTHONPATH=SCRATCH python write.py COMMIT [FAMILY ...]

Two commits wrote them, and both call themselves 0.7.0. The archives of c484809a, the last one, are laid out like those
of `written_since_0_3`. Those of 517e38d0, from before recipes had standard settings, hold one finished sweep each.
The tests repeat the calls below, and the archives hold fingerprints of the classes, so do not edit either.
"""

import runpy
import shutil
import sys
import tempfile
import warnings
from functools import partial
from pathlib import Path

import numpy as np
import pandas as pd

import fedlab_widgets as fl


class Decayed(fl.Method):
    """Local training with an L2 penalty."""

    strength: float = 0.01

    def train(self, model, loader, client):
        def loss(x, y):
            penalty = sum(parameter.square().sum() for parameter in model.parameters())
            return client.loss(model, x, y) + self.strength * penalty

        return self.sgd(model, loader, loss)


class GentleSGD(fl.SGD):
    """SGD with a lower default learning rate."""

    lr: float = 0.02


def frame():
    """120 rows of integers, which are the same with every version of NumPy."""
    row = np.arange(120)
    dose, age = row * 7 % 31, row * 11 % 37
    site = np.array(["north", "south", "west"])[row % 3]
    return pd.DataFrame({"dose": dose, "age": age, "site": site, "ill": (dose + age > 33).astype(int)})


def table():
    return fl.from_frame(frame().drop(columns="site"), outcome="ill")


def table_with_clients():
    return fl.from_frame(frame(), outcome="ill", client="site")


def arrays():
    return fl.from_arrays(frame()[["dose", "age"]].to_numpy("float32") / 32, frame().ill.to_numpy())


def small(task, **settings):
    return fl.Experiment(task=task, net=fl.MLP(hidden=(4,)), rounds=3, **settings)


def two_clients(task, **settings):
    return small(task, partition=fl.IID(clients=2), **settings)


def recipe(name, **changes):
    return fl.recipe(name).changed(rounds=3, **{"net.hidden": (2,), "evaluate.every": 3}, **changes)


RUNS = {
    "table": lambda: small(table()),
    "table_sgd": lambda: two_clients(table(), local=fl.SGD(lr=0.05)),
    "table_changed_sgd": lambda: two_clients(table()).changed(local=fl.SGD(lr=0.05)),
    "table_adam": lambda: two_clients(table(), local=fl.Adam(lr=0.01)),
    "table_private": lambda: two_clients(table(), local=fl.PrivateSGD(noise_multiplier=2.0)),
    "arrays": lambda: small(arrays()),
    "arrays_sgd": lambda: two_clients(arrays(), local=fl.SGD(lr=0.05)),
    "client_column": lambda: small(table_with_clients()),
    "changed_to_client_column": lambda: small(table()).changed(task=table_with_clients()),
    "wrapper": lambda: small(table(), partition=fl.Noisy()),
    "wrapper_of_client_column": lambda: small(table_with_clients(), partition=fl.Noisy()),
    "changed_to_wrapper": lambda: two_clients(table()).changed(partition=fl.Noisy()),
    "own_method": lambda: two_clients(table(), method=Decayed()),
    "own_method_as_local": lambda: two_clients(table(), local=Decayed()),
    "own_sgd": lambda: two_clients(table(), local=GentleSGD()),
    "recipe": lambda: recipe("krum"),
    "recipe_other_task": lambda: recipe("krum", task=fl.Digits()),
    "recipe_other_partition": lambda: recipe("ditto", partition=fl.IID(clients=2)),
}
METHODS = ["centralised", "fedsgd", fl.FedProx(mu=0.1)]
# By name: the experiment and its axes. The axis `server.lr` leaves the optimiser and the clients as they are.
SWEEPS = {f"sweep_{name}": (experiment, {"server.lr": [0.9]}) for name, experiment in RUNS.items()} | {
    "sweep_lr": (lambda: two_clients(table()), {"local.lr": [0.05]}),
    "sweep_optimisers": (lambda: two_clients(table()), {"local": [fl.SGD(lr=0.05), fl.Adam(lr=0.01)]}),
    "sweep_methods": (lambda: two_clients(table()), {"method": METHODS}),
    "sweep_methods_sgd": (RUNS["table_sgd"], {"method": METHODS}),
    "sweep_methods_arrays": (lambda: two_clients(arrays()), {"method": METHODS}),
    "sweep_own_methods": (lambda: two_clients(table()), {"method": [Decayed(), GentleSGD()]}),
    # The folders of these rows are named after the text of their values, which had every field.
    "sweep_lists_of_parts": (lambda: two_clients(table()), {"local.correct": [[], [fl.Proximal()]]}),
    # The axis removed the control variates, so these runs are FedAvg under the name "scaffold".
    "sweep_erased_scaffold": (
        lambda: two_clients(table(), method=fl.SCAFFOLD()),
        {"local": {"two": fl.SGD(epochs=2), "three": fl.SGD(epochs=3)}},
    ),
}
# The sweeps of 517e38d0, by name: a recipe and its changes.
FORMER_RECIPES = {
    "fedprox": ("fedprox", {}),
    "fedprox_partition": ("fedprox", {"partition": fl.Dirichlet(clients=5)}),
    "krum_clients": ("krum", {"partition.clients": 8}),
    "krum_task": ("krum", {"task": fl.Digits()}),
    "ditto_partition": ("ditto", {"partition": fl.IID(clients=4)}),
    "reweighing_clients": ("reweighing", {"partition.clients": 4}),
}


def sweep_arguments(name):
    if name in FORMER_RECIPES:
        recipe_name, changes = FORMER_RECIPES[name]
        experiment = fl.recipe(recipe_name).changed(rounds=1, **changes)
        return {"experiment": experiment, "axes": {"local.lr": [0.05]}, "seeds": 1}
    experiment, axes = SWEEPS[name]
    return {"experiment": experiment(), "axes": axes, "seeds": 2}


def write_former_recipes(target, names):
    for name in names or FORMER_RECIPES:
        with tempfile.TemporaryDirectory() as place:
            fl.sweep(**sweep_arguments(name), out=Path(place, "finished"), workers=1, progress=False)
            shutil.make_archive(str(target / name), "xztar", place, "finished")


def write_finished_and_killed(target, names):
    """A sweep is killed in the second seed of its first row, when every row has begun."""
    writer = runpy.run_path(str(target.parents[1] / "written_since_0_3" / "write.py"))
    writer["RUNS"].update({name: ((0, 7), experiment) for name, experiment in RUNS.items()})
    writer["SWEEPS"].update({name: ((0, 7), "seed-1", partial(sweep_arguments, name)) for name in SWEEPS})
    for name in names or RUNS | SWEEPS:
        status = writer["apart"](writer["write"], name, target)
        print(name, "FAILED" if status else "written", flush=True)


if __name__ == "__main__":
    import sklearn.datasets, torch._dynamo  # noqa: E401, F401, I001  (once, rather than in every fork)

    warnings.simplefilter("ignore")
    fl.recipe("fedavg")  # imports every part, likewise
    tasks = table(), table_with_clients()  # run folders do not keep the rows of a frame
    commit, *families = sys.argv[1:]
    write = {"517e38d0": write_former_recipes, "c484809a": write_finished_and_killed}[commit]
    folder = Path(__file__).resolve().parent / commit
    folder.mkdir(exist_ok=True)
    print(f"version {fl.__version__} in {Path(fl.__file__).parent}", flush=True)
    write(folder, families)
