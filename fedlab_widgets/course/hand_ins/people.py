"""Which person each handed-in run and answer sheet belongs to. In doubt, work is kept apart rather than merged."""

from __future__ import annotations

import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import combinations
from os.path import commonprefix

from ...runs.store.answer_sheet import FILE, AnswerSheet
from ...runs.store.run_list import BEGAN, Listed
from .hand_in_files import ARCHIVE, Parts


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
    hold one person or several."""

    who: dict[Work, str] = field(default_factory=dict)
    shelves: set[Parts] = field(default_factory=set)
    namesakes: list[str] = field(default_factory=list)
    ambiguous: list[Work] = field(default_factory=list)


def plain(parts: Parts) -> Parts:
    """A path in which ada.zip and ada/ are the same hand-in."""
    return tuple(ARCHIVE.sub("", step) for step in parts)


def identify(work: Sequence[Work], unread: Iterable[Parts], root: str, wrapped: Parts, depth: int | None) -> Roster:
    """Group work by person.

    Args:
        work: All runs and answer sheets.
        unread: Paths of hand-ins that could not be read; they too show where the hand-ins are.
        root: The name of the collected folder or archive.
        wrapped: The single folder at the top of a collected archive, or ().
        depth: The folder level that has one entry per person, or None to infer it.
    """
    homes = {one: _home(one, root, len(wrapped), depth) for one in work}
    start = depth - 1 if depth else max(len(wrapped), _wrappers([*homes.values()], [*map(plain, unread)]))
    roster = Roster(shelves={home[:level] for home in homes.values() for level in range(start + 1)} | {()})
    people: list[Person] = []

    def divide(some: Sequence[Work], level: int) -> None:
        for folder, group in _grouped(some, lambda one: homes[one][:level + 1]):
            may_be_shelf = not depth and any(len(homes[one]) > level + 1 for one in group)
            if may_be_shelf and len(_names(group)) > 1:
                roster.shelves.add(folder)
                divide(group, level + 1)
            elif may_be_shelf and _contradict(group):
                roster.ambiguous += group
            else:
                place = "/".join(folder[start:] or folder[-1:]) or root
                people.extend(_people_in(group, homes, folder, place))

    divide(work, start)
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
    return roster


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


def _wrappers(homes: list[Parts], unread: list[Parts]) -> int:
    """How many folders lie around all hand-ins, as in download/class/ada."""
    paths = [*homes, *unread]
    shared = len(commonprefix(paths))
    return shared if len({path[shared] for path in paths if len(path) > shared}) > 1 else 0


def _names(group: Sequence[Work]) -> set[str]:
    return {_key(one.name) for one in group if one.name}


def _contradict(group: Sequence[Work]) -> bool:
    """Whether two sheets answer a question differently, and no name shows that they are one person's."""
    sheets = {one: one.item for one in group if isinstance(one.item, AnswerSheet)}
    return any(sheets[a].contradicts(sheets[b]) and not (_second_sheet(a, b) or _second_sheet(b, a))
               for a, b in combinations(sheets, 2) if not (a.name and b.name))


def _second_sheet(one: Work, main: Work) -> bool:
    """Whether a sheet lies within the folder of a named student's answers.json: a backup, or that of `de/`."""
    folder = main.parts[:-1]
    return main.parts[-1:] == (FILE,) and bool(main.name) and one.parts[:len(folder)] == folder


def _people_in(group: Sequence[Work], homes: dict[Work, Parts], hand_in: Parts, place: str) -> Iterable[Person]:
    """The people of one hand-in. An answer sheet names the owner of its folder, and so of unnamed work in it."""
    owners = {homes[one]: one.name for one in group if one.name and isinstance(one.item, AnswerSheet)}
    if hand_in and len(_names(group)) == 1:
        owners[hand_in] = next(one.name for one in group if one.name)

    def name(one: Work) -> str:
        folders = (homes[one][:end] for end in range(len(homes[one]), -1, -1))
        return one.name or next((owners[folder] for folder in folders if folder in owners), place)

    for _, own in _grouped(group, lambda one: _key(name(one))):
        called = next((one.name for one in own if one.name), name(own[0]))
        if _contradict(own):   # then ada/ and ada.zip may be two people's
            for path, apart in _grouped(own, lambda one: one.parts[:len(hand_in)]):
                yield Person(called, "/".join(path) or place, apart)
        else:
            yield Person(called, place, own)


def _grouped[K](work: Iterable[Work], key: Callable[[Work], K]) -> Iterable[tuple[K, list[Work]]]:
    groups = defaultdict(list)
    for one in work:
        groups[key(one)].append(one)
    return groups.items()


def _key(name: str) -> str:
    return re.sub(r"\s+", " ", unicodedata.normalize("NFC", name)).strip().casefold()
