"""Requests for a baseline: "compare with centralised training" keeps the method and sets *Baseline*."""

from __future__ import annotations

from itertools import takewhile

from ...core.spec.part import catalogue
from .lexicon import Meaning
from .sentence import JOINTS, Sentence, Word
from .settings import Settings

# The keys of the lab's baselines, by the words that say something: a name of the catalogue, or else a concept.
BASELINES = {"centralised": "centralised", "POOL": "centralised", "fedavg": "fedavg", "iid": "iid",
             "NOT PRIVATE": "no privacy", "NOT LIE": "no attack", "NOT LIAR": "no attack", "HONEST": "no attack",
             "NOT FAIR": "no mitigation", "PREVIOUS": ""}
SILENT = ("", "TRAIN", "MODEL", "DATA", "CLIENT", "ALL", "WITH")


def read_baseline(sentence: Sentence, s: Settings) -> None:
    """Take "compare … with X", "versus X" and "X as the baseline" out of the sentence, if X is a baseline."""
    def take(markers: list[Word], step: int) -> bool:
        words = list(takewhile(lambda w: w.tag not in JOINTS, sentence.onward(markers[-1], step)))[::step]
        key = BASELINES.get(" ".join(_gist(w) for w in words if w.tag not in SILENT))
        if key is None or sentence.beside(markers[0], -1).tag == "NOT":
            return False
        s.baseline = key
        for word in (*markers, *words):
            word.tag, word.text, word.meaning = "", "", Meaning()
        return True

    verb = None
    for word in sentence.words:
        if word.text in ("compare", "compared", "comparing", "comparison"):
            verb = word
        elif word.tag == "STOP":
            verb = None
        elif word.text == "baseline" and "as" in [w.text for w in sentence.onward(word, -1)[:2]]:
            take([word], -1)
        elif word.text in ("vs", "versus") and not has_attack(sentence):
            take([verb or word, word], 1)
        elif verb and word.text in ("with", "to", "against", "and"):
            if take([verb, word], 1):
                verb = None
            elif word.tag != "AND" and sentence.beside(word, 1).tag == "NAME":
                verb.tag = "REFUSED"   # else the name would replace what it is to be compared with


def has_attack(sentence: Sentence) -> bool:
    """Whether an attack is mentioned, so that "versus" names its opponent."""
    attacks = catalogue("attack")
    return any(w.tag in ("LIE", "LIAR") or attacks.keys() & {*w.meaning.names} for w in sentence.words)


def _gist(word: Word) -> str:
    return next((name for name in word.meaning.names if name in BASELINES), word.tag)
