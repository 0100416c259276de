"""Words each choice as the user made it, for the sentence, the names of runs, chips, conflicts and notes."""

from __future__ import annotations

from typing import Any, NamedTuple

from ....core.language import numerals, translate, translate_label
from ....core.spec.auto import AUTO, auto_names
from ....core.spec.data_fields import shown
from ....core.spec.part import Part, Spec
from ....experiments import labels
from ....experiments.experiment import Experiment
from ....experiments.labels.setting_texts import setting_text
from ....experiments.methods.identity import USUAL, core_method, with_method
from ....experiments.paths import differences, value_at, within
from ....experiments.remedies import remedies
from ....experiments.supplied import hidden_fields, is_supplied
from ....runs.comparison.changes import KEPT, Change, choices, edited_fields
from ....runs.report.run_names import method_name_of
from ...kit import field_texts
from .client_roles import client_count, malicious
from .main_controls import CONTROLS, Control, control_at, controls, privacy_part

NAMED_BY_ENTRY = ("fairness", "privatise")  # menus whose entries may stand in other slots, as DP-SGD does
COHORT_SIZES = ("sampler.m", "sampler.q", "sampler.fraction")  # what the Participation control sets
# Fields without which a part's name says too little, and whether the name is still needed beside them.
ALWAYS_STATED = {
    "attack.malicious": True,
    "attack.malicious_count": True,
    "sampler.q": True,
    "sampler.m": False,
    "sampler.fraction": False,
}


class WordedChoice(NamedTuple):
    """The `key` of a choice's menu or else its path, a `name` such as "Krum", and `details` such as "f 3"."""

    key: str
    name: str
    details: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        return ", ".join((self.name, *self.details))


def worded_choices(former: Experiment, e: Experiment) -> list[WordedChoice]:
    """The choices that lead from one experiment to another. What a choice brought with it does not count.

    >>> [each.text for each in worded_choices(Experiment(), Experiment(aggregate="median", rounds=20))]
    ['Median', '20 rounds']
    """
    changes = [change for change in choices(former, e) if not _keeps_choice(change.path, former, e)]
    return list(dict.fromkeys(_worded(change, former, e) for change in changes))


def slot_words(former: Experiment, e: Experiment, slot: str) -> str:
    """What is new in one field of an experiment, whoever has changed it. The parts need not fit together."""
    if slot == "privatise" and e.privatise is None:
        return field_texts.title(part) if (part := privacy_part(e)[1]) else control_words(slot, Control("menu", ""))
    texts = []
    for path, value in differences(getattr(former, slot), getattr(e, slot), slot):
        holder, _, field = path.rpartition(".")
        owner = type(value_at(e, holder)) if holder else Experiment
        is_emptied_holder = value is None and field == getattr(owner, "holds_setting", "")
        if field not in hidden_fields(owner) and not is_emptied_holder:
            texts.append(_setting(e, Change(path, None, shown(value, owner, field), owner)).text)
        for kept in KEPT.get(path, ()):  # a new part usually takes them over
            if (number := dict(value).get(kept)) not in (None, dict(getattr(former, slot)).get(kept)):
                texts.append(field_words(e, f"{path}.{kept}", type(value), number))
    return ", ".join(texts) or field_texts.brief(getattr(e, slot))


def control_words(key: str, control: Control) -> str:
    """What a control shows, in words that stand on their own: "Krum", "No attack", "Participation 30%"."""
    if control.value == "" and key in Experiment.model_fields:
        return setting_text(key, translate(CONTROLS[key][0]), () if key == "fairness" else None)
    if control.kind == "menu" or control.value is None:
        return control.text
    if key == "clients":
        return setting_text("partition.clients", "", control.value)
    unit = f" ({AUTO})" if control.unit == AUTO else control.unit
    return f"{control.label or translate(CONTROLS[key][0])} {numerals(f'{control.value:g}')}{unit}"


def field_words(e: Experiment, path: str, owner: Any, value: Any, label: str = "") -> str:
    """The value of a field of the class `owner`, by default under its short label: "α 0.1", "Client 3 excluded"."""
    field = path.rpartition(".")[2]
    key = field_texts.key_of(owner, field)
    is_cohort_size = key in COHORT_SIZES and within(path, "schedule.sampler")
    if is_cohort_size and (control := controls(e, e.stated_clients)["participation"]).value is not None:
        return control_words("participation", control)
    clients = client_count(e) if key == "schedule.clients" and value else None
    return setting_text(key, label or field_texts.short_label(owner, field), value, clients)


def part_words(e: Experiment, path: str, part: Spec) -> tuple[list[str], list[str]]:
    """The words that a part is never named without, and the fields that they state."""
    cls = type(part)
    words, stated = [field_texts.title(part) if isinstance(part, Part) else cls.__name__], []
    for field, value in part:
        if (key := field_texts.key_of(cls, field)) in ALWAYS_STATED and value is not None:
            words = words if ALWAYS_STATED[key] else []
            words.append(field_words(e, f"{path}.{field}", cls, value))
            stated.append(field)
    return words, stated


def _keeps_choice(path: str, former: Experiment, e: Experiment) -> bool:
    """Whether a field changed only so that the same clients stay malicious or excluded, or the same share sampled."""
    if path == "attack.malicious" and former.schedule != e.schedule and (count := client_count(e)):
        return client_count(former) == count and malicious(former, count).equal(malicious(e, count))
    if former.stated_clients == e.stated_clients or path not in ("schedule.clients", "schedule.sampler.m"):
        return False
    owner = type(value_at(e, path.rpartition(".")[0]))
    return len({field_words(each, path, owner, value_at(each, path)) for each in (former, e)}) == 1


def _worded(change: Change, former: Experiment, e: Experiment) -> WordedChoice:
    if change.path in ("name", "method"):
        return method_choice(e)
    if key := _entry_menu(change, former, e):
        return WordedChoice(key, control_words(key, controls(e, None)[key]))
    if within(change.path, "task") and (edit := _task_edit(former, e)):
        return edit
    choice = _setting(e, change)
    if is_supplied(change.after) and field_texts.brief(change.before) == field_texts.brief(change.after):
        return WordedChoice(choice.key, translate("{name}, edited", name=choice.name))
    return choice


def _setting(e: Experiment, change: Change) -> WordedChoice:
    path, value = change.path, change.after
    key = "fairness" if within(path, "fairness") else path
    items = value if isinstance(value, tuple) else (value,)
    if not items or not all(isinstance(item, Part) for item in items):
        return WordedChoice(key, labels.capitalised(field_words(e, path, change.owner, value)))
    if len(items) > 1:
        return WordedChoice(key, " + ".join(map(field_texts.title, items)))
    (part,) = items
    (name, *words), stated = part_words(e, path, part)
    apart = (*stated, *auto_names(part), *KEPT.get(part.slot, ()))
    return WordedChoice(key, name, (*words, *map(numerals, field_texts.settings(part, skip=apart))))


def method_choice(e: Experiment) -> WordedChoice:
    """The label of the recipe in the Method menu, or else of the method's parts, with the values that the user gave."""
    name, method = method_name_of(e), core_method(e)
    is_recipe = with_method(name) != USUAL
    words, details = [translate_label(labels.method_label(name) if is_recipe else method.label)], []
    for part, fields in edited_fields(method, with_method(name) if is_recipe else None):
        numbers = {field: value for field, value in part if field in fields and type(value) in (int, float)}
        words += [f"{field} {value:g}" for field, value in numbers.items()]
        others = tuple(field for field in type(part).model_fields if field not in fields or field in numbers)
        details += field_texts.settings(part, everything=True, skip=others)
    return WordedChoice("method", numerals(", ".join(words)), tuple(map(numerals, details)))


def _entry_menu(change: Change, former: Experiment, e: Experiment) -> str:
    """The menu of `NAMED_BY_ENTRY` whose new entry made a change; "" if only a field of an entry was edited."""
    path, menus = change.path, (controls(former, None), controls(e, None))
    places = {control_at(each, at) for each in (former, e) for at in (path, *remedies(each)) if at.startswith(path)}
    if path == "encode" and not any(each["encode"].value for each in menus):  # a mechanism's secure sum
        places.add("privatise")
    if path == "local" and not (change.before.protected_unit or change.after.protected_unit):
        places.discard("privatise")  # it is the optimiser beneath DP-SGD
    for key in NAMED_BY_ENTRY:
        is_entry = isinstance(change.after, (Part, tuple)) or path == key
        if is_entry and key in places and menus[0][key].value != menus[1][key].value:
            return key
    return ""


def _task_edit(former: Experiment, e: Experiment) -> WordedChoice | None:
    """What the user has changed about their own data. The other fields of the task follow from that."""
    before, after = former.task.excluded_columns, e.task.excluded_columns
    texts = [translate("{column} excluded", column=name) for name in after if name not in before]
    texts += [translate("{column} included", column=name) for name in before if name not in after]
    if texts:
        return WordedChoice("task.exclude", ", ".join(texts))
    if dict(former.task).get("objective") != dict(e.task).get("objective"):
        return WordedChoice("task.objective", translate("Loss, edited"))
    return None
