"""A teacher's question file as students get it: without keys, solutions or explanations."""

from __future__ import annotations

import json
import tomllib
from pathlib import Path
from typing import Any

WITHHELD = ("answer", "solution", "explain")


def student_copy(file: Path) -> str:
    """The text of the copy. A question that had a key says what form its answer takes."""
    lines = []
    for name, fields in tomllib.loads(file.read_text(encoding="utf-8-sig")).items():
        kept = {field: value for field, value in fields.items() if field not in WITHHELD}
        if "answer" in fields and "check" not in fields:
            kept["hidden_key"] = _form(fields["answer"], "choices" in fields)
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
