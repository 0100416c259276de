"""The questions of the lessons: their texts, a TOML file a lesson, and what is a right answer."""

from __future__ import annotations

import difflib
import glob
import math
import random
import re
import textwrap
import tomllib
from collections.abc import Iterable, Sequence
from functools import lru_cache
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, ValidationError, model_validator

from ..core.errors import BadInput
from ..core.language import language, numerals, translate
from ..core.spec.field_errors import sentence
from .read_number import readings
from .try_code import Check, source, try_code

TEXTS = Path(__file__).with_name("texts")
SLIPS = (1e-3, 1e-2, 1e2, 1e3)   # between a share and a percentage, and between kB and MB
YES = {"True": ("yes", "ja", "true"), "False": ("no", "nein", "false")}
Text = Annotated[str, BeforeValidator(str)]   # a choice may be written as a number


class Mark(NamedTuple):
    """right: None for what is no answer yet. said: what is wrong with it, in a sentence. answer: as it is kept."""

    right: bool | None
    said: str = ""
    answer: str = ""


class Question(BaseModel):
    """A question of a lesson: for a number, for one or some of its choices, or for code that a check accepts.

    Without an answer or a check, it collects a text or a vote.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    question: str
    answer: int | float | str | tuple[Text, ...] | None = None
    hidden_key: Literal["", "number", "choice", "choices"] = ""   # the form of an answer that only the teacher has
    choices: tuple[Text, ...] = ()
    former_choices: tuple[Text, ...] = ()   # their earlier wording, in the same order: stored answers hold the text
    shuffle: bool = False      # reorder the choices of a question that has one right choice
    prediction: bool = False   # a guess before an experiment, which earns no point
    unit: str = ""
    tolerance: float = Field(0.01, ge=0, le=1)
    check: str = ""
    solution: str = ""
    hints: tuple[str, ...] = ()
    explain: str = ""
    name: str
    lesson: Path

    @model_validator(mode="after")
    def _can_be_answered(self) -> Question:
        if self.check:
            self.find_check()
        elif self.answer is None:
            return self
        elif self.choices:
            if lost := {*self.right} - {*self.choices} or not self.right and {"nothing"}:
                raise ValueError(f"answer = {' and '.join(sorted(lost))} must be one of its choices, spelled "
                                 "exactly as there")
        elif not isinstance(self.answer, int | float):
            raise ValueError("it needs a number as its answer, or choices; to collect a text, leave the answer out")
        return self

    @model_validator(mode="after")
    def _former_choices_line_up(self) -> Question:
        if self.former_choices and len(self.former_choices) != len(self.choices):
            raise ValueError(f"former_choices has {len(self.former_choices)} entries and choices has "
                             f"{len(self.choices)}; list the earlier wording of every choice, in the same order")
        for former, choice in zip(self.former_choices, self.choices, strict=False):
            if former != choice and former in self.choices:
                raise ValueError(f"former_choices gives {former!r} a different position than choices; keep the order")
        return self

    def current(self, stored: str) -> str:
        """A stored answer in the current wording of the choices; any other answer is returned unchanged."""
        pairs = [(former, choice) for former, choice in zip(self.former_choices, self.choices, strict=False)
                 if former == stored or self.several and f", {former}, " in f", {stored}, "]
        if ", ".join(former for former, _ in pairs) != stored:
            return stored
        return ", ".join(choice for _, choice in pairs)

    @property
    def right(self) -> tuple[str, ...]:
        """The choices that are right."""
        if self.answer is None:
            return ()
        return self.answer if isinstance(self.answer, tuple) else (str(self.answer),)

    @property
    def several(self) -> bool:
        """Whether all that are right must be ticked."""
        return isinstance(self.answer, tuple) or self.hidden_key == "choices"

    @property
    def has_key(self) -> bool:
        """Whether an answer can be marked here."""
        return bool(self.check) or self.answer is not None

    @property
    def is_written(self) -> bool:
        """Whether it asks for a text."""
        return not (self.has_key or self.choices or self.hidden_key)

    @property
    def kind(self) -> str:
        """What decides how it is graded; see `Answered.points`."""
        if not self.has_key:
            return "pending" if self.hidden_key and not self.prediction else "open"
        if self.prediction:
            return "prediction"
        if self.check:
            return "code"
        return "choice" if self.choices else "number"

    def wrong_unit(self, answer: str) -> bool:
        """Whether a stored answer has the right digits in the wrong unit, or too few of them."""
        return self.kind == "number" and (mark := self.mark(answer)).right is False and bool(mark.said)

    def mark(self, given: Any) -> Mark:
        """Whether an answer is right. What cannot be read is asked again, and counts for nothing."""
        if self.check:
            return self._mark_code(given)
        if self.is_written:
            text = str(given).strip()
            return Mark(False, answer=text) if text else Mark(None, translate("Write an answer first."))
        return self._mark_choice(given) if self.choices else self._mark_number(given)

    def _mark_number(self, given: Any) -> Mark:
        text = " ".join(str(given).split())
        if not text:
            return Mark(None, translate("Type a number first, like 5, 0.28, 28% or 1/4."))
        try:
            numbers = readings(text, self.unit)
        except BadInput:
            return Mark(None, translate("“{given}” is not a number that can be read here. Write one like 5, 0.28, "
                                        "28% or 1/4.", given=_cut(text)))
        if not self.has_key:
            return Mark(False, "", text)
        if any(map(self._near, numbers)):
            return Mark(True, "", text)
        # Any small multiple of a number is near zero.
        if self.unit and self.answer and any(self._near(number * by) for number in numbers for by in SLIPS):
            return Mark(False, translate("The digits are right. Look at the unit."), text)
        if any(math.isclose(number, float(f"{self.answer:.3g}")) for number in numbers):   # as the lab shows it
            return Mark(False, translate("That is rounded. Give more digits."), text)
        return Mark(False, "", text)

    def _near(self, number: float) -> bool:
        """Within the tolerance, or the answer itself rounded to two digits, as in 1.3 for 1.27."""
        assert isinstance(self.answer, int | float)
        right = float(self.answer)
        rounded = self.tolerance >= 0.01 and right != int(right) and number == float(f"{right:.2g}")
        return rounded or abs(number - right) <= self.tolerance * (abs(right) or 1) + 1e-12 * abs(right)

    def _mark_choice(self, given: Any) -> Mark:
        some = [given] if isinstance(given, str) or not isinstance(given, Iterable) else [*given]
        if self.several and isinstance(given, str) and self._choice(given) is None:
            some = re.split(r"[,;]|\s(?:and|und)\s", given)
        some = [one for one in some if str(one).strip()]
        if not some:
            return Mark(None, translate("Tick at least one first."))
        found = [self._choice(one) for one in some]
        if None in found or not self.several and len({*found}) > 1:
            lost = next((one for one, choice in zip(some, found, strict=True) if choice is None), given)
            return Mark(None, translate("“{given}” is not one of the choices. They are {choices}.",
                                        given=_cut(str(lost)), choices=together(self.choices)))
        chosen = [choice for choice in self.choices if choice in found]
        return Mark({*chosen} == {*self.right}, answer=", ".join(chosen))

    def _choice(self, given: Any) -> str | None:
        """The choice that is meant: by its words, by its beginning or another part of it, or by its letter."""
        if self.current(str(given)) in self.choices:
            return self.current(str(given))
        said = {_bare(words): choice for wording in (self.former_choices, self.choices)
                for words, choice in zip(wording, self.choices, strict=False)}
        words = [_bare(str(given)), *YES.get(str(given), ())]
        if exact := [said[word] for word in words if word in said]:
            return exact[0]
        letters = {"abcdefghijklmnopqrstuvwxyz"[i]: choice for i, choice in enumerate(self.in_order(self.choices)[:26])}
        near = {choice for bare, choice in said.items() if words[0] and f" {words[0]} " in f" {bare} "}
        meant = near | {letters[word] for word in words[:1] if word in letters}   # "a" may be a letter and a word
        return meant.pop() if len(meant) == 1 else None

    def _mark_code(self, given: Any) -> Mark:
        if not callable(given):
            return Mark(None, translate('Give your function itself, without brackets: `fl.ask("{question}", {name})`.',
                                        question=self.name, name=self.wanted))
        right, said = try_code(self.find_check(), given)
        return Mark(right, said, source(given))

    @property
    def wanted(self) -> str:
        """What the function or class is called that a task asks for: as its check, or else as in its solution."""
        defined = re.findall(r"^(?:def|class) (\w+)", self.solution, re.M)
        return self.check if self.check in defined or not defined else defined[-1]

    def find_check(self) -> Check:
        """The function that tries the code: of `checks/<lesson>.py`, beside the folder of texts. Raises ValueError."""
        file = self.lesson.parent.parent / "checks" / f"{self.lesson.stem}.py"
        check = getattr(_module(file, _changed(file)), self.check, None) if file.is_file() else None
        if check is None:
            raise ValueError(f"check = {self.check!r} is not a function in {file}")
        return check

    def in_order[T](self, choices: Sequence[T]) -> Sequence[T]:
        """The choices, or their buttons, in the order in which students see them."""
        return random.Random(self.name).sample(choices, len(choices)) if self.shuffle and not self.several else choices

    def markdown(self) -> str:
        """The question and its choices, without hints or answer, as a lesson stores it for those who only read it."""
        asked = self.question
        if self.unit:
            asked += f" *({self.unit})*"
        if self.several:
            asked += f" {translate('Tick all that apply.')}"
        choices = "\n".join(f"- {choice}" for choice in self.in_order(self.choices))
        return textwrap.indent(f"{asked}\n\n{choices}".strip(), "> ", lambda line: True)

    def solved(self) -> str:
        """The right answer in words: "28 %", "its model", or code; empty without a key."""
        if self.check or self.answer is None:
            return self.solution.strip()
        if self.choices:
            return together(self.right)
        number = numerals(f"{self.answer:,}" if isinstance(self.answer, int) else f"{self.answer}")
        return f"{number} {self.unit}".strip()


def find(name: str, texts: str | Path | None = None) -> Question:
    """The question of that name in a folder of texts, in the language that the environment asks for; else in English.

    Raises BadInput where there is none, where two lessons have one, and for a text that is wrong.
    """
    folder = TEXTS if texts is None else Path(texts)
    if texts is not None and not folder.is_dir():
        raise BadInput(f"texts = {str(texts)!r} is not a folder; give the one that holds your TOML files")
    lessons = {file: _read(file, _changed(file)) for file in sorted(folder.glob("*.toml"))}
    having = [file for file, questions in lessons.items() if name in questions]
    if not having:
        known = [each for questions in lessons.values() for each in questions]
        near = difflib.get_close_matches(str(name), known, 1)
        raise BadInput(f"there is no question {name!r:.60}" + (f"; did you mean {near[0]!r}?" if near else
                       f" in {folder}; give the name that the lesson gives it"))
    if len(having) > 1:
        raise BadInput(f"the question {name!r} is in {' and in '.join(file.name for file in having)}; rename one")
    file = having[0]
    translated = folder / language() / file.name
    if translated.is_file() and name in (there := _read(translated, _changed(translated))):
        return _question(name, _translated(lessons[file][name], there[name]), file, translated)
    return _question(name, lessons[file][name], file, file)


def translations(name: str, texts: str | Path | None = None, key: Any = None) -> list[Question]:
    """The question of that name in English and in every other language; empty if there is no such question.

    key: the answer that a student's copy of the texts lacks.
    """
    folder, found = TEXTS if texts is None else Path(texts), []
    for file in sorted(folder.glob("*.toml")):
        if english := _read(file, _changed(file)).get(name):
            if key is not None:
                english = english | {"answer": key}
            found.append(_question(name, english, file, file))
            found += [_question(name, _translated(english, there[name]), file, other)
                      for other in sorted(folder.glob(f"*/{glob.escape(file.name)}"))
                      if name in (there := _read(other, _changed(other)))]
    return found


def together(words: Iterable[str]) -> str:
    """
    >>> together(["a", "b", "c"])
    'a, b and c'
    """
    *first, last = words
    return f"{', '.join(first)} {translate('and')} {last}" if first else last


def _translated(english: dict[str, Any], other: dict[str, Any]) -> dict[str, Any]:
    """The fields of a question with those that are translated; which choice is right need not be said again.

    >>> _translated({"choices": ["yes", "no"], "answer": "no"}, {"choices": ["ja", "nein"]})["answer"]
    'nein'
    """
    same = dict(zip(map(str, english.get("choices", ())), other.get("choices", ()), strict=False))
    answer = english.get("answer")
    known = [same.get(str(one), one) for one in answer] if isinstance(answer, list) else same.get(str(answer), answer)
    return {**english, "answer": known, **other}


def _question(name: str, fields: dict[str, Any], lesson: Path, said_in: Path) -> Question:
    if "choices" in fields and not isinstance(fields.get("answer"), list | None):
        fields = {**fields, "answer": str(fields["answer"])}
    try:
        return Question(**{**fields, "name": name, "lesson": lesson})
    except ValidationError as error:
        line: dict[str, Any] = {**error.errors()[0]}
        field = str(line["loc"][0]) if line["loc"] else None
        wrong = sentence(Question, field, line, {})
        raise BadInput(f"{said_in}, question {name!r}: {field + ' ' if field else ''}{wrong}") from None


@lru_cache(maxsize=256)
def _read(file: Path, changed: int) -> dict[str, dict[str, Any]]:
    """What stands in a file, read again once it has changed."""
    try:
        questions = tomllib.loads(file.read_text(encoding="utf-8-sig"))
    except (ValueError, OSError) as error:
        raise BadInput(f"{file} cannot be read: {error}") from None
    if lost := [name for name, fields in questions.items() if not isinstance(fields, dict)]:
        raise BadInput(f"{file}: {lost[0]} is outside any question; begin each with its name, as in [round-1]")
    return questions


@lru_cache(maxsize=256)
def _module(file: Path, changed: int) -> Any:
    spec = spec_from_file_location(f"{__package__}.checks.{file.stem}", file)
    assert spec is not None and spec.loader is not None
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def _changed(file: Path) -> int:
    return file.stat().st_mtime_ns if file.is_file() else 0


def _bare(text: str) -> str:
    """Words alone: no capitals, quotes, brackets or marks.

    >>> _bare("(b)"), _bare("Its `model`.")
    ('b', 'its model')
    """
    return " ".join(re.findall(r"[\w%+/-]+(?:[.,]\d+)*", text.lower()))


def _cut(text: str) -> str:
    return text if len(text) <= 40 else text[:39] + "…"
