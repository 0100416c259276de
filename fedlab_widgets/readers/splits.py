"""What is test data: the `test=` argument of the `from_*` functions, and files, folders or keys named as splits."""

from __future__ import annotations

import base64
import os
import re
import zlib
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from numbers import Real
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor

from ..core.errors import BadInput
from ..core.text import listed

TEST_SHARE = 0.2
SPLITS = {word: split for split, words in {
    "train": "train training", "test": "test testing t10k holdout heldout",
    "validation": "val valid validation validate eval evaluation dev"}.items() for word in words.split()}
FILLER = "set|sets|data|dataset|split|images|image|imgs|img|folder|dir"
WORD = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+|[^\W\d_]+")
GENERIC = {"global", "server", "central", "final", "all", "full", "public", "external", "my"}   # as in global_test
FEW = 20   # among more names than this, Val and Dev are people unless another name says train
TRAINED = "used for training, although the name suggests test data"
ARCHIVE = r"(?i)\.(gz|zip|bz2|xz)$"
SHARD = re.compile(r"[-_]\d+-of-\d+(-[0-9a-f]+)?")


class Division(NamedTuple):
    """What becomes of the files or keys of an input. Those in neither `train` nor `test` are not used.

    Attributes:
        train: The client of each training entry: its name, "east" for east_train beside east_test, or "" if all are
            pieces of one training set. Entries with the same client belong together.
        test: The entries that form the test set. Empty if `test=` was given.
        notes: What the user must be told.
    """

    train: dict[Any, str]
    test: list[Any]
    notes: list[str]


def is_share(test: Any) -> bool:
    return test is None or isinstance(test, Real)


def share_of(test: Any) -> float:
    """The share to split off: the number that was given, else the default."""
    if not isinstance(test, Real):
        return TEST_SHARE
    if not 0 <= float(test) < 1:
        raise BadInput(f"test = {test!r} must be a fraction in [0, 1) or a test set.")
    return float(test)


def is_mask(test: Any) -> bool:
    if isinstance(test, list):
        return bool(test) and all(isinstance(flag, (bool, np.bool_)) for flag in test)
    return "bool" in str(getattr(test, "dtype", ""))


def is_pair(test: Any) -> bool:
    """Whether `test` is (inputs, targets), perhaps followed by groups and clients."""
    return isinstance(test, (tuple, list)) and len(test) in (2, 3, 4) and all(hasattr(v, "__len__") for v in test)


def mask_of(test: Any, samples: int, alternative: str, argument: str = "test") -> np.ndarray:
    """Check a boolean mask of the test samples. `alternative` says how else a test set can be given."""
    try:
        mask = np.array(test)
    except ValueError:
        mask = np.empty(0)
    if mask.dtype.kind in "iu" and np.array_equal(np.unique(mask), [0, 1]):
        mask = mask.astype(bool)
    if mask.dtype != bool or mask.shape != (samples,) or mask.all():
        raise BadInput(f"{argument} = {test!r:.40} is not a valid {argument} set. Give {alternative}a fraction such "
                       f"as 0.2, or a boolean mask of length {samples} that leaves samples to train on.")
    return mask


def check_disjoint(test: np.ndarray, validation: np.ndarray) -> None:
    """Raise BadInput unless two masks select different samples, and leave some to train on."""
    if both := int((test & validation).sum()):
        raise BadInput(f"validation and test both select {both:,} samples. Put each sample into one of them.")
    if (test | validation).all():
        raise BadInput(f"validation and test together select all {len(test):,} samples. Leave some to train on.")


def entries(given: Any) -> list[Any]:
    """The values of a dict or list, or else the one value that was given."""
    if isinstance(given, Mapping):
        return list(given.values())
    return list(given) if isinstance(given, (list, tuple)) else [given]


def without_validation(data: Mapping[Any, Any], validation: Any) -> dict[Any, Any]:
    """The datasets by name that `validation=` does not hold. Raises BadInput if there are none."""
    held = set(map(id, entries(validation)))
    if not (kept := {name: each for name, each in data.items() if id(each) not in held}):
        raise BadInput("validation is the training data itself. Give other samples, or a fraction such as 0.2.")
    return kept


def packed(mask: np.ndarray) -> str:
    """A boolean mask as short text, for a spec.

    >>> unpacked(packed(np.array([True, False]))).tolist()
    [True, False]
    """
    return base64.b64encode(zlib.compress(mask.tobytes())).decode()


def unpacked(text: str) -> np.ndarray:
    try:
        return np.frombuffer(zlib.decompress(base64.b64decode(text)), dtype=bool)
    except (ValueError, zlib.error):
        raise BadInput(f"task.used = {text!r:.40} is damaged. Make the task again from its frame.") from None


def random_mask(seed: int, samples: int, share: float, classes: np.ndarray | None = None) -> Tensor:
    """Choose the test samples, stratified by `classes` if given. Stored runs depend on exactly this draw."""
    from ..core.data.stratify import stratified  # the copy of this file in an export lacks both
    from ..core.random import seeds

    order = seeds.permutations(seeds.keys(seed, "test rows", 0, 0), samples)
    mask = torch.zeros(samples, dtype=torch.bool)
    count = min(max(1, round(share * samples)), samples - 1) if share else 0
    if classes is None:
        mask[order[:count]] = True
    else:
        mask[order] = stratified(torch.zeros_like(order), torch.tensor(classes)[order], torch.tensor([count]),
                                 seeds.keys(seed, "test rows", 1, 0))
    return mask


@lru_cache(maxsize=4096)
def split_of(name: str) -> tuple[str, str]:
    """The split that a folder or file name refers to ("" for none), and the rest of the name.

    >>> split_of("training_set"), split_of("seg_test"), split_of("valData"), split_of("latest")
    (('train', ''), ('test', 'seg'), ('validation', ''), ('', 'latest'))
    """
    name = re.sub(r"(?i)(hold|held)[-_ ]?out|t10k", "test", name)
    for word in WORD.finditer(name):
        if split := SPLITS.get(re.sub(f"({FILLER})$", "", word[0].lower())):
            rest = WORD.sub(lambda other: "" if re.fullmatch(FILLER, other[0].lower()) else other[0],
                            f"{name[:word.start()]} {name[word.end():]}")
            return split, rest.strip(" _-.")
    return "", name


def is_split(name: Any) -> bool:
    """Whether a name is that of a split and says nothing else."""
    split, rest = split_of(str(name))
    return bool(split) and not rest


def held_out(splits: Iterable[str]) -> str:
    """The split that serves as the test set: the validation set if there is no other."""
    return "test" if "test" in splits else "validation"


def divide(names: Mapping[Any, str], test: Any = None) -> Division:
    """Tell clients from splits by their names. Test and validation splits are never training data.

    A name is a held-out split if it says nothing else (test, global_test), or nothing that a training name does not
    say too (east_test beside east_train). test_lab beside north and south is a client, with a note.

    Args:
        names: The name of each entry, such as a dictionary key. It may have folders, as in east/train.
        test: The reader's `test=` argument. Unless it is None, it replaces the test split.

    Example:
        >>> divide({name: name for name in ("east_train", "east_test", "contest")})[:2]
        ({'east_train': 'east', 'contest': 'contest'}, ['east_test'])
    """
    found = {key: split_in(name) for key, name in names.items()}
    trained = {_words(rest) for split, rest in found.values() if split in ("", "train")}
    plain = ("train", "") in found.values()
    named = len(found) <= FEW or any(split == "train" for split, _ in found.values())
    kinds = ("test", "validation") if named else ("test",)
    held = {key: split for key, (split, rest) in found.items() if split in kinds and trained and (
        plain or (split, "") in map(split_of, names[key].split("/")) or any(map(_words(rest).issubset, trained)))}
    paired = {found[key][1] for key in held}
    train = {key: rest if split == "train" and (not rest or rest in paired) else names[key]
             for key, (split, rest) in found.items() if key not in held}
    if any(train.values()):
        train = {key: client or names[key] for key, client in train.items()}
    best = held_out(held.values()) if test is None else None
    chosen = [key for key, split in held.items() if split == best]
    doubtful = [key for key in train if found[key][0] in ("test", "validation")]
    notes = [f"{note}: {some(names[key] for key in keys)}" for keys, note in (
        (chosen, "used as the test set, not for training"),
        ([key for key in held if held[key] != best], "not used, since there is another test set"),
        (doubtful, TRAINED)) if keys]
    return Division(train, chosen, notes)


def marked(values: Iterable[Any], test: Any) -> tuple[list[str], list[str]]:
    """Those of a column's distinct values that mark test samples, and notes.

    A column only describes samples, so a `test=` argument overrides it, and no sample is dropped.

    >>> marked(["train", "test"], None)[0], marked(["train", "test"], 0.2)[0]
    (['test'], [])
    """
    names = {value: value for value in values if isinstance(value, str)}
    suspects = [name for name in names if split_in(name)[0] in ("test", "validation")]
    usable = test is None and (len(names) <= FEW or any(split_in(name)[0] == "train" for name in names))
    chosen = divide(names).test if suspects and usable else []
    others = [name for name in suspects if name not in chosen]
    return chosen, [f"samples marked {some(its)} are {note}" for its, note in (
        (chosen, "the test set"), (others, TRAINED)) if its]


def marked_as_validation(values: Iterable[Any], test: Any, validation: Any) -> tuple[list[str], list[str]]:
    """Like `marked`, for validation samples. Without another test set they are that, and are not returned here.

    A validation set of the user's overrides the column, and so does `validation=0`.

    >>> [marked_as_validation(["train", "val"], test, 0.2)[0] for test in (None, 0.2)]
    [[], ['val']]
    """
    names = {value: value for value in values if isinstance(value, str)}
    suspects = [name for name in names if split_in(name)[0] == "validation"]
    if not (suspects and is_share(validation) and validation):
        return [], []
    found = divide(names, test)
    chosen = [name for name in suspects if name not in (*found.train, *found.test)]
    return chosen, [f"samples marked {some(chosen)} are the validation set"] if chosen else []


def some(names: Iterable[str]) -> str:
    """The first few names, for a message."""
    shown = list(map(repr, names))
    return listed(shown if len(shown) <= 4 else [*shown[:3], f"{len(shown) - 3:,} more"])


def sample_hashes(x: np.ndarray, y: np.ndarray) -> np.ndarray:
    return hashes(x, 0) + hashes(y, 1)


def overlap(trained: np.ndarray, tested: np.ndarray, argument: str = "test") -> list[str]:
    """A note if more hashes in `argument` are those of training samples than the repetitions among these explain."""
    counts = np.unique(trained, return_counts=True)[1]
    chance, both = counts[counts > 1].sum() / len(trained), int(np.isin(tested, trained).sum())
    expected = chance * len(tested)
    if both > expected + 4 * (expected * (1 - chance)) ** 0.5 + 2 or np.array_equal(trained, tested):
        return [overlap_note(both, len(tested), argument)]
    return []


def hashes(values: np.ndarray, seed: int) -> np.ndarray:
    """One hash [n] per sample. It ignores the last bits of floats, in which two scaled tables may differ."""
    rows, floats = np.ascontiguousarray(values).reshape(len(values), -1), values.dtype == np.float32
    words = rows.view(np.uint32 if floats else np.uint8)
    weights = np.random.default_rng(seed).integers(2**64, size=words.shape[1], dtype=np.uint64)
    chunks = np.array_split(words, 1 + words.size // 2**20)
    return np.concatenate([(chunk >> 6 if floats else chunk) @ weights for chunk in chunks])


def overlap_note(both: int, tested: int, argument: str = "test") -> str:
    return (f"At least {both:,} of the {tested:,} {argument} samples are also training samples, so the {argument} "
            f"metrics overestimate the performance on new data. Pass other samples as {argument}=.")


def divide_files(paths: Sequence[Path], test: Any = None) -> Division:
    """`divide` for files or folders, by path. What `test` names is left out, and raises BadInput if that is all."""
    above = os.path.commonpath([Path(os.path.abspath(path)).parent for path in paths])
    names = {}
    for path in training_files(paths, test):
        name = re.sub(ARCHIVE, "", Path(os.path.relpath(path, above)).as_posix())
        stem, ending = os.path.splitext(name)
        names[path] = name if path.is_dir() or not ending[1:2].isalpha() or split_of(ending)[0] else stem
    return divide(names, test)


def training_files(paths: Sequence[Path], test: Any, validation: Any = None) -> list[Path]:
    """`without_test` for both arguments, but raises BadInput if nothing is left."""
    kept = list(paths)
    for argument, given in (("test", test), ("validation", validation)):
        if not (kept := without_test(kept, given)):
            raise BadInput(f"{argument} = {str(given)!r:.80} is the training data itself. Give other samples, or a "
                           "fraction such as 0.2 to split them off.")
    return kept


def without_test(paths: Iterable[Path], test: Any) -> list[Path]:
    """The paths that are not the test data or inside it, under any spelling or link.

    Args:
        paths: Files or folders.
        test: A path, or a list or dict of paths. Anything else removes nothing.
    """
    places = [Path(os.path.expanduser(each)) for each in entries(test) if isinstance(each, (str, os.PathLike))]
    inside = [file for place in places if os.path.isdir(place) for file in place.rglob("*")]
    tested = {_identity(path) for path in (*places, *inside)} - {None}
    return [path for path in paths if not tested or _identity(path) not in tested]


def _identity(path: Path) -> Any:
    try:
        status = path.stat()
    except (OSError, ValueError):
        return None
    return (status.st_dev, status.st_ino) if status.st_ino else path.resolve()   # some network drives number no files


@lru_cache(maxsize=4096)
def split_in(name: str) -> tuple[str, str]:
    """`split_of` for a name with folders or a shard number. A held-out step wins, as in training_data/test."""
    steps = [split_of(step) for step in SHARD.sub("", name).split("/")]
    split = max((split for split, _ in steps), key=["", "train", "validation", "test"].index)
    rest = "/".join(dict.fromkeys(rest for _, rest in steps if rest))
    return split, rest


def _words(name: str) -> frozenset[str]:
    return frozenset(word.casefold() for word in WORD.findall(name) if not word.isdigit()) - GENERIC
