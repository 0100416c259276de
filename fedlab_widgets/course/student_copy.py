"""A teacher's question file as students get it: without keys, solutions or explanations."""

from __future__ import annotations

import json
import tomllib
from pathlib import Path
from typing import Any

from .questions import find

WITHHELD = ("answer", "solution", "explain", "shuffle")


def student_copy(file: Path, original: Path) -> str:
    """The text of the copy. A question that had a key says what form its answer takes.

    Choices are listed as students see them, since the teacher may have put the right one first. `original` is the
    file itself, or the one that it translates.
    """
    own, originals = (tomllib.loads(each.read_text(encoding="utf-8-sig")) for each in (file, original))
    lines = []
    for name, fields in own.items():
        kept = {field: value for field, value in fields.items() if field not in WITHHELD}
        if "answer" in fields and "check" not in fields:
            kept["hidden_key"] = _form(fields["answer"], "choices" in fields)
        if originals.get(name, {}).get("shuffle"):
            question = find(name, original.parent)
            kept |= {field: question.in_order(kept[field]) for field in ("choices", "former_choices") if field in kept}
        lines.append(f"[{_toml(name)}]")
        lines += [f"{field} = {_toml(value)}" for field, value in kept.items()]
    return "\n".join(lines) + "\n"


def _form(answer: Any, has_choices: bool) -> str:
    if isinstance(answer, list):
        return "choices"
    return "choice" if has_choices or isinstance(answer, str) else "number"


def _toml(value: Any) -> str:
    """The strings, numbers and lists of JSON are valid TOML."""
    return json.dumps(value, ensure_ascii=False)
