"""What a choice on the first screen does to the experiment, and whether it conflicts with another."""

from __future__ import annotations

import copy
import math
from collections.abc import Iterable, Sequence
from typing import Any, cast

from ...core.errors import BadInput
from ...core.language import numerals, translate
from ...core.spec.auto import AUTO, written_alike
from ...core.spec.part import Part
from ...core.spec.problem import Problem
from ...core.spec.sharing import in_setting, setting_of
from ...experiments import editing
from ...experiments.conflicts import resolutions
from ...experiments.experiment import Experiment
from ...experiments.incompatibilities import misfits
from ...experiments.methods.algorithm import SHARED_SLOTS
from ...experiments.methods.swap import METHOD, swap
from ...experiments.paths import value_at
from ...experiments.privacy_choice import are_few, budget_of, with_dp_sgd, without_dp_sgd
from ...experiments.remedies import remedies, taken_out
from ...parts.local.base import Local
from ...parts.schedule.samplers import Fixed, InTurn, Poisson
from .auto_values import automatic_numbers
from .conflict import Conflict, conflict_of, loss_of, method_conflict, parties, pretraining_conflict, slots_text
from .fields import begun
from .form import Form
from .form_state import DATA, USUAL
from .main_controls import CONTROLS, clients_path, controls, entry_of, privacy_part, sampling
from .method import choose
from .remedies import place_of
from .shared_numbers import chosen_part, kept_numbers
from .verdict import Checks, awaits_download, is_light, lacks_pretraining
from .ways_out import unchecked

Changes = dict[str, Any]
CAN_CONFLICT = ("aggregate", "fairness", "privatise", "attack", "encode")
EDITED_SLOTS = (*SHARED_SLOTS, "encode")   # in which a choice may displace the method
DEFAULT_ATTACK = "sign_flip"   # what typing a share of malicious clients turns on


class MainChoices:
    """Applies the first screen's choices to a form, and checks each on the data.

    A choice brings the settings that it needs, and takes them back when it is replaced. It never replaces another
    choice. If the two cannot be in one experiment, it waits in the form; if they cannot run on these data, the form
    holds both. Either conflict blocks Start until it is resolved.
    """

    def __init__(self, form: Form) -> None:
        self.form, self.host = form, form.host
        self.clients: int | None = None   # their number, once the data have been partitioned
        self.last = ""                    # the key of the last choice
        self._waiting: dict[str, tuple[Any, float | None]] = {}   # key -> the value that waits, and its epsilon
        self._brought: dict[str, dict[str, tuple[Any, Any]]] = {}   # key -> slot -> (what it set, what was there)
        self.checks = Checks(self.host)
        self._conflict: tuple[Any, Conflict | None] = None, None

    def waiting(self) -> dict[str, Any]:
        """The values that controls show while their choice waits."""
        self._waiting = {key: held for key, held in self._waiting.items() if key in self.host.waiting}
        shown: dict[str, Any] = {key: entry for key, (entry, _) in self._waiting.items()}
        if self.form.task_field and (entry := self.form.task_field.waiting):
            shown["task"] = entry
        return shown | ({"epsilon": self._waiting["privatise"][1]} if "privatise" in shown else {})

    def set(self, key: str, value: Any) -> str:
        """Apply a control's new value and return what else changed. Raises BadInput for an invalid number."""
        with self.host.mutex:
            before, brought = self.host.experiment, dict(self._brought)
            if key == "method":
                self._waiting[key] = value, None
                self.form.choose_method(value)
            elif key == "task":
                self.form.field("task").control.value = value
            elif key == "partition":
                self._submit(key, value, self._partition(value))
            elif key in CAN_CONFLICT:
                self._choose(key, value)
            elif key == "epochs" and value in (None, "", AUTO):
                self._submit(key, AUTO, {"local.epochs": AUTO})
            else:
                self._number(key, _parsed(key, value))
            for other in self.waiting().keys() & {*CAN_CONFLICT} - {key}:   # this change may have resolved it
                self._choose(other, *self._waiting[other])
            self._release(before, key, [menu for menu, held in brought.items() if self._brought.get(menu) is held])
            chosen = self.host.experiment
            self.follow(key)
            removed = "" if key == METHOD else editing.removal(before, dict.fromkeys(EDITED_SLOTS), chosen)
            return f"{_also_changed(key, before, chosen, self.host.experiment)} {removed}".strip()

    def follow(self, key: str) -> None:
        """Note a choice that was made at a control, and let the dependent settings follow it."""
        self.last = key
        self.checks.follow(key)

    def obstacle(self, key: str, entry: str) -> str:
        """A note for a menu entry that cannot run with the current settings; empty if it can."""
        now = self.host.experiment
        new, problems = self._preview(key, entry)
        if new is not None and awaits_download(new):
            return translate("needs a download")
        if new is not None and key == METHOD and lacks_pretraining(new):
            return translate("needs a pretrained model")
        if new is not None and new.task == now.task and is_light(new):   # other data would take long to load
            problems = [found for found in self.checks.adjusted(new)[1].problems
                        if found not in self.checks.verdict.problems]
        if not problems:
            return ""
        others = [text for other, text in parties(new or now, problems[0]).items() if other != key]
        return translate("conflicts with {other}", other=others[0]) if others else translate("needs other settings")

    def _preview(self, key: str, entry: str) -> tuple[Experiment | None, Sequence[Problem]]:
        """The experiment that choosing an entry would give, or why there is none."""
        if key == "method":
            trial = copy.copy(self.host)
            trial.waiting, trial.accept = {}, lambda: None
            choose(trial, entry, self.form.before)
            return (None, [Problem.of(trial.waiting[key][1])]) if trial.waiting else (trial.experiment, ())
        if key == "task":
            changes = {key: entry} if entry_of(key, entry) else {}
        else:
            changes = self._partition(entry) if key == "partition" else self._plan(key, entry)[0]
        new, problem = self.host.tried(changes)
        return new, [Problem.of(problem)] if problem and key != "task" else ()   # a dataset brings what it needs

    @property
    def conflicting(self) -> str:
        """The path of a method or part that waits, whether it was chosen here or under All settings; or empty."""
        return next((at for at in tuple(self.host.waiting) if at in CONTROLS and at != "rounds"), "")

    @property
    def blocked(self) -> bool:
        """Whether there is a conflict."""
        return bool(self.conflicting or self.checks.verdict.problems)

    def conflict(self) -> Conflict | None:
        """The conflict, with its ways out. The search for them runs once."""
        state = self.host.experiment, self.host.waiting.get(self.conflicting), self.blocked
        if state != self._conflict[0]:
            self._conflict = state, self._find_conflict() if self.blocked else None
        return self._conflict[1]

    def _find_conflict(self) -> Conflict:
        now, runs = self.host.experiment, self.checks.runs
        if not (key := self.conflicting):
            if base := lacks_pretraining(now):
                warm = self.host.tried({"net.of": {"part": "warm_start", "of": base}})[0]
                return pretraining_conflict(now, warm, self.checks.verdict.problems, runs)
            return conflict_of(now, self.checks.verdict.problems, self.checks.cause, runs)
        changes, reason = self.host.waiting[key]
        if key == "privatise" and (plain := self._without_method()):
            return method_conflict(now, plain, reason)
        if (wanted := unchecked(now, changes)) is None:
            return Conflict(key, reason, reason, [])
        if key == METHOD and (lost := swap(now, changes).lost) and not misfits(wanted) and runs(wanted.changed()):
            return loss_of(now, wanted.changed(), lost)
        return conflict_of(wanted, misfits(wanted) or [Problem.of(reason)], key, lambda e: e != now and runs(e),
                           () if METHOD in changes else resolutions(now, changes))

    def _without_method(self) -> Experiment | None:
        """FedAvg with the DP-SGD that waits, if it is the method's own local training that rules it out."""
        now, waiting = self.host.experiment, self.waiting()
        if in_setting(now.local) or waiting.get("privatise") != "private_sgd":
            return None
        local = with_dp_sgd(cast(Local, setting_of(now.local, USUAL.local)), epsilon=waiting["epsilon"])
        new = self.host.tried({METHOD: USUAL.method, "local": local, "privatise": None, "fairness": now.fairness,
                               "aggregate": now.aggregate})[0]
        return new if new and self.checks.runs(new) else None

    @property
    def can_cancel(self) -> bool:
        """Whether there is a choice to forget, or an earlier experiment that runs."""
        return bool(self.conflicting or self.checks.runnable)

    def cancel(self, path: str) -> None:
        """Forget the choice that waits at a path, or else return to the last experiment that could run."""
        with self.host.mutex:
            if self.host.waiting.pop(path, None) is None:
                self.host.experiment = self.checks.runnable or self.host.experiment
            self.host.accept()

    def take(self, new: Experiment) -> None:
        """Show the experiment of a way out or of Undo."""
        before = self.host.experiment
        self.form.show(new)
        self._release(before, "", self._brought)
        self.checks.follow("")

    def _release(self, before: Experiment, chosen: str, menus: Iterable[str]) -> None:
        """Take back what these menus' entries brought, once a method, a dataset or a way out has replaced them."""
        for key in sorted({*menus} - {chosen}):
            e = self.host.experiment
            if controls(before, None)[key].value != controls(e, None)[key].value:
                new = self.host.tried(changes := _taken_back(e, self._brought.pop(key)))[0]
                if new and new != e and (chosen != METHOD or new.method == e.method):
                    self.form.submit(changes)

    def _submit(self, key: str, value: Any, changes: Changes) -> None:
        """Apply changes. An invalid value raises BadInput; a valid one that conflicts with another choice waits."""
        waits = key != "rounds" and unchecked(self.host.experiment, changes) is not None
        self._waiting[key] = value, None
        if (problem := self.host.submit_all(changes, key, waits)) and not waits:
            raise BadInput(problem)

    def _choose(self, key: str, entry: str, epsilon: float | None = None) -> None:
        before = self.host.experiment
        if key == "privatise" and epsilon is None:
            epsilon = self.waiting().get("epsilon") or getattr(privacy_part(before)[1], "epsilon", None)
        changes, _ = self._plan(key, entry, epsilon)
        removal = self._removal(key)
        self._waiting[key] = entry, epsilon or _default_epsilon(key, entry)
        if not self.host.submit_all(changes, key):
            now, slots = self.host.experiment, {path.partition(".")[0] for path in changes} - {key}
            self._brought[key] = {slot: (getattr(now, slot), then) for slot in slots
                                  if (then := removal.get(slot, getattr(before, slot))) != getattr(now, slot)}

    def _plan(self, key: str, entry: str, epsilon: float | None = None) -> tuple[Changes, bool]:
        """The changes for a menu entry, and whether they fit without replacing another choice."""
        removal, trial = self._removal(key), copy.copy(self.host)
        if (bare := self.host.tried(removal)[0]) is None:   # a later choice needs what this one brought
            removal, bare = self._removal(key, brought=False), self.host.experiment
        trial.experiment, addition = bare, self._addition(key, entry, epsilon, bare)
        if not self.host.tried(removal | addition)[0]:
            found = trial.beside(addition) if entry else None
            if not found or any(_replaces(bare, slot, found[1][slot]) for slot in found[0]):
                return removal | addition, False
            addition = found[1]
        return removal | addition, True

    def _removal(self, key: str, brought: bool = True) -> Changes:
        """The changes that take the menu's current choice out, with what it brought and nobody has changed since."""
        e = self.host.experiment
        changes: Changes = {}
        if key == "fairness":
            changes = taken_out(e, remedies(e))
        elif key == "privatise":
            at = privacy_part(e)[0]
            plain = without_dp_sgd(e.local) if at == "local" else None
            changes = {at: plain or getattr(USUAL, at)}
        elif brought:
            changes = {key: getattr(USUAL, key)}
        own = {path.partition(".")[0] for path in changes}   # edits to the choice itself go with it
        return changes | _taken_back(e, {slot: pair for slot, pair in self._brought.get(key, {}).items()
                                         if brought and (slot not in own or getattr(e, slot) == pair[0])})

    def _addition(self, key: str, entry: str, epsilon: float | None, e: Experiment) -> Changes:
        if not entry:
            return {"attack": None} if key == "attack" else {}
        if supplied := self.host.supplied(key).get(entry):
            return {key: supplied}
        if key == "aggregate" and entry == self.host.experiment.aggregate.name:
            return {key: self.host.experiment.aggregate}   # chosen again, it keeps the weights that privacy needs
        cls = cast("type[Part]", entry_of(key, entry))
        fields = _fields(begun(cls.slot, entry))
        if key == "attack" and self.host.experiment.attack is not None:
            attack = self.host.experiment.attack
            given = "malicious_count" if attack.liars is None else "liars"
            fields[given] = getattr(attack, given)
        if epsilon is not None and key == "privatise" and "epsilon" in cls.model_fields:
            fields["epsilon"] = epsilon
        path = place_of(cls)
        if key == "privatise" and path == "local":
            return _with_private_optimiser(e, fields)
        if replaced := chosen_part(self.host.experiment, key):
            at, part = replaced
            fields |= kept_numbers(part, cls, {*fields, *self.checks.followers(at)})
        held = value_at(e, path)
        return _beneath_method(e, path, [*held, fields] if isinstance(held, tuple) else fields)

    def _partition(self, entry: str) -> Changes:
        """Another partition with the same number of clients."""
        if supplied := self.host.supplied("partition").get(entry):
            return {"partition": supplied}
        changes: Changes = {"partition": _fields(begun("partition", entry))}
        new, clients = self.host.tried(changes)[0], controls(self.host.experiment, self.clients)["clients"].value
        if new and clients and (path := clients_path(new.partition)) and self.host.tried(changes | {path: clients})[0]:
            changes[path] = clients
        return changes

    def _suitable_privacy(self, epsilon: float) -> str:
        """The entry that typing ε turns on: DP-SGD for few clients and else central DP, unless only the other runs."""
        prefers_dp_sgd = are_few(controls(self.host.experiment, self.clients)["clients"].value)
        for entry in ("private_sgd",) if prefers_dp_sgd else ("gaussian", "private_sgd"):
            new = self.host.tried(self._plan("privatise", entry, epsilon)[0])[0]
            if new and self.checks.runs(new):
                return entry
        return "gaussian"

    def _number(self, key: str, value: float) -> None:
        e = self.host.experiment
        now = controls(e, self.clients)
        if key == "epsilon" and ("privatise" in self.waiting() or now[key].path == "privatise.epsilon"
                                 and e.privatise is None):
            if not 0 < value < math.inf:
                raise BadInput(translate("ε must be a positive number, not {value}.", value=f"{value:g}"))
            self._choose("privatise", self.waiting().get("privatise") or self._suitable_privacy(value), value)
        elif key == "participation":
            self._submit(key, value, {"schedule.sampler": _sampler(e, _share(key, value), now["clients"].value)})
        elif key == "malicious":
            attack = {} if e.attack else {"attack": begun("attack", DEFAULT_ATTACK)}
            self._submit(key, value, attack | {"attack.liars": _share(key, value)} if value else {"attack": None})
        else:
            changes: Changes = {now[key].path: value}
            sampler, share = sampling(e, None)[0], now["participation"].value
            if key == "clients" and isinstance(sampler, Fixed) and share and 1 <= value < math.inf:
                changes["schedule.sampler"] = _sampler(e, share / 100, int(value))
            self._submit(key, value, changes)


def _taken_back(e: Experiment, brought: dict[str, tuple[Any, Any]]) -> Changes:
    """The slots as they were before a choice, but for the fields that have been changed since."""
    changes: Changes = {}
    for slot, (given, before) in brought.items():
        now = getattr(e, slot)
        if slot in SHARED_SLOTS and in_setting(now):   # another method has kept only the setting's share of it
            given, before = (setting_of(part, getattr(USUAL, slot)) for part in (given, before))
        if now == given:
            changes[slot] = before
        elif isinstance(now, Part) and type(now) is type(given) is type(before):
            edited = {name for name, value in now if value != dict(given).get(name)}
            edited = edited.union(*(names for names in now.alternatives if edited & {*names}))
            changes[slot] = before.model_copy(update={name: dict(now)[name] for name in edited})
    return changes


def _beneath_method(e: Experiment, path: str, value: Any) -> Changes:
    """One change. An optimiser goes beneath a method's corrections, or an `fl.Method` that holds it."""
    if path == "local" and (e.local.holds_setting or e.local.corrections and in_setting(e.local)):
        return {path: value, METHOD: e.method}
    return {path: value}


def _with_private_optimiser(e: Experiment, fields: dict[str, Any]) -> Changes:
    """DP-SGD beneath the method, with the optimiser's settings."""
    if local := with_dp_sgd(e.local, **budget_of(fields)):
        return {"local": local}
    optimiser = cast(Local, setting_of(e.local, USUAL.local))
    return {"local": with_dp_sgd(optimiser, **budget_of(fields)) or fields, METHOD: e.method}


def _default_epsilon(key: str, entry: str) -> float | None:
    cls = entry_of(key, entry)
    field = cls.model_fields.get("epsilon") if key == "privatise" and isinstance(cls, type) else None
    return field.default if field and not field.is_required() else None


def _fields(choice: str | dict[str, Any]) -> dict[str, Any]:
    return dict(choice) if isinstance(choice, dict) else {"part": choice}


def _replaces(e: Experiment, slot: str, new: Any) -> bool:
    """Whether setting a slot would discard a choice, rather than adjust a default or the same part."""
    now = getattr(e, slot)
    return slot in DATA or now != getattr(USUAL, slot) and (isinstance(now, tuple) or type(now) is not type(new))


def _parsed(key: str, value: Any) -> float:
    try:
        number = float(value)
    except (TypeError, ValueError):
        raise BadInput(translate("{setting} must be a number.", setting=translate(CONTROLS[key][0]))) from None
    return int(number) if number.is_integer() and key != "epsilon" else number


def _share(key: str, percent: float) -> float:
    if not 0 < percent <= 100:
        raise BadInput(translate("{setting} must be above 0% and at most 100%, not {value}%.",
                                 setting=translate(CONTROLS[key][0]), value=numerals(f"{percent:g}")))
    return percent / 100


def _sampler(e: Experiment, share: float, clients: int | None) -> Any:
    """A sampler for this share of the clients per round: of the current kind, or Poisson under central DP."""
    sampler, eligible = sampling(e, clients)
    if share == 1:
        return "full"
    if isinstance(sampler, Poisson):
        return sampler.model_copy(update={"q": share})
    if not eligible or e.privatise is not None and e.privatise.central and not isinstance(sampler, (Fixed, InTurn)):
        return Poisson(q=share)
    size = max(1, round(share * eligible))
    return InTurn(size=size) if isinstance(sampler, InTurn) else Fixed(m=size)


def _also_changed(key: str, before: Experiment, chosen: Experiment, after: Experiment) -> str:
    """The settings that a choice changed besides its own, and those that followed; for a method, only the main ones."""
    privacy = ("privatise", privacy_part(before)[0], privacy_part(after)[0])
    own = {"clients": ("partition", "schedule"), "parameter": ("partition",), "participation": ("schedule",),
           "epsilon": privacy, "malicious": ("attack",), "epochs": ("local",), "privatise": privacy}.get(key, (key,))
    slots = ("task", "partition", *CAN_CONFLICT, "rounds") if key == "method" else Experiment.model_fields
    changed = [slot for slot in slots if slot != "name" and getattr(before, slot) != getattr(after, slot)
               and (slot not in own or getattr(chosen, slot) != getattr(after, slot))]
    if "local" in changed and written_alike(before.local, after.local):   # only automatic numbers have moved
        changed.remove("local")
    sentences = []
    if key == "epsilon" and type(privacy_part(before)[1]) is not type(privacy_part(after)[1]):
        sentences.append(translate("{choice} is now on.", choice=controls(after, None)["privatise"].text))
    if changed:
        sentences.append(translate("Also changed: {settings}.", settings=slots_text(after, changed)))
    if "local" not in changed:
        sentences.append(automatic_numbers(before, after))
    return " ".join(sentences).strip()
