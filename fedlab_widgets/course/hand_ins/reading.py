"""Reading hand-ins: every run and answer sheet is read and verified, or listed with the reason why not."""

from __future__ import annotations

import hashlib
import json
from collections import defaultdict
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

from pydantic import ValidationError

from ...runs.report.differences import settings
from ...runs.store import event_log
from ...runs.store.about import About
from ...runs.store.answer_sheet import AnswerSheet
from ...runs.store.run_folder import ABOUT, EVENTS, SPEC, is_run
from ...runs.store.run_list import Listed, began
from ...stored.migration import migrated
from .hand_in_files import ARCHIVE, UNSUPPORTED, Listing, Parts
from .people import Roster, Work, identify, plain

NO_WORK = "it contains no run and no answers.json"
RUN_FILES = (SPEC, EVENTS, ABOUT)


@dataclass
class HandIns:
    """work: what was read; `digests` identifies the content of its runs, and `notes` has remarks on some of it.
    unread: the reason for everything else."""

    work: list[Work] = field(default_factory=list)
    digests: dict[Work, str] = field(default_factory=dict)
    notes: dict[Work, list[str]] = field(default_factory=lambda: defaultdict(list))
    unread: dict[Parts, str] = field(default_factory=dict)
    roster: Roster = field(default_factory=Roster)


def read_hand_ins(root: Path, depth: int | None) -> HandIns:
    """All work in a folder or archive, and whose it is."""
    listing = Listing(root, lambda name: name in RUN_FILES or _is_sheet(name))
    runs = _run_folders(listing)
    found = _read_work(listing, runs)
    wrapped = _wrapper(listing, runs)
    name = plain(wrapped or (root.resolve().name,))[0]
    found.roster = identify(found.work, map(_place_of, found.unread), name, wrapped, depth)
    found.work = [one for one in found.work if one in found.roster.who]
    found.unread |= found.roster.ambiguous
    found.unread |= dict.fromkeys(_without_work(listing, runs, found), NO_WORK)
    return found


def _run_folders(listing: Listing) -> set[Parts]:
    """The folders that hold a run, whole or not."""
    entries: dict[Parts, list[str]] = defaultdict(list)
    for parts in listing.paths:
        entries[parts[:-1]].append(parts[-1])
    return {folder for folder, names in entries.items() if is_run(names) or EVENTS in names}


def _read_work(listing: Listing, runs: set[Parts]) -> HandIns:
    """Read every run and sheet. A problem with a run's file is listed once, under the run."""
    run_files = {(*folder, name) for folder in runs for name in RUN_FILES}
    found = HandIns(unread={parts: why for parts, why in listing.problems.items() if parts not in run_files})
    sheets = {parts for parts in listing.files if _is_sheet(parts[-1])}
    for parts in sorted(runs | sheets):
        try:
            found.work.append(_run(listing, parts, found) if parts in runs else _sheet(listing, parts))
        except ValueError as error:
            found.unread[parts] = str(error)
    return found


def _wrapper(listing: Listing, runs: set[Parts]) -> Parts:
    """The single folder at the top of a collected archive, or ()."""
    tops = {parts[:1] for parts in listing.paths}
    is_wrapped = listing.root.is_file() and len(tops) == 1 and tops != listing.paths and not tops & runs
    return tops.pop() if is_wrapped else ()


def _place_of(unread: Parts) -> Parts:
    """An archive may be a hand-in itself; anything else lies in one."""
    is_packed = unread and (ARCHIVE.search(unread[-1]) or UNSUPPORTED.search(unread[-1]))
    return unread if is_packed else unread[:-1]


def _without_work(listing: Listing, runs: set[Parts], found: HandIns) -> list[Parts]:
    """The hand-ins and archives in which nothing was found."""
    known = [*(one.parts for one in found.work), *found.unread]
    if not known and not listing.paths:
        return [()]
    covered = {parts[:end] for parts in known for end in range(len(parts) + 1)}
    beside_work = [parts for parts in listing.paths - covered if parts[:-1] in covered and parts[:-1] not in runs]
    return [parts for parts in beside_work if plain(parts[:-1]) in found.roster.shelves or ARCHIVE.search(parts[-1])]


def _is_sheet(name: str) -> bool:
    return "answers" in name.lower() and name.lower().endswith(".json")


def _sheet(listing: Listing, parts: Parts) -> Work:
    content = listing.read(parts)
    try:
        sheet = AnswerSheet.from_bytes(content)
    except ValidationError as error:
        first = error.errors()[0]
        where = ".".join(map(str, first["loc"]))
        raise ValueError(f"it is damaged ({where and where + ': '}{first['msg']})") from None
    return Work(parts, sheet, " ".join(sheet.name.split()))


def _run(listing: Listing, folder: Parts, found: HandIns) -> Work:
    """Raises ValueError with the reason if the run cannot be trusted."""
    content = {name: listing.read(parts) for name in RUN_FILES
               if (parts := (*folder, name)) in listing.files or parts in listing.problems}
    if SPEC not in content:
        raise ValueError(f"its {SPEC} is missing")
    try:
        spec = settings(migrated(json.loads(content[SPEC])))
    except (ValueError, AttributeError, RecursionError) as error:
        raise ValueError(f"its {SPEC} is damaged ({error})") from None
    record = event_log.complete_lines(content.get(EVENTS, b""))
    notes = _verify(record)
    try:
        about = About.from_json(content.get(ABOUT, b"{}"))
    except (ValueError, RecursionError):
        about = About()
        notes.append(f"its {ABOUT} is damaged, so its name and answers are missing")
    path = listing.root.joinpath(*folder)
    when = began(path)
    run = Listed(path, listing.modified.get((*folder, SPEC), when) if when == datetime.min else when, spec, about,
                 None if isinstance(listing.files[(*folder, SPEC)], Path) else record)
    if run.end.state == "damaged":
        raise ValueError(f"its {EVENTS} is damaged")
    work = Work(folder, run, about.by)
    # A record contains wall times, so only a copy has the same one.
    found.digests[work], found.notes[work] = hashlib.sha256(record or content[SPEC]).hexdigest(), notes
    return work


def _verify(record: bytes) -> list[str]:
    """Remarks on a record whose checksums are right. Raises ValueError otherwise."""
    try:
        event_log.parse(record)
    except ValueError as error:
        raise ValueError(f"its {EVENTS} is damaged in {error}") from None
    summed = [event_log.CHECKSUM in line for line in record.splitlines()]
    if summed != sorted(summed):   # only the beginning can stem from a version without checksums
        raise ValueError(f"its {EVENTS} is damaged in line {summed.index(False, summed.index(True)) + 1} (its checksum "
                         "is missing)")
    return [] if all(summed) else [f"{summed.count(False):,} lines of its {EVENTS} have no checksum and are unverified"]
