"""What is paid on top of FedAvg: evaluation, SCAFFOLD, FedDyn, FedProx, clipping with noise, TopK; rounds in turn."""

from __future__ import annotations

import statistics
import time

from ...core.threads import one_thread
from ...engine.metrics.evaluation import measure, readings
from ...engine.plan import begin
from ...engine.round import run_round
from ...experiments.experiment import Evaluation, Experiment
from ...parts.aggregate import Mean
from ...parts.correct import ControlVariate, DynamicRegulariser, Proximal
from ...parts.encode import TopK
from ...parts.local import SGD
from ...parts.privatise import CentralDP
from ...runs.preparation import ready
from .works import work

PANEL = 2000   # held-out rows that an evaluation reads at most


def variants(name: str, rounds: int) -> dict[str, Experiment]:
    """FedAvg on one of the works, and the same with one thing more each."""
    plain = work(name, rounds)
    fields = {field: getattr(plain, field) for field in Experiment.model_fields}
    held_out = getattr(plain.task, "rows", 324) // 4   # of a client; W5 has 324 rows a chapter to train on
    changes = {
        "fedavg": {},
        "evaluation": {"evaluate": Evaluation(every=1, clients=max(1, PANEL // held_out),
                                              readings=plain.evaluate.readings)},
        "scaffold": {"aggregate": Mean(weights="uniform"), "local": _corrected(plain, ControlVariate())},
        "feddyn": {"aggregate": Mean(weights="uniform"), "local": _corrected(plain, DynamicRegulariser())},
        "fedprox": {"local": _corrected(plain, Proximal(mu=0.1))},
        "dp clipping": {"privatise": CentralDP(clip=1.0, noise_multiplier=0.5),
                        "aggregate": Mean(weights="uniform", denominator="expected")},
        "top k": {"encode": TopK(fraction=0.1)}}
    if plain.local.momentum:   # its formula wants plain steps
        del changes["scaffold"]
    return {what: Experiment(**(fields | change)) for what, change in changes.items()}


def _corrected(e: Experiment, *correct) -> SGD:
    return e.local.model_copy(update={"correct": correct})


def extras(name: str, repeats: int = 5, device: str | None = None) -> dict[str, float]:
    """Median time of a round over that of FedAvg, less one: 0.1 is ten per cent more. Raises BadInput for a name."""
    runs, took = {}, {}
    for what, e in variants(name, 2 * repeats + 2).items():
        plan, settled = ready(e, None, device)
        runs[what], took[what] = [plan, settled, begin(plan)], []
    with one_thread():
        for i in range(repeats + 1):
            for what, run in runs.items():
                plan, settled, state = run
                start = time.perf_counter()
                run[2], _ = run_round(plan, state, settled, lambda: False)
                if what == "evaluation":
                    readings(plan.experiment, measure(plan, run[2]), run[2].round)
                took[what] += [time.perf_counter() - start] if i else []
    middle = {what: statistics.median(times) for what, times in took.items()}
    return {what: ms / middle["fedavg"] - 1 for what, ms in middle.items() if what != "fedavg"}
