"""What the menu of a slot offers: its parts in their groups, what each does, and what cannot be chosen now, and why."""

from __future__ import annotations

import html
from collections.abc import Mapping
from typing import Any

from ...core.spec.part import Part, catalogue, paths_in
from ...core.spec.problem import Problem
from ...core.text import listed
from ...experiments.experiment import Experiment
from ...experiments.labels import part_description, slot_label
from ...experiments.paths import within
from ..kit import field_texts
from ..kit.menu import Mark
from ..state.settings.menu_groups import when
from ..state.settings.menu_words import in_menu_words
from .form_state import FormState


def told(cls: type[Part]) -> str:
    """What a part does and when to use it, as HTML."""
    return plain(f"{part_description(cls)} {when(cls)}".strip())


def plain(text: str) -> str:
    """A line of a docstring as HTML, without the marks around names."""
    return html.escape(text.replace("`", ""))


def status(text: str) -> str:
    """A sentence that screen readers announce, as HTML; "" for none."""
    return f" <span role=status>{html.escape(text)}</span>" if text else ""


def choice_marks(host: FormState, path: str, values: Mapping[str, Any]) -> dict[str, Mark]:
    """Try the values that a menu's choices would set, by name, on the experiment as it stands, without data.

    A choice that the experiment refuses is off, with the sentence. Two kinds are not, because the form has a way to
    them: what fits together with a change that waits, so that two changes that need each other can still be made one
    after the other; and what a recipe with the same part makes fit by what it sets beside it. That one can be chosen,
    and a button does both (`FormState.beside`): told to find three settings elsewhere first, few would. Whatever is
    off is one choice in another menu away, and becomes free with that.
    """
    tried = {name: _mark(host, path, name, value) for name, value in values.items()}
    return {name: mark for name, mark in tried.items() if mark}


def _mark(host: FormState, path: str, name: str, value: Any) -> Mark | None:
    why = host.refused(path, value)
    if not why:
        return None
    if isinstance(value, list) and name in [part.name for part in value if isinstance(part, Part)]:
        return Mark("already in the list", True, why)
    beside = host.beside({path: value})
    if beside:
        return Mark("also changes " + listed(field_texts.label(Experiment, slot) for slot in beside[0]), False, why)
    other = _other(host.experiment, path, Problem.of(why))
    if other is None:
        return Mark("unavailable", True, why)
    why += f" To choose it, change {slot_label(other.slot)} first."
    return Mark(f"not with {field_texts.title(other)}", True, why)


def _other(e: Experiment, menu: str, problem: Problem) -> Part | None:
    """The first part in use, outside the menu at a path, whose settings are at fault; None for none."""
    for path in problem.paths:
        owners = [part for at, part in paths_in(e) if within(path, at) or at == f"{path}.0"]
        if owners and not within(path, menu) and owners[-1].slot != menu.rpartition(".")[2]:
            return owners[-1]
    return None


def refusals(path: str, marks: Mapping[str, Mark], e: Experiment) -> str:
    """Why choices are off or need more, as HTML: folded, one line a reason, for all whom a title does not reach."""
    if not marks:
        return ""
    lines: dict[tuple[str, bool], list[str]] = {}
    shelf = catalogue().get(path.rpartition(".")[2], {})
    for name, mark in marks.items():
        part, _, title = name.partition(":")
        label = title or (field_texts.title(shelf[part]) if part in shelf else part.replace("_", " "))
        choice = f"{path} = {shelf[part].__name__ if part in shelf else part}"
        why = in_menu_words(mark.why.replace(choice, "this choice"), e)
        lines.setdefault((why, mark.off), []).append(label)
    off, more = sum(mark.off for mark in marks.values()), sum(not mark.off for mark in marks.values())
    said = "; ".join(filter(None, (f"{off} cannot be chosen now" * (off > 0),
                                   f"{more} also {'change' if more > 1 else 'changes'} another setting" * (more > 0))))
    items = "".join(
        f"<li><b>{html.escape(listed(names))}</b>: {html.escape(why)}"
        f"{'' if is_off else ' It can be chosen; the lab then makes all changes.'}</li>"
        for (why, is_off), names in lines.items())
    return f'<details class="fl-refused"><summary>{said}: why?</summary><ul>{items}</ul></details>'
