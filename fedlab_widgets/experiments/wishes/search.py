"""Find methods, parts, settings and plots by name, synonym or description, in the vocabulary that requests use."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from typing import NamedTuple

from ...core.language import language, translate_label
from ...core.spec.bibliography import expand
from ...core.spec.part import Part, catalogue
from .. import labels
from ..demonstrations.papers import paper_of, papers
from ..experiment import Evaluation, Experiment
from ..paths import slot_path
from ..recipes import BOOK
from ..supplied import hidden_fields, is_supplied
from .lexicon import Lexicon, lexicon, stem, vocabulary
from .names import ALONE
from .sentence import SIGNS

VIEWS = {"convergence": ("Convergence", "The primary metric or the loss after each round."),
         "disparity": ("Disparity decomposition", "Unique, redundant and masked disparity, and the parity gap."),
         "communication": ("Communication", "The megabytes uploaded and downloaded.")}
# Scores. From NAMED on, the query is a name or its beginning, and so rather a search than a request.
LABEL, EXACT, LABEL_BEGINS, NAMED, IN_LABEL, IN_NAMES, IN_TEXT = 1100, 1000, 600, 500, 300, 200, 100


class Hit(NamedTuple):
    """One result. `key` is "method/NAME", "paper/NAME", "view/NAME", "SLOT/NAME", a slot, or "SLOT.FIELD"."""

    key: str
    label: str
    kind: str
    description: str
    score: float
    owners: tuple[type[Part], ...]   # of a field: the parts that have it


@dataclass
class _Entry:
    label: str
    kind: str
    description: str
    context: str = ""   # searched but not shown
    penalty: float = 0   # breaks ties
    owners: list[type[Part]] = field(default_factory=list)
    names: dict[str, int] = field(default_factory=dict)   # other names, without spaces -> the entry's rank under each
    words: list[set[str]] = field(default_factory=list)   # stems of the label, of all names, of all text


def search(query: str, limit: int = 8) -> list[Hit]:
    """The best matches for a query, best first.

    Args:
        query: A term, its beginning, or a few words of a description or a paper's title. Typing errors are corrected
            if nothing matches as typed.
        limit: The largest number of results.

    Returns:
        The results; empty if nothing matches.

    >>> [hit.label for hit in search("non-IID", 3)]
    ['Partition', 'Dirichlet', 'Dirichlet α']
    """
    known, words = lexicon(), _words(query)
    index = _index(known, language())
    for attempt in (words, [*map(known.spelled, words)]) if words else ():
        scored = [(score - entry.penalty, key, entry) for key, entry in index.items()
                  if (score := _score(entry, attempt))]
        if scored:
            scored.sort(key=lambda found: (-found[0], len(found[2].label)))
            return [Hit(key, translate_label(entry.label), translate_label(entry.kind), entry.description, score,
                        tuple(entry.owners)) for score, key, entry in scored[:limit]]
    return []


def _words(text: str) -> list[str]:
    return [SIGNS.get(word, word) if not word.isascii() else word for word in re.findall(r"[^\W_]+", text.lower())]


def _joined(words: list[str]) -> str:
    return stem("".join(words))


def _score(entry: _Entry, words: list[str]) -> float:
    whole, typed = _joined(words), "".join(words).replace("iz", "is")
    if whole in entry.names:
        return EXACT - 10 * entry.names[whole] if entry.names[whole] >= 0 else LABEL
    begun = [rank for name, rank in entry.names.items() if name.startswith(typed)]
    if begun and (min(begun) < 0 or len(typed) > 2):
        return LABEL_BEGINS if min(begun) < 0 else LABEL_BEGINS - 20 - 10 * min(begun)
    *complete, last = words
    for score, stems in zip((IN_LABEL, IN_NAMES, IN_TEXT), entry.words, strict=True):
        if all(stem(word) in stems for word in complete) and (
                stem(last) in stems or len(last) > 2 and any(known.startswith(last) for known in stems)):
            return score
    return 0


@lru_cache(maxsize=1)
def _index(_lexicon: Lexicon, _language: str) -> dict[str, _Entry]:
    """All entries by key. The arguments only make the cache follow the catalogue and the language."""
    index = dict(_entries())
    _add_fields(index)
    phrases: dict[str, list[str]] = {key: [] for key in index}
    for phrase, keys in _synonyms(index):
        for rank, key in enumerate(keys):
            if key in index:   # an optional part may be missing
                index[key].names.setdefault(_joined(_words(phrase)), rank)
                phrases[key].append(phrase)
    for key, entry in index.items():
        shown = f"{entry.label} {translate_label(entry.label)}"
        for label in (entry.label, translate_label(entry.label)):
            # A part's own field, such as "layers" or "noise", says little without the part and ranks below synonyms.
            entry.names[_joined(_words(label))] = 7 if key.count(".") == 2 else -1
            for piece in re.findall(r"\((.*?)\)", label) + [label.partition(" (")[0]]:   # "Low rank (PowerSGD)"
                entry.names.setdefault(_joined(_words(piece)), 1)
        named = f"{shown} {entry.kind} {key} {' '.join(phrases[key])}"
        entry.words = [{*map(stem, _words(text))} for text in (
            shown, named, f"{named} {entry.description} {entry.context}")]
    return index


def _entries() -> Iterator[tuple[str, _Entry]]:
    """Plots, slots, parts, methods and papers. Of a part and a method of one name, what a request sets comes first."""
    for name, (label, description) in VIEWS.items():
        yield f"view/{name}", _Entry(label, "Plot", description)
    for slot in labels.table("fields")["experiment"]:
        yield slot, _Entry(labels.slot_label(slot), "Setting", labels.slot_description(slot))
    for slot, shelf in catalogue().items():
        for name, cls in shelf.items():
            if not is_supplied(cls):
                yield f"{slot}/{name}", _Entry(
                    labels.part_label(cls), labels.slot_label(slot), labels.part_description(cls).replace("`", ""),
                    labels.part_group_label(slot, cls.tag) if cls.tag else "",
                    1 if slot in (*ALONE, "privatise") else 3)
    for name, recipe in BOOK.items():
        entry = _Entry(labels.method_label(name), "Method", f"{labels.method_description(name)} {recipe.paper}".strip(),
                       labels.method_group_label(recipe.tag) if recipe.tag else "", 2)
        if (shown := paper_of(name)) and entry.label.startswith(shown.name):
            # A paper's demonstration comes before the part, or another variant, of the same name.
            entry.penalty, entry.names = 0, {_joined(_words(shown.name)): -1}
        yield f"method/{name}", entry
    for name, paper in papers().items():
        if not paper.recipe:
            yield f"paper/{name}", _Entry(name, "Paper", paper.claim, expand(paper.source), 4)


def _add_fields(index: dict[str, _Entry]) -> None:
    """Fields that the parts of a slot share are listed once, others with their part."""
    for name in Evaluation.model_fields:
        index[f"evaluate.{name}"] = _Entry(labels.field_label(Evaluation, name), "Evaluation",
                                           labels.field_description(Evaluation, name), penalty=1)
    for slot, shelf in catalogue().items():
        shared = labels.table("fields").get(slot, {})
        for cls, name in ((part, name) for part in shelf.values() for name in part.model_fields):
            if name in hidden_fields(cls) or slot_path(name) == f"{slot}.{name}":   # a nested slot is listed already
                continue
            label = labels.field_label(cls, name)
            common = name in shared and label == labels.capitalised(shared[name][0])
            key = f"{slot}.{name}" if common else f"{slot}.{cls.name}.{name}"
            kind = labels.slot_label(slot) if common else labels.part_label(cls)
            penalty = 1 + (slot == "local") if common else 4   # the ε of the privacy slot before that of DP-SGD
            index.setdefault(key, _Entry(label, kind, labels.field_description(cls, name).replace("`", ""),
                                         penalty=penalty)).owners.append(cls)


def _synonyms(index: dict[str, _Entry]) -> Iterator[tuple[str, list[str]]]:
    """(phrase, the keys that it finds, best first). The first mention of a phrase decides an entry's rank."""
    book = vocabulary()
    for paper in papers().values():
        key, authors = f"method/{paper.recipe}" if paper.recipe else f"paper/{paper.name}", paper.source.split(" (")[0]
        yield from ((phrase, [key]) for phrase in (paper.name, paper.source, authors) if phrase)
    for phrases, keys in book["topics"].items():
        yield from ((phrase, keys.split()) for phrase in phrases.split())
    for concept, keys in book["finds"].items():
        yield from ((phrase, keys.split()) for phrase in book["concepts"][concept].split())
    for slot, phrases in book["slots"].items():
        yield from ((phrase, [slot]) for phrase in phrases.split())
    for key in index:
        if "/" in key or key in Experiment.model_fields:
            name = key.rpartition("/")[2]
            yield from ((phrase, [key]) for phrase in (name, *book["names"].get(name, "").split()))
    for name in dict.fromkeys(key.rpartition(".")[2] for key in index if key.count(".") == 1):
        keys = [key for key in index if key == name or key.count(".") == 1 and key.endswith(f".{name}")]
        keys.sort(key=lambda key: not key.startswith(("privatise.", "partition.") if name != "lr" else "local."))
        yield from ((phrase, keys) for phrase in (name, *book["fields"].get(name, "").split()))
    for path, phrases in book["fields"].items():
        yield from ((phrase, [path]) for phrase in phrases.split())
