"""A conflict on the first screen, and its ways out, in the words of the menus."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from ....core.language import translate, translate_label
from ....core.spec.part import Part
from ....core.spec.problem import Problem
from ....experiments.changes import OMITTED
from ....experiments.conflicts import resolutions
from ....experiments.experiment import Experiment
from ....experiments.labels import path_label
from ....experiments.methods.algorithm import label_of
from ....experiments.methods.choices import own_slots
from ....experiments.methods.swap import separate
from ....experiments.paths import value_at
from ....experiments.privacy_choice import with_own_noise
from ....experiments.recipes import BOOK
from ....experiments.remedies import remedies
from ...kit import field_texts
from .choice_words import control_words, field_words, slot_words
from .main_controls import CONTROLS, control_at, controls, privacy_part
from .trial import USUAL, slot_of

MOST_NAMED = 3   # settings on one button


class Conflict(NamedTuple):
    """Why Start is blocked: the control at fault, a short `text`, the full `reason`, and labelled ways out."""

    path: str
    text: str
    reason: str
    ways_out: list[tuple[str, Experiment]]


def conflict_of(wanted: Experiment, problems: Sequence[Problem], key: str,
                runs: Callable[[Experiment], bool]) -> Conflict:
    """Describe why an experiment cannot run, and find its ways out.

    Args:
        wanted: What the user asked for. Its parts need not fit together.
        problems: Why it cannot run.
        key: The control whose choice caused this, which the ways out keep if they can; "" if it is unknown.
        runs: Whether an experiment can run.
    """
    # If two choices clash, earlier problems may only concern what one of them brings along.
    problem = next((each for each in problems if len(parties(wanted, each)) > 1), problems[0])
    shown, named = controls(wanted, None), parties(wanted, problem)
    key = key or next(iter(named), "")

    def keeps_choice(e: Experiment) -> bool:
        return controls(e, None)[key].value == shown[key].value

    found = [*resolutions(wanted, problems, runs, keeps_choice, _slot_of(wanted, key))] if key else []
    found = found or [*resolutions(wanted, problems, runs)]
    ways = [*{label or _label(wanted, new): new for label, new in found}.items()]
    choice = control_words(key, shown[key]) if key else ""
    rivals = sorted(named, key=lambda other: _slot_of(wanted, other) == _slot_of(wanted, key))
    others = [named[other] for other in rivals if named[other] != choice]
    if choice and wanted.net.cached_backbone and "net" in problem.paths:   # the model has no control of its own
        others = [field_texts.title(wanted.net.cached_backbone)]
    elif not others and key != "method" and {*map(slot_of, problem.paths)} & own_slots(wanted):
        others = [shown["method"].text]
    if others:
        text = translate("{choice} cannot be combined with {other}.", choice=choice, other=others[0])
    else:
        text = translate("{choice} cannot run with these settings.", choice=choice) if choice else str(problem)
    return Conflict(key, text, str(problem), ways)


def parties(e: Experiment, problem: Problem) -> dict[str, str]:
    """The controls that a problem is about, with what they show. Of those at their defaults, only the data count."""
    shown, usual = controls(e, None), controls(USUAL, None)
    keys = dict.fromkeys(control_at(e, path) for path in problem.paths)
    return {key: control_words(key, shown[key]) for key in keys if shown[key].value not in (None, "")
            and (key in ("task", "partition", "clients") or shown[key].value != usual[key].value)}


def loss_of(now: Experiment, key: str, lost: Problem, new: Experiment) -> Conflict:
    """A choice has no place for something that it does not name, which the way out gives up."""
    path, choice = lost.paths[-1], control_words(key, controls(new, None)[key])
    if "." in path:
        setting = separate(now)[1]
        owner, value = type(value_at(setting, path.rpartition(".")[0])), value_at(setting, path)
        other = field_texts.title(value) if isinstance(value, Part) else field_words(now, path, owner, value)
    elif path in own_slots(now):
        other = controls(now, None)["method"].text
    elif path in vars(now).get(OMITTED, ()):
        other = translate_label(path_label(now, path))
    else:
        other = translate_label(label_of(getattr(now, path)))
    text = translate("{choice} cannot be combined with {other}.", choice=choice, other=other)
    return Conflict(key, text, str(lost), [(translate("Keep {kept}, remove {old}", kept=choice, old=other), new)])


def pretraining_conflict(now: Experiment, warm: Experiment | None, problems: Sequence[Problem],
                         runs: Callable[[Experiment], bool]) -> Conflict:
    """An adapter has no pretrained model. The way out is `warm`, which pretrains it, or else the recipe's model."""
    choice = controls(now, None)["method"].text
    text = translate("{choice} needs a pretrained model. Choose one under All settings → Model.", choice=choice)
    if warm and runs(warm):
        return Conflict("method", text, str(problems[0]), [(translate("Pretrain on public samples"), warm)])
    return conflict_of(now, problems, "method", runs)._replace(text=text)


def _slot_of(e: Experiment, key: str) -> str:
    """The field of the experiment that holds the choice of a control."""
    path = next(iter(remedies(e)), key) if key == "fairness" else controls(e, None)[key].path
    return path.partition(".")[0]


def _label(wanted: Experiment, new: Experiment) -> str:
    """A way out as its button says it: "Use Adult", "Remove Krum". Another method stands for all that it sets."""
    then, now = controls(wanted, None), controls(new, None)
    method = BOOK[new.name].experiment if new.name != wanted.name and new.name in BOOK else None
    used, removed = [], []
    for slot, value in new:
        if value == getattr(wanted, slot):
            continue
        keys = [key for key in CONTROLS if key in now and then[key].value != now[key].value
                and slot in (_slot_of(wanted, key), _slot_of(new, key))]
        if slot == privacy_part(wanted)[0] and now["privatise"].value == "" != then["privatise"].value:
            keys = ["privatise"]   # DP-SGD and secure aggregation stand in other slots, and their loss must be named
        menus = [key for key in keys if now[key].kind == "menu"]
        if method and value == getattr(method, slot) and slot not in ("name", "task", "attack"):
            continue
        if method and slot == "local" and type(value) is type(method.local) and not menus:   # with the user's values
            continue
        if slot == "local" and wanted.local.protected_unit and not new.local.protected_unit:
            removed.append(then["privatise"].text)
        elif slot == "local" and with_own_noise(wanted.local) and not with_own_noise(new.local):
            used.append(translate("DP-SGD without shared noise"))
        elif menus and now[menus[0]].value == "":
            removed.append(then[menus[0]].text)
        elif menus or keys and type(value) is type(getattr(wanted, slot)):
            used.append(control_words((menus or keys)[0], now[(menus or keys)[0]]))
        elif slot == "task" and wanted.task.has_noisy_counts and not value.has_noisy_counts:
            removed.append(translate("noisy counts"))
        else:
            used.append(slot_words(wanted, new, slot))
    if len(used) > MOST_NAMED:
        used[MOST_NAMED - 1:] = [translate("{n:,} other settings", n=len(used) - MOST_NAMED + 1)]
    return "; ".join(translate(sentence, settings=", ".join(dict.fromkeys(names)))
                     for sentence, names in (("Use {settings}", used), ("Remove {settings}", removed)) if names)
