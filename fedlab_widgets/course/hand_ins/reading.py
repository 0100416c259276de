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
AMBIGUOUS = ("unnamed sheets in its folder answer a question differently, so they may be one student's or several; set "
             "depth to the folder level that has one entry per student")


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
    listing, found = Listing(root, lambda name: name in (SPEC, EVENTS, ABOUT) or _is_sheet(name)), HandIns()
    entries: dict[Parts, list[str]] = defaultdict(list)
    for parts in sorted(listing.paths):
        entries[parts[:-1]].append(parts[-1])
    runs = {folder for folder, names in entries.items() if is_run(names) or EVENTS in names}
    found.unread = {parts: why for parts, why in listing.problems.items()
                    if not (parts and parts[:-1] in runs and parts[-1] in (SPEC, EVENTS, ABOUT))}
    for parts in sorted(runs | {parts for parts in listing.files if _is_sheet(parts[-1])}):
        try:
            found.work.append(_run(listing, parts, found) if parts in runs else _sheet(listing, parts))
        except ValueError as error:
            found.unread[parts] = str(error)
    top = tuple(entries[()])
    wrapped = top if root.is_file() and len(top) == 1 and top in entries and top not in runs else ()
    packed = [parts for parts in found.unread if parts and (ARCHIVE.search(parts[-1]) or UNSUPPORTED.search(parts[-1]))]
    found.roster = identify(found.work, [*packed, *(parts[:-1] for parts in found.unread if parts not in packed)],
                            plain(wrapped or (root.resolve().name,))[0], wrapped, depth)
    found.unread |= {one.parts: AMBIGUOUS for one in found.roster.ambiguous}
    found.work = [one for one in found.work if one in found.roster.who]
    known = [*(one.parts for one in found.work), *found.unread]
    covered = {parts[:end] for parts in known for end in range(len(parts) + 1)}
    found.unread |= {parts: NO_WORK for parts in sorted(listing.paths - covered) if parts[:-1] in covered
                     and parts[:-1] not in runs and (plain(parts[:-1]) in found.roster.shelves
                                                     or ARCHIVE.search(parts[-1]))}
    if not known and not listing.paths:
        found.unread[()] = NO_WORK
    return found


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
    content = {name: listing.read(parts) for name in (SPEC, EVENTS, ABOUT)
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
