"""`fedlab doctor --gpu`: whether a card gives the processor's figures, and how fast: a table for a bug report."""

from __future__ import annotations

import platform
import time
import warnings

import torch
from rich import box
from rich.console import Console
from rich.table import Table

from ..core.threads import float32_products, one_thread
from ..core.types import never
from ..engine import hardware
from ..engine.build_world import world_of
from ..engine.evaluation import measure, readings
from ..engine.executors import fitting
from ..engine.plan import begin, prepare
from ..engine.round import run_round
from ..experiments.experiment import Experiment
from ..experiments.recipes import recipe
from ..parts.net.cnn import CNN
from ..parts.partition.iid import IID
from ..parts.task.benchmarks.shipped import Digits

ROUNDS = 3
NEAR = 2e-3   # of the model's length; products of float32 are rounded, and 10 bits of fraction (TF32) are allowed
FAMILIES = ("fedavg", "scaffold", "fedadam", "dp-fedavg", "fedper", "ditto", "trimmed-mean", "qsgd", "backdoor",
            "fedkseed")


def experiments() -> dict[str, Experiment]:
    """One of each family: the default, and a net with convolutions."""
    found = {name: recipe(name).changed(rounds=ROUNDS) for name in FAMILIES}
    return found | {"cnn": Experiment(name="cnn", task=Digits(), net=CNN(), partition=IID(clients=10), rounds=ROUNDS)}


def played(experiment: Experiment, device: torch.device) -> tuple[torch.Tensor, float, float]:
    """The model after the last round, its accuracy, and the seconds of a round after the first."""
    with one_thread(), warnings.catch_warnings():
        warnings.simplefilter("ignore")
        # From revision 2 on, a GPU draws other noise than the CPU.
        plan = prepare(experiment, world_of(experiment, device, revision=1))
        state, executor, marks = begin(plan), fitting(plan.world)[0].settled(plan.world), []
        for _ in range(experiment.rounds):
            state, _events = run_round(plan, state, executor, never)
            marks.append((float(state.model.sum()), time.perf_counter()))   # a figure that is read is there
        accuracy = readings(experiment, measure(plan, state), state.round).metrics["accuracy"]
    return state.model.cpu(), accuracy or 0.0, (marks[-1][1] - marks[0][1]) / (len(marks) - 1)


def report(console: Console, device: torch.device, some: dict[str, Experiment] | None = None) -> bool:
    """Print what came out, a line an experiment; True when every model is the processor's."""
    name = torch.cuda.get_device_name(device) if device.type == "cuda" else device.type
    products = f", float32 products in {float32_products()}" if device.type == "cuda" else ""
    console.print(f"{device} ({name}{products}) against {hardware.words(hardware.cpu())}; torch {torch.__version__}, "
                  f"{platform.platform()}\n", soft_wrap=True)
    table = Table("experiment", "accuracy\nCPU", "accuracy\nGPU", "models\ndiffer by", "s/round\nCPU",
                  "s/round\nGPU", "", box=box.SIMPLE)
    wrong = 0
    for what, e in (some or experiments()).items():
        try:
            (here, right, slow), (there, said, fast) = played(e, torch.device("cpu")), played(e, device)
            off = float((here - there).norm() / here.norm().clamp(min=1e-30))
            good = off <= NEAR
            table.add_row(what, f"{right:.3f}", f"{said:.3f}", f"{off:.1e}", f"{slow:.3f}", f"{fast:.3f}",
                          "ok" if good else "WRONG")
        except Exception as error:   # noqa: BLE001  (whatever a card says belongs into the table)
            good = False
            table.add_row(what, "", "", "", "", "", f"WRONG: {type(error).__name__}: {str(error).splitlines()[0][:60]}")
        wrong += not good
    console.print(table)
    console.print(f"{wrong} of {table.row_count} differ: please report this table" if wrong else
                  "GPU and CPU results agree", soft_wrap=True)
    return not wrong
