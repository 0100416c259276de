"""LEAF's JSON files: `user_data: {user: {x: [sample, ...], y: [class, ...]}}`.

A sample is 28 x 28 grey values from 0 to 1 (FEMNIST), a text whose next character is y (Shakespeare), or a feature
vector (the synthetic dataset). Source: Caldas et al. (2018).
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from string import ascii_lowercase, ascii_uppercase, digits
from typing import Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...core.watched import watched
from ..splits import held_out, split_of
from ..tables.table_limits import require_memory
from .pictures import File, Pictures, check_room, name_of, printable

SHAPE = (1, 28, 28)
CHARACTERS = digits + ascii_uppercase + ascii_lowercase   # FEMNIST's classes
# The 80 characters of LEAF's Shakespeare, in the order of their token IDs
VOCABULARY = f"\n !\"&'(),-.{digits}:;>?{ascii_uppercase}[]{ascii_lowercase}}}"
VOCABULARY_NAMES = ("line break", "space", *VOCABULARY[2:])
STAGES = ("rem_user_data", "sampled_data", "all_data")   # preprocess.sh keeps each stage; the last one first
_TOKENS = np.full(256, VOCABULARY.index(" "), dtype=np.uint8)
_TOKENS[list(VOCABULARY.encode())] = np.arange(len(VOCABULARY))


class User(NamedTuple):
    x: np.ndarray
    labels: list[str]
    classes: tuple[str, ...] = ()


def tokens(texts: Sequence[str], length: int) -> np.ndarray:
    """Token IDs uint8 [n, length] of texts, padded on the left. Characters outside the vocabulary become spaces."""
    joined = "".join(text[-length:].rjust(length) for text in texts)
    points = np.frombuffer(joined.encode("utf-32-le", "replace"), dtype=np.uint32)
    return _TOKENS[np.minimum(points, 255)].reshape(len(texts), length)


def is_leaf(path: Path) -> bool:
    """Whether a JSON file begins as LEAF's do."""
    try:
        with path.open("rb") as file:
            start = file.read(4096).replace(b"\0", b"")   # also in UTF-16
    except OSError:
        return False
    return b'"user_data"' in start or any(key in start[:40] for key in (b'"users"', b'"num_samples"', b'"hierarchies"'))


def read_leaf(folder: Path, files: Sequence[File]) -> Pictures:
    """Read JSON files; those in train/ and test/ are the official split. Raises BadInput for files of another form."""
    splits = _splits([file for file in files if is_leaf(folder.joinpath(*file))] or files)
    left_out = {name_of(file): "beside train/ and test/" for file in files if file not in splits}
    sizes = [folder.joinpath(*file).stat().st_size for file in splits]
    require_memory(3 * max(sizes), f"path = {folder.name!r}: parsing its largest JSON file",
                   "make a smaller sample with the --sf option of preprocess.sh")
    users: list[User] = []
    client: list[str] = []
    test: list[bool] = []
    for i, file in enumerate(watched(splits, "Reading LEAF files", len(splits)), 1):
        for name, user in _users(folder.joinpath(*file)).items():
            users.append(user)
            if (user.x.shape[1:], user.classes) != (users[0].x.shape[1:], users[0].classes):
                raise BadInput(f"{name_of(file)}: the samples of user {name!r:.60} differ in form from those before. "
                               "Give the folder of one of LEAF's datasets.")
            client += [name] * len(user.x)
            test += [splits[file] == held_out(splits.values())] * len(user.x)
        if users:   # a sample takes about as many bytes in every file
            check_room(folder, len(client) * sum(sizes) // sum(sizes[:i]), users[0].x.shape[1:],
                       "leave some of its files out")
    if not users:
        raise BadInput(f"path = {folder.name!r}: its JSON files contain no samples. Run LEAF's preprocess.sh again.")
    return Pictures(np.concatenate([user.x for user in users]), [label for user in users for label in user.labels],
                    client, np.array(test) if any(test) else None, left_out=left_out, classes=users[0].classes)


def _splits(files: Sequence[File]) -> dict[File, str]:
    """The files to read, each with its split. The others repeat their samples."""
    above = {file: file[-2] if len(file) > 1 else "" for file in files}
    for names in (above, {file: file[-1] for file in files}):
        if found := {file: split_of(name)[0] for file, name in names.items() if split_of(name)[0]}:
            return {file: split for file, split in found.items() if split in ("train", held_out(found.values()))}
    stage = next((stage for stage in STAGES if stage in above.values()), None)
    return {file: "train" for file in files if stage in (None, above[file])}


def _users(path: Path) -> dict[str, User]:
    """The users of a file who have samples."""
    try:
        found = json.loads(path.read_bytes(), object_hook=_packed)
    except (OSError, ValueError, RecursionError) as error:
        raise BadInput(f"{path.name} is not a complete JSON file ({str(error):.100}); recreate it with LEAF's "
                       "preprocess.sh") from None
    users = found.get("user_data") if isinstance(found, dict) else None
    if not isinstance(users, dict):
        raise BadInput(f"{path.name} contains no user_data; give the folder with train and test that LEAF's "
                       "preprocess.sh writes")
    for name, user in users.items():
        if not isinstance(user, User):
            why = user if isinstance(user, str) else "has no lists x and y"
            raise BadInput(f"{path.name}: user {printable(name)!r:.60} {why}. Of LEAF's datasets, FEMNIST, Shakespeare "
                           "and the synthetic one are supported; use fl.from_datasets for the others.")
    return {printable(name): user for name, user in users.items() if user.labels}


def _packed(found: dict[str, Any]) -> Any:
    """A user's samples as an array, or what is wrong with them. Called while parsing, as lists take 30 times the
    memory. Other objects are returned as they are."""
    x, y = found.get("x"), found.get("y")
    if not isinstance(x, list) or not isinstance(y, list):
        return found
    if len(x) != len(y):
        return f"has {len(x):,} samples in x and {len(y):,} classes in y"
    if not x:
        return User(np.empty(0), [])
    if all(isinstance(text, str) and text and isinstance(c, str) and len(c) == 1 for text, c in zip(x, y, strict=True)):
        labels = [VOCABULARY_NAMES[i] for i in tokens(y, 1)[:, 0]]
        return User(tokens(x, max(map(len, x))).astype(np.float32), labels, VOCABULARY_NAMES)
    if not all(type(c) in (int, float) and c >= 0 and c % 1 == 0 for c in y):
        return "has values in y that are not class indices"
    try:
        with np.errstate(over="ignore"):
            values = np.array(x, dtype=np.float32)
    except (TypeError, ValueError, OverflowError):
        values = np.empty(0, dtype=np.float32)
    if values.ndim != 2 or not values.size or not np.isfinite(values).all():
        return "has samples in x that are not lists of numbers of one length"
    if values.shape[-1] != 28 * 28 or values.min() < 0 or values.max() > 1 or max(y) >= len(CHARACTERS):
        return User(values, [str(int(c)) for c in y])
    return User(np.rint(values * 255).astype(np.uint8).reshape(-1, *SHAPE), [CHARACTERS[int(c)] for c in y])
