"""How long menus are grouped, and when to use what: one line a group, or a part where its slot has few."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ....core.language import translate_label
from ....core.spec.part import Part
from ....experiments.labels import capitalised


def when(cls: type[Part]) -> str:
    """"Use it …" of a part's group; "" in a slot without groups, where the part's description says it."""
    line = cls.menu_groups.get(cls.tag)
    return f"Use it {line}." if line else ""


def grouped(groups: Iterable[str], names: Iterable[str], tag: Callable[[str], str],
            heading: Callable[[str], str] = capitalised) -> tuple[list[str], dict[str, str]]:
    """(names with those of a group together, what the group of each is called); without tags as they were.

    >>> grouped(["first", "then"], ["central_dp", "local_dp", "mine"], {"local_dp": "first", "mine": "then"}.get)[0]
    ['local_dp', 'mine', 'central_dp']
    """
    order, tags = [*groups], {name: tag(name) or "" for name in names}
    if not any(tags.values()):
        return [*tags], {}
    known = [t for t in order if t in tags.values()]
    order = [*known, *(t for t in dict.fromkeys(tags.values()) if t and t not in known), ""]
    called = {name: translate_label(heading(t) if t else "Your own") for name, t in tags.items()}
    return sorted(tags, key=lambda name: order.index(tags[name])), called
