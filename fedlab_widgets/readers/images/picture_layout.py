"""What folder names say about an image: its class, its client, and whether it is in the test set."""

from __future__ import annotations

import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from ...core.advice import advice
from ...core.errors import BadInput
from ..splits import held_out, split_of
from .image_files import KINDS
from .pictures import File, name_of, printable

USUAL = {"train", "training", "test", "testing", "val", "valid", "validation"}
UNLABELLED = {"unknown", "unlabeled", "unlabelled"}


@dataclass(frozen=True)
class Place:
    """An image file and what its folders say. client is "" if they name none."""

    file: File
    label: str
    client: str
    test: bool


def arranged(folder: Path, files: Sequence[File], labelled: bool = True
             ) -> tuple[list[Place], dict[str, str], list[str]]:
    """The images with their classes and clients, the reason for each file that is left out, and notes."""
    left_out = _other_files(files)
    folders = {file: file[:-1] for file in files if name_of(file) not in left_out}
    while len({steps[:1] for steps in folders.values()}) == 1 and min(map(len, folders.values())) > 1:
        folders = {file: steps[1:] for file, steps in folders.items()}   # one folder around all the others
    folders, splits = _without_split_folders(folders, left_out)
    if not labelled or not any(folders.values()):   # then all are in the class "", and a folder is a client
        folders = {file: (*steps[:1], "") for file, steps in folders.items()}
    depths = Counter(len(steps) for file, steps in folders.items() if steps and splits.get(file, "train") == "train")
    if not depths or (depth := depths.most_common(1)[0][0]) > 2:
        raise BadInput(f"path = {folder.name!r}: its images are "
                       + (f"{depth} folders deep" if depths else "not in class folders")
                       + "; put them into one folder per class (cats/1.png), or per client and class (hospital "
                         "A/cats/1.png), or " + advice("label", "name a table's column with their classes as label="))
    places = []
    for file, steps in folders.items():
        if len(steps) == depth or len(steps) == 1 and splits.get(file, "train") != "train":
            places.append(Place(file, printable(steps[-1]), printable(steps[0]) if len(steps) == 2 else "", False))
        else:
            left_out[name_of(file)] = "not in a class folder" if not steps else (
                f"{len(steps)} folders deep, while most are {depth} deep")
    notes: list[str] = []
    places = _with_test_set(_with_one_spelling(places, notes), splits, left_out, notes)
    if depth == 2:
        left_out |= {name_of(place.file): "validation images without a client" for place in places
                     if not place.test and not place.client}
        places = [place for place in places if place.test or place.client]
    return places, left_out, [*notes, *_doubts(places)]


def without_classes(files: Sequence[File]) -> tuple[list[Place], dict[str, str], list[str]]:
    """Like `arranged`, for images whose labels come from a table. Their folders name at most a split."""
    folders = {file: file[:-1] for file in files if is_image(file)}
    splits = _without_split_folders(folders, {})[1]
    places = [Place(file, "", "", False) for file in folders]
    notes: list[str] = []
    return _with_test_set(places, splits, {}, notes), _other_files(files), notes


def is_image(file: File) -> bool:
    return Path(file[-1]).suffix.lower() in KINDS


def _other_files(files: Sequence[File]) -> dict[str, str]:
    return {name_of(file): "not a supported image format such as PNG or JPEG" for file in files if not is_image(file)}


def _without_split_folders(folders: dict[File, File], left_out: dict[str, str]
                           ) -> tuple[dict[File, File], dict[File, str]]:
    """Each file's folders without the one that names its split, and that split."""
    paths = set(folders.values())
    for level in range(max(map(len, paths), default=0)):
        if names := _split_folders({steps[level] for steps in paths if len(steps) > level}):
            break
    else:
        return folders, {}
    # In north_train and south_train, the rest of the name is a client or a class.
    keep_rest = len({rest.casefold() for split, rest in names.values() if split == "train"}) > 1
    shortened, splits = {}, {}
    for file, steps in folders.items():
        if len(steps) > level and steps[level] in names:
            splits[file], rest = names[steps[level]]
            below = steps[level + 1:]
            below = below[len(below) > 1 and below[0] == steps[level]:]   # an archive unpacked to seg_train/seg_train
            shortened[file] = (*steps[:level], *[rest] * (keep_rest and bool(rest)), *below)
        elif level:
            shortened[file] = steps   # a client or class without a split of its own
        else:
            left_out[name_of(file)] = "outside the training and test folders"
    return shortened, splits


def _split_folders(siblings: set[str]) -> dict[str, tuple[str, str]]:
    """The folders that form a split. train_station and test_lab do not: the rest of their names differs."""
    def stem(rest: str) -> str:
        return "" if rest.isdigit() else rest.casefold()

    named = {name: split_of(name) for name in siblings if split_of(name)[0]}
    usual = {name: found for name, found in named.items() if name.casefold() in USUAL}
    if {split == "train" for split, _ in usual.values()} == {True, False}:
        return usual   # beside these, train_augmented or test_v2 is something else
    trained = {stem(rest) for split, rest in named.values() if split == "train"}
    paired = {name for name, (split, rest) in named.items() if split == "train" or stem(rest) in trained
              or trained and not stem(rest) or "" in trained}
    return {name: named[name] for name in paired} if any(named[name][0] != "train" for name in paired) else {}


def _with_one_spelling(places: list[Place], notes: list[str]) -> list[Place]:
    """Read train/cat and test/Cat as one class. Letters, and folders that lie side by side, stay apart."""
    parents: dict[str, dict[str, set[File]]] = defaultdict(lambda: defaultdict(set))
    for label, steps in {(place.label, place.file[:-1]) for place in places}:
        key = re.sub(r"[\s_-]+", " ", unicodedata.normalize("NFC", label)).strip()
        parents[key.casefold() if len(key) > 1 else key][label].add(
            steps[:max((i for i, step in enumerate(steps) if step == label), default=0)])
    counts, chosen = Counter(place.label for place in places), dict[str, str]()
    for _, spellings in sorted(parents.items()):
        if len(spellings) > 1 and sum(map(len, spellings.values())) == len(set().union(*spellings.values())):
            usual = max(sorted(spellings), key=counts.__getitem__)
            chosen |= dict.fromkeys(spellings, usual)
            notes.append(f"The folders {' and '.join(map(repr, sorted(spellings)))} are read as one class, {usual!r}.")
    return [replace(place, label=chosen[place.label]) if place.label in chosen else place for place in places]


def _with_test_set(places: list[Place], splits: dict[File, str], left_out: dict[str, str],
                   notes: list[str]) -> list[Place]:
    """Mark the test set, and drop the unlabelled images that competitions provide for prediction."""
    classes: dict[str, set[str]] = defaultdict(set)
    for place in places:
        classes[splits.get(place.file, "train")].add(place.label)
    kept = []
    for place in places:
        split = splits.get(place.file, "train")
        if place.label in classes["train"] or (
                place.label.casefold() not in UNLABELLED and not classes[split].isdisjoint(classes["train"])):
            kept.append(place)
        else:
            left_out[name_of(place.file)] = f"{place.label!r} is not a class of the training set"
    counts = Counter(splits.get(place.file, "train") for place in kept)
    test = held_out(counts)
    if test == "test" and counts["validation"]:
        notes.append(f"{counts['validation']:,} validation images are used for training.")
    if splits and not counts[test]:
        notes.append("No labelled test images were found, so the test set is split off the training images.")
    return [replace(place, test=True) if splits.get(place.file) == test else place for place in kept]


def _doubts(places: list[Place]) -> Iterable[str]:
    """Notes on layouts that may be meant otherwise."""
    pairs = {(place.label, place.client) for place in places if place.client}
    if len({client for _, client in pairs}) > 1 and len({label for label, _ in pairs}) == len(pairs):
        yield ("The upper folders are read as clients and the lower ones as classes, but no two clients share a class. "
               "If the upper folders are the classes, put the images directly into them.")
