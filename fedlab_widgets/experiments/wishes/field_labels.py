"""Settings given by the label that the lab shows: "poisoning rate 0.2", "clients per node = 13".

Word by word these would mean something else, here an attack and 13 clients, so they are recognised before any pattern.
"""

from __future__ import annotations

import re
from functools import cache

from .. import labels
from .lexicon import lexicon
from .sentence import JOINTS, SIGNS, Sentence, Word
from .settings import Settings

LONGEST = 6   # words of a label


def merge_labels(sentence: Sentence, s: Settings) -> None:
    """Replace each label that stands before a number by one word with the tag SETTING."""
    present = _present(s)
    for number in [word for word in sentence.words if word.tag in ("N", "SHARE")]:
        before = sentence.onward(number, -1)
        before = before[1:] if before and before[0].text in ("to", "of", ":") else before
        for count in range(min(LONGEST, len(before)), 0, -1):
            first, last = before[count - 1], before[0]
            label = _plain(sentence.text[first.start:last.end])
            if (label in _specific() or label in present) and sentence.beside(first, -1).tag in (*JOINTS, "WITH"):
                sentence.words[sentence.words.index(first):sentence.words.index(last) + 1] = [
                    Word(label, first.start, last.end, "SETTING")]
                break


def read_labels(sentence: Sentence, s: Settings) -> None:
    """Set those settings, now that the parts named in the request are there. One that no part has stays unread."""
    for word in (word for word in sentence.words if word.tag == "SETTING"):
        number = sentence.beside(word, 1, ("", "TO", "OF", "STOP"))
        match, path = sentence.use([word, number]), _present(s).get(word.text)
        if path and not match.negated:
            s.why = f"“{match.quote}”"
            s.set(path, number.value)
        else:
            sentence.release(match)


def _plain(text: str) -> str:
    return " ".join(SIGNS.get(word, word) for word in re.findall(r"[^\W_]+", text.lower().partition(" (")[0]))


def _present(s: Settings) -> dict[str, str]:
    """Label -> path of the current parts' numeric fields, without the labels that the patterns read already."""
    found: dict[str, str] = {}
    for path, cls, name in s.fields_of_parts():
        label = _plain(labels.field_label(cls, name))
        own = f"{getattr(cls, 'name', '')}.{name}" in labels.table("fields").get(getattr(cls, "slot", ""), {})
        numeric = not isinstance(s.get(path), (list, dict, str, bool)) and path != "attack.malicious"
        if numeric and (own and " " in label or (own or " " in label) and not _is_everyday(label)):
            found[label] = "" if label in found else path   # two parts with one label are not guessed between
    return found


def _is_everyday(label: str) -> bool:
    return lexicon().find(label.split()) is not None


@cache
def _specific() -> frozenset[str]:
    """The labels of several words that belong to one part alone and have no other meaning."""
    entries = [(key, _plain(label)) for slot in labels.table("fields").values() for key, (label, *_) in slot.items()]
    shared = {label for key, label in entries if "." not in key}
    return frozenset(label for _, label in entries if " " in label and label not in shared and not _is_everyday(label))
