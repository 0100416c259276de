"""Which clauses of a request are safe to apply.

A word that was not understood can reverse or redirect its neighbours: "banish 2 clients" does not ask for two clients,
nor "warm up for 5 rounds" for five rounds. So a clause is applied only if all of it was understood.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from .sentence import JOINTS, SOFT, Sentence, Word

NUMBERS = ("N", "SHARE", "TIMES")


class Clause(NamedTuple):
    """The words between two commas, full stops or conjunctions, and the joint before them."""

    joint: Word | None
    words: list[Word]

    @property
    def span(self) -> tuple[int, int]:
        return self.words[0].start, self.words[-1].end

    @property
    def sets_something(self) -> bool:
        return any(word.used and word.tag not in JOINTS for word in self.words)


def clauses(sentence: Sentence) -> list[Clause]:
    """The clauses of a sentence that has been read.

    >>> sentence = Sentence("20 clients, alpha 0.1 or 0.5 and no privacy")
    >>> [sentence.text[slice(*clause.span)] for clause in clauses(sentence)]
    ['20 clients', 'alpha 0.1 or 0.5', 'no privacy']
    """
    found = [Clause(None, [])]
    for word in sentence.words:
        if word.tag in ("STOP", "AND") and not word.used and word.text != ":":
            found.append(Clause(word, []))
        else:
            found[-1].words.append(word)
    joined: list[Clause] = []
    for clause in (clause for clause in found if clause.words):
        if joined and _continues(joined[-1], clause):
            joined[-1].words.extend(clause.words)
        else:
            joined.append(clause)
    return joined


def _continues(before: Clause, clause: Clause) -> bool:
    """Whether a clause is the unread rest of a list: "epsilon 1, 3 and 8", "only clients 2, Bern and 6"."""
    tags = {word.tag for word in clause.words}
    if clause.sets_something or not clause.joint or clause.joint.text not in (",", "and"):
        return False
    return before.words[-1].tag == "IDS" and tags <= {"", "UNKNOWN", *NUMBERS} or (
        tags <= {"", "OR", *NUMBERS} and not tags.isdisjoint(NUMBERS))


def doubtful(sentence: Sentence, contested: list[str]) -> list[Clause]:
    """The clauses that set something although a part of them, or a verb that governs them, was not understood."""
    found, left_over = clauses(sentence), sentence.left_over()
    # A condition or a sequence may govern any clause, before or after it.
    unsafe = [*found] if any(word.tag in ("IF", "LATER") for word in left_over) else []
    for i, clause in enumerate(found):
        words = [word for word in _without_backdrop(clause.words)   # "refuse" is no misspelt "reuse"
                 if word in left_over and (word.typed or word.tag not in ("", *SOFT))]
        if words and clause.sets_something:
            unsafe.append(clause)
            if words[0].start < next(word.start for word in clause.words if word.used):
                unsafe += _coordinated(found[i + 1:])
    # Two values for one setting count only once the rest is clear: "Krum failed, use the median" has one.
    rivals = [match.span() for quote in contested for match in re.finditer(re.escape(quote), sentence.text)]
    unsafe = unsafe or [c for c in found if any(start < c.span[1] and c.span[0] < end for start, end in rivals)]
    return [clause for clause in found if clause in unsafe and clause.sets_something]


def unread(sentence: Sentence) -> list[Clause]:
    """The clauses that speak of the experiment in known words only, and still matched no rule: "split by site"."""
    return [clause for clause in clauses(sentence) if not clause.sets_something
            and set() < {word.tag for word in clause.words} - {"", "WITH", "TO", "OF", "FROM"} <= {*SOFT}]


def _without_backdrop(words: list[Word]) -> list[Word]:
    """Without a closing "on a blockchain": with its indefinite article it refers to no part of the experiment."""
    for i, (first, second) in enumerate(zip(words, words[1:], strict=False)):
        if first.text == "on" and second.text in ("a", "an") and all(word.tag == "UNKNOWN" for word in words[i + 2:]):
            return words[:i]
    return words


def _coordinated(following: list[Clause]) -> list[Clause]:
    """The clauses that share the verb of the one before them, as in "abolish Krum, privacy and compression"."""
    listed: list[Clause] = []
    for clause in following:
        listed.append(clause)
        if clause.joint and clause.joint.tag == "AND":
            return listed
        if not clause.joint or clause.joint.text != "," or any(word.tag in NUMBERS for word in clause.words):
            break
    return []
