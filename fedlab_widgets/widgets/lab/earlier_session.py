"""Notes a lab's settings and runs, so that it can restore them after a kernel restart.

The note is in the user's state folder. Programs expect nothing but runs in a folder of runs, and may share that.
"""

from __future__ import annotations

import hashlib
import os
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from platformdirs import user_state_path
from pydantic import BaseModel

from ...compat.former_optimiser import former_spec
from ...core.errors import BadInput
from ...core.events import Started
from ...core.files import write_whole
from ...core.language import translate
from ...experiments.experiment import Experiment
from ...runs.run import Run
from ..runs.runner import once
from . import board_feed
from .run_chips import introduce

if TYPE_CHECKING:
    from .lab import Lab


class Curves(BaseModel):
    """A varied control, and the settings of each curve as JSON."""

    key: str
    values: list[str]
    seeds: int
    settings: list[str]
    is_shown: bool


class Session(BaseModel):
    """The settings as JSON, and the runs' folders in the order of their chips. Paths start at the lab's folder."""

    settings: str = ""
    runs: list[str] = []
    selected: str = ""
    pinned: str = ""
    curves: Curves | None = None


class EarlierSession:
    """The session of the last lab that was opened with the same folder, name and initial settings."""

    def __init__(self, lab: Lab, initial: Experiment) -> None:
        self._lab, self._folder = lab, Path(lab.out or "runs").expanduser().resolve()
        self._file = self._file_of(initial.to_json())
        self._earlier = Session()
        self._noted: object = None
        self.is_wanted = False
        with suppress(OSError, ValueError):  # the runs can still be opened under Compare
            if self._folder.exists():
                file = self._file if self._file.exists() else self._file_of(former_spec(initial))
                self._earlier = Session.model_validate_json(file.read_bytes())

    def _file_of(self, spec: str) -> Path:
        key = hashlib.sha256(ascii((str(self._folder), self._lab.name, spec)).encode()).hexdigest()[:16]
        return user_state_path("fedlab-widgets", appauthor=False) / "labs" / f"{key}.json"

    @property
    def offer(self) -> str:
        """The label of the button that restores it, or ""."""
        if not self._earlier.settings or self._lab.busy:
            return ""
        return translate("Restore the earlier settings and runs")

    def follow(self) -> None:
        """Restore it if that `is_wanted`, and note the present one. It is for the thread that writes to the board."""
        lab = self._lab
        if self.is_wanted:
            self.is_wanted = False
            if self.offer:
                self._restore()
            return
        runs = [run for run in (*lab.board.runs(), *lab.board.earlier) if run.path]
        varied, folders = lab.variation, [run.path for run in runs]
        state = folders, lab.board.pinned, lab.experiment, varied and (varied.training, varied.is_shown)
        if state == self._noted or not (runs or varied or self._noted):
            return
        self._noted = state
        if self._earlier.settings:  # its runs stay under Compare
            self._earlier = Session()
            lab._offer_controls()
        with suppress(OSError, ValueError):  # the lab works without it
            paths = {run.place: os.path.relpath(str(run.path), self._folder) for run in runs}
            session = Session(
                settings=lab.experiment.to_json(),
                runs=[paths[place] for place in sorted(paths)],
                selected=next(iter(paths.values()), ""),
                pinned=paths.get(lab.board.pinned, ""),
            )
            if varied and varied.axis.key:
                session.curves = Curves(
                    key=varied.axis.key,
                    values=[*varied.axis.values],
                    seeds=varied.seeds,
                    settings=[e.to_json() for e in varied.settings],
                    is_shown=varied.is_shown,
                )
            self._file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            write_whole(self._file, [session.model_dump_json().encode()])

    def _restore(self) -> None:
        lab, session, problems = self._lab, self._earlier, []
        self._earlier = Session()
        opened = {}
        for name in session.runs:
            try:
                opened[name] = self._draw(Run(self._folder / name))
            except BadInput as error:
                problems.append(str(error))
            else:
                lab.board.pinned = lab.board.runs()[0].place if name == session.pinned else lab.board.pinned
        if opened:
            lab.runner.show(opened.get(session.selected) or [*opened.values()][-1])
        for restore in (partial(self._vary, session.curves), partial(self._show, session.settings)):
            try:
                restore()
            except BadInput as error:
                problems.append(str(error))
        if problems:
            lab.setup.report(translate("Not everything was restored: {why}", why=problems[0]))

    def _show(self, settings: str) -> None:
        form = self._lab.form
        form.show(Experiment.from_json(settings).changed(**form.host.fixed))

    def _vary(self, curves: Curves | None) -> None:
        """Read the curves' runs from their folders. Missing ones wait for a click."""
        lab = self._lab
        if curves is None:
            return
        for settings in curves.settings:
            self._show(settings)
            axis = lab._proposed_axis(curves.key).with_values(curves.values)
            if lab.variation:
                lab.variation.add(axis, curves.seeds, patience=0)
            else:
                lab._vary(axis, curves.seeds, patience=0)
        if lab.variation:
            lab.variation.is_shown = curves.is_shown

    def _draw(self, run: Run) -> Run:
        board, e = self._lab.board, run.experiment
        start = next((event for event in run.events if isinstance(event, Started)), None)
        for event in once(run.events) if start else ():
            board_feed.show(board, event, e, start, run.path.resolve())
        if start:
            introduce(board)
            board_feed.show_privacy(board, e, run.events, sorted(filter(None, board.runs()[0].rows)))
        return run
