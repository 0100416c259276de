"""A wish as a row of tagged words, and patterns over the tags. What no pattern takes was not understood."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache

from .lexicon import Meaning, lexicon, vocabulary
from .numbers import DIGITS, number

TOKEN = re.compile(rf"i\.i\.d\.?|[a-z_]+(?:\.(?:[a-z_]\w*|\d+))+(?=\s*[=:]|\s+(?:to )?\d)|{DIGITS}(?:k\b)?|[εαμµδλση]"
                   r"|[^\W\d_][^\W_]*(?:['’][a-z]+)?|(?:(?<!-)[<>≤≥≠]|!=)(?=[=\s]*\.?\d)|[%/,;.!?&+—–\n]"
                   r"|(?<= )-(?= )|:(?=\s*[^\d\s])|[^\w\s:=()\[\]#'’‘\"“”`<>-]|(?<=[-=])>|(?<= )[<>](?= )",
                   re.IGNORECASE)
SIGNS = {"ε": "epsilon", "α": "alpha", "μ": "mu", "µ": "mu", "δ": "delta", "λ": "lambda", "σ": "sigma", "η": "eta",
         "&": "and", "+": "and", "i.i.d": "iid", "i.i.d.": "iid", "e": "epochs"}
LONGEST = 5   # words of a phrase
# What wishes speak about without asking for anything: several patterns may share such a word, and none need take it.
SOFT = ("OF", "WITH", "TO", "FROM", "EACH", "ALL", "CLIENT", "DATA", "MODEL", "SERVER", "UPDATE", "SEND", "TRAIN",
        "PERROUND", "QUITE", "GROUP", "LABEL", "SINGLE", "SLOT", "SEE")
REMOVING = ("off", "remove", "disable", "rid of", "drop", "exclude", "without", "skip", "omit", "out", "avoid")
JOINTS = ("STOP", "AND", "OR")
SHORTHAND = {"~": f"({'|'.join(SOFT)}|UNKNOWN){{0,4}}?", "#": "(N|SHARE)"}


@dataclass(eq=False)
class Word:
    """A word, phrase or number, and where it stands in the wish."""

    text: str
    start: int
    end: int
    tag: str
    meaning: Meaning = field(default_factory=Meaning)
    value: float = 0
    used: bool = False
    is_name: bool = False   # it was read as a recipe or part
    typed: str = ""   # what stood there, where its spelling was put right
    ids: tuple[int, ...] = ()   # of the clients that a word with the tag IDS names

    @property
    def negatable(self) -> bool:
        """Whether a negation reaches across it. One that cannot is left over, and its clause is not applied."""
        if self.tag:
            return self.tag in ("VERY", "JOIN", *SOFT) and self.tag not in ("ALL", "EACH")
        return self.text.replace(" ", "_") in vocabulary()["negatable"].split()


@dataclass
class Match:
    """The words that a pattern took."""

    words: list[Word]
    quote: str
    negated: bool
    negators: list[Word]

    @property
    def numbers(self) -> list[float]:
        return [word.value for word in self.words if word.tag in ("N", "SHARE", "TIMES")]

    def has(self, *tags: str) -> bool:
        return any(word.tag in tags for word in self.words)


class Sentence:
    """
    >>> [match.numbers for match in Sentence("a dozen hospitals, 3 rounds").take("N CLIENT")]
    [[12]]
    """

    def __init__(self, text: str):
        self.text, self.words = text, [*_words(text)]

    def find(self, pattern: str) -> Iterator[list[Word]]:
        """Where a regular expression over tags holds: `~` is a few soft words, `#` any number, USED what was taken."""
        seen = [word for word in self.words if word.tag]
        tags = "".join(f"{'USED' if w.used and w.tag not in (*SOFT, *JOINTS) else w.tag} " for w in seen)
        for found in _compiled(pattern).finditer(tags):
            words = seen[tags.count(" ", 0, found.start()):]
            yield [word for word, tag in zip(words, found[0].split(), strict=False) if tag != "USED"]

    def take(self, pattern: str) -> Iterator[Match]:
        return map(self.use, self.find(pattern))

    def use(self, words: list[Word]) -> Match:
        """Mark words as understood, with the "no" before them or the "off" behind."""
        before, after = (next((w for w in self.onward(word, step) if not w.negatable), Word("", 0, 0, "STOP"))
                         for word, step in ((words[0], -1), (words[-1], 1)))
        no = [w for w, tags in ((before, ("NOT", "INSTEAD", "DROP", "EXCEPT")), (after, ("OFF",)))
              if w.tag in tags and not w.used]
        if after.tag == "STOP" and after.text == ":":   # "privacy: none"
            after = self.beside(after, 1)
        if after.text in ("none", "off", "false") and self.beside(after, 1).tag in JOINTS:
            no.append(after)
        negated = bool(no) or self.under_no(words[0])
        for word in (*words, *no):
            word.used = word.tag != "UNKNOWN"
        return Match(words, self.text[min(w.start for w in words + no):max(w.end for w in words + no)], negated, no)

    def under_no(self, word: Word) -> bool:
        """Whether it is the second of "no liars or privacy", or of "turn off liars and privacy"."""
        left = [w for w in self.onward(word, -1) if w.text not in ("the", "any")]
        if not left or word.tag in ("N", "SHARE", "VERY", "FEW", "MANY", "MORE"):
            return False
        if left[0].text == "," and next((w.tag for w in self.onward(word, 1) if w.tag in JOINTS and w.text != ","),
                                        "") in ("AND", "OR"):   # the middle of "remove Krum, privacy and compression"
            return self._ends_removal(left)
        return left[0].tag in ("AND", "OR") and self._ends_removal(left)

    def _ends_removal(self, left: list[Word]) -> bool:
        """Whether the words to the left, nearest first, are a list of bare names after a negation."""
        if len(left) > 1 and left[1].text == ",":   # a comma before "and"
            left = [left[0], *left[2:]]
        no = next((w for w in left[1:] if w.tag in ("NOT", "DROP", "N", "SHARE", "IDS")
                   or w.tag == "STOP" and w.text != ","), left[0])
        return no.tag in ("NOT", "DROP") and (left[0].tag == "OR" or no.text.endswith(REMOVING))

    def beside(self, word: Word, step: int, passed: tuple[str, ...] = ("",)) -> Word:
        """The next word to the left (-1) or right (1) whose tag is not passed over; beyond the ends, a full stop."""
        return next((w for w in self.onward(word, step) if w.tag not in passed), Word("", 0, 0, "STOP"))

    def onward(self, word: Word, step: int) -> list[Word]:
        return self.words[self.words.index(word)::step][1:] if word in self.words else []

    def release(self, match: Match) -> None:
        """Mark the words of a match as not understood after all. No later pattern takes them."""
        for word in (*match.words, *match.negators):
            if word.tag not in JOINTS:
                word.tag = "REFUSED"

    def left_over(self) -> list[Word]:
        """The words that nothing took."""
        return [w for w in self.words if w.tag == "REFUSED" or not w.used and (
            w.typed or w.tag not in ("", *SOFT, *JOINTS, "AGAINST") or not w.tag and w.text in w.meaning.names)]

    def unknown(self) -> tuple[str, ...]:
        """The words that nothing took, as they were typed."""
        return tuple(dict.fromkeys(self.text[word.start:word.end] for word in self.left_over()))


@cache
def _compiled(pattern: str) -> re.Pattern[str]:
    for sign, meant in SHORTHAND.items():
        pattern = pattern.replace(sign, meant)
    return re.compile(r"(?<![A-Z])(?:" + re.sub(r"[A-Z]+", r"(?:\\b\g<0>[ ])", pattern) + ")", re.VERBOSE)


def _plain(token: str) -> str:
    token = token.lower().replace("’", "'")
    if re.fullmatch(r"\w+n't|cannot|(do|does|is|are|ca|wo|should|must)nt", token):
        return "not"
    return SIGNS.get(token, token.partition("'")[0])


def _words(text: str) -> Iterator[Word]:
    """From left to right, the longest phrase or number that begins there."""
    known, tokens = lexicon(), [*TOKEN.finditer(text)]
    typed = [_plain(token[0]) for token in tokens]
    words, i = [*map(known.spelled, typed)], 0
    while i < len(words):
        meaning, n = next(((found, n) for n in range(min(LONGEST, len(words) - i), 0, -1)
                           if (found := known.find(words[i:i + n]))), (Meaning("UNKNOWN"), 1))
        tag, value = meaning.tag or "", 0.0
        if (counted := number(words[i:])) and counted[2] >= n:
            (tag, value, n), meaning = counted, Meaning()
        elif re.match(r"\+\d|!\w", text[tokens[i].start():]):   # operators, not joints
            tag, words[i], typed[i] = "UNKNOWN", "operator", "operator"
        elif words[i] in "%/,;.!?—–\n-:":
            tag = "STOP"
        elif "." in words[i]:
            tag, meaning = "FIELD", Meaning(fields=[words[i]])
        start, end = tokens[i].start(), tokens[i + n - 1].end()
        yield Word(" ".join(words[i:i + n]), start, end, tag, meaning, value,
                   typed=text[start:end] if typed[i:i + n] != words[i:i + n] else "")
        i += n
