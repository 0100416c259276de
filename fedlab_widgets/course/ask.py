"""A question of the course in a notebook, with hints, and an answer for who wants it. Without widgets it is text."""

from __future__ import annotations

import os
import sys
from contextlib import redirect_stderr
from datetime import datetime
from pathlib import Path
from typing import Any

import anywidget
import ipywidgets as w

from ..core.language import translate
from ..runs.store.about import BY, About
from ..runs.store.answer_sheet import Answered, AnswerFile, AnswerSheet, Try
from ..widgets.kit.explain import files
from .grading import mark_again
from .questions import Mark, Question, find, translations
from .stand_in import show_with_stand_in
from .typeset import html, literal, plain

SHRINK = {"width": "auto", "min_width": "0"}


def ask(question: str, answer: Any = None, *, texts: str | Path | None = None) -> Ask:
    """Ask a question of the course, or answer it at once.

    Every attempt is saved in `answers.json`, in the notebook's folder. A number or choice earns one point if the first
    attempt is right, and code if any version is. *Show me* forfeits a point that is not yet earned, and predictions
    earn none. Hints, unreadable input and the right digits in the wrong unit cost nothing.

    Args:
        question: The question's name, as given in the lesson.
        answer: A number (`0.28`, `"28 %"`, `"1/4"`, `"20 kB"`), a choice or its letter, a list of choices, your
            function or class for a coding exercise, a written answer, `"hint"` or `"show me"`.
        texts: A folder of your own questions, in TOML files; see the guide on teaching.

    Returns:
        A widget that shows the question, hints and feedback.

    Raises:
        BadInput: There is no question of that name.

    >>> import fedlab_widgets as fl
    >>> fl.ask("no such question")
    Traceback (most recent call last):
    fedlab_widgets.core.errors.BadInput: there is no question 'no such question'...
    """
    asked = Ask(find(question, texts))
    given = answer is not None and answer is not ...
    if "NBGRADER_EXECUTION" in os.environ:
        _grade(asked, answer if given else None, texts)
    elif given:
        asked.answer(answer)
    return asked


def _grade(asked: Ask, answer: Any, texts: str | Path | None) -> None:
    """Raise AssertionError unless the question earns its point: nbgrader awards a cell's point unless it fails.

    An answer in the cell follows the stored attempts. Code must be given, and is run again.
    """
    question = asked.question
    if answer is not None:
        with redirect_stderr(sys.stdout):   # nbgrader gives no point to a cell that prints a warning
            asked.answer(answer)
    if not question.has_key:   # the cell's hidden test marks it, if anything does
        return
    if question.check and asked.mark is None:
        raise AssertionError(f"{question.name}: code counts only if the cell passes it to fl.ask.")
    mark_again(translations(question.name, texts), asked.answered)
    fails_now = question.check and not (asked.mark and asked.mark.right)
    if not question.prediction and (fails_now or not asked.answered.points):
        raise AssertionError(repr(asked))


def student(name: str | None = None) -> AnswerSheet:
    """Set the student's name, and show the answers and points so far.

    The name is saved in `answers.json`, in the notebook's folder, and recorded in runs started there, so that
    `fl.collect` can attribute both.

    Args:
        name: The student's name, as in `fl.student("Ada")`. By default the saved name is kept.

    Returns:
        The answer sheet, which displays as a table of questions.

    Raises:
        BadInput: The name is not valid.
    """
    file = AnswerFile()
    if name is not None and (said := About().changed(by=name).by):   # a lesson may leave the name empty
        with file.changing() as sheet:
            sheet.name = said
    sheet = file.read()
    for question, answered in sheet.questions.items():
        if not answered.kind:
            mark_again(translations(question), answered)
    return sheet


class Look(anywidget.AnyWidget):
    """Takes no room: carries the style of a question, and keeps its keys from the notebook."""

    _esm, _css = files("course/ask.js"), files("course/ask.css")


class Ask(w.VBox):
    """A question, what answers it, and what is said of the answers so far.

    `answered` is what is kept of it. `answer(…)`, `hint()` and `show()` do what the buttons do.
    """

    def __init__(self, question: Question):
        self.question, self.file = question, AnswerFile()
        self.answered = self.file.read().questions.get(question.name, Answered())
        self.answered.kind = question.kind
        self.mark: Mark | None = None   # of the last answer given in this cell
        self._said = ""       # what is wrong with the last answer, in a sentence …
        self._again = False   # … which was none, and counts for nothing
        self._revealed = False   # also after the point was earned, which the sheet does not record
        self.choices = [w.Button(description=plain(choice), layout=SHRINK) for choice in question.choices
                        if not question.several]
        self.ticks = [w.Checkbox(description=plain(choice), indent=False, layout=SHRINK) for choice in question.choices
                      if question.several]
        field, width = (w.Textarea, "100%") if question.is_written else (w.Text, "14rem")
        self.field = field(description=translate("Your answer"), style={"description_width": "auto"},
                           layout={"width": width})
        self.field.on_msg(lambda _, message, __: self._checked() if message.get("event") == "submit" else None)
        self.check, self.help, self.solution = (
            w.Button(description=word, layout=SHRINK) for word in (
                translate("Check") if question.has_key else translate("Save"), translate("Hint"), translate("Show me")))
        self.said, self.how, self.rule = w.HTML(), w.HTML(), w.HTML().add_class("fl-rule")
        for button, choice in zip(self.choices, question.choices, strict=False):
            button.on_click(lambda _, choice=choice: self.answer(choice))
        for button, does in ((self.check, self._checked), (self.help, self.hint), (self.solution, self.show)):
            button.on_click(lambda _, does=does: does())
        super().__init__([w.HTML(html(question.question)).add_class("fl-asked"), self.rule, self._controls(), self.said,
                          w.HBox([self.help, self.solution]).add_class("fl-help"), Look()])
        self.add_class("fl-ask")
        self._show_last()
        self._draw()

    def answer(self, given: Any) -> None:
        """Mark an answer: say that it is right, or give the next hint. "hint" and "show me" press the buttons."""
        for words, press in ((("Hint", translate("Hint")), self.hint), (("Show me", translate("Show me")), self.show)):
            if isinstance(given, str) and given.strip().lower() in [word.lower() for word in words]:
                return press()
        mark = self.mark = self.question.mark(given)
        self._said, self._again = literal(mark.said), mark.right is None
        if mark.right is not None:
            self._keep(Try(time=_now(), answer=mark.answer, right=mark.right,
                           wrong_unit=self.question.wrong_unit(mark.answer)))
            self._show_last()
        self._draw()

    def hint(self) -> None:
        """Show the next hint."""
        self._keep(hints=1)
        self._draw()

    def show(self) -> None:
        """Show the answer, and why it is right."""
        if self._has_solution:
            self._revealed = True
            self._keep(shown=True)
        self._draw()

    def _controls(self) -> w.Widget:
        question = self.question
        if question.check:
            return self.how
        if question.several:
            return w.VBox([w.HTML(translate("Tick all that apply.")), *self.ticks,
                           w.HBox([self.check])]).add_class("fl-ticks")
        if question.choices:
            return w.HBox(question.in_order(self.choices)).add_class("fl-choices")
        return w.HBox([self.field, w.HTML(question.unit), self.check]).add_class("fl-number")

    def _checked(self) -> None:
        ticked = [choice for tick, choice in zip(self.ticks, self.question.choices, strict=False) if tick.value]
        self.answer(ticked if self.question.several else self.field.value)

    def _keep(self, one: Try | None = None, hints: int = 0, shown: bool = False) -> None:
        """Note what was done in the file, which another notebook may have changed. The same answer counts once."""
        with self.file.changing() as sheet:
            sheet.name = sheet.name or os.environ.get(BY, "")
            self.answered = kept = sheet.questions.setdefault(self.question.name, Answered())
            kept.question, kept.kind = self.question.question, self.question.kind
            last = kept.tries[-1] if kept.tries else None
            if one and not self.question.has_key:   # nothing was learnt from the earlier answer
                kept.tries = [one]
            elif one and (last is None or (one.answer, one.right) != (self.question.current(last.answer), last.right)):
                kept.tries.append(one)
                hints += not one.right
            kept.hints = min(kept.hints + hints, len(self.question.hints))
            if shown and not kept.points:
                kept.shown = True

    @property
    def _has_solution(self) -> bool:
        return self.question.has_key and bool(self.question.solved() or self.question.explain)

    @property
    def done(self) -> bool:
        """Whether nothing is left to ask."""
        return self._revealed or self.answered.shown or bool(self.answered.tries) and self.answered.tries[-1].right

    def _told(self) -> list[tuple[str, str]]:
        """What is said of the answers so far, each with its kind."""
        question, last = self.question, self.answered.tries[-1] if self.answered.tries else None
        told = []
        if self._again:
            told.append(("again", self._said))
        elif last and not question.has_key:
            saved = translate("Saved: {answer}", answer=literal(last.answer))
            told.append(("saved", f"{saved}\n\n{question.explain}"))
        elif last and last.right:
            told.append(("right", f"**{translate('Correct.')}** {question.explain}"))
        elif last and (self._said or not self.done):
            told.append(("wrong", f"**{translate('Not yet.')}** {self._said}"))
        if not self.done:
            told += [("hint", f"{translate('Hint')}: {hint}") for hint in question.hints[:self.answered.hints]]
        elif not (last and last.right):
            solved = question.solved()
            code = f"{translate('One way to write it:')}\n```\n{solved}\n```\n" if solved else ""
            said = code if question.check else translate("The answer: {answer}.", answer=solved) + " "
            told.append(("shown", said + question.explain))
        if self.file.problem:
            told.append(("unsaved", translate(
                "Your answers are not saved: {folder} cannot be written.", folder=self.file.path.parent)
                if self.file.problem == "read-only" else translate(
                "Your answers are not saved: {file} is damaged or holds something else; move it away to begin a new "
                "one.", file=self.file.path.name)))
        return [(kind, text.strip()) for kind, text in told]

    def _show_last(self) -> None:
        """Put the last answer where it was given."""
        if self.answered.tries:
            last = self.question.current(self.answered.tries[-1].answer)
            self.field.value = "" if self.question.check else last
            for tick, choice in zip(self.ticks, self.question.choices, strict=False):
                tick.value = f", {choice}, " in f", {last}, "

    def _draw(self) -> None:
        answered, done = self.answered, self.done
        self.said.value = "".join(f'<div class="fl-{kind}" role="status">{html(text)}</div>'
                                  for kind, text in self._told())
        tried = {self.question.current(one.answer): one.right for one in answered.tries if self.question.has_key}
        for button, choice in zip(self.choices, self.question.choices, strict=False):
            button.disabled = done or choice in tried
            if choice in tried:
                button.add_class("fl-yes" if tried[choice] else "fl-no")
        for control in (self.field, *self.ticks):
            control.disabled = done
        self.check.layout.display = "none" if done else None
        self.how.value, self.rule.value = html(self._how()), html(self._rule())
        self.help.layout.display = None if not done and answered.hints < len(self.question.hints) else "none"
        began = answered.tries or answered.hints or not self.question.hints
        self.solution.layout.display = None if not done and began and self._has_solution else "none"

    def _rule(self) -> str:
        """How the point is earned, or what became of it."""
        if self.question.prediction:
            return translate("A prediction: it is not marked.")
        if self.question.kind == "pending":
            return translate("1 point if your last answer is correct. Your teacher marks it.")
        if self.question.kind == "open":
            return translate("Your teacher gets your last answer.")
        if self.answered.points:
            return translate("1 point earned.")
        if self.answered.shown:
            return translate("No point: the answer was shown.")
        if self.question.check:
            return translate("1 point, with any number of attempts. Hints are free; “Show me” forfeits the point.")
        if not all(one.wrong_unit for one in self.answered.tries):
            return translate("No point: only the first answer counts. Further attempts are practice.")
        return translate("1 point if your first answer is correct. Hints are free; “Show me” forfeits the point.")

    def _how(self) -> str:
        """How to answer in code, for who has not."""
        question = self.question
        if self.mark or self.done:
            return ""
        if question.check:
            return translate('Write it in a cell, then run `fl.ask("{question}", {name})`.',
                             question=question.name, name=question.wanted)
        example = '"a"' if question.choices else '"…"' if question.is_written else "5"
        if not question.has_key:
            return translate('Answer with fl.ask("{question}", {example}).', question=question.name, example=example)
        return translate('Answer with fl.ask("{question}", {example}); "hint" and "show me" work as answers too.',
                         question=question.name, example=example)

    def __repr__(self) -> str:
        question = self.question
        lines = [plain(question.question), self._rule()]
        lettered = zip("abcdefghijklmnopqrstuvwxyz", question.in_order(question.choices), strict=False)
        lines += [f"  {letter}) {plain(choice)}" for letter, choice in lettered]
        lines += [plain(text) for text in (*(text for _, text in self._told()), self._how()) if text]
        return "\n".join(lines)

    def _ipython_display_(self) -> None:
        show_with_stand_in(self, "fl-ask", html(self.question.markdown()))


def _now() -> datetime:
    return datetime.now().replace(microsecond=0)
