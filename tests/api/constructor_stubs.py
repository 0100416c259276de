"""Constructors as editors should see them: with the synonyms and positional arguments of `synonyms.toml`.

A type checker takes a spec's arguments from its fields, so the stub declares a subclass with the whole signature.
"""

import re

import fedlab_widgets as fl
from fedlab_widgets.core.spec.aliases import TABLE, field_called, fields_with_slots, main_field
from fedlab_widgets.core.spec.auto import auto_fields
from fedlab_widgets.core.spec.part import Spec
from fedlab_widgets.core.spec.plain_signature import _type_name
from fedlab_widgets.experiments.path_aliases import ROOTS, rooted, settings_called
from fedlab_widgets.parts.schedule.clients_per_round import PER_ROUND

SYNONYMS = sorted({name for path, others in TABLE["keywords"].items() for name in others.split()})
PLAIN_TYPE = re.compile(r"((int|float|bool|None)( \| |$))+")


def american(name):
    for theirs, ours in TABLE["spellings"].items():
        name = name.replace(ours, theirs).replace(ours.capitalize(), theirs.capitalize())
    return name


def aliases_of(cls):
    """Each further keyword of a constructor, and the field that it stands for."""
    names = [*SYNONYMS, *(path.rpartition(".")[2] for path in TABLE["keywords"]), *cls.model_fields]
    names = sorted({*names, *map(american, names)} - cls._arguments().keys())
    if cls is fl.Experiment:
        paths = {name: rooted(name) for name in names}
        return {name: path for name, path in paths.items() if path.partition(".")[0] in ROOTS or settings_called(path)}
    found = {name: field_called(name, fields_with_slots(cls)) for name in names}
    converted = {fl.Synchronous: [PER_ROUND], fl.Quantise: ["bits", "num_bits"]}.get(cls, ())
    return {name: field for name, field in found.items() if field != name} | {name: name for name in converted}


def has_aliases(value):
    """Research parts take them too, but are left as they are. `Experiment` has a stub of its own."""
    is_spec = isinstance(value, type) and issubclass(value, Spec)
    is_listed = value is fl.Evaluation or is_spec and value.__name__ in fl._CLASSES
    if not is_listed or ".contrib." in value.__module__ or value.model_config["extra"] == "allow":
        return False
    return bool(main_field(value) or aliases_of(value))


def constructor(cls):
    fields = {name: name for name in cls._arguments()}
    fields |= aliases_of(cls)
    parameters = {name: f"{name}: {type_of(cls, field)} = ..." for name, field in fields.items()}
    main = [parameters.pop(main_field(cls))] if main_field(cls) else []
    keywords = ["*", *parameters.values()] if parameters else []
    return f"def __init__({', '.join(['self', *main, *keywords])}) -> None: ..."


def type_of(cls, name):
    field = cls.model_fields.get(name)
    text = _type_name(field.annotation) if field else ""
    if not PLAIN_TYPE.fullmatch(text):
        return "Any"
    return f'{text} | Literal["auto"]' if name in auto_fields(cls) else text
