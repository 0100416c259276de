"""Find good settings: step size, local work and width by successive halving, within a stated time.

Many settings train a few rounds; the best third train three times as long, and so on up to all rounds (Jamieson and
Talwalkar, 2016). Clients' held-out rows choose, so that the test set still says how good the choice is.
"""

from __future__ import annotations

import itertools
import math
import random
import statistics
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from html import escape
from pathlib import Path
from typing import Any, Never

import torch

from ..core.data.client_data import Data
from ..core.errors import BadInput
from ..core.events import Evaluated, Failed, RoundEnded, Started, Stopped
from ..core.random.seeds import subset
from ..core.spec.aliases import renamed
from ..core.spec.keywords import refuse_unknown
from ..core.text import listed, size
from ..core.types import Stop, never
from ..core.user_code.user_objects import refreshed
from ..drawing.html_table import Row, html_table
from ..engine.execution.executors import Executor
from ..engine.metrics.early_stopping import Monitor, selects_model
from ..engine.plan import Plan
from ..experiments.experiment import Evaluation, Experiment
from ..experiments.no_effect import refuse_ineffective
from ..experiments.path_aliases import our_path
from ..experiments.paths import value_at, within
from ..parts.evaluate.accuracy import Accuracy
from ..runs.preparation import ready
from ..runs.quick_try import cut
from ..runs.report.headline_metric import headlines_of, personalises
from ..runs.report.primary_metric import PrimaryMetric
from ..runs.session import _events
from .compare import SELECTED_MODELS
from .failures import is_retried
from .sweep_aliases import single_changes, with_our_paths
from .sweep_marks import described

CANDIDATES, ETA, RUNGS, TRIALS = 18, 3, 3, 12
SEEDS, SEED_OFFSET = 3, 1000   # a sweep has at most 1,000 seeds, so those of trials are never reported
NOT_COVERED = "Epsilon covers one run, not this search."
CALLED = {"lr": "learning rate", "epochs": "local epochs", "steps": "local steps", "hidden": "width", "width": "width"}


@dataclass(frozen=True)
class Trial:
    """Some settings after some rounds. `held_out` is the mean client's primary metric on its held-out rows, `score`
    that on the test set, and `accuracy` the test accuracy of a task that has one; NaN where `problem` says why. All are
    means over the seeds, and `held_out_std` is the standard deviation. They leave out undefined values, and
    `undefined` counts the seeds without a `held_out`."""

    settings: dict[str, Any]
    rounds: int
    held_out: float = math.nan
    accuracy: float = math.nan
    test_rows: int = 0
    bytes: int = 0
    problem: str = ""
    score: float = math.nan
    held_out_std: float = math.nan
    proposer: str = ""
    undefined: int = 0


@dataclass(frozen=True, repr=False)
class Tuning:
    """The state of a hyperparameter search: its `trials` in order, the `best` one, and the tuned `experiment`."""

    start: Experiment
    yours: dict[str, Any]
    trials: tuple[Trial, ...] = ()
    seconds: float = 0.0
    metric: PrimaryMetric = PrimaryMetric()
    seeds: int = 1
    rejected: tuple[tuple[str, str], ...] = ()   # proposals: ("invalid", "repeated" or "no answer", text)

    @property
    def best(self) -> Trial | None:
        """The best trial at the largest number of rounds that other settings reached. Ties go to the original."""
        good = [trial for trial in self.trials if not trial.problem]
        rounds = max((trial.rounds for trial in good if trial.settings != self.yours), default=0)
        return max((trial for trial in good if trial.rounds == rounds), key=lambda t: self.metric.sign * t.held_out,
                   default=None)

    @property
    def changes(self) -> dict[str, Any]:
        return {path: v for path, v in self.best.settings.items() if v != self.yours[path]} if self.best else {}

    @property
    def experiment(self) -> Experiment:
        return self.start.changed(**self.changes)

    def summary(self) -> str:
        """Describe the result and its limitations."""
        if (best := self.best) is None:
            why = next((t.problem for t in self.trials if t.problem), "allow more time, or use fewer rounds")
            return f"No other settings finished within {self.seconds:.0f} s, so yours are kept: {why.rstrip('.')}."
        yours = next(t for t in self.trials if (t.settings, t.rounds) == (self.yours, best.rounds))
        found = listed([f"{_called(path)} {_spelled(v)}" for path, v in self.changes.items()] or ["your original "
                                                                                                  "settings"])
        personal = personalises(headlines_of(self.start))   # the test set is not what such models are made for
        score, before = (self.metric.format(trial.held_out if personal else trial.score) for trial in (best, yours))
        against = "; yours failed" if yours.problem else f", compared with {before} for yours"
        samples = "the clients' validation" if personal else f"{best.test_rows:,} test"
        result = (f"accuracy is {score} on" if self.metric.is_class_accuracy else
                  f"{self.metric.label} ({self.metric.direction}) is {score} on")
        result = f"personalised {result}" if personal else result
        said = [f"Best of {len(self.trials)} trials in {self.seconds:.0f} s: {found}.",
                f"After round {best.rounds} {result} {samples} samples{against if self.changes else ''}.",
                f"Settings were selected on the clients' validation samples with {separate_seeds(self.seeds)}.",
                f"The best one's standard deviation there is {self.metric.format(best.held_out_std)}."
                if self.seeds > 1 else "Small differences may be due to chance."]
        if best.rounds < cut(self.start).rounds:
            said.append(f"The search ended before it compared all {self.start.rounds} rounds.")
        elif selects_model(self.start.evaluate):
            said.append(SELECTED_MODELS)
        if errors := [t.problem for t in self.trials if t.problem and is_retried("failed", t.problem)]:
            said.append(f"{len(errors)} of the trials failed, the first with: {errors[0].rstrip('.')}.")
        if self.rejected:
            said.append(f"Random trials replaced {len(self.rejected)} of the proposals; see `rejected`.")
        if self.start.is_private:
            said.append(NOT_COVERED)
        return " ".join(said)

    def rows(self) -> list[list[str]]:
        """The table of trials: a header, then one row per trial."""
        return [["trial", *map(_called, self.yours), "rounds", "validation", "std", "test", "sent", "note"], *(
            [str(i), *map(_spelled, t.settings.values()), str(t.rounds),
             *map(self.metric.format, (t.held_out, t.held_out_std, t.score)), size(t.bytes),
             ", ".join(filter(None, ["yours" if t.settings == self.yours else "", t.proposer, t.problem and "failed",
                                     f"n = {self.seeds - t.undefined}" if t.undefined and not t.problem else ""]))]
            for i, t in enumerate(self.trials, 1))]

    def lines(self) -> list[str]:
        rows = self.rows()
        widths = [max(7, *map(len, column)) for column in zip(*rows, strict=True)]
        return ["  ".join(map(str.rjust, row, [*widths[:-1], 7])).rstrip() for row in rows]

    def html(self) -> str:
        """The table of trials as HTML, sorted by number of rounds and then by validation score."""
        heads, *rows = self.rows()
        ranked = sorted(zip(self.trials, rows, strict=True),
                        key=lambda pair: (-pair[0].rounds,
                                          math.inf if pair[0].problem else -self.metric.sign * pair[0].held_out))
        body = [Row(row, title=t.problem, style="font-weight:700" if t is self.best else None) for t, row in ranked]
        return ('<div style="overflow-x:auto" tabindex=0 role=group aria-label=Trials>'
                f"{html_table(heads, body, row_headers=False)}</div>")

    def __repr__(self) -> str:
        return "\n".join([*self.lines(), self.summary()])

    def _repr_html_(self) -> str:
        return f"<p>{escape(self.summary())}</p>{self.html()}"


def tune(experiment: Experiment, seconds: float = 30.0, executor: Executor | None = None, device: str | None = None,
         *, fixed: tuple[str, ...] = (), tune_seeds: int = SEEDS, proposer: str | Path | None = None,
         space: Mapping[str, Any] | None = None, trials: int = TRIALS, show: Callable[[str], object] = print,
         **unknown: Never) -> Tuning:
    """Tune the learning rate, local epochs or steps and model width by successive halving. Nothing is written to disk.

    If time allows, 18 candidates train for a ninth of the rounds, the best 6 for a third, and the best 2 for all. They
    train one at a time and are ranked on validation samples, so `validation=0` is refused. Early stopping on validation
    samples applies to the trials that have all rounds, which then report the selected model.

    Args:
        experiment: The starting point, which is also evaluated in every stage.
        seconds: The time budget.
        executor: As in `fl.run`, like `device`.
        fixed: The settings that are not tuned, such as `("net",)`.
        tune_seeds: The number of runs that each trial averages. Their seeds begin at the experiment's plus 1,000.
        proposer: Replaces successive halving: "random", "tpe" (Optuna), or a language model's folder, hub name or
            OpenAI-compatible URL. The first three trials are random, as is one whose proposal is invalid or repeated.
            A model's answer may take two minutes, even beyond `seconds`. An endpoint receives the space, the validation
            scores so far, the number of rounds, and the kinds of task and optimiser.
        space: The proposer's values by dotted path: a list, or a dict by name for parts and modules. By default, the
            values of successive halving and deeper MLPs.
        trials: The number of proposals that run, besides the starting point.
        show: Called with each proposal before it runs.

    Returns:
        A `Tuning`: `experiment` has the best settings, and `trials` lists every trial.

    Raises:
        BadInput: If the experiment cannot run or has none of these settings, or `seconds` is out of range.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.run(fl.tune(fl.recipe("fedavg"), seconds=30).experiment)  # doctest: +SKIP
    """
    refuse_unknown(tune, unknown)
    if isinstance(experiment, Experiment):   # `ready` refuses other types
        fixed = tuple(our_path(key, [experiment]) for key in fixed)
    if proposer is not None:
        experiment, space, _, keys = with_our_paths(experiment, space, None)
        if keys:   # a key that depends on a trial's other settings stays, for `changed` to resolve
            rows = single_changes(experiment, space)
            space = renamed(space, {path: key for path, key in keys.items()
                                    if any(our_path(key, [row]) != path for row in rows)})
        return _proposed(experiment, seconds, executor, device, fixed, tune_seeds, str(proposer), space, trials, show)
    if space is not None or trials != TRIALS:
        raise BadInput("space and trials need a proposer; add one, such as proposer='random'")
    *_, last = search(experiment, seconds, executor, device, fixed, tune_seeds=tune_seeds)
    return last


def search(experiment: Experiment, seconds: float, executor: Executor | None = None, device: str | None = None,
           fixed: tuple[str, ...] = (), stop: Stop = never, tune_seeds: int = SEEDS) -> Iterator[Tuning]:
    """`tune` as it goes: the search before the first try, after each, and at its end."""
    began, e = time.monotonic(), refreshed(cut(experiment))

    def spent() -> float:
        return time.monotonic() - began

    def over() -> bool:
        return stop() or spent() >= seconds

    metric, seeds = _checked_metric(e, seconds, executor, device), trial_seeds(e, tune_seeds)
    yours, *others = candidates(e, fixed)
    yield (found := Tuning(experiment, yours, metric=metric, seeds=len(seeds)))
    rungs = sorted({math.ceil(e.rounds / ETA**i) for i in range(RUNGS)})
    for rung, rounds in enumerate(rungs, 1):
        # The last rung has twice the time of another: it alone says what a whole run comes to.
        until = seconds if rung == len(rungs) else seconds * rung / (len(rungs) + 1)
        for place, settings in enumerate([yours, *others]):
            if over() or place > ETA and spent() > until:
                break
            if trial := _trial(e, settings, rounds, executor, device, over, seeds):
                yield (found := replace(found, trials=(*found.trials, trial), seconds=spent()))
        good = [t for t in found.trials if t.rounds == rounds and t.settings != yours and not t.problem]
        good.sort(key=lambda t: -metric.sign * t.held_out)
        others = [t.settings for t in good[:math.ceil(len(good) / ETA)]]
        if not others:
            break
    yield replace(found, seconds=spent())


def _proposed(experiment: Experiment, seconds: float, executor: Executor | None, device: str | None,
              fixed: tuple[str, ...], tune_seeds: int, name: str, axes: Mapping[str, Any] | None, trials: int,
              show: Callable[[str], object]) -> Tuning:
    from ..experiments.wishes.language_model import first_object
    from .proposers import STARTUP, Scores, Space, point_of, proposer_of  # not needed at start-up

    if type(trials) is not int or trials < 1:
        raise BadInput(f"trials = {trials!r} is not allowed: expected an integer of at least 1")
    if fixed and axes is not None:
        raise BadInput(f"fixed = {fixed!r} applies only to the default space; leave these paths out of your space")
    e = refreshed(cut(experiment))
    metric, seeds = _checked_metric(e, seconds, executor, device, axes), trial_seeds(e, tune_seeds)
    space = Space({path: sorted(axis) for path, axis in _axes(e, fixed, True).items()} if axes is None else axes, e)
    propose, began = proposer_of(name, space, e), time.monotonic()
    yours = {key: value_at(e, our_path(key, [e])) for key in space.values}
    found = Tuning(experiment, yours, metric=metric, seeds=len(seeds))

    def over() -> bool:
        return time.monotonic() - began >= seconds

    scores: Scores = {}
    settings, point, by = found.yours, point_of(found.yours, space.values), ""
    while trial := _trial(e, settings, e.rounds, executor, device, over, seeds):
        found = replace(found, trials=(*found.trials, replace(trial, proposer=by)))
        if point is not None:
            scores[point] = -math.inf if trial.problem else metric.sign * trial.held_out
        if over() or len(found.trials) > trials or len(scores) == space.size:
            break
        point, by = None, name if name in ("random", "tpe") else "language model"
        if len(found.trials) > STARTUP:
            try:
                point = point_of(first_object(said := propose(scores)), space.labels)
                reason = "invalid" if point is None else "repeated"
            except BadInput as error:
                if len(found.trials) == STARTUP + 1:   # it is set up wrongly; later failures must not lose the search
                    raise
                reason, said = "no answer", str(error)
            if point is None or point in scores:
                found = replace(found, rejected=(*found.rejected, (reason, said[-200:])))
        if point is None or point in scores:
            point, by = space.untried(scores), "random"
        settings = {path: values[i] for (path, values), i in zip(space.values.items(), point, strict=True)}
        show(f"Trial {len(found.trials) + 1} ({by}): {space.text(point)}")
    return replace(found, seconds=time.monotonic() - began)


def _checked_metric(e: Experiment, seconds: float, executor: Executor | None, device: str | None,
                    space: Any = None) -> PrimaryMetric:
    """The metric that ranks trials. Raises BadInput if there can be no search."""
    if not isinstance(seconds, (int, float)) or not 0 < seconds <= 86_400:
        raise BadInput(f"seconds = {seconds!r} is not allowed: expected a number above 0 and at most 86400")
    if isinstance(e, Experiment) and e.task.at_sites:   # `ready` refuses other types
        raise BadInput("every trial would need the sites' approval; tune with task=fl.Sites.simulated(files, schema)")
    plan = ready(e, executor, device)[0]
    keys = space if isinstance(space, Mapping) else ()   # `Space` refuses anything else
    refuse_ineffective(plan, varied=[our_path(str(key), [e]) for key in keys])
    require_validation(data := plan.world.data)
    return PrimaryMetric.of_task(e.net.own_task or e.task, data)


def _axes(e: Experiment, fixed: tuple[str, ...], deeper: bool = False) -> dict[str, list]:
    """The values to try by path, the experiment's own first."""
    net = "net"
    while hasattr(value_at(e, net), "of"):
        net += ".of"
    axes: dict[str, list] = {}
    for owner, name in (("local", "lr"), ("local", "epochs"), ("local", "steps"), (net, "hidden"), (net, "width")):
        path, now = f"{owner}.{name}", getattr(value_at(e, owner), name, None)
        if now is None or any(within(path, held) for held in fixed):
            continue
        if name == "lr":   # around the part's default too: a bad start may be wrong by powers of ten
            usual = getattr(type(e.local).model_fields.get(name), "default", None)   # a function's keyword is no field
            usual = usual if isinstance(usual, float) else now
            values = [float(f"{lr:.2g}") for lr in (usual, usual * 3, usual * 0.3, usual * 10, now * 3, now * 0.3)]
        else:
            values = [_times(now, factor) for factor in ((2, 4, 0.5) if owner == "local" else (2, 0.5))]
        if deeper and isinstance(now, tuple):
            values += [_times(now + now[-1:], factor) for factor in (1, 2, 0.5)]
        axes[path] = [*dict.fromkeys([now, *values])]
    if not axes:
        raise BadInput(f"local = {e.local._title} and net = {e.net._title} have no learning rate, local epochs or "
                       "width to tune; compare their own settings with fl.sweep, or in the lab under Compare, Sweep")
    return axes


def candidates(e: Experiment, fixed: tuple[str, ...] = ()) -> list[dict[str, Any]]:
    """The experiment's own settings; then other step sizes alone, which matter most; then a seeded draw of the rest."""
    axes = _axes(e, fixed)
    yours, *grid = itertools.product(*axes.values())
    alone = [values for values in grid if values[1:] == yours[1:]]
    rest = [values for values in grid if values not in alone]
    random.Random(e.seed).shuffle(rest)
    return [dict(zip(axes, values, strict=True)) for values in [yours, *alone, *rest][:CANDIDATES + 1]]


def for_trial(e: Experiment, rounds: int, select: bool = True) -> Experiment:
    """Evaluated every `rounds` rounds and not stopped early, so that all trials are compared at the same round.

    With `select`, a whole run keeps its early stopping on validation samples, as the tuned experiment will.
    """
    if select and rounds == e.rounds and selects_model(e.evaluate):
        if any(isinstance(each, Accuracy) for each in e.evaluate.readings):
            return e
        return e.changed(**{"evaluate.readings": (Accuracy(), *e.evaluate.readings)})
    evaluate = Evaluation(every=rounds, clients=e.evaluate.clients, validation=e.evaluate.validation,
                          readings=(Accuracy(),))
    try:
        return e.changed(evaluate=evaluate)
    except BadInput:   # a part needs the evaluations in between
        return e.changed(evaluate=evaluate.model_copy(update={"every": math.gcd(rounds, e.evaluate.every)}))


def require_validation(data: Data) -> None:
    if not data.validation and data.is_validation is None:
        raise BadInput("Tuning selects settings on clients' validation samples, and the task has validation = 0; set "
                       "it above 0, for example to 0.2")


def trial_seeds(e: Experiment, count: int) -> tuple[int, ...]:
    if type(count) is not int or not 1 <= count <= 1000:
        raise BadInput(f"tune_seeds = {count!r} is not allowed: expected an integer from 1 to 1000")
    return tuple(range(e.seed + SEED_OFFSET, e.seed + SEED_OFFSET + count))


def separate_seeds(count: int) -> str:
    return "a separate seed" if count == 1 else f"{count} separate seeds"


def excludes_clients(plan: Plan) -> bool:
    """Whether some clients with samples of their own may never take part. They are often kept to test on."""
    return len(plan.world.eligible) < plan.world.clients and not plan.world.data.client_columns


def _among_eligible(plan: Plan) -> Plan:
    if not excludes_clients(plan):
        return plan
    world, ids = plan.world, torch.tensor(plan.world.eligible)
    return replace(plan, panel=ids[subset(world.keys("panel", 0, 0), len(ids), min(len(plan.panel), len(ids)))])


def _trial(e: Experiment, settings: dict[str, Any], rounds: int, executor: Executor | None, device: str | None,
           stop: Stop, seeds: tuple[int, ...]) -> Trial | None:
    """The mean over the seeds, or the first failure. None if stopped."""
    runs = []
    for seed in seeds:
        run = _one_seed(e.changed(seed=seed), settings, rounds, executor, device, stop)
        if run is None or run.problem and not run.undefined:
            return run
        runs.append(run)
    if not (scored := [run for run in runs if not run.undefined]):
        return replace(runs[0], undefined=len(runs))
    held_out, score, accuracy, sent = (_defined_mean([getattr(run, name) for run in runs])
                                       for name in ("held_out", "score", "accuracy", "bytes"))
    return replace(scored[0], held_out=held_out, score=score, accuracy=accuracy, bytes=round(sent),
                   held_out_std=statistics.stdev(run.held_out for run in scored) if len(scored) > 1 else math.nan,
                   undefined=len(runs) - len(scored))


def _defined_mean(values: list[float]) -> float:
    return statistics.fmean([value for value in values if not math.isnan(value)] or [math.nan])


def _one_seed(e: Experiment, settings: dict[str, Any], rounds: int, executor: Executor | None, device: str | None,
              stop: Stop) -> Trial | None:
    """The first rounds of the whole run, so that noise and falling step sizes are the whole run's. None if stopped."""
    trial, read = Trial(settings, rounds), False
    metrics: dict[int, dict[str, Any]] = {}

    def enough() -> bool:
        return read or stop()

    try:
        e = for_trial(e.changed(**settings), rounds)
        selects, monitor = selects_model(e.evaluate), Monitor(e.evaluate, experiment=e)
        plan, executor = ready(refreshed(e.changed(**{"evaluate.test_personalised": "always"})), executor, device)
        for event in _events(_among_eligible(plan), executor, enough):
            if read:
                continue
            if selects:
                monitor.observe(event)
            if isinstance(event, Started):
                trial, metric = replace(trial, test_rows=event.test_rows), event.metric
                validated = any(client["held_out"] for client in event.clients)
            elif isinstance(event, RoundEnded):
                trial = replace(trial, bytes=trial.bytes + event.bytes_up + event.bytes_down)
            elif isinstance(event, Failed):
                trial, read = replace(trial, problem=event.text), True
            elif isinstance(event, Evaluated):
                metrics.setdefault(event.round, {}).update(event.metrics)
                read = event.round == rounds and not selects
            elif isinstance(event, Stopped):
                read = selects and event.reason == "finished"
    except BadInput as error:
        return replace(trial, problem=str(error))
    if not read or trial.problem:
        return trial if read else None
    reported = metrics[monitor.best_round or max(metrics)]
    held_out, score, accuracy = (math.nan if (value := reported.get(name)) is None else value
                                 for name in ("mean_client", metric, "accuracy"))
    if not math.isfinite(held_out):
        trial = replace(trial, problem=f"validation {metric} is not finite" if validated else
                        "clients have no validation samples to select settings on; use fewer clients")
    return replace(trial, held_out=held_out, score=score, accuracy=accuracy,
                   undefined=int(validated and math.isnan(held_out)))


def _times(value: Any, factor: float) -> Any:
    return tuple(_times(v, factor) for v in value) if isinstance(value, tuple) else max(1, int(value * factor))


def _called(path: str) -> str:
    return CALLED.get(path.rpartition(".")[2], path) if path.startswith(("local.", "net.")) else path


def _spelled(value: Any) -> str:
    if isinstance(value, tuple):
        return "-".join(map(_spelled, value))
    return f"{value:g}" if type(value) in (int, float) else " ".join(described(value, "", ()).split())
