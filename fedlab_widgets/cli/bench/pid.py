"""How long the disparity decomposition takes, alone and as a share of a round: `fedlab bench pid`."""

from __future__ import annotations

import gc
import statistics
import time
import timeit
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np

from ...core.threads import one_thread
from ...disparity.pid import atoms_binary, chance, decompose
from ...disparity.pid_gradient import gradients
from ...engine.metrics.evaluation import measure
from ...engine.plan import begin
from ...engine.round import run_round
from ...experiments.experiment import Experiment
from ...parts.evaluate import Accuracy, Decomposition, Gaps
from ...runs.preparation import ready
from ...runs.run import run


def closed_form(repeats: int = 7) -> dict[str, float]:
    """Median milliseconds: 10,000 tables 2 x 2 x 20 at once, a table 2 x 2 x 100 in several ways."""
    g = np.random.default_rng(0)
    many = g.dirichlet(np.ones(80), 10_000).reshape(-1, 2, 2, 20)
    wide = g.poisson(20, (2, 2, 100))
    p = wide / wide.sum()
    works = {"10,000 tables 2x2x20, parts": lambda: atoms_binary(many),
             "2x2x100, parts": lambda: atoms_binary(p[None]),
             "2x2x100, decompose, probabilities": lambda: decompose(p),
             "2x2x100, decompose, counts": lambda: decompose(wide),
             "2x2x100, decompose, counts, corrected": lambda: decompose(wide).corrected,
             "2x2x100, gradients": lambda: gradients(p[None]),
             "2x2x100, chance, 3 x 200 shuffled tables": lambda: chance(wide)}
    with one_thread():
        return {what: 1000 * _median(work, repeats) for what, work in works.items()}


def share(repeats: int = 5) -> dict[str, float]:
    """What the decomposition costs in the default experiment, in median milliseconds a round.

    `with_it` and `without`: whole runs, recorded, in turn; `share` is the median of their ratios less 1. `read` is the
    decomposition itself, `later` its bands, which a run draws on another thread while it trains on; `work` is both over
    `with_it`: what the share would be if nothing ran beside.
    """
    e = Experiment()
    plain = e.changed(evaluate=e.evaluate.model_copy(update={"readings": (Accuracy(), Gaps())}))
    full = e.changed(evaluate=e.evaluate.model_copy(update={"readings": (Accuracy(), Gaps(), Decomposition())}))
    _run(full)
    pairs = [(_run(full), _run(plain)) for _ in range(repeats)]
    plan, settled = ready(full, None, None)
    state, _ = run_round(plan, begin(plan), settled, lambda: False)
    tables, part = measure(plan, state), Decomposition()
    with one_thread():
        read, later = (1000 * _median(work, 4 * repeats) for work in (partial(part.read, tables),
                                                                      partial(part.later, tables, 1)))
    with_it, without = (1000 * statistics.median(times) for times in zip(*pairs, strict=True))
    return {"with_it": with_it, "without": without, "share": statistics.median(a / b for a, b in pairs) - 1,
            "read": read, "later": later, "work": (read + later) / with_it}


def _run(e: Experiment) -> float:
    """Seconds a round of a run into a folder that is thrown away."""
    with TemporaryDirectory() as folder:
        start = time.perf_counter()
        run(e, Path(folder) / "run")
        return (time.perf_counter() - start) / e.rounds


def _median(work, repeats: int) -> float:
    """Median seconds of so many calls, after one that is not counted."""
    return statistics.median(timeit.repeat(work, setup=gc.enable, number=1, repeat=repeats + 1)[1:])


def lines(repeats: int = 7):
    """The figures as text, a line at a time, as they come in."""
    for what, ms in closed_form(repeats).items():
        yield f"{what}: {ms:.3g} ms"
    found = share()
    yield (f"default experiment: {found['with_it']:.3g} ms per round with the decomposition and its null ranges, "
           f"{found['without']:.3g} without: {found['share']:+.1%}")
    yield (f"    alone {found['read']:.2g} ms, null ranges {found['later']:.2g} ms: {found['work']:.1%} of a round's "
           "time")
