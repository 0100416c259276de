"""The catalogue's figures: one for each leaderboard."""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory

import fedlab_widgets as fl
from fedlab_widgets.studies.leaderboards.problems import CHALLENGES

from ..stored_png import store_figure, stored_values
from .measurements import FILE


def contents(problem: str) -> str:
    """What a figure shows. Its file keeps this text, so that a test needs no browser."""
    return ascii(fl.leaderboard(problem).table(formatted=True).to_numpy().tolist())


def stale_figures() -> list[str]:
    return [problem for problem in CHALLENGES if stored_values(FILE.with_name(f"{problem}.png")) != contents(problem)]


def write_figures() -> None:
    """Draw the figures whose values have changed. This needs Chrome."""
    for problem in stale_figures():
        with TemporaryDirectory() as folder:
            png = fl.leaderboard(problem).figure().save(Path(folder) / "figure.png", width="page").read_bytes()
        store_figure(FILE.with_name(f"{problem}.png"), png, contents(problem))
