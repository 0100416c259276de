"""A control as an axis: the values that the lab proposes for it, and those that the user types."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from typing import TYPE_CHECKING, Any

from ....core.errors import BadInput
from ....core.language import numerals, translate
from ....experiments.experiment import Experiment
from ....studies.response.plots import NO_PRIVACY
from ...form.main_controls import AXES
from .draft_choices import DraftChoices

if TYPE_CHECKING:
    from ..setup_panel import SetupPanel

PROPOSED, MOST = 6, 24  # values
ROUNDING = 1.0  # percentage points by which whole clients may miss a share
FEWEST_SAMPLES = 10  # of the average client, for a proposed number of clients
USUAL_NUMBERS: dict[str, Sequence[float]] = {
    "clients": (2, 5, 10, 20, 50, 100),
    "epsilon": (0.1, 0.3, 1, 3, 10, math.inf),
    "participation": (10, 20, 40, 60, 80, 100),
    "malicious": (0, 10, 20, 30, 40, 50),
    "epochs": (1, 2, 3, 5),
    "rounds": (1, 3, 10, 30, 100),
}


@dataclass(frozen=True)
class Axis:
    """The values of one control, by name.

    Attributes:
        key: That of the control. Without one, the values are whole experiments.
        entries: All that a menu offers, by name; empty for a number.
        clients: Their number, if the values are shares of it. A share must be whole clients.
    """

    key: str
    name: str
    values: Mapping[str, Any]
    entries: Mapping[str, str] = field(default_factory=dict)
    clients: int = 0
    unit: str = ""

    @classmethod
    def of(cls, setup: SetupPanel, key: str) -> Axis:
        """The proposal for a control of the first screen. Raises BadInput if it cannot be varied now."""
        by_label = {setup.state["controls"][each]["label"].casefold(): each for each in setup.axes}
        key = by_label.get(str(key).casefold(), key)
        if key not in setup.axes:
            raise BadInput(f"control = {key!r:.60} cannot be varied with these settings; choose one of {setup.axes}")
        key = AXES[key]
        control = setup.state["controls"][key]
        axis = cls(key, control["label"], {})
        if control["unit"] == "%":
            axis = replace(axis, unit="%", clients=len(setup.preview.sizes) if setup.preview else 0)
        if control["kind"] != "menu":
            numbers = _proposed_numbers(key, control, setup)
            return axis.with_values(_whole_share(each, axis.clients) if axis.clients else each for each in numbers)
        entries = {label: value for value, label, _ in setup.menus[key]}
        proposed = [value for value in entries.values() if value in (*setup.featured[key], control["value"])]
        return replace(axis, entries=entries).with_values(proposed[:MOST])

    @property
    def title(self) -> str:
        return f"{self.name} ({self.unit})" if self.unit else self.name

    @property
    def reference(self) -> str:
        """The value that the others of a single curve are compared with."""
        return NO_PRIVACY if NO_PRIVACY in self.values else next(iter(self.values))

    @property
    def text(self) -> str:
        """The values as `with_values` reads them."""
        return "; ".join(self.values)

    def label(self, value: str) -> str:
        """A value in words that stand on their own: "Median", "Malicious: 20%"."""
        if self.entries or not self.key or value == NO_PRIVACY:
            return f"{self.title}: {value}" if self.entries.get(value) == "" else value
        return f"{self.name}: {numerals(value)}{self.unit}"

    def with_values(self, given: str | Iterable[Any]) -> Axis:
        """The axis with other values: numbers, or the names of a menu's entries. Raises BadInput for invalid ones."""
        if not isinstance(given, Iterable):
            raise BadInput(f"values = {given!r:.60} must be a list, as in {[*self.values][:2]}")
        words = self._words(given) if isinstance(given, str) else [*map(str, given)]
        if self.entries:
            values: dict[str, Any] = {name: self.entries[name] for name in map(self._entry, words)}
        else:
            numbers = sorted(map(self._number, words))
            values = {NO_PRIVACY if number == math.inf else f"{number:g}": number for number in numbers}
        if not 1 <= len(values) <= MOST:
            raise BadInput(
                translate("{setting} needs 1 to {most} values, not {n}.", setting=self.title, most=MOST, n=len(values))
            )
        return replace(self, values=values)

    def _words(self, text: str) -> list[str]:
        if self.entries:  # a name may have a comma, if semicolons separate the names
            return [word.strip() for word in text.split(";" if ";" in text else ",") if word.strip()]
        text = re.sub(f"{NO_PRIVACY}|∞", "inf", text, flags=re.IGNORECASE)
        words = re.sub(r",(\s|$)|[;%]", " ", text).split()
        is_ambiguous = re.compile(r"\d+,\d+").fullmatch  # "1,5" may be one number or two, and is refused
        return [number for word in words for number in ([word] if is_ambiguous(word) else word.split(","))]

    def _entry(self, word: str) -> str:
        known = {value: name for name, value in self.entries.items()}
        known |= {name.casefold(): name for name in self.entries}
        if name := known.get(word.casefold(), known.get(word)):
            return name
        near = known[get_close_matches(word.casefold(), known, 1, cutoff=0)[0]]
        words = {"setting": self.title, "word": word[:60], "near": near}
        raise BadInput(translate("{setting} has no entry “{word}”. Did you mean “{near}”?", **words))

    def _number(self, word: str) -> float:
        try:
            number = math.inf if word in (NO_PRIVACY, "None") else float(word)
        except ValueError:
            number = math.nan
        if self.clients and 0 <= number <= 100:
            _check_share(number, self.clients)
            return _whole_share(number, self.clients)
        if not self.clients and (0 <= number < math.inf or number == math.inf and self.key == "epsilon"):
            return number
        words = {"setting": self.title, "word": word[:60], "example": self.text}
        raise BadInput(translate("{setting} cannot be “{word}”. Type values such as “{example}”.", **words))

    def experiment(self, name: str, choices: DraftChoices) -> Experiment:
        """What setting the control to a value gives. Raises BadInput if the lab would refuse it."""
        if not self.key:
            return self.values[name]
        if name == NO_PRIVACY:
            return choices.outcome("privatise", "")
        return choices.outcome(self.key, self.values[name])

    def check_clients(self, clients: int | None) -> None:
        """Raise BadInput unless a curve with so many clients can have every share."""
        if self.clients and clients and not all(_is_whole(share, clients) for share in self.values.values()):
            text = "The shares {values} are not whole numbers of {n:,} clients. Use a multiple of {first:,} clients."
            raise BadInput(translate(text, values=self.text, n=clients, first=self.clients))


def _check_share(percent: float, clients: int) -> None:
    if not _is_whole(percent, clients):
        text = "{share:g}% of {n:,} clients is not a whole number. Type percentages, such as {near:g}."
        raise BadInput(translate(text, share=percent, n=clients, near=_whole_share(percent, clients)))


def _is_whole(percent: float, clients: int) -> bool:
    return abs(_whole_share(percent, clients) - percent) <= ROUNDING


def _whole_share(percent: float, clients: int) -> float:
    count = max(round(clients * percent / 100), percent > 0)
    return float(f"{100 * count / clients:.3g}")


def _proposed_numbers(key: str, control: Mapping[str, Any], setup: SetupPanel) -> Sequence[float]:
    if stops := control["stops"]:
        return [stops[round(i * (len(stops) - 1) / (PROPOSED - 1))] for i in range(PROPOSED)]
    numbers, preview = USUAL_NUMBERS[key], setup.preview
    if preview is None:
        return numbers
    if key == "clients":
        return [n for n in numbers if n <= max(preview.rows / FEWEST_SAMPLES, numbers[1])]
    return numbers
