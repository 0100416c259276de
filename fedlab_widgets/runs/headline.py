"""What a run came to, in a sentence or two, and as the picture that a cell shows."""

from __future__ import annotations

import math
from contextlib import suppress
from html import escape
from typing import TYPE_CHECKING

from ..core.errors import BadInput
from ..core.events import Started
from ..disparity import reading
from ..disparity.reading import percent
from ..drawing.view_html import page
from . import answers
from .accuracy_picture import accuracy_picture

if TYPE_CHECKING:
    import pandas as pd

    from .run import Run


def accuracy(run: Run, last: pd.Series) -> str:
    """How often the model is right after a round, beside what guessing reaches. last: a row of `Run.history`."""
    start = next(e for e in run.events if isinstance(e, Started))
    own = run.experiment.own_models and len(start.clients) > 1   # many models, not one
    who = "clients’ own models are, on average," if own else "the model is"
    shared = last.get("shared_accuracy", math.nan)
    beside = "" if math.isnan(shared) else f", the model of all for {percent(shared)}"
    return (f"After round {last['round']:.0f} {who} right for {percent(last.accuracy)} of the {start.test_rows:,} "
            f"test rows{beside}; always giving the commonest answer is right for {percent(run.majority)}.")


def made(run: Run, last: pd.Series) -> list[str]:
    """What a model has made, where that is its result: how good its rows are, or its text."""
    rows = answers.drawn(last)
    views = (run.views[name][-1][1] for name in run.experiment.net.makes if name in run.views)
    return [*([f"Of the rows it draws, {rows.short}. {rows.text} Accuracy is only of its labels."] if rows else []),
            *(f"{view.title}: {view.values[-1][1]!r}" for view in views if view.kind == "text")]


def seeds(run: Run) -> str:
    """The last accuracy over the seeds of a run; "" where there is one seed, or one without a reading."""
    finals = [r.history.accuracy.dropna() for r in (run, *run.replicates)]
    if not run.replicates or not all(len(f) for f in finals):
        return ""
    final = [f.iloc[-1] for f in finals]
    mean = sum(final) / len(final)
    spread = (sum((a - mean)**2 for a in final) / (len(final) - 1))**0.5
    return f"Over {len(final)} seeds the last test accuracy is {mean:.4f} ± {spread:.4f} (standard deviation)"


def html(run: Run) -> str:
    """The sentences, and the accuracy by round."""
    history = run.history
    read = history[history.accuracy.notna()]
    said = [f"{run.experiment.name} {_ended(run)}: {len(history):,} of {run.experiment.rounds:,} rounds."]
    drawn = ""
    if len(read):
        said += [*made(run, read.iloc[-1]), accuracy(run, read.iloc[-1]), f"{told}." if (told := seeds(run)) else ""]
        with suppress(BadInput):   # no groups, or nobody is favoured
            said.append(reading.headline(reading.read(run.predictions(), draws=0)))
        drawn = accuracy_picture(run)
    drawn = page({name: run.views.get(name, []) for name in run.experiment.net.makes}) or drawn
    place = f"Run folder: <code>{escape(str(run.path))}</code>"
    return f'<div style="max-width:46rem"><p>{escape(" ".join(filter(None, said)))}</p>{drawn}<p>{place}</p></div>'


def _ended(run: Run) -> str:
    if run.status == "failed":
        return f"failed ({run.reason})"
    return {"finished": "finished", "incomplete": "has not ended"}.get(run.status, f"was {run.status}")
