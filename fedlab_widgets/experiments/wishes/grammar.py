"""Match words against the rules of `grammar.toml`."""

from __future__ import annotations

import tomllib
from functools import cache
from pathlib import Path

from ...core.spec.part import catalogue
from ..recipes import BOOK
from .names import UNITS
from .sentence import Word


def fits(rule: str, words: list[Word], prefix: bool = False) -> bool:
    """Whether a rule accounts for all the words, or with `prefix` for the first few.

    It follows sets of positions, because a regular expression would backtrack exponentially on a long request.
    """
    symbols = [*map(_symbols, words), set()]

    @cache
    def ends(symbol: str, start: int) -> set[int]:
        if not symbol.startswith("$"):
            return {start + 1} if symbol in symbols[start] else set()
        found: set[int] = set()
        for sequence in _rules()[symbol[1:]]:
            here = {start}
            for item in sequence:
                reached = new = step(item, here)
                while new and item[-1] in "*+":
                    new = step(item, new) - reached
                    reached = reached | new
                if not (here := reached | here if item[-1] in "?*" else reached):
                    break
            found |= here
        return found

    def step(item: str, starts: set[int]) -> set[int]:
        return {end for symbol in item.rstrip("?*+").split("/") for start in starts for end in ends(symbol, start)}

    return any(prefix or end == len(words) for end in ends(f"${rule}", 0))


def _symbols(word: Word) -> set[str]:
    meaning = word.meaning
    roles = {"NAME": word.is_name, "CHOICE": word.used and meaning.choices, "SLOT": meaning.slots,
             "FIELD": word.used and meaning.fields and word.tag not in (*UNITS, "DROPOUT", "LIE", "LIAR"),
             "BASELINE": not word.text, "OLD": not word.tag and word.value,
             "RUNNABLE": word.tag == "NAME" and {*meaning.names} & {*BOOK, *catalogue("task"), *catalogue("net")}}
    return {word.tag, word.text.replace(" ", "_"), *(role for role, holds in roles.items() if holds)}


@cache
def _rules() -> dict[str, list[list[str]]]:
    rules = tomllib.loads(Path(__file__).with_name("grammar.toml").read_text(encoding="utf-8"))
    return {name: [sequence.split() for sequence in rule.split("|")] for name, rule in rules.items()}
