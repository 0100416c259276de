"""A student's answers to the questions of the course, in `answers.json` beside the notebook."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import datetime
from pathlib import Path

from pydantic import BaseModel, ConfigDict, Field, computed_field

from ...core.decoding import as_utf8
from ...core.files import write_whole
from ...drawing.html_table import html_table, tag
from .folder_lock import locked

FILE = "answers.json"
LOCK = ".answers.lock"
WITHOUT_KEY = ("open", "pending")


class Try(BaseModel):
    """One answer. wrong_unit: only its unit or rounding is wrong, so it does not use up the first attempt."""

    time: datetime
    answer: str
    right: bool
    wrong_unit: bool = False


class Answered(BaseModel):
    """What became of a question. hints: how many were seen. shown: whether the answer was."""

    question: str = ""
    # "number", "choice", "code" or "prediction"; "open" for a written answer or a poll, and "pending" if only the
    # teacher has the key. Earlier releases stored none.
    kind: str = ""
    tries: list[Try] = Field(default_factory=list)
    hints: int = Field(0, ge=0)
    shown: bool = False

    @computed_field   # type: ignore[prop-decorator]
    @property
    def right(self) -> bool:
        """Whether the last answer is right and the solution was not shown."""
        return not self.shown and bool(self.tries) and self.tries[-1].right

    @property
    def is_marked(self) -> bool:
        return self.kind not in ("prediction", *WITHOUT_KEY)

    @property
    def points(self) -> int:
        """1 or 0. The first number or choice decides, and any version of code that passed."""
        counted = [one for one in self.tries if not one.wrong_unit]
        if self.shown or not self.is_marked or not counted:
            return 0
        if self.kind == "code":
            return int(any(one.right for one in counted))
        return int(counted[0].right)

    def merged(self, other: Answered) -> Answered:
        """Two of a student's records as one. Attempts are ordered by time, so starting again gains nothing."""
        fewer, tries = sorted((self.tries, other.tries), key=len)
        if tries[:len(fewer)] != fewer:
            tries = sorted(tries + [one for one in fewer if one not in tries], key=lambda one: one.time.isoformat())
        return Answered(question=self.question, kind=self.kind or other.kind, tries=tries,
                        hints=max(self.hints, other.hints), shown=self.shown or other.shown)

    @property
    def state(self) -> str:
        """What became of it, in a word; without a key, the last answer itself."""
        if self.kind in WITHOUT_KEY and self.tries:
            return self.tries[-1].answer
        return "right" if self.right else "shown" if self.shown else "not yet"


class AnswerSheet(BaseModel):
    """Whose answers these are, and the questions by their names, in the order in which they were first answered."""

    model_config = ConfigDict(extra="forbid")   # or a file that is somebody's own would be taken for ours, and replaced

    name: str = Field("", max_length=200)
    questions: dict[str, Answered] = Field(default_factory=dict)

    @classmethod
    def from_bytes(cls, content: bytes) -> AnswerSheet:
        """Parse a file in any encoding. Raises ValueError if it is not an answer sheet."""
        return cls.model_validate_json(as_utf8(content, "the answer sheet").utf8)

    def contradicts(self, other: AnswerSheet) -> bool:
        """Whether the two cannot be one person's: for some question, neither's tries continue the other's."""
        return any(a != b for name in self.questions.keys() & other.questions.keys()
                   for a, b in zip(self.questions[name].tries, other.questions[name].tries, strict=False))

    @property
    def right(self) -> int:
        return sum(question.right for question in self.questions.values())

    @property
    def points(self) -> int:
        return sum(question.points for question in self.questions.values())

    @property
    def tries(self) -> int:
        return sum(len(question.tries) for question in self.questions.values())

    def __repr__(self) -> str:
        done = f"{self.right} of {len(self.questions)} questions correct, in {self.tries} attempts"
        done += f"; points: {self.points}"
        return f"{self.name or 'Unnamed'}: {done if self.questions else 'no question answered'}"

    def _repr_html_(self) -> str:
        """The same, and each question in a row."""
        rows = [[name, one.state, len(one.tries), one.hints, one.points if one.is_marked else "unmarked"]
                for name, one in self.questions.items()]
        head = ["question", "answer", "attempts", "hints", "points"]
        return tag("p", repr(self)) + (html_table(head, rows, row_headers=False) if rows else "")


class AnswerFile:
    """The answers of a folder. What cannot be written is kept for as long as the kernel lives, and `problem` says why:
    "read-only" or "unreadable"; a file that cannot be read is left as it is."""

    unsaved: dict[Path, AnswerSheet] = {}

    def __init__(self, folder: str | Path = "."):
        self.path, self.problem = Path(folder).resolve() / FILE, ""

    def read(self) -> AnswerSheet:
        """The answers so far; none where there is no file."""
        self.problem = ""
        try:
            there = AnswerSheet.from_bytes(self.path.read_bytes())
        except FileNotFoundError:
            there = AnswerSheet()
        except (OSError, ValueError):
            there, self.problem = AnswerSheet(), "unreadable"
        if self.path in self.unsaved:
            self.problem = self.problem or "read-only"
        return self.unsaved.get(self.path, there)

    @contextmanager
    def changing(self) -> Iterator[AnswerSheet]:
        """The answers so far, which are saved afterwards. Another lesson's kernel waits until then."""
        with ExitStack() as stack:
            with suppress(OSError):   # a read-only folder, which `_write` reports
                stack.enter_context(locked(self.path.with_name(LOCK), wait=-1))
            sheet = self.read()
            yield sheet
            self._write(sheet)

    def _write(self, sheet: AnswerSheet) -> None:
        """Replace the file whole, or keep the answers in memory."""
        try:
            if self.problem != "unreadable":
                write_whole(self.path, [sheet.model_dump_json(indent=2).encode()])
                self.unsaved.pop(self.path, None)
                self.problem = ""
                return
        except OSError:
            self.problem = "read-only"
        self.unsaved[self.path] = sheet
