"""A control as an axis, and the values that the user types for it."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from typing import Any

from ....core.errors import BadInput
from ....core.language import numerals, translate
from ....experiments.experiment import Experiment
from ....studies.response.plots import NO_PRIVACY
from ....studies.sweep_aliases import as_list
from ..settings.main_controls import CONTROLS, ROWS, controls

MOST = 24  # values
ROUNDING = 1.0  # percentage points by which whole clients may miss a share


@dataclass(frozen=True)
class Axis:
    """The values of one control, by name.

    Attributes:
        key: That of the control, or the path of a number. Without one, the values are whole experiments.
        entries: All that a menu offers, by name; empty for a number.
        clients: The number of included ones, if the values are shares of it. A share must be whole clients.
    """

    key: str
    name: str
    values: Mapping[str, Any]
    entries: Mapping[str, str] = field(default_factory=dict)
    clients: int = 0
    unit: str = ""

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
        words = self._words(given) if isinstance(given, str) else [*map(str, as_list(self.title, given))]
        if self.entries:
            values: dict[str, Any] = {name: self.entries[name] for name in map(self._entry, words)}
        else:
            numbers = sorted(map(self._number, words))
            values = {NO_PRIVACY if number == math.inf else f"{number:.12g}": number for number in numbers}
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
        known = {value.replace("_", ""): name for name, value in self.entries.items()}  # as in "SignFlip"
        known |= {value: name for name, value in self.entries.items()}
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
            return whole_share(number, self.clients)
        least = 0 if self.key in CONTROLS else -math.inf  # the field of any other number has its own bounds
        if not self.clients and (
            math.isfinite(number) and number >= least or number == math.inf and self.key == "epsilon"
        ):
            return number
        words = {"setting": self.title, "word": word[:60], "example": self.text}
        raise BadInput(translate("{setting} cannot be “{word}”. Type values such as “{example}”.", **words))

    def check_clients(self, clients: int | None) -> None:
        """Raise BadInput unless a curve with so many clients can have every share."""
        if self.clients and clients and not all(_is_whole(share, clients) for share in self.values.values()):
            text = "The shares {values} are not whole numbers of {n:,} clients. Use a multiple of {first:,} clients."
            raise BadInput(translate(text, values=self.text, n=clients, first=self.clients))


def _check_share(percent: float, clients: int) -> None:
    if not _is_whole(percent, clients):
        text = "{share:g}% of {n:,} clients is not a whole number. Type percentages, such as {near:g}."
        raise BadInput(translate(text, share=percent, n=clients, near=whole_share(percent, clients)))


def _is_whole(percent: float, clients: int) -> bool:
    return abs(whole_share(percent, clients) - percent) <= ROUNDING


def whole_share(percent: float, clients: int) -> float:
    """The nearest percentage that is a whole number of clients."""
    count = max(round(clients * percent / 100), percent > 0)
    return float(f"{100 * count / clients:.3g}")


def replaced_menus(axis: Axis, settings: Experiment, e: Experiment | None) -> list[str]:
    """The top bar's other menus whose entry does not apply at a value."""
    if e is None or not axis.key:
        return []
    before, after = controls(settings, None), controls(e, None)
    return [key for key in ROWS[0] if key != axis.key and after[key].kind == "menu" and after[key] != before[key]]
