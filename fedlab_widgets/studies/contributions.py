"""What each client adds to the trained model: leave-one-out and Shapley values."""

from __future__ import annotations

import math
import warnings
from collections.abc import Generator
from dataclasses import dataclass
from html import escape
from numbers import Integral
from pathlib import Path
from typing import TYPE_CHECKING, Literal, get_args

import numpy as np

from ..core.data.headline import Headline
from ..core.errors import BadInput
from ..core.types import Interrupted, Stop, never
from ..core.user_code.user_objects import refreshed
from ..engine.execution.executors import Executor
from ..experiments.experiment import Experiment
from ..parts.partition.natural import client_names
from ..runs.progress import is_shown
from ..runs.quick_try import cut
from ..runs.report.headline_metric import formatted
from ..runs.run import Run
from ..runs.store.lineage import described
from .coalitions import Coalitions
from .shapley import Coalition, coalitions, shapley

if TYPE_CHECKING:
    import pandas as pd

Method = Literal["auto", "exact", "sampled", "leave-one-out"]
AUTO_EXACT = 8   # clients, which have 255 coalitions
MOST_CLIENTS = {"exact": 12, "sampled": 200, "leave-one-out": 1000}


@dataclass(frozen=True, eq=False, repr=False)
class Contributions:
    """The result of `fl.contributions`. Prints as text and displays as a table.

    Values are in the metric's units, and signed so that a positive value helps.

    Attributes:
        table: A data frame by client ID, with its training `samples`, whether it is `malicious`, `leave_one_out`,
            `shapley`, the 95% confidence interval `low` to `high` of a sampled value, and its `rank` from 1. Values
            that are not computed yet are NaN.
        metric: What was measured: its `column` in a run's history, and its direction.
        method: "exact", "sampled" or "leave-one-out".
        coalitions: The metric by tuple of client IDs. The empty tuple has that of the initial model.
        planned: The number of coalitions that the method trains.
        diverged: The coalitions whose training diverged. They count as the initial model.
    """

    table: pd.DataFrame
    metric: Headline
    method: str
    coalitions: dict[Coalition, float]
    planned: int
    diverged: tuple[Coalition, ...] = ()

    @property
    def complete(self) -> bool:
        """False if the computation was stopped."""
        return len(self.coalitions) > self.planned

    def summary(self) -> str:
        """What was computed, in a few sentences."""
        name, everyone = self.metric.label, tuple(self.table.index)
        done = len(self.coalitions) - 1
        said = [] if self.complete else [f"Stopped after {done:,} of {self.planned:,} coalitions; start it again to "
                                         "continue."]
        if everyone in self.coalitions:
            before, after = (formatted(self.metric, self.coalitions[each]) for each in ((), everyone))
            what = {"exact": "Exact Shapley", "sampled": "Sampled Shapley"}.get(self.method, "Leave-one-out")
            said += [f"With all clients, {name} goes from {before} to {after}.",
                     f"{what} values from {done:,} trained coalitions; positive values help." * self.complete]
        if self.diverged:
            said += [f"Training diverged in {len(self.diverged):,} of them, which count as the initial model."]
        return " ".join([*filter(None, said), "No ε of the experiment covers these values."])

    def __repr__(self) -> str:
        return f"{self.summary()}\n{self._shown().to_string(max_rows=60)}"

    def _repr_html_(self) -> str:
        return f"<p>{escape(self.summary())}</p>{self._shown().to_html(max_rows=60)}"

    def _shown(self) -> pd.DataFrame:
        hidden = {"exact": ["low", "high"], "leave-one-out": ["shapley", "low", "high"]}.get(self.method, [])
        return self.table.drop(columns=hidden).round(4)


def contributions(experiment: Experiment | Run, method: Method = "auto", *, per_size: int = 20, seed: int = 0,
                  metric: str | None = None, higher_is_better: bool | None = None, out: str | Path | None = None,
                  executor: Executor | None = None, device: str | None = None, progress: bool | None = None,
                  stop: Stop = never) -> Contributions:
    """Value each client by training the experiment with subsets of the clients, called coalitions.

    The leave-one-out value is what the final model loses without the client. The Shapley value is what the client
    adds on average when clients join in random order. In every coalition, a client has the samples and the role that
    it has in the whole experiment. Each result is saved, so the same call continues after an interruption.

    Args:
        experiment: An experiment, or a run for its experiment. Clients outside `schedule.clients` are not valued.
        method: For N clients, "leave-one-out" trains N + 1 coalitions, "exact" 2^N - 1, and "sampled" about N times
            `per_size`. "auto" is exact up to 8 clients and sampled beyond.
        per_size: The number of coalitions that are sampled of each size. Raising it reuses those already trained.
        seed: Chooses the sampled coalitions. Training uses the experiment's seed.
        metric: The column of the history whose final value counts. By default the task's main metric on the test
            set, which is the same for all coalitions.
        higher_is_better: The metric's direction, if it is not known.
        out: The folder of saved results, which experiments can share; by default `./runs/contributions`.
        executor: As in `fl.run`, like `device`, `progress` and `stop`.

    Returns:
        The `Contributions`, with the values in `table`. No epsilon of the experiment covers them.

    Raises:
        BadInput: For more than 12 clients with "exact", 200 with "sampled" or 1,000 with "leave-one-out", an unknown
            metric, or a method that cannot train a needed coalition.
        DiskProblem: If the folder cannot be written.

    Example:
        >>> import fedlab_widgets as fl, tempfile
        >>> e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), attack=fl.LabelFlip([1]), rounds=2)
        >>> int(fl.contributions(e, out=tempfile.mkdtemp(), progress=False).table.shapley.idxmin())
        1
    """
    from rich import progress as rich
    from rich.console import Console

    steps = contributions_in_steps(experiment, method, per_size, seed, metric, higher_is_better, out, executor, device,
                                   stop)
    done, total = next(steps)
    with rich.Progress("Coalitions", rich.BarColumn(), rich.MofNCompleteColumn(), "ETA", rich.TimeRemainingColumn(),
                       console=Console(stderr=True), disable=not is_shown(progress), transient=True) as bar:
        task = bar.add_task("", total=total, completed=done)
        try:
            while True:
                bar.update(task, completed=next(steps)[0])
        except StopIteration as end:
            found: Contributions = end.value
        except KeyboardInterrupt as interrupt:
            interrupt.add_note("trained coalitions are saved; the same call continues from there")
            raise
    if found.diverged:
        warnings.warn(f"training diverged in {len(found.diverged):,} coalitions, such as {found.diverged[0]}; they "
                      "count as the initial model", stacklevel=2)
    return found


def contributions_in_steps(experiment: Experiment | Run, method: Method = "auto", per_size: int = 20, seed: int = 0,
                           metric: str | None = None, higher_is_better: bool | None = None,
                           out: str | Path | None = None, executor: Executor | None = None, device: str | None = None,
                           stop: Stop = never) -> Generator[tuple[int, int], None, Contributions]:
    """`contributions` as a generator that yields the numbers of trained and of planned coalitions."""
    if method not in get_args(Method):
        raise BadInput(f"method = {method!r:.40} must be one of {', '.join(get_args(Method))}")
    for name, value, low, high in (("per_size", per_size, 3, 1000), ("seed", seed, 0, 2**53)):
        if not isinstance(value, Integral) or not low <= value <= high:
            raise BadInput(f"{name} = {value!r:.40} is not allowed: expected an integer from {low} to {high}")
    if isinstance(experiment, Run) and (changes := described(experiment.events)):
        raise BadInput(f"{experiment.path} is a branch ({changes}), but every coalition trains with one set of "
                       "settings; pass run.experiment for its last settings, or run.experiment_at(1) for its first")
    e = refreshed(cut(experiment.experiment if isinstance(experiment, Run) else experiment))
    game = Coalitions(e, metric, higher_is_better, Path(out or "runs/contributions").expanduser(), executor, device)
    method = _method(method, len(game.players))
    everyone = tuple(game.players)
    due = [everyone, *([_without(everyone, i) for i in everyone] if method == "leave-one-out" else
                       coalitions(everyone, per_size if method == "sampled" else None, seed))]
    for coalition in (*due[1:3], *due[len(everyone) + 1:][:2]):   # of the largest and of the smallest
        game.check(coalition)
    left = [coalition for coalition in due if coalition not in game.values]
    yield len(due) - len(left), len(due)
    try:
        for done, coalition in enumerate(left, len(due) - len(left) + 1):
            game.train(coalition, stop)
            yield done, len(due)
    except Interrupted:
        pass
    return _result(game, method, due)


def _method(method: Method, clients: int) -> Method:
    if clients < 2:
        raise BadInput("the experiment has only one participating client, so there is nothing to compare; raise "
                       "partition.clients, or clear schedule.clients")
    chosen: Method = method if method != "auto" else "exact" if clients <= AUTO_EXACT else "sampled"
    if clients > MOST_CLIENTS[chosen]:
        cost = f", which have {2**clients - 1:,} coalitions" if chosen == "exact" and clients < 40 else ""
        other = next((f"use method={name!r}, or " for name, most in MOST_CLIENTS.items() if clients <= most), "")
        raise BadInput(f"method = {chosen!r} is limited to {MOST_CLIENTS[chosen]:,} clients, but the experiment has "
                       f"{clients:,}{cost}; {other}choose fewer clients with schedule.clients")
    return chosen


def _without(everyone: Coalition, client: int) -> Coalition:
    return tuple(i for i in everyone if i != client)


def _result(game: Coalitions, method: str, due: list[Coalition]) -> Contributions:
    import pandas as pd

    # Only this call's coalitions count: those of other calls would make the result depend on what was run before.
    known = {each: game.values[each] for each in ((), *due) if each in game.values}
    initial, everyone, plan = known[()], due[0], game.plan
    assert initial is not None
    values = {each: initial if value is None else value for each, value in known.items()}
    gains = {each: value if game.metric.higher_is_better else -value for each, value in values.items()}
    ids, names = list(everyone), client_names(plan.experiment.partition, plan.world.data)
    usable = method == "sampled" or method == "exact" and len(known) > len(due)
    phi, half = shapley(everyone, gains) if usable else np.full((2, len(ids)), math.nan)
    table = pd.DataFrame({
        **({"name": [names[i] for i in ids]} if names else {}), "samples": plan.world.shards.train[ids].tolist(),
        "malicious": np.isin(ids, plan.liars.tolist()),
        "leave_one_out": [gains.get(everyone, math.nan) - gains.get(_without(everyone, i), math.nan) for i in ids],
        "shapley": phi, "low": phi - half, "high": phi + half}, index=pd.Index(ids, name="client"))
    ranked = table["leave_one_out" if method == "leave-one-out" else "shapley"].round(12)
    table["rank"] = ranked.rank(method="min", ascending=False).astype("Int64")
    return Contributions(table, game.metric, method, values, len(due),
                         tuple(each for each, value in known.items() if value is None))
