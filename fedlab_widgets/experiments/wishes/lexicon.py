"""Every word that a wish may hold: those of `vocabulary.toml`, and the names in the catalogue as it is now."""

from __future__ import annotations

import re
import tomllib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache, lru_cache
from pathlib import Path
from typing import Any, Literal, get_args, get_origin

from rapidfuzz import process
from rapidfuzz.distance import OSA, Indel

from ...core.spec.part import Part, Spec, catalogue
from .. import labels
from ..experiment import Evaluation, Experiment
from ..recipes import BOOK
from ..supplied import is_supplied
from .numbers import NUMBER_WORDS

ARTICLES = {"a", "an", "the", "their", "its"}
# Without their endings these would be other words.
WHOLE = {"disabled", "removed", "evenly", "uniformly", "equally", "equals", "centrally", "widely", "completely",
         "totally", "skewed", "scaled", "reweighing", "federation", "highly", "points", "hundreds",
         "boosting", "masked", "clustered"}


@dataclass
class Meaning:
    """What a word or phrase may stand for. `tag` is what patterns see: a concept, "" for filler, or else NAME, SLOT,
    FIELD or CHOICE."""

    tag: str | None = None
    names: list[str] = field(default_factory=list)
    slots: list[str] = field(default_factory=list)
    fields: list[str] = field(default_factory=list)
    choices: list[str] = field(default_factory=list)


@lru_cache(maxsize=8192)
def stem(word: str) -> str:
    """A word without its ending. Porter's stemmer goes too far: "personalised" is not "person".

    >>> {stem(word) for word in ("quantize", "quantised", "quantization")}, stem("clipping")
    ({'quantis'}, 'clip')
    """
    if word in WHOLE:
        return word
    word = re.sub(r"(?<=...)iz", "is", word).replace("bor", "bour")
    word = re.sub(r"(?<=..[^s])s$", "", re.sub(r"(?<=...)ies$", "y", word))
    return re.sub(r"(?<=..)([lmnpt])\1$", r"\1", re.sub(r"(?<=....)(ation|ing|ed|ely|ly|e)$", "", word))


def choices_of(annotation: Any) -> Iterator[str]:
    """The words that a field admits."""
    for inner in get_args(annotation):
        if get_origin(annotation) is not Literal:
            yield from choices_of(inner)
        elif isinstance(inner, str):
            yield inner


@cache
def vocabulary() -> dict[str, Any]:
    """The contents of `vocabulary.toml`."""
    return tomllib.loads(Path(__file__).with_name("vocabulary.toml").read_text(encoding="utf-8"))


class Lexicon:
    """Meanings by phrase, and the spelling of every word in them."""

    def __init__(self, recipes: tuple[str, ...], parts: tuple[type[Part], ...]):
        self.meanings: dict[str, Meaning] = defaultdict(Meaning)
        self.joined: dict[str, Meaning] = {}   # "fed prox" is fedprox, and "topk" top_k
        self.spellings = dict.fromkeys(NUMBER_WORDS)
        book = vocabulary()
        for tag, phrases in (*book["concepts"].items(), ("", book["filler"])):
            for phrase in phrases.split():
                self._enter(phrase, tag)
        specs: list[type[Spec]] = [Experiment, Evaluation, *parts]
        fields = [pair for cls in specs for pair in cls.model_fields.items()]
        keys = [cls.name for cls in parts if cls.name not in book["everyday_keys"].split()]
        own = {"names": [*recipes, *keys], "slots": [], "fields": [name for name, _ in fields],
               "choices": [choice for _, info in fields for choice in choices_of(info.annotation)]}
        for kind, names in own.items():
            others = [(name, phrase) for name, phrases in book[kind].items() for phrase in phrases.split()]
            for name, phrase in dict.fromkeys([*zip(names, names, strict=True), *others]):
                getattr(self._enter(phrase, kind[:-1].upper()), kind).append(name)
        taken = {*self.meanings}
        for kind, name, label in _labels(parts):
            words = re.findall(r"[^\W_]+", re.sub(r"\(.*?\)", "", label.lower()))
            # A label made of everyday words, such as "all clients", is left to the patterns.
            if _key(words) not in taken and any(self._is_specific(word) for word in words):
                getattr(self._enter(" ".join(words), kind[:-1].upper()), kind).append(name)
        self.stems = {*map(stem, self.spellings)}
        self.spellings |= dict.fromkeys([f"{word}s" for word in self.spellings if word.isalpha() and word[-1] != "s"])

    def _enter(self, phrase: str, tag: str) -> Meaning:
        words = re.split(r"[-_ ]", phrase.lower())
        meaning = self.meanings[_key(words)]
        meaning.tag = tag if meaning.tag is None else meaning.tag
        self.spellings |= dict.fromkeys(words)
        if meaning.tag in ("NAME", "FIELD", "CHOICE"):
            self.joined.setdefault(stem("".join(words)), meaning)
            self.spellings["".join(words)] = None
        return meaning

    def _is_specific(self, word: str) -> bool:
        known = self.meanings.get(stem(word))
        return word.isascii() and (known is None or known.tag in ("NAME", "FIELD", "SLOT"))

    def find(self, words: Sequence[str]) -> Meaning | None:
        if len(words) > 1 and words[-1] in ARTICLES:
            return None
        return self.meanings.get(_key(words)) or (   # "a lie" is not ALIE
            None if words[0] in (*ARTICLES, "me") else self.joined.get(stem("".join(words))))

    def spelled(self, word: str) -> str:
        """The known word that is one slip of the fingers away, or two in a long one; else the word itself.

        A comparative stays, since "sparser" does not ask for what "sparse" does.
        """
        if len(word) < 4 or not word.isalpha() or stem(word) in self.stems or word.removesuffix("er") in self.stems:
            return word
        near = process.extract(word, [*self.spellings], scorer=OSA.distance, score_cutoff=1 + (len(word) > 8), limit=20)
        # One other letter in a short word mostly makes another word: "tanks" are no banks.
        likely = [(slips, sorted(known) != sorted(word), Indel.distance(word, known), place, known)
                  for known, slips, place in near if known[0] == word[0] and (
                      len(word) > 5 or len(known) > len(word) or {*known} == {*word} or known in NUMBER_WORDS
                      and len(word) > 4)]
        if word.startswith("fed"):   # FedPAC is a method of its own, not a misspelt FedPAQ
            likely = [match for match in likely if not match[1] or match[2] == 1 and len(match[-1]) > len(word) > 5]
        return min(likely)[-1] if likely else word


def _labels(parts: tuple[type[Part], ...]) -> Iterator[tuple[str, str, str]]:
    """(kind, name, label) of what the lab shows, so that a request can use the words on the screen."""
    for name in BOOK:
        if "+" not in (label := labels.method_label(name)):
            yield "names", name, label
    yield from (("names", cls.name, labels.part_label(cls)) for cls in parts)
    for slot, fields in labels.table("fields").items():
        if slot in Experiment.model_fields or slot == "sampler":
            yield from (("fields", f"{slot}.{name}", label) for name, (label, *_) in fields.items() if "." not in name)


def _key(words: Sequence[str]) -> str:
    return " ".join(stem(word) for i, word in enumerate(words) if not i or word not in ARTICLES)


@lru_cache(maxsize=1)
def _made(recipes: tuple[str, ...], classes: tuple[type[Part], ...]) -> Lexicon:
    return Lexicon(recipes, tuple(cls for cls in classes if not is_supplied(cls)))


def lexicon() -> Lexicon:
    """That of today's catalogue: a part from a notebook cell can be wished for at once."""
    return _made(tuple(BOOK), tuple(cls for shelf in catalogue().values() for cls in shelf.values()))
