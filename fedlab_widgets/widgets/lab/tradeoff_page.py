"""The page that plots accuracy against the gap at several epsilons, for the lab's settings."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

import ipywidgets as w

from ...core.errors import BadInput
from ...core.language import language, speaking, translate
from ...core.text import span
from ...core.types import Interrupted, Stop
from ...core.user_code.fingerprint import fingerprint
from ...core.version import __version__
from ...experiments.experiment import Experiment
from ...studies.privacy_tradeoff import PrivacyTradeoff
from ...studies.sweep_grid import Grid
from ...studies.tradeoff_design import Design
from ..form.form import Form
from ..form.menu_words import in_menu_words
from ..form.search import RUN_IN_PROGRESS
from ..kit.explain import explained
from ..kit.field_texts import Word
from ..kit.job import Job, Steps
from ..runs.runner import AT_WORK, Phase
from ..sweep.sweep_runner import SweepRunner

POLL = 0.3   # seconds
EPSILONS = Word("Privacy budgets to compare, separated by spaces; inf clips without noise. Settings without privacy "
                "or a mitigation get DP-SGD or group thresholds.",
                "If this is empty and your ε is 3, the budgets are inf 3 1 0.3.",
                "Add a budget. Finished runs are reused.")
SEEDS = Word("How often each combination is trained. The confidence intervals come from these repetitions.",
             "Five seeds give intervals half as wide as three.", "Add seeds if no difference is significant.")


class TradeoffPage(Job):
    """`fl.privacy_tradeoff` in the background. `found` is the last result."""

    def __init__(self, form: Form, out: str | Path | None, device: Callable[[], str | None]):
        self.form, self.out, self.device = form, Path(out or "runs"), device
        self.found: PrivacyTradeoff | None = None
        self._of: Experiment | None = None
        self._language = language()
        self.epsilons = w.Text(description=translate("Values of ε"), placeholder=translate("automatic"),
                               layout={"width": "14rem"}, style={"description_width": "auto"})
        self.seeds = w.BoundedIntText(3, min=1, max=100, description=translate("Seeds"), layout={"width": "7rem"},
                                      style={"description_width": "auto"})
        self.result = w.HTML()
        super().__init__(translate("Plot the trade-off"),
                         translate("Train at several ε, with and without the mitigation"), self._compute, self._keep,
                         explained(self.epsilons, EPSILONS), explained(self.seeds, SEEDS))
        self.children[0].layout.align_items = "flex-end"   # the fields have their labels above them
        self.set_trait("children", (*self.children, self.result))
        self.say(translate("See what privacy costs in accuracy and fairness, and which group pays."))
        form.observe(lambda _: None if self.busy else self._note_changes(), "experiment")

    def say(self, text: str, role: str = "status") -> None:
        super().say(in_menu_words(text, self.form.experiment), role)

    def _compute(self, stop: Stop) -> Steps:
        with speaking(self._language):
            if self.form.host.locked or self.form.problem:
                raise BadInput(self.form.problem or RUN_IN_PROGRESS)
            e = self.form.current()
            design = Design.of(e, _numbers(self.epsilons.value), device=self.device())
            grid = Grid.of(design.experiment, design.axes, self.seeds.value, self._folder(design), device=self.device())
            self.found, self.result.value = None, ""
            runner = SweepRunner(grid)
            runner.start()
            while runner.phase in AT_WORK:
                if stop():
                    runner.stop()
                text = translate("Trained {done:,} of {n:,} runs", done=len(runner.rows), n=len(grid.runs))
                if (left := runner.left) is not None:
                    text += ", " + translate("about {time} left", time=span(left))
                yield (len(runner.rows) + runner.share) / len(grid.runs), f"{text} …"
                runner.join(POLL)
            if runner.problem:
                raise BadInput(runner.problem)
            if runner.phase is not Phase.DONE:
                raise Interrupted
            found = PrivacyTradeoff(design, grid.found([*runner.rows.values()]))
            return e, found, found._repr_html_()

    def _folder(self, design: Design) -> Path:
        """Named after all settings but epsilon, so that the button resumes, even in another kernel."""
        mechanism = design.mechanism.model_copy(update={"epsilon": None})
        key = fingerprint((design.experiment.to_json(), mechanism.model_dump_json(), __version__))
        return self.out / f"tradeoff-{key[:12]}"

    def _keep(self, result: tuple[Experiment, PrivacyTradeoff, str]) -> None:
        self._of, self.found, self.result.value = result
        self._note_changes()

    def _note_changes(self) -> None:
        if self.found is not None:
            with speaking(self._language):
                self.say("" if self._of == self.form.experiment else translate("These plots are of earlier settings."))


def _numbers(text: str) -> list[float] | None:
    """None for an empty text. "1,3" is refused, since it may be one number or two."""
    try:
        return [float(word) for word in re.sub(r",\s|;", " ", text).replace("∞", "inf").split()] or None
    except ValueError:
        raise BadInput(translate("The values of ε must be numbers separated by spaces, such as 0.5 1 3, not “{text}”.",
                                 text=text)) from None
