"""Run the Python blocks of the manual, and store what they print and draw."""

from argparse import Namespace

from ..manual.examples import PAGES, missing_requirement, save_results
from .environment import isolated

NAMES = [page.stem for page in PAGES]


def write(names: list[str], options: Namespace) -> None:
    for page in PAGES:
        if page.stem not in names:
            continue
        if reason := missing_requirement(page):
            print(f"  {page.stem} is skipped: {reason}")
            continue
        with isolated(page.stem) as monkeypatch:
            save_results(page, monkeypatch)
