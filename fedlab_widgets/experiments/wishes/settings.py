"""An experiment while a wish changes it: not yet validated, and with the reason for everything that is written."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from copy import deepcopy
from itertools import takewhile
from typing import Any

from pydantic.fields import FieldInfo

from ...core.errors import BadInput
from ...core.spec.auto import AUTO, AUTO_NAMES, auto_fields, auto_names, written_alike, written_default
from ...core.spec.part import Part, Spec, catalogue, parts_in
from ...core.spec.problem import problems_of
from ...parts.aggregate.mean import BOUNDED_MEAN
from ...parts.local.private_sgd import PrivateSGD
from ...parts.privatise.gaussian import CentralDP
from ..changes import NOTES, draft, put
from ..conflicts import Resolution, resolutions
from ..editing import METHOD_SLOTS, SHARED_SLOTS, edit, renamed, replace
from ..experiment import Evaluation, Experiment, Unchecked
from ..incompatibilities import misfits
from ..methods.algorithm import combined, named
from ..methods.choices import chosen_parts, own_parts
from ..methods.recipes import adapter_names, is_adapter_recipe, is_method, recipe_changes
from ..methods.swap import METHOD, separate
from ..paths import NESTED_SLOTS, slot_path
from ..privacy_choice import are_few, budget_of, with_dp_sgd, without_dp_sgd
from ..recipes import BOOK
from ..supplied import hidden_fields, supplied_in

NEEDED = "the other settings need it"
USUAL = {slot: draft(value) for slot, value in Experiment()}
# What a new part takes over from the one before it, by its path.
KEPT = {"partition": ("clients",), "attack": ("malicious", "malicious_count")}
STAYING = ("local", "encode", "attack", "privatise")   # no recipe replaces what the user has chosen there
CLIENT_LEVEL = re.compile(r"central|(client|user).level", re.IGNORECASE)


class Incompatible(BadInput):
    """The settings conflict, and `ways` are the experiments that keep one side each."""

    def __init__(self, reason: str, ways: list[Resolution]):
        super().__init__(reason)
        self.ways = ways


def _with_defaults(cls: type[Part]) -> dict[str, Any]:
    new = {"part": cls.name, **{name: draft(info.get_default(call_default_factory=True))
                                for name, info in cls.model_fields.items() if not info.is_required()}}
    automatic = {name for name in auto_fields(cls) - {"of"} if written_default(cls, name) == AUTO}
    return new | {AUTO_NAMES: automatic} if automatic else new


class Settings:
    """`fields` as nested dictionaries; `reasons` by path; `why` is the reason for what is written next."""

    def __init__(self, start: Experiment, text: str = "", suit_privacy: bool = False):
        self.suit_privacy = suit_privacy         # whether the number of clients decides what "private" means
        self.start, self.text, self.fields, self.why = start, text, draft(start), ""
        self.remembered: dict[str, Any] = {}     # the notes of the latest edit, such as the method's parts
        self.reasons: dict[str, str] = {}
        self.asked: dict[str, Any] = {}          # what the wish itself set, without what a recipe brought
        self.named: list[tuple[int, str]] = []   # where in the wish a part is named, and its path
        self.chosen: list[type[Part]] = []
        self.notes: list[str] = []
        self.contested: list[str] = []           # the words that give one setting different values
        self.device: str | None = None
        self.baseline: str | None = None
        self.waiting: list[tuple[str, Callable[[], None]]] = []

    def get(self, path: str, fields: Any = None) -> Any:
        """The value at a path; None where there is none."""
        here = fields or self.fields
        for step in path.split("."):
            here = {str(i): item for i, item in enumerate(here)} if isinstance(here, list) else here
            here = here.get(step) if isinstance(here, dict) else None
        return here

    def set(self, path: str, value: Any) -> None:
        if self.asked.get(path, value) != value and not isinstance(value, list) and self.reasons[path] != self.why:
            self._contest(path)
        self.asked[path] = deepcopy(value)
        self.bring(path, value)

    def _contest(self, path: str) -> None:
        earlier = self.reasons.get(path, self.why)
        self.notes.append(f"{earlier} and {self.why} both set {path}.")
        self.contested += [earlier.strip("“”"), self.why.strip("“”")]

    def bring(self, path: str, value: Any) -> None:
        """Set what gives way to anything that the wish asks for."""
        put(self.fields, path, deepcopy(value), {})
        self.reasons[path] = self.why

    def reset(self, path: str) -> None:
        if path not in self.asked and path in dict(self.places()):
            self.bring(path, draft(dict(self.places())[path].get_default(call_default_factory=True)))

    def end_privacy(self, slot: str) -> None:
        """Remove the mechanism in a slot. DP-SGD leaves its learning rate and its method behind."""
        is_only_mechanism = self.get("privatise") is None and "local" not in self.asked
        if is_only_mechanism and self.start.local.protected_unit and (plain := without_dp_sgd(self._now().local)):
            self.bring("local", draft(plain))
        else:
            self.reset(slot)

    def later(self, write: Callable[[], None]) -> None:
        """Do this once all numbers are read: "two lie" is a share of clients that may be counted further on."""
        self.waiting.append((self.why, write))

    def inner(self, slot: str, name: str) -> str:
        """The path of a field in a slot, which may be in the part that another wraps."""
        path = slot
        while (part := self.get(path)) and name not in part:
            path += ".of"
        return f"{path if part else slot}.{name}"

    @property
    def known_clients(self) -> int | None:
        """The number of clients; None where only the data can tell."""
        count = self.get(self.inner("partition", "clients")) or self.get("partition.indices")
        if not count and self.get("partition.part") == "natural" and not self.get("partition.column"):
            count = self.get("task.clients")
        return len(count) if isinstance(count, list) else count

    @property
    def clients(self) -> int:
        count = self.known_clients
        if not count or count < 1:
            raise BadInput(f"{self.why} needs a number of clients of at least 1, but partition = "
                           f"{self.get('partition.part')} has none; give the number and the partition, as in “20 "
                           "clients, iid”.")
        return count

    def choose(self, cls: type[Part]) -> str:
        """Put a part in its place, and return its path. One that is there keeps its fields."""
        path = slot_path(cls.slot)
        self.chosen.append(cls)
        self._make_room(path)
        base = self._base_path() if path == "net" and cls.name not in adapter_names() else ""
        path = base or path   # a model goes inside the adapter
        old = self.get(path)
        new = _with_defaults(cls)
        if base and "of" in new:   # "warm start" pretrains the present model
            new["of"] = old
        if isinstance(old, list):
            names = [part["part"] for part in old]
            self.set(path, old if cls.name in names else [*old, new])
            return f"{path}.{[*names, cls.name].index(cls.name)}"
        if path in self.asked and old and old["part"] != cls.name:   # "bucketing, then krum"
            for inside in {"then", "of"} & {*old}:
                self.set(f"{path}.{inside}", new)
                return f"{path}.{inside}"
            for inside in {"then", "of"} & {*new}:
                new[inside] = old
                del self.asked[path]
        if old and old["part"] == cls.name:
            self.asked[path] = old
            self.reasons.setdefault(path, self.why)
            return path
        if cls is PrivateSGD and (private := with_dp_sgd(separate(self._now())[1].local)):
            new = draft(private)
        self._replace(path, new)
        return path

    def _make_room(self, path: str) -> None:
        """Bring the part that has this path, as a ring needs gossip."""
        owner, _, last = path.rpartition(".")
        if owner and last not in self.get(owner) and owner not in self.asked:
            homes = (draft(getattr(book.experiment, owner)) for book in BOOK.values())
            self.bring(owner, next(home for home in homes if last in home))
            self.chosen.append(catalogue(owner)[self.get(owner)["part"]])

    def _replace(self, path: str, new: dict[str, Any]) -> None:
        """Set a part, with what it takes over from the former one."""
        kept = {name: self.get(self.inner(path, name)) for name in KEPT.get(path, ())
                if name not in (self.get(path) or {}).get(AUTO_NAMES, ())}
        before = self._now() if path in SHARED_SLOTS else None
        self.set(path, new)
        for name, value in kept.items():
            is_alternative = path == "attack"   # its count is empty until it is set
            if value is not None and (is_alternative or self.get(self.inner(path, name)) is not None):
                put(self.fields, self.inner(path, name), value, {})
        if before is not None:   # "FedProx with Adam" keeps the method, and any DP-SGD
            self._take(edit(before, {path: self.get(path)}, Unchecked))
            if before.local.protected_unit and path == "local" and self._now() == before:
                self.notes.append("An optimiser keeps DP-SGD. To remove it, write “no privacy”.")

    def _base_path(self) -> str:
        """The path of the model inside an adapter; "" without one."""
        return next((f"{path}.of" for path in ("net", "net.of") if self.get(f"{path}.part") in adapter_names()), "")

    def suggest(self, slot: str, name: str, **fields: Any) -> None:
        """What vague words mean, unless the wish names another part or a number there."""
        path = slot_path(slot)
        if path not in self.asked or self.get(f"{path}.part") == name:
            path = self.choose(catalogue(slot)[name])
            for field, value in fields.items():
                if f"{path}.{field}" not in self.asked:
                    self.bring(f"{path}.{field}", value)

    def recipe(self, name: str, whole: bool = False) -> None:
        """Put a recipe's method on the setting, or load it `whole`. A second one in a request is added to the first."""
        now = self._now()
        changes = recipe_changes(now, name, whole)
        if "name" in self.asked:
            if name != self.asked["name"] and is_adapter_recipe(name) and is_adapter_recipe(self.asked["name"]):
                self._contest("net")
            elif name != self.asked["name"] and is_method(name) and is_method(self.asked["name"]):
                self.notes.append(f"{self.asked['name']} and {name} make one method together, not two runs.")
            changes[METHOD] = named(combined(changes[METHOD].parts, own_parts(now))[0])
        changes = {path: value for path, value in changes.items() if path == "name" or path not in self.asked}
        added = {slot: getattr(now, slot) for slot in METHOD_SLOTS if slot in self.asked}
        self._take(edit(now, changes | added, Unchecked))
        self.asked["name"] = name
        self.chosen += [type(part) for part in parts_in(BOOK[name].experiment)
                        if part.name != self.get(f"{part.slot}.part", USUAL)]

    def _now(self) -> Experiment:
        return self._experiment({}, Unchecked)

    def _experiment(self, more: dict[str, Any], cls: type[Experiment] = Experiment) -> Experiment:
        return renamed(self.start, replace(self.start, self._changes() | self.remembered | more, cls))

    def _changes(self) -> dict[str, Any]:
        """The slots that the request has written. The others stay automatic if they are."""
        written = {path.partition(".")[0] for path in self.reasons}
        return {slot: AUTO if slot in self.fields.get(AUTO_NAMES, ()) else value
                for slot, value in self.fields.items() if slot in written}

    def _take(self, new: Experiment) -> None:
        """Write the slots in which the result of an edit differs."""
        for slot, value in new:
            if draft(value) != self.fields[slot]:
                self.bring(slot, draft(value))
        self.fields[AUTO_NAMES] = auto_names(new)
        self.remembered = {note: vars(new).get(note, ()) for note in NOTES}

    def places(self) -> Iterator[tuple[str, FieldInfo]]:
        """The path of every field there is now, those of local training before those of other slots."""
        yield from Experiment.model_fields.items()
        yield from ((path, cls.model_fields[name]) for path, cls, name in self.fields_of_parts())

    def fields_of_parts(self) -> Iterator[tuple[str, type[Spec], str]]:
        """(path, class, name) of every field below the top level, in the order of `places`."""
        def inside(path: str, here: Any, cls: type[Spec] | None = None) -> Iterator[tuple[str, type[Spec], str]]:
            if isinstance(here, list):
                for i, item in enumerate(here):
                    yield from inside(f"{path}.{i}", item)
            elif isinstance(here, dict):
                slot = next((s for s, at in NESTED_SLOTS.items() if path.startswith(at)), path.split(".")[0])
                cls = cls or shelves[slot].get(here["part"])
                for name in cls.model_fields if cls else ():
                    if cls is None or name in hidden_fields(cls):
                        continue
                    yield f"{path}.{name}", cls, name
                    yield from inside(f"{path}.{name}", here.get(name))

        shelves = catalogue()
        for slot in dict.fromkeys(("privatise", "local", *USUAL)):
            yield from inside(slot, self.fields[slot], Evaluation if slot == "evaluate" else None)

    def finish(self) -> Experiment:
        """The experiment, with as little as its parts need beside them.

        Raises Incompatible where one choice would have to give way to another, and BadInput where nothing makes it fit.
        """
        for why, write in self.waiting:
            self.why = why
            write()
        if self.suit_privacy and (suited := self._with_dp_sgd()):
            self.reasons["local"] = self.reasons["privatise"]
            return suited
        if self.get("privatise") and not {"name", "aggregate"} & self.reasons.keys():   # central DP brings its mean
            self.reasons = {f"aggregate.{name}": NEEDED for name in BOUNDED_MEAN} | self.reasons
        try:
            return self._experiment({})
        except BadInput as error:
            if ways := self._ways_out():
                raise Incompatible(problems_of(error)[0].text, ways) from None
            needs = next(filter(self._with, self._needs()), None)
            if needs is None:
                raise
        for path in [*needs]:
            fewer = {other: value for other, value in needs.items() if other != path}
            needs = fewer if self._with(fewer) else needs
        self.reasons |= dict.fromkeys(needs, NEEDED)
        return self._experiment(needs)

    def _ways_out(self) -> list[Resolution]:
        """Those of a clash between choices. Any others would replace the data or the number of clients."""
        with suppress(BadInput):
            wanted = self._now()
            return [*takewhile(lambda way: way.label, resolutions(wanted, misfits(wanted)))]
        return []

    def _with_dp_sgd(self) -> Experiment | None:
        """The experiment under DP-SGD, if the request turns privacy on for few clients and names no mechanism."""
        mechanism = self.get("privatise")
        if not mechanism or self.start.privatise is not None or not are_few(self.known_clients):
            return None
        budget = budget_of(mechanism)
        is_named = CLIENT_LEVEL.search(self.text) or any(path == "privatise" for _, path in self.named)
        if is_named or mechanism != draft(CentralDP()) | budget:
            return None
        with suppress(BadInput):
            plain = self._experiment({"privatise": None})
            if local := with_dp_sgd(plain.local, **budget):
                return plain.changed(local=local)
        return None

    def _with(self, more: dict[str, Any]) -> bool:
        try:
            self._experiment(more)
        except BadInput:
            return False
        return True

    def _needs(self) -> Iterator[dict[str, Any]]:
        """What may make it fit: a mean in which each client's share is bounded, or what recipes with these parts do."""
        mean = {f"aggregate.{name}": value for name, value in BOUNDED_MEAN.items()}
        yield {path: value for path, value in mean.items() if path not in self.asked}
        free = [slot for slot in USUAL if slot != "name" and slot not in {path.split(".")[0] for path in self.asked}]
        setting, usual = separate(self.start)[1], Experiment()
        chosen = [*chosen_parts(self.start),
                  *(slot for slot in STAYING if not written_alike(getattr(setting, slot), getattr(usual, slot)))]
        free = [slot for slot in free if slot not in chosen and not supplied_in(getattr(self.start, slot))]
        if self.start.net.cached_backbone:   # a recipe's model could not read its photos or texts
            free = [slot for slot in free if slot != "net"]
        if "name" in self.asked:   # the method that was asked for is not given up for another's parts
            recipe = BOOK[self.asked["name"]]
            with suppress(BadInput):   # its method may need the standard setting
                yield {slot: getattr(recipe.bare, slot) for slot in free}
            yield {slot: getattr(recipe.experiment, slot) for slot in free}
            return
        for recipe in BOOK.values():
            if {*self.chosen} & {*map(type, parts_in(recipe.experiment))}:
                yield {slot: getattr(recipe.experiment, slot) for slot in free}
