"""Display names and one-line descriptions of methods, slots, parts and fields, in the terms of the literature.

Catalogue names such as `privatise.gaussian` are stored in specs and never change. A part's `label`, a field's `title`
and a recipe's `label` say what the lab, the search box and figures call them. The tables in this folder hold the
headings of menus, and the labels of fields that have no title.
"""

from __future__ import annotations

import tomllib
from functools import cache
from pathlib import Path
from typing import Any

from pydantic import BaseModel

from ...core.imports import is_built_in
from ...core.spec.bibliography import expand, source_paragraph
from ...core.spec.part import Part
from ..part_labels import capitalised, own_text, part_label
from ..paths import value_at

# The names under which runs of the lab's examples are stored. Their method is FedAvg.
EXAMPLES = ("watch-it-learn", "who-is-treated-differently", "clients-that-disagree", "a-liar-among-us", "privacy-costs",
            "what-the-server-sees")


@cache
def table(name: str) -> dict[str, Any]:
    """The contents of `methods.toml`, `parts.toml` or `fields.toml`."""
    return tomllib.loads(Path(__file__).with_name(f"{name}.toml").read_text(encoding="utf-8"))


def method_label(name: str) -> str:
    """The published spelling of a recipe.

    Args:
        name: Name of a recipe. Any other name, such as that of a user's run, is returned unchanged.

    Returns:
        The label.

    >>> method_label("fedavg"), method_label("scaffold"), method_label("my run")
    ('FedAvg', 'SCAFFOLD', 'my run')
    """
    return table("methods")["methods"].get(name, name)


def method_description(name: str) -> str:
    """What a recipe does, in a sentence or two. Raises KeyError for a name that is no recipe."""
    from ..recipes import BOOK  # a lab opens without importing the recipes

    return f"{capitalised(BOOK[name].says).rstrip('.')}."


def method_group_label(tag: str) -> str:
    """The heading of a group in the method menu.

    >>> method_group_label("robust to liars")
    'Byzantine robustness'
    """
    return capitalised(table("methods")["groups"].get(tag, tag))


def part_group_label(slot: str, tag: str) -> str:
    """The heading of a group in a slot's menu."""
    return capitalised(table("parts")["groups"].get(slot, {}).get(tag, tag))


def slot_label(slot: str) -> str:
    """The label of a slot, or of another top-level field of an experiment.

    >>> slot_label("aggregate"), slot_label("rounds")
    ('Aggregator', 'Rounds')
    """
    return capitalised(_slot_entry(slot)[0])


def slot_description(slot: str) -> str:
    """What a slot or top-level field decides; "" if unknown."""
    return _slot_entry(slot)[1]


def part_description(cls: type[Part]) -> str:
    """What a part does and, in a slot without groups, when to use it."""
    return own_text(cls, "menu_text") or cls.summary() + (f" Use it {cls.when}." if cls.when else "")


def part_paper(cls: type) -> str:
    """The source of a part, with the title and venue of each work that a built-in part cites.

    >>> import fedlab_widgets as fl
    >>> part_paper(fl.Krum)[:16], part_paper(fl.Krum)[-32:]
    ('Blanchard et al.', 'NeurIPS 2017 (arXiv 1703.02757).')
    """
    return expand(part_source(cls)) if is_built_in(cls) else part_source(cls)


def part_source(cls: type) -> str:
    """What follows "Source:" in a part's own docstring; "" if it names none."""
    paragraph = source_paragraph(cls)
    return paragraph.partition(" Differs:")[0]


def field_label(cls: type[BaseModel], name: str, inline: bool = False) -> str:
    """The label of a field beside its control.

    Args:
        cls: The class of the part, or `Experiment`.
        name: The field's name.
        inline: Return the label as it is written in the middle of a sentence.

    Returns:
        The label.

    >>> import fedlab_widgets as fl
    >>> field_label(fl.SGD, "lr"), field_label(fl.SGD, "batch", inline=True)
    ('Learning rate', 'batch size')
    """
    label = (_field_entry(cls, name) or [name.replace("_", " ")])[0]
    return label if inline else capitalised(label)


def field_description(cls: type[BaseModel], name: str) -> str:
    """What a field means, as one or two sentences; "" if nothing describes it."""
    entry = _field_entry(cls, name)
    own = cls.model_fields[name].description or ""
    if len(entry) > 1 and own == (_declaring_class(cls, name).model_fields[name].description or ""):
        return entry[1]
    return f"{capitalised(own.removeprefix('or: ')).rstrip('.')}." if own else ""


def path_label(experiment: BaseModel, path: str) -> str:
    """A label for a dotted path that is unambiguous on its own, for axes, legends and column heads.

    Args:
        experiment: The experiment in which the path is looked up.
        path: A dotted path. It may belong to a part that the experiment does not have.

    Returns:
        The field's label, preceded by its part's where other parts use the same name differently.

    >>> import fedlab_widgets as fl
    >>> [path_label(fl.recipe("krum"), path) for path in ("partition.alpha", "aggregate.select", "rounds")]
    ['Dirichlet α', 'Krum: selected updates', 'Rounds']
    """
    parent, _, name = path.rpartition(".")
    if not parent:
        return slot_label(name)
    if name.isdigit():
        return path_label(experiment, parent)
    if parent == "method":   # an argument of whichever methods have it
        return name
    try:
        owner = value_at(experiment, parent)
    except (AttributeError, IndexError):
        owner = None
    if not isinstance(owner, BaseModel) or name not in type(owner).model_fields:
        slot = next(step for step in reversed(parent.split(".")) if not step.isdigit())
        shared = table("fields").get(slot, {}).get(name)
        return capitalised(shared[0]) if isinstance(shared, list) else f"{slot_label(slot)}: {name.replace('_', ' ')}"
    label = field_label(type(owner), name, inline=True)
    if not isinstance(owner, Part) or _field_entry(type(owner), name) is table("fields").get(owner.slot, {}).get(name):
        return capitalised(label)
    return f"{part_label(owner)}: {label}"


def value_label(value: Any) -> str:
    """A value of a setting as a legend or table shows it.

    >>> import fedlab_widgets as fl
    >>> [value_label(value) for value in (fl.Krum(), 0.1, True, None, (64, 32))]
    ['Krum', '0.1', 'Yes', 'None', '64, 32']
    """
    if isinstance(value, bool):
        return "Yes" if value else "No"
    if value is None or isinstance(value, Part):
        return part_label(value)
    if isinstance(value, (tuple, list)):
        return ", ".join(map(value_label, value[:20])) + ", …" * (len(value) > 20) or "None"
    return f"{value:.12g}" if isinstance(value, float) else str(value)


def _slot_entry(slot: str) -> list[str]:
    return table("fields")["experiment"].get(slot) or [slot.replace("_", " "), ""]


def _declaring_class(cls: type[BaseModel], name: str) -> type[BaseModel]:
    """The nearest built-in class with this field, or the class itself if the field is the user's own."""
    return next((base for base in cls.__mro__ if is_built_in(base) and issubclass(base, BaseModel)
                 and name in base.model_fields), cls)


def _field_entry(cls: type[BaseModel], name: str) -> list[str]:
    """[label] or [label, description]: the field's title, else the part's entry, else its slot's, else []."""
    if name in cls.model_fields and (title := cls.model_fields[name].title):
        return [title]
    cls = _declaring_class(cls, name)
    if not is_built_in(cls):
        return []
    if not issubclass(cls, Part):
        return table("fields").get("evaluate" if cls.__name__ == "Evaluation" else "experiment", {}).get(name, [])
    slot = table("fields").get(cls.slot, {})
    return slot.get(f"{getattr(cls, 'name', '')}.{name}") or slot.get(name, [])
