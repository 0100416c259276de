"""Run published settings, and compare the results with the published ones."""

from __future__ import annotations

import math
import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import fmean, stdev
from typing import TYPE_CHECKING

from ..core.errors import BadInput
from ..core.text import span
from ..core.types import Stop, never
from ..drawing.html_table import html_table, tag
from ..experiments.experiment import Experiment
from ..experiments.published import SETTINGS, Case, Setting, setting
from ..runs import quick_try
from ..runs.run import Run, run
from ..runs.store.run_folder import PARENT, SPEC

if TYPE_CHECKING:
    import pandas as pd

HEADER = ("case", "ours", "seeds", "published", "tolerance", "control", "result")
ENDED = ("finished", "failed")
RULE = ("A match needs our result within the tolerance and the control outside it. The control is the same experiment "
        "without the tested method or condition.")


@dataclass(frozen=True)
class Outcome:
    """Our results for one published number. `values` has one per ended run: NaN if it failed or missed its target.

    `control_values` and `control_runs` are the same for the case's control, with the same seeds.
    """

    setting: Setting
    case: Case
    values: tuple[float, ...]
    runs: tuple[Run, ...]
    control_values: tuple[float, ...] = ()
    control_runs: tuple[Run, ...] = ()

    @property
    def mean(self) -> float:
        return fmean(self.values) if self.values else math.nan

    @property
    def sd(self) -> float:
        """The sample standard deviation over seeds; NaN for fewer than two."""
        return stdev(self.values) if len(self.values) > 1 and math.isfinite(self.mean) else math.nan

    @property
    def control_mean(self) -> float:
        return fmean(self.control_values) if self.control_values else math.nan

    @property
    def result(self) -> str:
        """The verdict. It is "match" only if our mean is within the tolerance and the control's is outside it."""
        if not self.values:
            return "not run"
        if not self.case.admits(self.mean):
            return "miss"
        if sum(each.status == "finished" for each in self.control_runs) < len(self.values):
            return "consistent, but the control has not finished"
        return "match" if self._control_misses() else "consistent, but does not test the method"

    def _control_misses(self) -> bool:
        if not math.isnan(self.control_mean):
            return not self.case.admits(self.control_mean)
        # A run that ended before its target only bounds its rounds from below.
        least = fmean(each.experiment.rounds + 1 if math.isnan(value) else value
                      for value, each in zip(self.control_values, self.control_runs, strict=True))
        return least > self.case.published + self.case.tolerance

    def cells(self) -> tuple[str, ...]:
        """The row of the printed table."""
        case, digits = self.case, self.setting.measure.decimals
        ours = self._text(case.name, self.values, self.runs)
        control = f"{case.control}: {self._text(case.control, self.control_values, self.control_runs)}"
        published = f"{case.published:g}" if case.sd is None else f"{case.published:.2f} ± {case.sd:.2f}"
        return case.name, ours, str(len(self.values)), published, f"{case.tolerance:.{digits}f}", control, self.result

    def _text(self, name: str, values: Sequence[float], runs: Sequence[Run]) -> str:
        if not values:
            return "-"
        if any(each.status == "failed" for each in runs):
            return "failed"
        if any(map(math.isnan, values)):
            return f"over {self.setting.experiments[name].rounds}"
        digits = self.setting.measure.decimals
        return f"{fmean(values):.{digits}f}" + (f" ± {stdev(values):.{digits}f}" if len(values) > 1 else "")


@dataclass(frozen=True, repr=False)
class Reproduction:
    """What `fl.reproduce` returns: one `Outcome` per case. It prints as tables with sources and differences."""

    outcomes: tuple[Outcome, ...]

    @property
    def table(self) -> pd.DataFrame:
        """One row per case: our mean and sd, the published ones, the tolerance, the result and the control's mean."""
        import pandas as pd

        return pd.DataFrame([{
            "setting": o.setting.name, "case": o.case.name, "mean": o.mean, "sd": o.sd, "seeds": len(o.values),
            "published": o.case.published, "published_sd": math.nan if o.case.sd is None else o.case.sd,
            "tolerance": o.case.tolerance, "result": o.result, "control": o.case.control,
            "control_mean": o.control_mean} for o in self.outcomes])

    def _summary(self) -> str:
        counts = Counter(o.result for o in self.outcomes)
        others = "".join(f"; {count} × {result}" for result, count in counts.items() if result != "match")
        return f"Matches: {counts['match']} of {len(self.outcomes)}{others}."

    def _sections(self) -> Iterator[tuple[Setting, list[tuple[str, ...]]]]:
        for name, entry in {o.setting.name: o.setting for o in self.outcomes}.items():
            yield entry, [o.cells() for o in self.outcomes if o.setting.name == name]

    def __repr__(self) -> str:
        texts = []
        for entry, rows in self._sections():
            widths = [max(map(len, column)) for column in zip(HEADER, *rows, strict=True)]
            lines = ["  " + "  ".join(map(str.ljust, row, widths)).rstrip() for row in (HEADER, *rows)]
            texts.append("\n".join([f"{entry.title}: {entry.measure.text}", *lines, f"Source: {entry.source}.",
                                    "Differences, besides random numbers:", *(f"- {d}" for d in entry.differences)]))
        return "\n\n".join([*texts, f"{RULE}\n{self._summary()}"])

    def _repr_html_(self) -> str:
        sections = "".join(
            tag("p", tag("b", entry.title), f": {entry.measure.text}") + html_table(HEADER, rows, row_headers=False)
            + tag("p", f"Source: {entry.source}.") + tag("p", "Differences, besides random numbers:")
            + tag("ul", *(tag("li", text) for text in entry.differences)) for entry, rows in self._sections())
        return sections + tag("p", RULE) + tag("p", self._summary())


def reproduce(name: str, seeds: int | None = None, *, cases: str | Sequence[str] | None = None,
              out: str | Path = "runs/reproduce", device: str | None = None, dry_run: bool = False,
              progress: bool | None = None, stop: Stop = never) -> Reproduction:
    """Run a published setting, and compare our result with the published one.

    Each case also runs its control: the same experiment without the tested method or condition. The case is a match
    only if our mean is within the tolerance and the control's is outside it.

    It prints the expected time first. Finished runs in `out` are reused and interrupted ones resumed, so the same call
    continues after an interruption, and a call with more seeds trains only the new ones.

    Args:
        name: A setting that `fedlab reproduce` lists, such as "flamby-heart", or "all".
        seeds: The number of runs per case, with seeds 0, 1, …; by default the setting's own, 3 or 5.
        cases: One or several cells of the setting's table, such as "fedavg"; by default all. Their controls run too.
        out: The folder that holds the runs, as `out/setting/case/seed-0`, and those of the controls beside them.
        device: As in `fl.run`, like `progress` and `stop`.
        dry_run: Train nothing: print the expected time, and report the runs that have already ended.

    Returns:
        A `Reproduction`, which prints our mean ± sd beside each published value, with the control, the source and
        the remaining differences. Its `table` is a data frame, and its `outcomes` hold the runs.

    Raises:
        BadInput: For an unknown name or case, an invalid number of seeds, or other settings in one of the run folders.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.reproduce("niid-bench-cube", seeds=2).table.result.tolist()   # doctest: +SKIP
        ['match']
    """
    if seeds is not None and (type(seeds) is not int or not 1 <= seeds <= 1000):
        raise BadInput(f"seeds = {seeds!r:.40} is not allowed: expected an integer from 1 to 1000")
    selected = _selected(name, cases)
    # By name, so that a control that is also a case, or serves several, is trained once.
    named = {(entry.name, each): _Job(entry, each, Path(out).expanduser() / entry.name / each, seeds or entry.seeds)
             for entry, case in selected for each in (case.name, case.control)}
    jobs = named.values()
    for job in jobs:
        if not dry_run and quick_try.cut(experiment := job.experiment(0)) is not experiment:
            raise BadInput(f"the environment variable {quick_try.ROUNDS} would shorten {job.setting.name}, which would "
                           "then not be the published setting; unset it")
    due = [(job, seed) for job in jobs for seed in job.due()]
    if due and (progress is not False or dry_run):
        seconds = sum(job.seconds(device) for job in jobs)
        print(f"{len(due)} of {sum(job.seeds for job in jobs)} runs to train, expected to take about {span(seconds)} "
              f"with the controls. They are saved in {out}; repeat the same call to resume.",
              file=sys.stderr, flush=True)
    # Seed by seed, so that an interrupted reproduction has something for every case.
    for job, seed in () if dry_run else sorted(due, key=lambda pair: pair[1]):
        if job.train(seed, device, progress, stop).status not in ENDED:
            break
    return Reproduction(tuple(_outcome(case, named[entry.name, case.name], named[entry.name, case.control])
                              for entry, case in selected))


def _outcome(case: Case, ours: _Job, control: _Job) -> Outcome:
    runs = ours.ended(range(ours.seeds))
    control_runs = control.ended(each.experiment.seed for each in runs)
    return Outcome(ours.setting, case, tuple(map(ours.value, runs)), runs,
                   tuple(map(control.value, control_runs)), control_runs)


def _selected(name: str, cases: str | Sequence[str] | None) -> list[tuple[Setting, Case]]:
    entries = SETTINGS.values() if name == "all" else [setting(name)]
    found = [(entry, case) for entry in entries for case in entry.cases]
    known = list(dict.fromkeys(case.name for _, case in found))
    wanted = known if cases is None else list(cases) if isinstance(cases, (list, tuple)) else [cases]
    if not wanted or any(case not in known for case in wanted):
        raise BadInput(f"cases = {cases!r:.80} must name cases of {name}: {', '.join(known)}")
    return [(entry, case) for entry, case in found if case.name in wanted]


@dataclass(frozen=True)
class _Job:
    """The runs of one case or control, in `folder`."""

    setting: Setting
    name: str
    folder: Path
    seeds: int

    def experiment(self, seed: int) -> Experiment:
        return self.setting.experiments[self.name].changed(seed=seed)

    def recorded(self, seed: int) -> Run | None:
        path = self.folder / f"seed-{seed}"
        if not path.exists():
            return None
        is_plain_run = (path / SPEC).is_file() and not (path / PARENT).exists()   # a branch changed its settings
        if not is_plain_run or dict((found := Run(path)).experiment) != dict(self.experiment(seed)):
            raise BadInput(f"{path} does not hold a run with the settings of {self.experiment(seed).name}; remove it, "
                           "or choose another folder for out")
        return found

    def due(self) -> dict[int, int]:
        """The seeds that have not ended, each with its number of recorded rounds."""
        runs = {seed: self.recorded(seed) for seed in range(self.seeds)}
        return {seed: len(found.rows) if found else 0 for seed, found in runs.items()
                if found is None or found.status not in ENDED}

    def seconds(self, device: str | None) -> float:
        """The expected time of what is left. A case that stops at a target is expected to take the published rounds."""
        e = self.experiment(0)
        published = {case.name: case.published for case in self.setting.cases if self.setting.measure.counts_rounds}
        rounds = published.get(self.name, e.rounds)
        left = sum(max(rounds - done, 1) for done in self.due().values())
        return left and e.forecast(device).seconds * left / e.rounds

    def train(self, seed: int, device: str | None, progress: bool | None, stop: Stop) -> Run:
        if found := self.recorded(seed):
            return found.resume(device=device, progress=progress, stop=stop)
        return run(self.experiment(seed), self.folder / f"seed-{seed}", device=device, progress=progress, stop=stop)

    def ended(self, seeds: Iterable[int]) -> tuple[Run, ...]:
        return tuple(found for found in map(self.recorded, seeds) if found and found.status in ENDED)

    def value(self, found: Run) -> float:
        if found.status == "failed":
            return math.nan
        return self.setting.measure.of([row["accuracy"] for row in found.rows if row.get("accuracy") is not None])
