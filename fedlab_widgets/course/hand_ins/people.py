"""Which person each handed-in run and answer sheet belongs to. In doubt, work is kept apart rather than merged."""

from __future__ import annotations

import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import combinations
from os.path import commonprefix

from ...core.text import listed
from ...runs.store.answer_sheet import FILE, AnswerSheet
from ...runs.store.run_list import BEGAN, Listed
from .hand_in_files import ARCHIVE, Parts

AMBIGUOUS = ("{}, so they may be one student's or several; set depth to the folder level that has one entry per "
             "student, or collect that folder alone")


@dataclass(frozen=True, eq=False)
class Work:
    """A run or an answer sheet, with its path and the name that it gives ("" for none)."""

    parts: Parts
    item: Listed | AnswerSheet
    name: str


@dataclass
class Person:
    name: str
    place: str   # the hand-in, which tells namesakes apart
    work: list[Work]


@dataclass
class Roster:
    """who: a label for each piece of work, different for different people. shelves: the folders whose entries were
    taken for hand-ins. namesakes: the labels of people who gave the same name. ambiguous: the work of folders that may
    hold one person or several, with the reason."""

    who: dict[Work, str] = field(default_factory=dict)
    shelves: set[Parts] = field(default_factory=set)
    namesakes: list[str] = field(default_factory=list)
    ambiguous: dict[Parts, str] = field(default_factory=dict)


def plain(parts: Parts) -> Parts:
    """A path in which ada.zip and ada/ are the same hand-in."""
    return tuple(ARCHIVE.sub("", step) for step in parts)


def identify(work: Sequence[Work], unread: Iterable[Parts], root: str, wrapped: Parts, depth: int | None) -> Roster:
    """Group work by person. A hand-in has one person, or is ambiguous.

    Args:
        work: All runs and answer sheets.
        unread: Paths of hand-ins that could not be read; they too show where the hand-ins are.
        root: The name of the collected folder or archive.
        wrapped: The single folder at the top of a collected archive, or ().
        depth: The folder level that has one entry per person, or None to infer it.
    """
    homes = {one: _home(one, root, len(wrapped), depth) for one in work}
    start = depth - 1 if depth else _infer_level(homes, [*map(plain, unread)], len(wrapped))
    roster = Roster(shelves={home[:level] for home in homes.values() for level in range(start + 1)} | {()})
    people: list[Person] = []
    for folder, group in _grouped(work, lambda one: homes[one][:start + 1]):
        place = folder[-1] if folder else root
        if not folder or len(folder) <= start and len(_names(group)) > 1:
            people += _by_name(group, place)
            continue
        for entry, own in _entries(group, homes, folder):
            if not depth and (doubt := _doubt(own, homes)):
                roster.ambiguous |= {one.parts: AMBIGUOUS.format(doubt) for one in own}
            else:
                people.append(Person(" / ".join(_owners(own, homes)) or place, entry, own))
    _label(people, roster)
    return roster


def _label(people: list[Person], roster: Roster) -> None:
    """Give each person a label that nobody else has."""
    same, taken = Counter(_key(person.name) for person in people), Counter[str]()
    for person in people:
        ambiguous = same[_key(person.name)] > 1
        label = f"{person.name} ({person.place})" if ambiguous and person.name != person.place else person.name
        while taken[label]:
            taken[label] += 1
            label = f"{label} ({taken[label]})"
        taken[label] += 1
        roster.who |= dict.fromkeys(person.work, label)
        roster.namesakes += [label] * ambiguous


def _home(one: Work, root: str, top: int, depth: int | None) -> Parts:
    """The folders around a piece of work that may be named after a person."""
    *above, last = plain(one.parts) or ("",)
    if isinstance(one.item, AnswerSheet):   # a learning platform may have renamed it to ada_answers.json
        steps = above if last == FILE else [*above, last.rpartition(".")[0]]
    else:   # a run folder that is itself a hand-in, unless it lies among named runs as the product writes them
        handed_in = len(above) < (depth or top + 1) and not (one.name and (_generic(last) or _generic(root)))
        steps = [*above, last] if handed_in and last else above
    if depth:
        return tuple(steps[:depth])
    own = next((i for i, step in enumerate(above) if _generic(step) and (i > top or one.name or step == "runs")), None)
    return tuple(steps[:own])


def _generic(folder: str) -> bool:
    """Whether the product chose this name."""
    return folder == "runs" or bool(BEGAN.match(folder))


def _infer_level(homes: dict[Work, Parts], unread: list[Parts], level: int) -> int:
    """How many folders lie around a hand-in: download/ and monday/ in download/monday/ada. At least `level`."""
    def is_group(folder: Parts) -> bool:
        inside = [one for one, home in homes.items() if home[:level + 1] == folder]
        return len(folder) > level and len(_owners(inside, homes)) > 1

    paths = [*homes.values(), *unread]
    shared = len(commonprefix(paths))
    if len({path[shared] for path in paths if len(path) > shared}) > 1:
        level = max(level, shared)
    # Beside a folder with one name or none, a folder with several may be a student's who changed the spelling.
    while paths and all(map(is_group, {path[:level + 1] for path in paths})):
        level += 1
    return level


def _names(group: Iterable[Work]) -> list[str]:
    return [same[0].name for key, same in _grouped(group, lambda one: _key(one.name)) if key]


def _owners(group: Sequence[Work], homes: dict[Work, Parts]) -> list[str]:
    """The names in a hand-in. A run keeps the name of the day it started, so the answer sheet beside it decides."""
    signed = {homes[one] for one in group if one.name and isinstance(one.item, AnswerSheet)}
    return _names(one for one in group if isinstance(one.item, AnswerSheet) or homes[one] not in signed)


def _doubt(group: Sequence[Work], homes: dict[Work, Parts]) -> str:
    """Why the work may be several people's; empty if nothing suggests it."""
    if len(owners := _owners(group, homes)) > 1:
        return f"the files in its folder are signed {listed(owners)}"
    return "unnamed sheets in its folder answer a question differently" if _contradict(group) else ""


def _contradict(group: Sequence[Work]) -> bool:
    """Whether two sheets answer a question differently, and no name shows that they are one person's."""
    sheets = {one: one.item for one in group if isinstance(one.item, AnswerSheet)}
    return any(sheets[a].contradicts(sheets[b]) and not (_second_sheet(a, b) or _second_sheet(b, a))
               for a, b in combinations(sheets, 2) if not (a.name and b.name))


def _second_sheet(one: Work, main: Work) -> bool:
    """Whether a sheet lies within the folder of a named student's answers.json: a backup, or that of `de/`."""
    folder = main.parts[:-1]
    return main.parts[-1:] == (FILE,) and bool(main.name) and one.parts[:len(folder)] == folder


def _entries(group: list[Work], homes: dict[Work, Parts], folder: Parts) -> list[tuple[str, list[Work]]]:
    """The hand-ins of one name: ada/ and ada.zip are one, unless they may be two people's."""
    if not _doubt(group, homes):
        return [(folder[-1], group)]
    return [(path[-1], own) for path, own in _grouped(group, lambda one: one.parts[:len(folder)])]


def _by_name(group: Sequence[Work], place: str) -> list[Person]:
    """The people of a shared folder, such as `runs`. Its answer sheet names the owner of unnamed work."""
    owner = next((one.name for one in group if one.name and isinstance(one.item, AnswerSheet)), place)
    return [Person(next(iter(_names(own)), owner), place, own)
            for _, own in _grouped(group, lambda one: _key(one.name or owner))]


def _grouped[K](work: Iterable[Work], key: Callable[[Work], K]) -> Iterable[tuple[K, list[Work]]]:
    groups = defaultdict(list)
    for one in work:
        groups[key(one)].append(one)
    return groups.items()


def _key(name: str) -> str:
    return re.sub(r"\s+", " ", unicodedata.normalize("NFC", name)).strip().casefold()
