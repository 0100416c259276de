"""Whether the settings can run, and if not, the conflict with its ways out."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ....core.errors import BadInput
from ....core.language import translate
from ....core.spec.problem import Problem, problems_of
from ....experiments.editing import edit, replace
from ....experiments.experiment import Experiment, Unchecked
from ....experiments.incompatibilities import misfits
from ....experiments.methods.swap import METHOD
from .conflict import Conflict, conflict_of, loss_of, parties, pretraining_conflict
from .derivation import Choices, Refusal
from .first_screen import choice_of
from .main_controls import CONTROLS
from .menu_entries import entry_of
from .settings import Settings
from .trial import Changes, lost_codec, tried, unchecked
from .verdict import awaits_download, is_light, lacks_pretraining


class Conflicts:
    """Two choices that cannot be in one experiment, or cannot run on its data, block Start until one gives way."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._runnable: Choices | None = None  # the last choices that could run
        self._cause: str | None = None  # the control whose choice ended that; "" if it was made elsewhere
        self._found: tuple[Any, Conflict | None] = None, None

    @property
    def waiting_key(self) -> str:
        """The control whose method or part waits, whether it was chosen there or under All settings; or ""."""
        return next((at for at in tuple(self._settings.waiting) if at in CONTROLS and at != "rounds"), "")

    @property
    def blocks_start(self) -> bool:
        """Whether there is a conflict."""
        settings = self._settings
        if not settings.verdict.problems:
            self._runnable, self._cause = settings.choices, None
        elif self._cause is None:
            self._cause = settings.last if settings.choices.is_followed else ""
        return bool(self.waiting_key or settings.verdict.problems)

    @property
    def can_cancel(self) -> bool:
        """Whether there is a choice to forget, or an earlier experiment that runs."""
        return bool(self.waiting_key or self._runnable)

    def cancel(self, key: str) -> None:
        """Forget the choice that waits at a control, or else return to the last experiment that could run."""
        if not self._settings.cancel(key) and self._runnable:
            self._settings.restore(self._runnable)

    def find(self) -> Conflict | None:
        """The conflict, with its ways out. The search for them runs once."""
        settings = self._settings
        situation = settings.experiment, settings.waiting.get(self.waiting_key), self.blocks_start
        if situation != self._found[0]:
            self._found = situation, self._search() if self.blocks_start else None
        return self._found[1]

    def obstacle(self, key: str, entry: str) -> str:
        """A note for a menu's entry that cannot run with the current settings; empty if it can."""
        settings, now = self._settings, self._settings.experiment
        new, problems = self._preview(key, entry)
        if new is not None and awaits_download(new):
            return translate("needs a download")
        if new is not None and key == METHOD and lacks_pretraining(new):
            return translate("needs a pretrained model")
        if new is not None and new.task == now.task and is_light(new):  # other data would take long to load
            problems = [each for each in settings.adjusted(new)[1].problems if each not in settings.verdict.problems]
        if not problems:
            return ""
        others = [text for other, text in parties(new or now, problems[0]).items() if other != key]
        return translate("conflicts with {other}", other=others[0]) if others else translate("needs other settings")

    def _preview(self, key: str, entry: str) -> tuple[Experiment | None, Sequence[Problem]]:
        """The experiment that choosing an entry would give, or why there is none."""
        settings = self._settings
        if key == "task":  # it brings what it needs, but finding that would load its data
            return settings.tried({key: entry} if entry_of(key, entry) else {})[0], ()
        result = settings.choices.extended([choice_of(settings, key, entry)])
        return (None, [Problem.of(result.reason)]) if isinstance(result, Refusal) else (result.experiment, ())

    def _runs(self, e: Experiment) -> bool:
        """Whether an experiment keeps the fixed settings and can run, once its dependent settings have followed."""
        try:
            is_possible = not awaits_download(e) and e.changed(**self._settings.fixed) == e
            return is_possible and not self._settings.adjusted(e)[1].problems
        except BadInput:
            return False

    def _search(self) -> Conflict:
        settings, now = self._settings, self._settings.choices.experiment
        if not (key := self.waiting_key):
            problems = settings.verdict.problems
            if base := lacks_pretraining(now):
                warm = tried(now, {"net.of": {"part": "warm_start", "of": base}}, settings.fixed)[0]
                return pretraining_conflict(now, warm, problems, self._runs)
            return conflict_of(now, problems, self._cause or "", self._runs)
        changes, reason = settings.waiting[key]
        start = replace(now, {"encode": None}, Unchecked) if "encode" in changes else now  # it may have been secure
        if wanted := unchecked(start, changes):
            if not misfits(wanted) and (lost := lost_codec(now, wanted)):
                return loss_of(now, key, lost, wanted.changed())
            problems = tuple(misfits(wanted)) or (Problem.of(reason),)
            return conflict_of(wanted, problems, key, lambda e: e != now and self._runs(e))
        return self._loss(key, changes) or Conflict(key, reason, reason, [])

    def _loss(self, key: str, changes: Changes) -> Conflict | None:
        """The conflict of a choice that cannot keep a value or a part, and the experiment without those."""
        now = self._settings.choices.experiment
        try:
            edit(now, changes, Unchecked)
        except BadInput as error:
            lost = problems_of(error)
            fixes = {path: value for problem in lost for fix in problem.changes[:1] for path, value in fix.items()}
            if wanted := unchecked(now, changes | fixes):
                if misfits(wanted) or not self._runs(wanted.changed()):
                    return conflict_of(wanted, misfits(wanted) or lost, key, lambda e: e != now and self._runs(e))
                return loss_of(now, key, lost[0], wanted.changed())
        return None
