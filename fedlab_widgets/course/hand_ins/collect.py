"""The runs and answers of many people in tables and one picture: a class's work, as it was handed in."""

from __future__ import annotations

import contextlib
import warnings
from collections.abc import Callable, Container, Iterable
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ...core.errors import BadInput
from ...core.text import listed
from ...runs.report.differences import differing
from ...runs.store.answer_sheet import WITHOUT_KEY, AnswerSheet
from ...runs.store.run_list import Listed, row, titles
from ..grading import mark_again
from ..questions import Question, translations
from .reading import NO_WORK, HandIns, read_hand_ins

if TYPE_CHECKING:
    import pandas as pd

    from ...drawing.figure import Figure

NAMED = 60      # points that have room for names
AXES = {"accuracy": "Test accuracy", "gap": "Demographic parity difference (points)",
        "megabytes": "Communication (MB)", "rounds": "rounds"}


@dataclass(frozen=True, eq=False)
class Collected:
    """The work that a class handed in.

    Attributes:
        data: One row per run.
        answers: One row per student: `points`, the number of questions that are `right` after any number of
            attempts, and the state of each; for a written answer or a poll, the answer itself. A question named like a
            column appears as `answer: NAME`.
        unread: The reason why each skipped input could not be read, by path.
        inputs: One row per input, with `path`, `who`, `read` and a `note`.
        points: One row per student: the total, and 1 or 0 for each marked question that anyone answered. The
            total is missing if an answer needs a key that was not given as `texts`.
    """

    data: pd.DataFrame
    answers: pd.DataFrame
    unread: dict[str, str] = field(default_factory=dict)
    inputs: pd.DataFrame | None = None
    points: pd.DataFrame | None = None

    def __repr__(self) -> str:
        answering = (self.answers.tries > 0).sum()
        more = f", answers of {answering}" if answering else ""
        more += f", {len(self.unread)} unread" if self.unread else ""
        return f"<Collected {len(self.data)} runs of {self.data.who.nunique()} people{more}>"

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict:
        """The figure; where plotly is not known, the tables follow it."""
        unread = [] if self.inputs is None else [self.inputs[~self.inputs.read]]
        answers = [self.answers] if self.answers.tries.any() else []
        tables = [table.to_html(max_rows=60, index=False) for table in (self.data, *answers, *unread) if len(table)]
        shown = {"text/html": "".join(tables), "text/plain": repr(self)}
        with contextlib.suppress(BadInput):   # nobody has a reading yet
            figure = self.figure()._repr_mimebundle_()
            shown = figure | shown | {"text/html": figure["text/html"] + shown["text/html"]}
        return shown

    def figure(self, y: str = "accuracy", x: str | None = None) -> Figure:
        """Plot the final result of every run. A line joins the runs of one student in chronological order.

        Args:
            y: "accuracy", "gap", "megabytes", "rounds" or another primary metric, such as "rmse".
            x: Likewise. By default "gap", or "megabytes" if the data have no groups.

        Returns:
            The figure. Example: `fl.collect("hand-ins").figure("accuracy", "megabytes")`.

        Raises:
            BadInput: For an unknown metric, or if no run has both metrics.
        """
        from ...drawing.chart import Axis, Chart, Label, Line, Mark
        from ...drawing.figure import Figure
        from ...drawing.plotly_figure import plotly_figure
        from ...drawing.short_names import elided, shortened
        from ...runs.figures.names_apart import names_apart

        x = x or ("gap" if 2 * self.data.gap.notna().sum() >= len(self.data) else "megabytes")
        axes = {name: elided(name, 60) for name in self.data.select_dtypes("float")} | AXES
        for name in (x, y):
            if name not in axes:
                raise BadInput(f"{name!r} is not an available metric; choose {listed(map(repr, axes))}")
        points = self.data.dropna(subset=[x, y]).sort_values("when")
        if not len(points):
            raise BadInput(f"no run here has both {x} and {y}; choose other metrics, or wait until a run has finished")
        across, up = (Axis.around(points[name], axes[name], percent=name == "accuracy", zero=name != "accuracy")
                      for name in (x, y))
        marks: list[Mark] = [
            Line(runs[x].tolist(), runs[y].tolist(), width=1, symbol="circle", size=8, colour="blue", opacity=0.8,
                 tips=[f"{elided(str(who), 60)}: {elided(run, 60)}" for run in runs.name])
            for who, runs in points.groupby("who", sort=True)]
        if len(points) <= NAMED:
            last = points.groupby("who", sort=True).last()
            places = zip(_places(last[x], *across.limits), _places(last[y], *up.limits), strict=True)
            names = names_apart(dict(zip(shortened(last.index, 24), places, strict=True)))
            marks += [Label((a, b), name, "end" if side == "top left" else "start", (0, 11))
                      for a, b, (name, side) in zip(last[x], last[y], names.values(), strict=True) if name]
        drawn = plotly_figure(Chart(across, up, marks, height=364)).update_layout(margin_t=26)   # for a name at 100%
        return Figure(f"class_{y}_by_{x}", drawn, points[["who", "name", x, y]].reset_index(drop=True))


def _places(values: pd.Series, low: float, high: float) -> pd.Series:
    """Where values lie on an axis, 0 to 1."""
    return (values - low) / (high - low)


def collect(folder: str | Path, *, depth: int | None = None, texts: str | Path | None = None) -> Collected:
    """Gather the runs and answers that a class handed in.

    Every input is read, or listed with the reason why not. Stored numbers and choices are marked again, in any of the
    course's languages, and earn points as `fl.ask` describes. Code is never executed, so it keeps its stored mark.

    A person is named by `fl.student`, else by the folder. Namesakes stay apart. The answer sheets within one student's
    folder are merged, and a copy of a run counts once. A hand-in with several names or with contradictory, unnamed
    sheets is unread; with `depth`, it has one row. A run with a wrong checksum is unread; checksums reveal damage, but
    are not signatures. Also unread are archives with over 200,000 entries or 4 GB, or nested in more than four others,
    and records over 1 GB or an eighth of the free memory.

    Args:
        folder: A folder with one folder, zip or tar archive per person, or an archive of such a folder.
        depth: The level that has one entry per person, such as 2 for `class/monday/ada`. Inferred by default,
            which can take a group's unnamed work for one person's, and the subfolders of a lone hand-in for a class.
        texts: A folder of your own questions, as given to `fl.ask`.

    Returns:
        A `Collected` with the tables `data` (a row per run), `answers` and `points` (a row per student) and `inputs`.

    Raises:
        BadInput: There is no readable run or answer sheet.

    Example:
        >>> import fedlab_widgets as fl, tempfile
        >>> place, quick = tempfile.mkdtemp(), fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), rounds=1)
        >>> for who, rule in {"Ada": fl.Mean(), "Ben": fl.Median()}.items():
        ...     _ = fl.run(quick.changed(aggregate=rule), out=f"{place}/{who}", by=who, progress=False)
        >>> collect(place).data[["who", "name"]].values.tolist()
        [['Ada', 'Mean'], ['Ben', 'Median']]
    """
    import pandas as pd

    if texts is not None and not Path(texts).is_dir():
        raise BadInput(f"texts = {str(texts)!r} must be the folder that holds your TOML files.")
    root = Path(folder).expanduser()
    if not root.exists():
        raise BadInput(f"{str(folder)!r} is not a folder or archive; pass the one that contains the submissions")
    if depth is not None and not (isinstance(depth, int) and depth >= 1):
        raise BadInput(f"depth = {depth!r} must be a folder level of 1 or more, or None.")
    found = read_hand_ins(root, depth)
    unread = {str(root.joinpath(*parts)): why for parts, why in sorted(found.unread.items())}
    if not found.work:
        reasons = "".join(f" {path}: {why}." for path, why in unread.items() if why != NO_WORK)
        raise BadInput(f"{str(folder)!r} contains no runs and no answers; pass the folder or zip file with the "
                       f"submissions: run folders and answers.json.{reasons:.1000}")
    data, (answers, points) = _runs(found, root), _answers(found, texts)
    inputs = [(str(root.joinpath(*one.parts)), found.roster.who[one], True, "; ".join(found.notes[one]))
              for one in found.work] + [(path, "", False, why) for path, why in unread.items()]
    for message in _warnings(unread, found):
        warnings.warn(message, stacklevel=2)
    return Collected(data, answers, unread, pd.DataFrame(sorted(inputs), columns=["path", "who", "read", "note"]),
                     points)


def _warnings(unread: dict[str, str], found: HandIns) -> Iterable[str]:
    yield from (f"{path} was left out: {why}" for path, why in unread.items() if why != NO_WORK)
    if empty := [Path(path).name for path, why in unread.items() if why == NO_WORK]:
        more = f" and {len(empty) - 5:,} more; see .unread" if len(empty) > 5 else ""
        yield f"No run and no answers.json in {', '.join(empty[:5])}{more}"
    if namesakes := found.roster.namesakes:
        yield f"Several hand-ins give the same name and are kept apart: {listed(namesakes)}"
    sheets = [one.item for one in found.work if isinstance(one.item, AnswerSheet)]
    if pending := {name for sheet in sheets for name, one in sheet.questions.items() if one.kind == "pending"}:
        yield f"There are no totals without {listed(sorted(pending))}; pass the folder with your keys as texts"


def _runs(found: HandIns, root: Path) -> pd.DataFrame:
    """A row per run; a person's copies of a run count once."""
    import pandas as pd

    distinct: dict[tuple[str, str], Listed] = {}
    for one in found.work:
        if isinstance(one.item, Listed):
            first = distinct.setdefault((found.roster.who[one], found.digests[one]), one.item)
            if first is not one.item:
                found.notes[one].append(f"a copy of {first.path.relative_to(root)}, counted once")
    if not distinct:
        return pd.DataFrame(columns=["who", "name", "when", *AXES])
    newest = sorted(((who, run) for (who, _), run in distinct.items()), key=lambda one: one[1].began, reverse=True)
    people, runs = zip(*sorted(newest, key=lambda one: one[0].lower()), strict=True)
    called = titles(runs, people=people, labels=False)
    rows = [{"who": who, "name": name, **row(run)} for who, name, run in zip(people, called, runs, strict=True)]
    frame = pd.DataFrame(rows).drop(columns="by")
    more = {path: [run.settings.get(path) for run in runs] for path in differing([run.settings for run in runs])
            if path not in frame}
    columns = _columns((question for run in runs for question in run.about.answers), {*frame, *more})
    more |= {column: [run.about.answers.get(question) for run in runs] for question, column in columns.items()}
    return pd.concat([frame, pd.DataFrame(more, index=frame.index)], axis=1)


def _answers(found: HandIns, texts: str | Path | None) -> tuple[pd.DataFrame, pd.DataFrame]:
    """The tables `answers` and `points`, each with a row per student."""
    import pandas as pd

    @cache
    def versions(name: str) -> list[Question]:
        return texts is not None and translations(name, texts) or translations(name)

    students = {who: AnswerSheet() for who in found.roster.who.values()}
    for one in found.work:
        if isinstance(one.item, AnswerSheet):
            found.notes[one] += _mark_again(one.item, versions)
            questions = students[found.roster.who[one]].questions
            for name, answered in one.item.questions.items():
                questions[name] = answered.merged(questions.get(name, answered))
    totals, people = ["who", "points", "right", "shown", "tries", "hints"], sorted(students, key=str.lower)
    columns = _columns((name for who in people for name in students[who].questions), totals)
    rows = [{"who": who, "right": sheet.right, "shown": sum(one.shown for one in sheet.questions.values()),
             "points": None if any(one.kind == "pending" for one in sheet.questions.values()) else sheet.points,
             "tries": sheet.tries, "hints": sum(one.hints for one in sheet.questions.values()),
             **{columns[name]: one.state for name, one in sheet.questions.items()}}
            for who, sheet in ((who, students[who]) for who in people)]
    answers = pd.DataFrame(rows, columns=[*totals, *columns.values()]).astype({"points": "Int64"})
    points = pd.DataFrame([{columns[name]: one.points for name, one in students[who].questions.items()
                            if one.is_marked} for who in people])
    return answers, answers[["who", "points"]].join(points.fillna(0).astype(int))


def _mark_again(sheet: AnswerSheet, versions: Callable[[str], list[Question]]) -> list[str]:
    """Replace the stored marks. Returns notes on the marks that changed or could not be checked."""
    changed, unchecked = [], []
    for name, answered in sheet.questions.items():
        stored = [one.right for one in answered.tries]
        was_marked = answered.kind not in WITHOUT_KEY
        if not mark_again(versions(name), answered) and stored and was_marked:
            unchecked.append(name)
        elif was_marked and stored != [one.right for one in answered.tries]:
            changed.append(name)
    return [f"{what}: {', '.join(names)}" for what, names in (
        ("stored mark corrected", changed), ("stored mark not checked", unchecked)) if names]


def _columns(questions: Iterable[str], taken: Container[str]) -> dict[str, str]:
    """A column name for each question: its own, or "answer: gap" if the table has a column "gap" already."""
    columns = {question: question for question in questions}
    for question in columns:
        while columns[question] in taken or columns[question] != question and columns[question] in columns:
            columns[question] = f"answer: {columns[question]}"
    return columns
