"""Draw the figures of `results.md`."""

from argparse import Namespace

from ..manual.write_measurements import figures, write_figure
from .environment import isolated

NAMES = {path.stem: path for path in figures()}


def write(names: list[str], options: Namespace) -> None:
    for name in names:
        with isolated(name):
            write_figure(NAMES[name])
