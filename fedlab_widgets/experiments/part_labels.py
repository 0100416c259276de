"""The label of a part. Validation needs it, so it lies below `labels`, which also reads experiments and recipes."""

from __future__ import annotations

from ..core.spec.part import Part
from .supplied import is_supplied


def capitalised(text: str) -> str:
    """Sentence case that leaves published spellings and symbols alone.

    >>> [capitalised(text) for text in ("trimmed mean", "signSGD", "q-FFL", "ε")]
    ['Trimmed mean', 'signSGD', 'q-FFL', 'ε']
    """
    first = text.partition(" ")[0]
    return text[0].upper() + text[1:] if first.isascii() and first.islower() and "/" not in first else text


def part_label(part: Part | type[Part] | None) -> str:
    """The label of a part in menus, legends and tables.

    Args:
        part: A part, its class, or None for an empty slot.

    Returns:
        The label. A user's module, function or dataset keeps the name that the user gave it.

    >>> import fedlab_widgets as fl
    >>> part_label(fl.TrimmedMean), part_label(fl.IID()), part_label(None)
    ('Trimmed mean', 'IID', 'None')
    """
    if part is None:
        return "None"
    if isinstance(part, Part) and is_supplied(part) and (title := getattr(part, "title", "")):
        return title
    cls = part if isinstance(part, type) else type(part)
    return capitalised(own_text(cls, "label") or cls.name.replace("_", " "))


def own_text(cls: type, name: str) -> str:
    """A text that the class itself states. That of its parent would describe another part."""
    text = vars(cls).get(name)
    return text if isinstance(text, str) else ""
