"""Reads the folders that `from_folder` is given, in whichever format they have."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import compress
from pathlib import Path
from typing import Any

import numpy as np

from ...core.errors import BadInput
from .. import splits
from ..held_out_clients import named_sets
from .cifar_binary import find_cifar, read_cifar, refuse_pickles
from .idx_files import is_idx, read_idx
from .image_files import KINDS
from .image_parquet import has_images, read_parquet
from .leaf_json import is_leaf, read_leaf
from .picture_folder import files_in, read_pictures
from .picture_layout import is_image
from .pictures import File, Pictures, ReadOptions, name_of

TABLES = {".csv", ".tsv", ".data", ".xls", ".xlsx", ".parquet"}


def is_readable(path: Path) -> bool:
    return path.is_dir() or path.suffix.lower() == ".parquet" and path.is_file()


def folders_in(argument: str, given: Any) -> list[Path]:
    """The folders that `test=` or `validation=` names; none for a fraction. Raises BadInput for anything else."""
    if splits.is_share(given):
        return []
    paths = splits.entries(given)
    if not paths or not all(isinstance(path, (str, Path)) and is_readable(Path(path).expanduser()) for path in paths):
        raise BadInput(
            f"{argument} = {str(given)!r:.80} must be a folder of images, a fraction such as 0.2, or a mask of a "
            "table's rows"
        )
    return [Path(path).expanduser().resolve() for path in paths]


def image_files_in(folders: Sequence[Path]) -> list[Path]:
    """Each once, even if one folder lies in another."""
    files = (
        folder.joinpath(*file) for folder in folders if folder.is_dir() for file in files_in(folder) if is_image(file)
    )
    return [*dict.fromkeys(files)]


def with_test_set(
    folder: Path, options: ReadOptions, test: Any, validation: Any = None, as_earlier: bool = False
) -> Pictures:
    """The samples of a folder and of `test`. `as_earlier`: as in version 0.5, which trained on some test data."""
    train = _read(folder, options, without=None if as_earlier else test, validation=validation)
    if train.test is not None and train.test.all():
        train = replace(train, test=None)
    if test is not None and train.test is not None:
        raise BadInput(
            f"test = {str(test)!r} is given, but {folder.name!r} contains a test set already. Leave test out, or give "
            "only the training folder as path."
        )
    if splits.is_share(test):
        return train
    train, more = held_out("test", test, train, options)
    return replace(
        train,
        x=np.concatenate([train.x, more.x]),
        label=[*train.label, *more.label],
        photos=[*train.photos, *more.photos],
        client=None if train.client is None else [*train.client, *[""] * len(more.x)],
        test=np.arange(len(train.x) + len(more.x)) >= len(train.x),
        test_client=np.concatenate([np.full(len(train.x), None), np.asarray(more.test_client)]),
        classes=tuple(dict.fromkeys([*train.classes, *more.label])) if train.classes else (),
    )


def held_out(argument: str, given: Any, train: Pictures, options: ReadOptions) -> tuple[Pictures, Pictures]:
    """Read further folders at the size and bit depth of the training images.

    Returns:
        The training images with the others' notes, and the others, whose clients are in `test_client`.
    """
    folders_in(argument, given)
    shape = train.x.shape[1:]
    if len(shape) == 3:
        options = replace(options, size=(shape[1], shape[2]), colour=shape[0] == 3, bits=train.bits)
    sets, clients = list[Pictures](), list[Any]()
    named = given if isinstance(given, Mapping) else splits.entries(given)
    for client, path in named_sets(named, sorted({*(train.client or ())})):
        folder = Path(path).expanduser().resolve()
        more = _read_with_optional_clients(folder, options)
        if more.x.shape[1:] != shape:
            raise BadInput(
                f"{argument} = {str(path)!r} has samples of shape {more.x.shape[1:]}, but path has {shape}. Give the "
                f"{argument} set of the same dataset."
            )
        left_out = {f"{folder.name}/{name}": why for name, why in more.left_out.items()}
        train = replace(train, notes=[*train.notes, *more.notes], left_out=train.left_out | left_out)
        sets.append(more)
        clients += more.client or [client] * len(more.x)
    return train, Pictures(
        np.concatenate([each.x for each in sets]),
        [label for each in sets for label in each.label],
        test_client=np.fromiter(clients, dtype=object),
        photos=[photo for each in sets for photo in each.photos],
    )


def selected(found: Pictures, used: np.ndarray) -> Pictures:
    """The samples of a mask."""
    return replace(
        found,
        x=found.x[used],
        label=[*compress(found.label, used)],
        photos=[*compress(found.photos, used)],
        client=None if found.client is None else [*compress(found.client, used)],
        test=found.test[used] if found.test is not None and found.test[used].any() else None,
        test_client=None if found.test_client is None else found.test_client[used],
    )


def _read_with_optional_clients(folder: Path, options: ReadOptions) -> Pictures:
    """A held-out image counts even if its file lacks the client column, or a value in it."""
    if options.client is not None:
        with suppress(BadInput):
            found = _read(folder, options, strict=False)
            if not any("client" in why for why in found.left_out.values()):
                return found
    return _read(folder, replace(options, client=None), strict=False)


def _read(
    path: Path, options: ReadOptions, strict: bool = True, without: Any = None, validation: Any = None
) -> Pictures:
    """Detect the format and read it. strict: refuse options that the format cannot apply. without: the test data."""
    folder, files = (path, files_in(path)) if path.is_dir() else (path.parent, [(path.name,)])
    if files and not (splits.is_share(without) and splits.is_share(validation)):
        kept = splits.training_files([folder.joinpath(*file) for file in files], without, validation)
        files = [file.relative_to(folder).parts for file in kept]

    def ending(suffix: str) -> list[File]:
        return [file for file in files if file[-1].lower().endswith(suffix) and folder.joinpath(*file).is_file()]

    def only(format: str, *applicable: Any) -> None:
        for name, value in vars(options).items():
            if strict and value is not None and name not in applicable and (name, value) not in applicable:
                raise BadInput(
                    f"{name} = {value!r} does not apply to {format}, which {path.name!r} contains. Leave it out."
                )

    def beside_images(found: Pictures, read: Sequence[File] = ()) -> Pictures:
        others = {
            name_of(file): f"{what} beside the files of a dataset"
            for file in files
            for what, endings in (("images", KINDS), ("tables", TABLES))
            if Path(file[-1]).suffix.lower() in endings and file not in read
        }
        return replace(found, left_out=found.left_out | others)

    # Dataset formats come first: their downloads often include a few illustrations.
    if cifar := find_cifar(folder, files):
        only("CIFAR files", "label")
        return beside_images(read_cifar(*cifar, options.label))
    if idx := [file for file in files if is_idx(file[-1]) and folder.joinpath(*file).is_file()]:
        only("idx files")
        return beside_images(read_idx(folder, idx))
    if parquet := [file for file in ending(".parquet") if has_images(folder.joinpath(*file))]:
        return beside_images(read_parquet(folder, parquet, options), parquet)
    refuse_pickles(folder, files)
    suffixes, json_files = {Path(file[-1]).suffix.lower() for file in files}, ending(".json")
    if suffixes & KINDS and not any(is_leaf(folder.joinpath(*file)) for file in json_files):
        only("image files", "size", "colour", "bits", "rows", ("label", False) if options.rows is None else "label")
        return read_pictures(folder, files, options)
    if json_files and (not suffixes & TABLES or any(is_leaf(folder.joinpath(*file)) for file in json_files)):
        only("LEAF's JSON files")
        return beside_images(read_leaf(folder, json_files))
    if suffixes & TABLES:
        raise BadInput(f"path = {path.name!r} contains tables, but no images. Use fl.from_file(path, outcome).")
    raise BadInput(
        f"path = {path.name!r} contains no images; give a folder with one subfolder per class, as in "
        "cats/1.png, or with idx, binary CIFAR, image Parquet or LEAF files. Unpack archives first, and use "
        "fl.from_arrays for other formats"
    )
