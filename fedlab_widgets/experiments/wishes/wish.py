"""A natural-language request becomes an experiment, with what changed, why, and what was not understood."""

from __future__ import annotations

import os
import sys
import warnings
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, NamedTuple

from ...core.errors import BadInput
from ...core.language import translate
from ...core.printing import spell_out_missing_characters
from ...core.spec.part import Part, parts_in
from ..experiment import Experiment
from ..labels import part_label, path_label, value_label
from ..methods.recipes import untrained_base
from ..paths import differences, value_at, within
from . import language_model
from .clauses import Clause, clauses, doubtful, unclear
from .grammar import fits
from .local_model import is_adapter
from .losses import ends_privacy, losses, rising_epsilon
from .phrases import read
from .request_model import RequestModel
from .sentence import Sentence
from .settings import NEEDED, Incompatible, Settings

LONGEST = 500   # characters
EXAMPLE = "20 clients, Dirichlet 0.1, FedProx, ε = 3"


class Change(NamedTuple):
    path: str
    before: Any
    after: Any
    why: str


class Choice(NamedTuple):
    """An interpretation of a request that needs the user's confirmation."""

    label: str
    wish: Wish


@dataclass(frozen=True, repr=False)
class Wish:
    """The result of a request.

    Attributes:
        experiment: The experiment with everything that was understood.
        changes: All differences from the experiment before, each with the words that asked for it.
        unknown: The words that were not understood.
        notes: Corrected spellings, contradictions, and why something was not applied.
        skipped: The clauses that were not applied, because a part of them was not understood or they need confirmation.
        device: The device that was asked for, to pass to `fl.run`, or None.
        choices: What the skipped clauses would set, as (label, wish). To confirm one, use its wish instead of this one.
        baseline: The baseline that was asked for, such as "centralised", or None. The lab sets *Baseline* to it;
            "" is the previous run.
    """

    experiment: Experiment
    changes: tuple[Change, ...]
    unknown: tuple[str, ...]
    notes: tuple[str, ...]
    skipped: tuple[str, ...] = ()
    device: str | None = None
    choices: tuple[Choice, ...] = ()
    baseline: str | None = None
    _stated: tuple[str, ...] = ()   # the paths that it sets, even to the value that they had

    def __repr__(self) -> str:
        lines = [f"{c.path}: {_brief(c.before)} → {_brief(c.after)}, {'for' if c.why[0] == '“' else 'as'} {c.why}"
                 for c in self.changes]
        lines += [f"device: {self.device} (pass it to the run)"] if self.device else []
        if self.baseline is not None:
            lines.append(f"baseline: {self.baseline or 'previous run'} (for “Baseline” in the lab)")
        unknown = [f"Not understood: {', '.join(self.unknown)}."] if self.unknown else []
        return "\n".join([*(lines or ["Nothing changed."]), *self.notes, *unknown,
                          *(f"Not applied: “{clause}”." for clause in self.skipped),
                          *(f"Choice {i}: {choice.label}." for i, choice in enumerate(self.choices, 1))])

    def _ipython_display_(self) -> None:
        """A cell that ends with the request has printed it already."""
        if vars(self).pop("_printed_in", -1) != _running_cell():
            print(self)


class Conflict(BadInput):
    """A request asks for settings that cannot be combined. `choices` holds the ways to resolve that."""

    def __init__(self, reason: str, choices: tuple[Choice, ...] = ()):
        self.reason, self.choices = reason, choices
        options = "; ".join(f"({i}) {choice.label}" for i, choice in enumerate(choices, 1))
        super().__init__(f"{reason}. Choose one: {options}." if choices else reason)


def wish(text: str, experiment: Experiment | None = None, *, model: str | Path | RequestModel | None = None,
         timeout: float = 60.0, quiet: bool = False) -> Wish:
    """Turn a request in English into settings, and print how it was read. Nothing is trained.

    Only a plainly worded request applies at once. Any other, and one that would replace your own data or model or
    weaken privacy (except a plain "no privacy"), changes nothing and is offered in `choices`. A result with unknown
    words, skipped clauses or notes, such as a rising ε, also issues a `UserWarning`.

    "Highly non-IID", "non-IID" and "slightly non-IID" mean Dirichlet α = 0.1, 0.5 and 1. "Very private", "private" and
    "a little private" mean central DP at ε = 1, 3 and 8. "Malicious" is sign flipping, "robust" the median, "fair"
    reweighing and "fair to clients" q-FFL. `tests/experiments/wishes/development.toml` lists all conventions.

    Args:
        text: The request, at most 500 characters.
        experiment: The experiment to change; the default one if None.
        model: A language model that is asked about words that are left over: the folder of a `transformers` model, or
            the address of an OpenAI-compatible endpoint. Defaults to the environment variable FEDLAB_LLM. Without
            either, or with "", nothing is loaded or sent. A `RequestModel`, or the folder of its adapter, reads any
            request that the rules did not apply in full, and its settings are added to the `choices`.
        timeout: Seconds that the language model may take.
        quiet: Print nothing. A warning then includes how the request was read.

    Returns:
        A `Wish` with the new `experiment`, its `changes`, and the words that are `unknown`.

    Raises:
        BadInput: For an empty request, an invalid value, or a language model that fails. For settings that cannot be
            combined, the error's `choices` hold the alternatives as (label, wish).

    >>> request = wish("twenty hospitals, two of them malicious")
    partition.clients: 10 → 20, for “twenty hospitals”
    attack: none → sign_flip(malicious=0.1), for “two of them malicious”
    """
    found = interpret(text, experiment, model=model, timeout=timeout)
    if not quiet:
        spell_out_missing_characters()
        print(found)
        vars(found)["_printed_in"] = _running_cell()
    if found.unknown or found.skipped or found.notes:
        details = f":\n{found}" if quiet else "."
        warnings.warn(f"Check the result of the request “{text}”{details}", stacklevel=2)
    return found


def _running_cell() -> int | None:
    """The number of the notebook cell that is running, if any."""
    shell = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    return None if shell is None else shell.execution_count


def interpret(text: str, experiment: Experiment | None = None, *, model: str | Path | RequestModel | None = None,
              timeout: float = 60.0, suit_privacy: bool = False) -> Wish:
    """`wish` without any output, for callers that display the result.

    With `suit_privacy`, privacy for few clients means DP-SGD. Programs rely on its meaning central DP in `wish`.
    """
    start = Experiment() if experiment is None else experiment
    if not isinstance(start, Experiment):
        raise BadInput(f"experiment = {start!r:.60} is not an Experiment; use fl.Experiment() or fl.recipe(\"fedavg\")")
    if not isinstance(text, str) or not 0 < len(text.strip()) <= LONGEST:
        raise BadInput(f"the request {text!r:.40} is not allowed: write 1 to {LONGEST} characters, as in “{EXAMPLE}”.")
    model = os.environ.get(language_model.MODEL, "") if model is None else model
    if model and not isinstance(model, RequestModel) and is_adapter(str(model)):
        model = RequestModel(model)
    if isinstance(model, RequestModel):
        by_rules = interpret(text, start, model="", suit_privacy=suit_privacy)
        return _with_request_model(by_rules, start, text, model, timeout)
    sentence, literal = _read(text, start, suit_privacy)
    settings, skipped = _without_doubtful(sentence, literal)
    spelled = [f"Read “{word.typed}” as “{word.text}”." for word in sentence.words if word.typed and word.used]
    settings.notes[:0] = [*spelled, *literal.notes]
    doubts, left_over = unclear(sentence, literal), sentence.left_over()
    unknown = sentence.unknown() or tuple(text[slice(*clause.span)] for clause in doubts)
    blocking = [clause for clause in doubts if not fits("aside", clause.words)]
    readable = skipped and all(word.tag == "UNKNOWN" for word in left_over)
    if model and left_over and "?" not in text and all({*left_over} & {*clause.words} for clause in blocking):
        found = _with_model(_finished(settings, unknown, skipped), settings, text, str(model), timeout)
    elif blocking or (blocking := _contradicted(sentence, found := _finished(settings, unknown, skipped))):
        choices = (_offers(start, literal) if readable else ()) + _offers(start, settings, skipped)
        note = translate("The meaning of “{clause}” is uncertain, so nothing is set.",
                         clause=text[slice(*blocking[0].span)])
        found = Wish(start, (), unknown, (*literal.notes, note), (text,),
                     choices=tuple({choice.label: choice for choice in choices}.values()))
    elif readable:
        found = replace(found, choices=_offers(found.experiment, literal))
    at_stake = [loss for _, other in found.choices for loss in losses(found.experiment, other.experiment, True)]
    found = replace(found, notes=tuple(dict.fromkeys([*found.notes, *at_stake])))
    return _guarded(found, settings, privacy=not ends_privacy(sentence))


def with_part(experiment: Experiment, cls: type[Part], **fields: Any) -> Wish:
    """Put a part into an experiment as a request that names it would. Raises as `wish` does."""
    settings = Settings(experiment, part_label(cls))
    settings.why = f"“{cls.name}”"
    path = settings.choose(cls)
    if cls not in map(type, parts_in(experiment)):
        for name, value in fields.items():
            settings.bring(f"{path}.{name}", value)
    return _guarded(_finished(settings), settings)


def _read(text: str, start: Experiment, suit_privacy: bool = False) -> tuple[Sentence, Settings]:
    sentence, settings = Sentence(text), Settings(start, text, suit_privacy)
    read(sentence, settings)
    return sentence, settings


def _without_doubtful(sentence: Sentence, literal: Settings) -> tuple[Settings, tuple[str, ...]]:
    """The settings of the request without its doubtful clauses, and those clauses.

    Leaving a clause out can change what another means: the ε in "foo DP-SGD, ε = 2" would go to a different mechanism.
    So the rest is read again, until it sets nothing that the whole request did not set.
    """
    whole, settings, skipped = sentence.text, literal, {}
    spans = [clause.span for clause in doubtful(sentence, settings)]
    while spans:
        text = sentence.text
        for start, end in spans:
            skipped[start] = whole[start:end]
            text = text[:start] + ";".ljust(end - start) + text[end:]
        sentence, settings = _read(text, literal.start, literal.suit_privacy)
        redirected = {settings.reasons[path].strip("“”") for path in settings.asked
                      if settings.reasons.get(path) and literal.reasons.get(path) is None}
        spans = [clause.span for clause in doubtful(sentence, settings)]
        spans += [(at, at + len(quote)) for quote in redirected if quote and (at := text.find(quote)) >= 0]
    return settings, tuple(skipped[start] for start in sorted(skipped))


def _contradicted(sentence: Sentence, found: Wish) -> list[Clause]:
    """The clauses that remove something which the result still has: "use Krum. No, not Krum"."""
    unmet = []
    for clause in clauses(sentence):
        for word in (word for word in clause.words if word.tag in ("NOT", "OFF", "DROP", "HONEST")):
            start = word.start if word.text == "without" else clause.span[0]
            with suppress(BadInput):
                _, again = _read(sentence.text[start:clause.span[1]], found.experiment)
                if not again.asked and again.finish() != found.experiment:
                    unmet.append(clause)
    return unmet


def _finished(settings: Settings, unknown: tuple[str, ...] = (), skipped: tuple[str, ...] = ()) -> Wish:
    def result(new: Experiment, otherwise: str = "another field replaces it") -> Wish:
        changes = _changes(settings.start, new, [*settings.reasons.items()], otherwise)
        notes = tuple(dict.fromkeys([*settings.notes, *rising_epsilon(settings.start, new)]))
        if new.net != settings.start.net and untrained_base(new):
            notes += (translate("{choice} freezes an untrained model. Add “warm start”, or choose a pretrained one.",
                                choice=part_label(type(new.net))),)
        return Wish(new, changes, unknown, notes, skipped, settings.device, baseline=settings.baseline,
                    _stated=tuple(settings.asked))

    try:
        return result(settings.finish())
    except Incompatible as error:
        ways = {way.label: result(way.experiment, NEEDED) for way in error.ways}
        # The label of a way says what becomes of privacy.
        choices = tuple(Choice(label, _guarded(way, settings, privacy=False)) for label, way in ways.items())
        raise Conflict(str(error), choices) from None


def _guarded(found: Wish, settings: Settings, privacy: bool = True) -> Wish:
    """The result itself; or, for a loss to the user, no change and the result as a choice."""
    if not (notes := tuple(losses(settings.start, found.experiment, privacy))):
        return found
    return Wish(settings.start, (), found.unknown, notes, (settings.text,), choices=_offer(settings.start, found))


def _offers(now: Experiment, reading: Settings, skipped: tuple[str, ...] = ()) -> tuple[Choice, ...]:
    """The choice of a reading, if it is valid."""
    try:
        return _offer(now, _finished(reading, skipped=skipped))
    except BadInput:
        return ()


def _offer(now: Experiment, anyway: Wish) -> tuple[Choice, ...]:
    """The choice of a result, labelled with what it changes; none if it changes nothing."""
    extra = [f"{path_label(anyway.experiment, path)} {value_label(value)}"
             for path, value in differences(now, anyway.experiment) if path != "name"]
    label = translate("Set anyway: {settings}", settings=", ".join(extra[:3]) + ", …" * (len(extra) > 3))
    return (Choice(label, anyway),) if extra and anyway.changes else ()


def _with_model(found: Wish, settings: Settings, text: str, model: str, timeout: float) -> Wish:
    why = f"“{' '.join(found.unknown)}”, as the language model interprets it"
    new, left = language_model.ask(model, text, (*found.unknown, *found.skipped), found.experiment, timeout)
    reasons = [*settings.reasons.items(), *((path, why) for path, _ in differences(found.experiment, new))]
    changes = _changes(settings.start, new, reasons, why)
    unknown = tuple(word for word in found.unknown if word in left)
    skipped = tuple(clause for clause in found.skipped if any(word in clause for word in unknown))
    notes = (*dict.fromkeys(settings.notes), translate("A language model interpreted this request. Check the changes."),
             *rising_epsilon(settings.start, new))
    return replace(found, experiment=new, changes=changes, unknown=unknown, notes=notes, skipped=skipped)


def _with_request_model(found: Wish, start: Experiment, text: str, model: RequestModel, timeout: float) -> Wish:
    """The rules' result, with the model's as a choice. Its label lists every change, since the user confirms it."""
    if not found.unknown and not found.skipped:
        return found
    answer, = model.answers([text], timeout)
    try:
        new = model.applied(answer, text, start)
    except BadInput as error:
        note = translate("The language model's answer was discarded: {reason}.", reason=str(error).rstrip("."))
        return replace(found, notes=(*found.notes, note))
    if new in (start, found.experiment):
        return found
    changes = _changes(start, new, [], f"“{text}”, as the language model interprets it")
    label = translate("The language model suggests: {settings}", settings=", ".join(
        f"{path_label(new, change.path)} {_brief(change.after)}" for change in changes))
    choice = Choice(label, Wish(new, changes, (), tuple(rising_epsilon(start, new))))
    choices = tuple(choice if other.wish.experiment == new else other for other in found.choices)
    return replace(found, notes=tuple(dict.fromkeys([*found.notes, *losses(start, new, True)])),
                   choices=choices if choice in choices else (*choices, choice))   # the rules err less, so they lead


def _changes(old: Experiment, new: Experiment, reasons: list[tuple[str, str]], otherwise: str) -> tuple[Change, ...]:
    return tuple(Change(path, value_at(old, path), value, _why(path, reasons) or otherwise)
                 for path, value in differences(old, new))


def _why(path: str, reasons: list[tuple[str, str]]) -> str:
    """What set a path or something in it; else what set the part around it; else ""."""
    found = [why for at, why in reasons if within(at, path)] or [why for at, why in reasons if within(path, at)]
    return ", ".join(dict.fromkeys(found))


def _brief(value: Any) -> str:
    if isinstance(value, Part):
        fields = [f"{name}={_brief(getattr(value, name))}"
                  for name, info in type(value).model_fields.items()
                  if getattr(value, name) not in (info.default, None)]
        return value.name + (f"({', '.join(fields)})" if fields else "")
    if isinstance(value, tuple):
        return f"[{', '.join(map(_brief, value))}]"
    return "none" if value is None else f"{value:g}" if isinstance(value, float) else str(value)
