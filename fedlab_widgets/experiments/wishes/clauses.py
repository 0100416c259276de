"""Which clauses of a request are safe to apply.

Any word can reverse or redirect its neighbours: "banish 2 clients" does not ask for two clients, nor "the paper uses
Krum" for Krum. Such wordings cannot be listed, so a clause is trusted only if all of it fits `grammar.toml`.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from .grammar import fits
from .sentence import JOINTS, Sentence, Word
from .settings import Settings

SEPARATORS = (*",;.!?—–-\n", "and", "but", "plus")
SOME = ("LIE", "LIAR", "STRAGGLER", "SLOW", "HONEST", "IDS")   # words for some of the clients
PER_CLIENT = ("local", "privatise", "net", "encode", "personalise")   # settings that all clients share


class Clause(NamedTuple):
    """The words between two commas, full stops or conjunctions, and the joint before them."""

    joint: Word | None
    words: list[Word]

    @property
    def span(self) -> tuple[int, int]:
        return self.words[0].start, self.words[-1].end

    @property
    def sets_something(self) -> bool:
        return any(word.used and word.tag not in JOINTS or not word.text for word in self.words)


def clauses(sentence: Sentence) -> list[Clause]:
    """The clauses of a sentence that has been read.

    >>> sentence = Sentence("20 clients, alpha 0.1 or 0.5 and no privacy")
    >>> [sentence.text[slice(*clause.span)] for clause in clauses(sentence)]
    ['20 clients', 'alpha 0.1 or 0.5', 'no privacy']
    """
    found = [Clause(None, [])]
    for word in sentence.words:
        after = sentence.beside(word, 1, ("STOP", "AND"))
        if word.text not in SEPARATORS or word.used or sentence.beside(word, -1).tag == after.tag == "GROUP":
            found[-1].words.append(word)
        elif word.text == "?" or after.text not in ("for", "on", "with", "using"):   # these qualify what precedes them
            found.append(Clause(word, []))
    return [clause for clause in found if clause.words]


def unclear(sentence: Sentence, s: Settings) -> list[Clause]:
    """The clauses that are not plain requests."""
    found, left_over = [], sentence.left_over()
    before: list[Word] = []
    proposed = False
    for clause in clauses(sentence):
        words, joint = clause.words, clause.joint.text if clause.joint else "."
        proposed = fits("proposal", words, prefix=True) or proposed and joint not in ".;!?"
        question = sentence.beside(words[-1], 1, ()).text == "?" and not proposed
        unread = not clause.sets_something or any(word in left_over and word.tag != "UNKNOWN" for word in words)
        if not fits("courtesy", words) and (
                question or unread or not fits("plain", words) or _for_some_clients(sentence, clause, s)
                or _governed(sentence, before, joint, words) or fits("ambiguous", words, prefix=True)):
            found.append(clause)
        before = words
    return found


def doubtful(sentence: Sentence, s: Settings) -> list[Clause]:
    """The clauses to leave out: the unclear ones, or else those that give one setting two values."""
    rivals = [match.span() for quote in s.contested for match in re.finditer(re.escape(quote), sentence.text)]
    return unclear(sentence, s) or [clause for clause in clauses(sentence)
                                    if any(start < clause.span[1] and clause.span[0] < end for start, end in rivals)]


def _governed(sentence: Sentence, before: list[Word], joint: str, words: list[Word]) -> bool:
    """Whether it may share a subject or a negation: "2 clients lie and use Adam", "don't use Krum and privacy"."""
    if any(word.tag in SOME for word in before) and (words[0].text == "who" or words[-1].text == "each"):
        return True
    if joint not in ("and", ",") or fits("fresh", words, prefix=True):
        return False
    if any(word.tag == "NOT" and (joint, word.text) != (",", "no") for word in before):
        return fits("feature", words) and not any(map(sentence.under_no, words))
    tails = (before[i:] for i in range(len(before)))
    return joint == "and" and any(fits("subset", tail) and not fits("thing", tail) for tail in tails)


def _for_some_clients(sentence: Sentence, clause: Clause, s: Settings) -> bool:
    """Whether it names some of the clients and a setting that all share, as in "Adam on 3 clients" of ten."""
    text = sentence.text[slice(*clause.span)]
    fewer = any(word.tag in ("N", "SHARE", "FEW") and word.value < (s.start.stated_clients or 0)
                and sentence.beside(word, 1, ("", "OF")).tag == "CLIENT" and sentence.beside(word, -1).text != "with"
                for word in clause.words)
    some = fewer or any(word.tag in SOME for word in clause.words)
    if not some or fits("removal", clause.words) or fits("aim", clause.words):
        return False
    method = None if any(word.ids for word in clause.words) else s.reasons.get("name")   # "FedProx on 5 clients"
    return any(path.split(".")[0] in PER_CLIENT and why != method and why.strip("“”") in text
               for path, why in s.reasons.items())
