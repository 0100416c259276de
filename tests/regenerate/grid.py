"""Store how each of the user's objects ends with each option, and print what has changed."""

import warnings
from argparse import Namespace

from ..experiments.own_objects import OBJECTS, OK, OPTIONS, STORED, Grid, stored_outcomes
from .environment import isolated

NAMES = [STORED.stem]
HEADER = """# The pairs of own_objects.py that do not simply train, are read and export.
# Written by `python -m tests.regenerate grid`.
"""


def write(names: list[str], options: Namespace) -> None:
    before, grid, text = stored_outcomes(), Grid("cpu"), HEADER
    with isolated(STORED.stem), warnings.catch_warnings(action="ignore", category=UserWarning):
        for own in OBJECTS:
            lines = []
            for option in OPTIONS:
                summary, messages = grid.outcome(own, option)
                if summary != before[own, option]:
                    print(f"    {own} with {option}: {before[own, option]} -> {summary}. {messages:.200}")
                if summary != OK:
                    lines.append(f'"{option}" = "{summary}"\n')
            if lines:
                text += "".join([f'\n["{own}"]\n', *lines])
    STORED.write_text(text, "utf-8", newline="\n")
