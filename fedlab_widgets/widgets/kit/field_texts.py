"""The labels of the form in the reader's language, and the explanation that each of them opens.

The English labels and descriptions are those of `experiments.labels`. A field of a user's own part is explained by its
`description`, range and default.
"""

from __future__ import annotations

import typing

from pydantic import BaseModel

from ...core.imports import is_built_in
from ...core.language import language, speaking, translate, translate_label
from ...core.spec.auto import AUTO, auto_names
from ...core.spec.data_fields import shown
from ...core.spec.field_errors import allowed
from ...core.spec.part import Part, Spec
from ...experiments import labels
from ...experiments.experiment import Evaluation
from ...experiments.labels.setting_texts import malicious_text
from ...experiments.supplied import SUPPLIED, hidden_fields
from .glossary import GLOSSARY, Word

# The glossary term that explains a field. Keys are `slot.field` for parts, and the field's name for the experiment.
TERMS = {"task": "dataset", "partition": "non-IID", "partition.clients": "client",
         "partition.alpha": "Dirichlet α", "partition.skew": "group skew", "rounds": "round",
         "local.epochs": "local epoch", "local.lr": "learning rate",
         "task.withhold": "hidden attribute", "task.context": "context length", "privatise": "differential privacy",
         "privatise.epsilon": "privacy budget ε", "privatise.delta": "δ", "privatise.clip": "clipping",
         "encode": "compression", "aggregate": "aggregator", "attack": "attack", "attack.malicious": "malicious client",
         "fairness": "fairness mitigation", "schedule.sampler": "participation", "method": "method"}

# What stands for a field in the one-line summary of a section, where its label is too long for that.
SHORT = {"task.sensitive": "", "task.withhold": "hidden", "partition.alpha": "α", "partition.skew": "skew",
         "partition.lam": "λ", "privatise.epsilon": "ε", "aggregate.f": "f", "aggregate.weights": "weights",
         "attack.scale": "scale", "local.epsilon": "ε"}

# What stands there for a field with its value, where these are words of code.
PLAIN = {"weights uniform": "uniform weights", "denominator expected": "divided by the expected cohort"}

# A value to begin with when the other of two alternatives is chosen, whose own default is empty.
STARTS: dict[str, typing.Any] = {"local.steps": 20, "attack.malicious_count": 1, "partition.columns": ((0,), (1,))}

# Parts made from objects that a form does not have: menus list the objects instead.
NOT_BY_HAND = {*SUPPLIED, ("aggregate", "method_aggregation"),
               ("local", "feature_distillation")}   # the last is kept only for stored runs

TRY = "Change only this setting, press Start, and compare with the previous run."


def key_of(cls: type[BaseModel], name: str) -> str:
    """`slot.field` for a part's field, `evaluate.field` for when to read, the name alone for the experiment."""
    if issubclass(cls, Part):
        return f"{cls.slot}.{name}"
    return f"evaluate.{name}" if issubclass(cls, Evaluation) else name


def label(cls: type[BaseModel], name: str) -> str:
    """What a field is called beside its control."""
    return translate_label(labels.field_label(cls, name))


def title(part: Part | type[Part] | None) -> str:
    """What a part is called in a menu."""
    return translate_label(labels.part_label(part))


def of_field(cls: type[BaseModel], name: str) -> Word:
    """The explanation of a field: its glossary term or its description, with what is allowed and the default."""
    key, field = key_of(cls, name), cls.model_fields[name]
    holds = _part_of(field.annotation)
    about = (labels.field_description(cls, name) or labels.slot_description(getattr(holds, "slot", ""))
             or f"A setting of {_holder(cls)}.")
    ours = is_built_in(cls)   # a user's part means what its description says
    word = GLOSSARY[TERMS[key]] if key in TERMS and ours else None
    if word and (holds or translate(word.sentence) != word.sentence):   # ranges and defaults are worded in English only
        return word
    default = field.get_default(call_default_factory=True)
    usual = "It has no default." if field.is_required() else f"The default is {spelled(default)}."
    limits = "" if holds else f" Allowed: {allowed(field)}."
    if word:
        return Word(word.sentence + limits, f"{word.example} {usual}", word.lesson)
    return Word(about + limits, usual, TRY)


def _part_of(annotation) -> type[Part] | None:
    """The base class of the parts that an annotation admits; None where it admits none."""
    if isinstance(annotation, type) and issubclass(annotation, Part):
        return annotation
    return next(filter(None, map(_part_of, typing.get_args(annotation))), None)


def _holder(cls: type[BaseModel]) -> str:
    return title(cls) if issubclass(cls, Part) and hasattr(cls, "name") else "the experiment"


def spelled(value) -> str:
    """A value as a person would write it: "64, 32", "yes", "none", "SGD"."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, Part):
        return title(value)
    if isinstance(value, (tuple, list)):
        return ", ".join(map(spelled, value[:20])) + ", …" * (len(value) > 20) or "none"
    if isinstance(value, float):
        return f"{value:.12g}"
    return "none" if value in (None, "") else str(value)


def brief(value, everything: bool = False) -> str:
    """A part in one line: its name and the fields that differ from their defaults (or all that are set)."""
    if not isinstance(value, Part):
        return spelled(value)
    return ", ".join([title(value), *settings(value, everything)])


def settings(value: Spec, everything: bool = False, skip: tuple[str, ...] = ()) -> list[str]:
    """The set fields of a spec, each as "clip 0.5"; those that differ from their defaults, or all."""
    cls, words, skip = type(value), [], (*skip, *hidden_fields(type(value)))
    for name, field in cls.model_fields.items():
        held = getattr(value, name)
        same = not field.is_required() and held == field.get_default(call_default_factory=True)
        if held is None or held == () or name in skip or (same and (held is False or not everything)):
            continue
        words.append(malicious_text(held) if key_of(cls, name) in ("attack.malicious", "attack.malicious_count") else
                     _setting(SHORT.get(key_of(cls, name), _inline(cls, name)), shown(held, cls, name)))
        if name in auto_names(value) and not isinstance(held, Spec):
            words[-1] += f" ({AUTO})"
    words += [_setting(name, shown(held)) for name, held in (value.model_extra or {}).items()]   # a function's
    return [PLAIN.get(word, word) for word in words]


def short_label(cls: type[BaseModel], name: str) -> str:
    """A field's label after the name of its part."""
    return translate_label(SHORT.get(key_of(cls, name), "")) or _inline(cls, name)


def _inline(cls: type[BaseModel], name: str) -> str:
    """A field's label within a sentence. Translations keep their case: German capitalises nouns."""
    translated = label(cls, name)
    return labels.field_label(cls, name, inline=True) if translated == labels.field_label(cls, name) else translated


def _setting(called: str, value) -> str:
    """A field in a summary: "clip 0.5", "hidden", "not hidden"."""
    if isinstance(value, bool):
        return called if value else f"not {called}"
    return f"{called} {brief(value) if isinstance(value, Part) else spelled(value)}".strip()


def page(*terms: str | Word) -> str:
    """Words, or terms of the glossary, as the page takes them: a sentence, and on lines of their own an example and
    something to try. Where there are several, they are terms, and each begins with its name."""
    return "\n\n".join(_entry(term, is_named=len(terms) > 1) for term in terms)


def _entry(term: str | Word, is_named: bool) -> str:
    """One of them. A word that is not translated stays English as a whole."""
    word = GLOSSARY[term] if isinstance(term, str) else term
    with speaking(language() if translate(word.sentence) != word.sentence else "en"):
        called = f"{translate(labels.capitalised(str(term)))}: " if is_named else ""
        return "\n".join([called + translate(word.sentence), translate("Example: {text}", text=translate(word.example)),
                          translate("Try: {text}", text=translate(word.lesson))])
