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
    split: str = "train"


def arranged(
    folder: Path, files: Sequence[File], labelled: bool = True
) -> tuple[list[Place], dict[str, str], list[str]]:
    """The images with their classes and clients, the reason for each file that is left out, and notes."""
    left_out, notes = _other_files(files), list[str]()
    folders, splits = _without_split_folders(_without_outer_folders([*filter(is_image, files)]), left_out)
    if not labelled or not any(folders.values()):  # then all are in the class "", and a folder is a client
        folders = {file: (*steps[:1], "") for file, steps in folders.items()}
    depth = _usual_depth(folder, [steps for file, steps in folders.items() if splits.get(file, "train") == "train"])
    places = _with_one_spelling([*_places(folders, splits, depth, left_out)], notes)
    places = _without_unlabelled(places, left_out)
    if splits and {place.split for place in places} <= {"train"}:
        notes.append("No labelled test images were found, so the test set is split off the training images.")
    if depth == 2:
        places = _with_clients(places, left_out)
    return places, left_out, [*notes, *_doubts(places)]


def without_classes(files: Sequence[File]) -> tuple[list[Place], dict[str, str], list[str]]:
    """Like `arranged`, for images whose labels come from a table. Their folders name at most a split."""
    folders = {file: file[:-1] for file in files if is_image(file)}
    splits = _without_split_folders(folders, {})[1]
    return [Place(file, "", "", splits.get(file, "train")) for file in folders], _other_files(files), []


def is_image(file: File) -> bool:
    return Path(file[-1]).suffix.lower() in KINDS


def _other_files(files: Sequence[File]) -> dict[str, str]:
    return {name_of(file): "not a supported image format such as PNG or JPEG" for file in files if not is_image(file)}


def _without_outer_folders(images: Sequence[File]) -> dict[File, File]:
    """Each image's folders, without those that lie around all the others."""
    folders = {file: file[:-1] for file in images}
    while len({steps[:1] for steps in folders.values()}) == 1 and min(map(len, folders.values())) > 1:
        folders = {file: steps[1:] for file, steps in folders.items()}
    return folders


def _usual_depth(folder: Path, trained: Sequence[File]) -> int:
    """1 if most training images are in a class folder, and 2 if that is in a client's. Raises BadInput otherwise."""
    depths = Counter(len(steps) for steps in trained if steps)
    if depths and (depth := depths.most_common(1)[0][0]) <= 2:
        return depth
    where = f"{depth} folders deep" if depths else "not in class folders"
    fix = advice("label", "name a table's column with their classes as label=")
    raise BadInput(
        f"path = {folder.name!r}: its images are {where}; put them into one folder per class (cats/1.png), or per "
        f"client and class (hospital A/cats/1.png), or {fix}"
    )


def _places(
    folders: dict[File, File], splits: dict[File, str], depth: int, left_out: dict[str, str]
) -> Iterable[Place]:
    """The images at the usual depth. Held-out images need no client."""
    for file, steps in folders.items():
        split = splits.get(file, "train")
        if len(steps) == depth or len(steps) == 1 and split != "train":
            yield Place(file, printable(steps[-1]), printable(steps[0]) if len(steps) == 2 else "", split)
        elif steps:
            left_out[name_of(file)] = f"{len(steps)} folders deep, while most are {depth} deep"
        else:
            left_out[name_of(file)] = "not in a class folder"


def _with_clients(places: list[Place], left_out: dict[str, str]) -> list[Place]:
    """Those that have a client, and the test set."""
    test = held_out({place.split for place in places})
    lost = {place.file for place in places if place.split != test and not place.client}
    left_out |= dict.fromkeys(map(name_of, sorted(lost)), "validation images without a client")
    return [place for place in places if place.file not in lost]


def _without_split_folders(
    folders: dict[File, File], left_out: dict[str, str]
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
            below = steps[level + 1 :]
            below = below[len(below) > 1 and below[0] == steps[level] :]  # an archive unpacked to seg_train/seg_train
            shortened[file] = (*steps[:level], *[rest] * (keep_rest and bool(rest)), *below)
        elif level:
            shortened[file] = steps  # a client or class without a split of its own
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
        return usual  # beside these, train_augmented or test_v2 is something else
    trained = {stem(rest) for split, rest in named.values() if split == "train"}
    paired = {
        name
        for name, (split, rest) in named.items()
        if split == "train" or stem(rest) in trained or trained and not stem(rest) or "" in trained
    }
    return {name: named[name] for name in paired} if any(named[name][0] != "train" for name in paired) else {}


def _with_one_spelling(places: list[Place], notes: list[str]) -> list[Place]:
    """Read train/cat and test/Cat as one class. Letters, and folders that lie side by side, stay apart."""
    parents: dict[str, dict[str, set[File]]] = defaultdict(lambda: defaultdict(set))
    for label, steps in {(place.label, place.file[:-1]) for place in places}:
        key = re.sub(r"[\s_-]+", " ", unicodedata.normalize("NFC", label)).strip()
        parents[key.casefold() if len(key) > 1 else key][label].add(
            steps[: max((i for i, step in enumerate(steps) if step == label), default=0)]
        )
    counts, chosen = Counter(place.label for place in places), dict[str, str]()
    for _, spellings in sorted(parents.items()):
        if len(spellings) > 1 and sum(map(len, spellings.values())) == len(set().union(*spellings.values())):
            usual = max(sorted(spellings), key=counts.__getitem__)
            chosen |= dict.fromkeys(spellings, usual)
            notes.append(f"The folders {' and '.join(map(repr, sorted(spellings)))} are read as one class, {usual!r}.")
    return [replace(place, label=chosen[place.label]) if place.label in chosen else place for place in places]


def _without_unlabelled(places: list[Place], left_out: dict[str, str]) -> list[Place]:
    """Drop the unlabelled images that competitions provide for prediction."""
    classes: dict[str, set[str]] = defaultdict(set)
    for place in places:
        classes[place.split].add(place.label)
    kept = []
    for place in places:
        if place.label in classes["train"] or (
            place.label.casefold() not in UNLABELLED and not classes[place.split].isdisjoint(classes["train"])
        ):
            kept.append(place)
        else:
            left_out[name_of(place.file)] = f"{place.label!r} is not a class of the training set"
    return kept


def _doubts(places: list[Place]) -> Iterable[str]:
    """Notes on layouts that may be meant otherwise."""
    pairs = {(place.label, place.client) for place in places if place.client}
    if len({client for _, client in pairs}) > 1 and len({label for label, _ in pairs}) == len(pairs):
        yield (
            "The upper folders are read as clients and the lower ones as classes, but no two clients share a class. "
            "If the upper folders are the classes, put the images directly into them."
        )
