"""Image files in folders by class, or by client and class."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path

from ...core.errors import BadInput
from .leaf_json import is_leaf
from .picture_layout import arranged, is_image, without_classes
from .picture_pixels import decode
from .pictures import File, Pictures, ReadOptions, name_of, printable

LEFT_BEHIND = {"thumbs.db", "desktop.ini", "__macosx"}   # by systems; names with a dot in front are passed over as well
MOST_FILES = 1_000_000
DEEPEST = 8         # folders below each other


def files_in(folder: Path) -> list[File]:
    """All files in a folder and those below, in the order of their names, without hidden ones. Raises BadInput."""
    found: list[File] = []
    for file in _walk(folder, (), ()):
        if len(found) == MOST_FILES:
            raise BadInput(f"path = {folder.name!r} contains more than {MOST_FILES:,} files; give a folder with only "
                           "the images, or with fewer of them")
        found.append(file)
    return found


def _walk(folder: str | Path, steps: File, above: tuple[tuple[int, int], ...]) -> Iterator[File]:
    try:
        here = os.stat(folder)
        with os.scandir(folder) as entries:
            inside = sorted(entries, key=lambda entry: entry.name)
    except OSError as error:
        raise BadInput(f"path: {printable(str(folder))!r} cannot be opened ({error.strerror}); give a folder that you "
                       "have permission to read") from None
    if (here.st_dev, here.st_ino) in above:   # a link to a folder that it lies in
        return
    for entry in inside:
        if entry.name.startswith(".") or entry.name.casefold() in LEFT_BEHIND:
            continue
        if entry.name == "raw_data" and any(map(is_leaf, Path(folder).glob("*/*.json"))):
            continue   # LEAF's source images, which may be more than MOST_FILES
        if entry.is_dir() and len(steps) < DEEPEST:
            yield from _walk(entry.path, (*steps, entry.name), (*above, (here.st_dev, here.st_ino)))
        else:
            yield (*steps, entry.name)


def read_pictures(folder: Path, files: Sequence[File], options: ReadOptions) -> Pictures:
    """The images among the files, at one size. Raises BadInput if the folders name no classes."""
    unlisted = []
    if (rows := options.rows) is not None:
        unlisted = [file for file in files if is_image(file) and folder.joinpath(*file) not in rows]
        files = [file for file in files if not is_image(file) or folder.joinpath(*file) in rows]
        if not any(map(is_image, files)):
            raise BadInput(f"the table has no usable row for any image in {folder.name!r}; add rows with their paths")
    if rows is not None and options.label not in (None, False):
        places, left_out, notes = without_classes(files)
        places.sort(key=lambda place: rows[folder.joinpath(*place.file)])
    else:
        places, left_out, notes = arranged(folder, files, options.label is not False)
    left_out |= dict.fromkeys(map(name_of, unlisted), "without a usable row in the table")
    decoded = decode(folder, [folder.joinpath(*place.file) for place in places], options)
    left_out |= {name_of(places[i].file): why for i, why in decoded.failed.items()}
    used = [places[i] for i in decoded.used]
    client = [place.client for place in used]
    return Pictures(decoded.x, [place.label for place in used], client if any(client) else None, None, decoded.facts,
                    [*notes, *decoded.notes], left_out, bits=decoded.bits,
                    photos=decoded.photos).in_splits([place.split for place in used])
