"""What did the remedy do? After a run with one: what it moved and what it cost, beside what is possible at best."""

from __future__ import annotations

from collections.abc import Callable
from html import escape

import ipywidgets as w

from ...core.errors import BadInput
from ...core.events import Event, RoundEnded, Started
from ...core.language import translate
from ...drawing.svg import svg
from ...experiments.experiment import Experiment
from ...experiments.remedies import remedies, taken_out
from ...runs.figures.remedy import remedy_chart
from ...runs.report.remedy_effect import effect
from ...runs.run import Run
from ..kit.explain import explained
from ..kit.field_texts import Word
from ..state.phase import AT_WORK, Phase
from ..state.runner import Runner

ABOUT = Word(
    "The arrow goes from the run without mitigation to the run with it. Both are evaluated on the clients' validation "
    "samples, not on the test set. Thin lines are 95% confidence intervals.",
    "An arrow that goes left and hardly falls closed the gap and cost little.",
    "Make the mitigation stronger, and see where the arrow ends.")


class RemedyView(w.HBox):
    """The panel; hidden while a run has no remedy. `hear`, `flush` and `clear` are for the lab, `show` takes a run that
    has ended. experiment: the one in the form. start(runner, experiment): begin a run beside the lab's own."""

    def __init__(self, experiment: Callable[[], Experiment], start: Callable[[Runner, Experiment], object]):
        self.told: Run | None = None
        self._experiment, self._start, self._other, self._said = experiment, start, Runner(), ""
        self.picture, self.words = w.HTML(), w.HTML()
        heading = w.HTML(f"<h3>{translate('Effect of the mitigation')}</h3>").add_class("fl-heading")
        self.button = w.Button(description=translate("Run without mitigation"), layout={
            "width": "auto", "display": "none"}, tooltip=translate("Train with the same settings, to compare"))
        self.button.on_click(lambda _: self.compare())
        beside = w.VBox([explained(heading, ABOUT), self.words, self.button])
        super().__init__([self.picture, beside], layout={"display": "none"})
        self.add_class("fl-what-if").add_class("fl-remedy")

    def hear(self, event: Event) -> None:
        """A new run begins: its picture comes when it has ended."""
        if isinstance(event, Started):
            self.clear()
            if remedies(self._experiment()):
                self.layout.display = None
                self.words.value = f"<p>{translate('The plot appears when the run has ended.')}</p>"

    def clear(self) -> None:
        """Nothing shown."""
        self.told, self.picture.value, self.words.value = None, "", ""
        self.button.layout.display, self.layout.display = "none", "none"

    def flush(self) -> bool:
        """Follow the run without a remedy. True if a message went out."""
        if self._other.phase in AT_WORK and self._other.experiment:
            done = sum(isinstance(event, RoundEnded) for event in self._other.events)
            said = translate("Without mitigation: round {n:,} of {rounds:,} …", n=done,
                             rounds=self._other.experiment.rounds)
        elif self._other.phase is Phase.IDLE or self.told is None:
            return False
        else:
            said = self._other.problem
            self._other = Runner()
            if not said:
                self.show(self.told)
                return True
        new, self._said = said != self._said, said
        if new:
            self.words.value = f"<p>{escape(said)}</p>"
        return new

    def show(self, run: Run) -> None:
        """Read a run that has ended; without a remedy the panel stays hidden."""
        self.clear()
        if not remedies(run.experiment):
            return
        self.told, self.layout.display = run, None
        try:
            found = effect(run)
        except BadInput as error:
            self.words.value = f"<p>{escape(str(error))}</p>"
            return
        self.picture.value = svg(remedy_chart(found), " ".join(found.sentences) or found.names[0], 460, scroll=True)
        said = found.sentences or [translate("To see its effect, run once without mitigation.")]
        self.words.value = f"<ul>{''.join(f'<li>{escape(line)}</li>' for line in said)}</ul>"
        self.button.layout.display = None if found.before is None else "none"

    def compare(self) -> None:
        """Train once more without the remedy, beside the lab's own run; its settings stay as they are."""
        if self.told is None or self._other.phase in AT_WORK:
            return
        e = self.told.experiment
        self.button.layout.display = "none"
        try:
            self._start(self._other, e.changed(**taken_out(e, remedies(e))))
        except BadInput as error:
            self.words.value = f"<p>{escape(str(error))}</p>"
