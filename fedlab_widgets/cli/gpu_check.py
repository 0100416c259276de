"""`fedlab doctor --gpu`: agreement with the CPU, resuming and speed, as Markdown for a bug report."""

from __future__ import annotations

import platform
import statistics
import time
import warnings
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import islice, pairwise
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import torch
from rich.console import Console
from torch import Tensor, nn

import fedlab_widgets as fl

from ..core.events import Failed, RoundEnded, Started
from ..core.random import noise
from ..core.text import size as in_bytes
from ..core.threads import full_precision, one_thread
from ..core.types import never
from ..engine.execution import hardware
from ..engine.plan import begin
from ..engine.round import run_round
from ..runs.preparation import ready
from .bench.gpu_workloads import WORKLOADS, Size, Workload, transformer

ROUNDS = 3      # of an agreement check, and timed after one round of warm-up
NEAR = 1e-2     # relative distance between the changes of two models; quantisers and Adam amplify rounding errors
SECONDS = 300   # after which no further timing begins
FAMILIES = ("fedavg", "scaffold", "fedadam", "dp-fedavg", "fedper", "ditto", "trimmed-mean", "qsgd", "backdoor",
            "fedkseed")
SMALL = Size(clients=4, cohort=4, samples=100, test=100, side=16, width=16)
Row = tuple[bool, list[str]]   # whether a check passed, and its cells


def report(console: Console, device: torch.device, some: Mapping[str, fl.Experiment] | None = None,
           size: Size = Size(), small: Size = SMALL) -> bool:
    """Print each result as soon as it is known, and return whether all checks passed.

    Args:
        console: Where to print.
        device: The GPU.
        some: The experiments to compare with the CPU; by default one of each family of methods.
        size: The size of the timed workloads.
        small: The size of the workloads that are resumed.
    """
    def say(line: str) -> None:
        console.print(line, soft_wrap=True, markup=False, highlight=False)

    def table(title: str, columns: list[str], checks: Mapping[str, Callable[[], Row]], timed: bool = False) -> int:
        failures = 0
        say(f"\n{title}\n\n| | {' | '.join(columns)} | result |\n|{' --- |' * (len(columns) + 2)}")
        for name, check in checks.items():
            if timed and time.monotonic() > deadline:
                say(f"| {name} |{' |' * len(columns)} skipped: out of time |")
                continue
            try:
                passed, cells = check()
                verdict = "ok" if passed else "WRONG"
            except Exception as error:   # whatever a GPU raises belongs in the report
                passed, cells = False, [""] * len(columns)
                verdict = f"WRONG: {type(error).__name__}: {' '.join(str(error).split())[:200]}"
            say(f"| {' | '.join([name, *cells, verdict])} |")
            failures += not passed
        return failures

    deadline, resnet = time.monotonic() + SECONDS, WORKLOADS["ResNet-18"]
    say(f"\n{_machine(device)}")
    wider = WORKLOADS | {"transformer": Workload(transformer, tokens=True)}
    variants: dict[str, dict[str, Any]] = {"fp16-mixed": {"precision": "fp16-mixed"},
                                           "bf16-mixed": {"precision": "bf16-mixed"},
                                           "deterministic": {"deterministic": True}}
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        failures = table(f"The model's change in {ROUNDS} rounds against the CPU's, with TF32 off",
                         ["path", "relative distance"],
                         {name: partial(agreement, e, device) for name, e in (some or experiments()).items()})
        failures += table("A stopped and resumed run against an undisturbed one, with deterministic=True",
                          ["path", "relative distance"],
                          {name: partial(resuming, work.experiment(small, 2), device) for name, work in wider.items()})
        failures += table(f"Seconds per round of {size.cohort} clients, with evaluation",
                          ["path", "ours", "plain loop", "speed-up", "stacked", "one by one", "peak memory"],
                          {name: partial(speed, work, size, device) for name, work in WORKLOADS.items()}, timed=True)
        failures += table("Seconds per round of ResNet-18 with other settings", ["path", "ours"],
                          {name: partial(variant, resnet, size, device, changes) for name, changes in variants.items()},
                          timed=True)
    say(f"\nFailed checks: {failures}. Please paste this report into a bug report." if failures else
        "\nAll checks passed.")
    return not failures


def experiments() -> dict[str, fl.Experiment]:
    """One experiment of each family of methods, and two convolutional models."""
    digits = partial(fl.Experiment, task=fl.Digits(), partition=fl.IID(clients=10), rounds=ROUNDS)
    normalised = nn.Sequential(nn.Conv2d(1, 4, 3), nn.BatchNorm2d(4), nn.ReLU(), nn.Flatten(), nn.Linear(144, 10))
    return {name: fl.recipe(name).changed(rounds=ROUNDS) for name in FAMILIES} | {
        "CNN": digits(net=fl.CNN()), "BatchNorm": digits(net=normalised)}


def agreement(experiment: fl.Experiment, device: torch.device) -> Row:
    changes = []
    for place in ("cpu", str(device)):
        with one_thread(), full_precision(device), noise.portable():
            plan, executor = ready(experiment, None, place)
            state = begin(plan)
            start = state.model.clone()
            for _ in range(experiment.rounds):
                state = run_round(plan, state, executor, never)[0]
        changes.append((state.model - start).cpu())
    distance = _distance(*changes)
    return distance <= NEAR, [executor.describe()["path"], f"{distance:.1e}"]


def resuming(experiment: fl.Experiment, device: torch.device) -> Row:
    ended: list[Any] = []
    with TemporaryDirectory() as folder:
        run = partial(fl.run, experiment.changed(deterministic=True), device=str(device), progress=False)
        whole = run(out=Path(folder, "whole"))
        stopped = run(out=Path(folder, "stopped"), on_round=ended.append, stop=lambda: bool(ended))
        resumed = stopped.resume(progress=False)
        distance = _distance(*(torch.cat([t.cpu().float().flatten() for t in each.model().state_dict().values()])
                               for each in (whole, resumed)))
        path = [event for event in whole.events if isinstance(event, Started)][-1].settings["path"]
        return resumed.status == "finished" and distance == 0, [path, f"{distance:.1e}"]


def speed(workload: Workload, size: Size, device: torch.device) -> Row:
    experiment, on_cuda = workload.experiment(size, ROUNDS + 1), device.type == "cuda"
    if on_cuda:
        torch.cuda.reset_peak_memory_stats(device)
    ours, path = _timed(rounds(experiment, device))
    peak = in_bytes(torch.cuda.max_memory_allocated(device)) if on_cuda else ""
    loop, both = _timed(workload.loop(size, device))[0], ["", ""]
    if workload.stackable:
        both = [f"{_timed(rounds(experiment, device, executor))[0]:.3f}" for executor in (fl.Stacked(), fl.OneByOne())]
    return True, [path, f"{ours:.3f}", f"{loop:.3f}", f"{loop / ours:.2f}", *both, peak]


def variant(workload: Workload, size: Size, device: torch.device, changes: dict[str, Any]) -> Row:
    seconds, path = _timed(rounds(workload.experiment(size, ROUNDS + 1).changed(**changes), device))
    return True, [path, f"{seconds:.3f}"]


def rounds(experiment: fl.Experiment, device: torch.device, executor: Any = None) -> Iterator[str]:
    """Yield the path in use after each round, so that one evaluation and one round's training lie between two."""
    path = ""
    for event in fl.stream(experiment, executor, str(device)):
        if isinstance(event, Started):
            path = event.settings["path"]
        elif isinstance(event, Failed):
            raise RuntimeError(event.text)
        elif isinstance(event, RoundEnded):
            yield path


def _timed(steps: Iterator[Any]) -> tuple[float, Any]:
    """The median seconds between steps, and the last step's value. Each step reads a result from the device."""
    marks = [(time.perf_counter(), value) for value in islice(steps, ROUNDS + 1)]
    return statistics.median(b[0] - a[0] for a, b in pairwise(marks)), marks[-1][1]


def _distance(expected: Tensor, found: Tensor) -> float:
    return float((expected - found).norm() / expected.norm().clamp(min=1e-30))


def _machine(device: torch.device) -> str:
    name = str(device)
    if device.type == "cuda":
        capability = ".".join(map(str, torch.cuda.get_device_capability(device)))
        name = (f"{hardware.words(hardware.gpus()[device.index or 0])}, compute capability {capability}, CUDA "
                f"{torch.version.cuda}, cuDNN {torch.backends.cudnn.version()}")
    return (f"- {name}\n- {hardware.words(hardware.cpu())}, {platform.platform()}\n"
            f"- fedlab-widgets {fl.__version__}, torch {torch.__version__}, Python {platform.python_version()}")
