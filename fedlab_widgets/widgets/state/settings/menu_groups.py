"""How long menus are grouped, and when to use what: one line a group, or a part where its slot has few."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ....core.language import translate_label
from ....core.spec.part import Part
from ....experiments.labels import capitalised

# Attacks are grouped by what the attacker must know.
ACCESS = {"own data": "wrong data", "own row": "wrong updates", "all honest rows": "seeing all honest updates",
          "the aggregate": "seeing the result"}


def tag_of(cls: type[Part]) -> str:
    """The group of a part in its slot's menu; "" for none."""
    return cls.tag or ACCESS.get(getattr(cls, "access", ""), "")


def when(cls: type[Part]) -> str:
    """"Use it …" of a part's group; "" in a slot without groups, where the part's description says it."""
    line = cls.menu_groups.get(tag_of(cls))
    return f"Use it {line}." if line else ""


def grouped(groups: Iterable[str], names: Iterable[str], tag: Callable[[str], str],
            heading: Callable[[str], str] = capitalised) -> tuple[list[str], dict[str, str]]:
    """(names with those of a group together, what the group of each is called); without tags as they were.

    >>> grouped(["first", "then"], ["gaussian", "local_noise", "mine"], {"local_noise": "first", "mine": "then"}.get)[0]
    ['local_noise', 'mine', 'gaussian']
    """
    order, tags = [*groups], {name: tag(name) or "" for name in names}
    if not any(tags.values()):
        return [*tags], {}
    known = [t for t in order if t in tags.values()]
    order = [*known, *(t for t in dict.fromkeys(tags.values()) if t and t not in known), ""]
    called = {name: translate_label(heading(t) if t else "Your own") for name, t in tags.items()}
    return sorted(tags, key=lambda name: order.index(tags[name])), called
