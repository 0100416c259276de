"""The engine's messages in the words of the menus. They name settings as code does, which suits Python users."""

from __future__ import annotations

import re

from ....core.language import translate_label
from ....core.spec.part import catalogue, find_part, parts_named, slot_names, snake_case
from ....experiments.experiment import Experiment
from ....experiments.labels import path_label
from ....experiments.paths import has_path
from ...kit import field_texts
from .main_controls import CONTROLS

_PATH = rf"(?:{'|'.join(Experiment.model_fields)})(?:\.\w+)*"
_WORDS = re.compile(
    rf"""(?P<verb>\b(?:set|or|and|leave|change)\ )(?P<place>{_PATH})(?P<to>\ (?:to|at)\ )(?:'(?P<key>\w+)')?
    | (?<![\w./\\'"“=-])(?:
        (?P<path>{_PATH})\ =\ (?P<value>[A-Za-z]\w*(?![\w(]))?
        | (?P<bare>{_PATH}\.\w+|privatise|encode)(?![\w(=/-])
        | (?P<name>[a-z]+(?:_[a-z]+)+|[A-Z][a-z]+[A-Z]\w*)(?![\w(=/-]|\.\w))
    | (?<!\w)'[^']*'|"[^"]*"|“[^”]*”""", re.VERBOSE)   # the last line passes over users' names, which are quoted


def in_menu_words(text: str, e: Experiment) -> str:
    """A message with the labels of settings and parts in place of their paths and keys.

    Args:
        text: The message.
        e: The experiment that it is about.

    Returns:
        The message. Quoted text, file names and calls stay as they are.

    Example:
        >>> in_menu_words("privatise = CentralDP needs it; set aggregate to 'mean', or lower local.lr", Experiment())
        'Central DP needs it; set Aggregator to Mean, or lower Learning rate'
    """
    def reworded(found: re.Match[str]) -> str:
        if found["place"] and (label := _label(e, found["place"])):
            key = found["key"]
            return f"{found['verb']}{label}{found['to']}{_title(found['place'], key) or repr(key) if key else ''}"
        if found["path"] and (label := _label(e, found["path"])):
            return _title(found["path"], found["value"] or "") or f"{label} = {found['value'] or ''}"
        if found["name"] and len(parts := parts_named(snake_case(found["name"]))) == 1:
            return field_texts.title(parts[0])
        return (found["bare"] and _label(e, found["bare"])) or found[0]

    return _WORDS.sub(reworded, text)


def _label(e: Experiment, path: str) -> str:
    """Empty for what is no setting, such as the file "task.csv"."""
    if path in CONTROLS:
        return translate_label(CONTROLS[path][0])
    field = path.rpartition(".")[2]
    if has_path(e, path) or any(field in cls.model_fields for shelf in catalogue().values() for cls in shelf.values()):
        return translate_label(path_label(e, path))
    return ""


def _title(path: str, name: str) -> str:
    """The label of the part that a key or a class name selects at a path; empty if there is none."""
    slot = next(step for step in reversed(path.split(".")) if not step.isdigit())
    if not name or slot not in slot_names():
        return ""
    named = (cls for cls in catalogue(slot).values() if cls.__name__ == name)
    cls = find_part(slot, name) or next(named, None)
    return field_texts.title(cls) if cls else ""
