"""Reads `papers.toml`: the papers whose claims the package and its gallery test, and where."""

from __future__ import annotations

import tomllib
from dataclasses import dataclass
from functools import cache
from pathlib import Path


@dataclass(frozen=True)
class Paper:
    """An entry of `papers.toml`, whose header explains the fields."""

    name: str
    topic: str
    source: str = ""
    recipe: str = ""
    notebook: str = ""
    claim: str = ""
    result: str = ""
    is_core_only: bool = False


@cache
def papers() -> dict[str, Paper]:
    """All papers by their short name, in the order of the index."""
    entries = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    return {name: Paper(name, **fields) for name, fields in entries.items()}


def paper_of(recipe: str) -> Paper | None:
    """The paper that a recipe demonstrates."""
    return next((paper for paper in papers().values() if paper.recipe == recipe), None)
