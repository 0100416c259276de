"""What people say of a run: who ran it, what they call it, what they answered. No number follows from it, so that it is
no part of the experiment, and may change when the run is over."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from ...core.errors import BadInput
from .answer_sheet import AnswerFile

BY = "FEDLAB_BY"   # the variable of a machine, or of a class's server, that says whose runs are made on it
LONGEST = 200      # letters of a name


@dataclass(frozen=True)
class About:
    """Metadata of a run: its author `by`, a display `title`, and the author's `answers` by question.

    The lab gives each run a `label`, which is its name until it has a title, and a `colour`, counted from 1.
    """

    by: str = ""
    title: str = ""
    answers: Mapping[str, Any] = field(default_factory=dict)
    label: str = ""
    colour: int = 0

    @classmethod
    def of(cls, by: str | None) -> About:
        """The metadata of a new run. If `by` is None, it is the name in `answers.json`, or else FEDLAB_BY."""
        return cls().changed(by=AnswerFile().read().name or os.environ.get(BY, "") if by is None else by)

    @classmethod
    def from_json(cls, text: str | bytes) -> About:
        """Parse the output of `to_json`, ignoring fields of newer versions. Raises ValueError for anything else."""
        fields = json.loads(text)
        if not isinstance(fields, dict):
            raise ValueError("it is not a JSON object")
        return cls().changed(**{name: fields[name] for name in asdict(cls()) if name in fields})

    def to_json(self) -> str:
        return json.dumps({name: value for name, value in asdict(self).items() if value}, ensure_ascii=False, indent=2)

    def changed(self, **words: Any) -> About:
        """A copy with changed fields; "" clears one. Raises BadInput for a value that is not a string or is too long.
        """
        for name in ("by", "title", "label"):
            if name in words:
                text = words[name]
                if not isinstance(text, str) or len(text) > LONGEST:
                    raise BadInput(f"{name} = {text!r:.60} is not allowed: expected a name of at most {LONGEST} "
                                   "characters")
                words[name] = " ".join(text.split())
        if not isinstance(words.get("answers", {}), Mapping):
            raise BadInput(f"answers = {words['answers']!r:.60} is not allowed: expected a dict of answers by "
                           f'question, as in {{"Who loses most?": "client 3"}}')
        if type(words.get("colour", 0)) is not int:
            raise BadInput(f"colour = {words['colour']!r:.60} is not allowed: expected a whole number")
        return replace(self, **words)
