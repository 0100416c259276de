"""A choice that the user has made, and what it applies to."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from ....core.spec.part import Part
from ....experiments.editing import SHARED_SLOTS
from ....experiments.experiment import Experiment
from ....experiments.paths import has_path, owner_at, value_at, within
from ....experiments.supplied import supplied_in
from .main_controls import controls
from .trial import USUAL, slot_of

# The setting that a control edits, where that is not its key.
PATHS = {
    "clients": "partition.clients",
    "participation": "schedule.sampler",
    "excluded": "schedule.clients",
    "malicious": "attack.malicious",
    "attackers": "attack.malicious",
}
SPREAD_MENUS = ("method", "fairness", "privatise")  # their entries stand in several slots
ROLES = ("excluded", "attackers")


@dataclass(frozen=True, eq=False)
class Choice:
    """The value of a control, such as a menu's entry, or a value for a dotted path.

    Attributes:
        key: That of the control, or the path.
        is_edit: Whether the key is a path. A control's value brings the settings that it needs; an edit is literal.
        owner: For an edit, the class of the part whose field it set.
        is_covered: Whether a later method has set the same menu or field. The choice then applies before the method,
            and shows again when that leaves.
    """

    key: str
    value: Any
    is_edit: bool = False
    owner: type[Part] | None = None
    is_covered: bool = False

    @property
    def stage(self) -> str:
        """When a control's choice applies; see `STAGES`."""
        return f"covered {self.key}" if self.is_covered else self.key

    @property
    def path(self) -> str:
        return self.key if self.is_edit else PATHS.get(self.key, self.key)

    @property
    def replaces_part(self) -> bool:
        """Whether it is an edit of a whole slot, as opposed to a field."""
        return self.is_edit and "." not in self.key and not isinstance(getattr(USUAL, self.key, None), (int, str))

    def supersedes(self, earlier: Choice) -> bool:
        """Whether an earlier choice loses its meaning, whatever the values are."""
        if self.is_edit:
            return within(earlier.path, self.path) and (earlier.is_edit or earlier.key not in SPREAD_MENUS)
        if self.key == "task":
            return slot_of(earlier.path) == "task" or earlier.key in ROLES
        return not earlier.is_edit and earlier.path == self.path

    def made_in(self, e: Experiment) -> Choice:
        """An edit with what the resulting experiment tells about it."""
        if not self.is_edit or not has_path(e, self.key):
            return self
        value = value_at(e, self.key)
        owner = owner_at(e, self.key)[0]
        is_wrapped = isinstance(value, Part) and supplied_in(value) is value
        owner_class = type(owner) if isinstance(owner, Part) else None
        return Choice(self.key, value if is_wrapped else self.value, True, owner_class)

    def applies_to(self, e: Experiment) -> bool:
        """Whether an experiment has the edited field. With another class and default, it means something else."""
        if not has_path(e, self.key):
            return False
        if self.owner is None or slot_of(self.key) in SHARED_SLOTS and has_path(USUAL, self.key):
            return True
        part, name = owner_at(e, self.key)
        cls = type(part)
        own, other = (each.model_fields.get(name) for each in (self.owner, cls))
        return cls.name == self.owner.name or bool(own and other and own.default == other.default)

    def shown_in(self, e: Experiment) -> Any:
        """What an experiment has in the place of this choice. A later choice that changes this replaces it."""
        if self.is_edit:
            value = value_at(e, self.key) if has_path(e, self.key) else ...
            return type(value) if isinstance(value, Part) else value
        if self.path == "attack.malicious":
            return e.attack is None
        if self.key in PATHS:  # these follow the number of clients
            return None
        shown = controls(e, None)
        return shown[self.key].value, self.key == "privatise" and shown["epsilon"].value
