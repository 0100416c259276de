"""Reads the folders that `from_folder` is given, in whichever format they have."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import compress
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from .. import splits
from ..held_out_clients import named_sets
from ..tables import unpack_table
from .cifar_binary import find_cifar, read_cifar, refuse_pickles
from .idx_files import is_idx, read_idx
from .image_files import KINDS
from .image_parquet import has_images, read_parquet
from .leaf_json import is_leaf, read_leaf
from .picture_folder import files_in, read_pictures
from .picture_layout import is_image
from .pictures import File, Pictures, ReadOptions, name_of

TABLES = {*unpack_table.TABLES} - {".txt"}  # which beside images is mostly a licence or a description


class Format(NamedTuple):
    """A format that a folder has: its name, the `ReadOptions` that it takes, its reader, and the files it reports."""

    name: str
    options: Sequence[str]
    read: Callable[[], Pictures]
    files: Sequence[File] = ()


def is_readable(path: Path) -> bool:
    return path.is_dir() or path.suffix.lower() == ".parquet" and path.is_file()


def is_table(given: Any) -> bool:
    """Whether it is a data frame or the path of a table, unlike a folder and a Parquet file with images."""
    if not isinstance(given, (str, Path)):
        return hasattr(given, "columns")
    path = Path(given).expanduser()
    return path.suffix.lower() in unpack_table.ENDINGS and not (is_readable(path) and has_images(path) or path.is_dir())


def names_tables(given: Any) -> bool:
    """Whether `test=` or `validation=` is one or several tables."""
    return {*map(is_table, splits.entries(given))} == {True}


def tables_in(folder: Path) -> list[Path]:
    """The tables directly in a folder, or else in its subfolders."""
    levels = (folder.glob(pattern) for pattern in ("[!.~]*", "[!._]*/[!.~]*"))
    tables = (sorted(file for file in files if file.suffix.lower() in TABLES and is_table(file)) for files in levels)
    return next(filter(None, tables), [])


def folders_in(argument: str, given: Any) -> list[Path]:
    """The folders that `test=` or `validation=` names; none for a fraction. Raises BadInput for anything else."""
    if splits.is_share(given):
        return []
    paths = splits.entries(given)
    if not paths or not all(isinstance(path, (str, Path)) and is_readable(Path(path).expanduser()) for path in paths):
        raise BadInput(
            f"{argument} = {str(given)!r:.80} must be a folder of images, a fraction such as 0.2, or, if a table "
            "lists the images, another table or a mask of its rows"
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
        validation=None if found.validation is None else found.validation[used],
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
    folder, files = _training_files(path, without, validation)
    # Dataset formats come first: their downloads often include a few illustrations.
    format = _binary_dataset(folder, files, options) or _leaf_dataset(folder, files)
    format = format or _image_files(path, files, options)
    if strict:
        _check_options(format, options, path)
    found = format.read()
    return replace(found, left_out=found.left_out | _beside_dataset(files, format.files))


def _training_files(path: Path, test: Any, validation: Any) -> tuple[Path, list[File]]:
    folder = path if path.is_dir() else path.parent
    files: list[File] = files_in(path) if path.is_dir() else [(path.name,)]
    if not files or splits.is_share(test) and splits.is_share(validation):
        return folder, files
    kept = splits.training_files([folder.joinpath(*file) for file in files], test, validation)
    return folder, [file.relative_to(folder).parts for file in kept]


def _binary_dataset(folder: Path, files: Sequence[File], options: ReadOptions) -> Format | None:
    if cifar := find_cifar(folder, files):
        return Format("CIFAR files", ["label"], partial(read_cifar, *cifar, options.label))
    if idx := [file for file in files if is_idx(file[-1]) and folder.joinpath(*file).is_file()]:
        return Format("idx files", [], partial(read_idx, folder, idx))
    if parquet := [file for file in _ending_in(".parquet", folder, files) if has_images(folder.joinpath(*file))]:
        return Format("Parquet files", [*vars(options)], partial(read_parquet, folder, parquet, options), parquet)
    refuse_pickles(folder, files)
    return None


def _leaf_dataset(folder: Path, files: Sequence[File]) -> Format | None:
    """JSON files on their own are taken for LEAF's, whose reader then says what they lack."""
    json_files = _ending_in(".json", folder, files)
    are_alone = json_files and (KINDS | TABLES).isdisjoint(map(_suffix, files))
    if are_alone or any(is_leaf(folder.joinpath(*file)) for file in json_files):
        return Format("LEAF's JSON files", [], partial(read_leaf, folder, json_files))
    return None


def _image_files(path: Path, files: Sequence[File], options: ReadOptions) -> Format:
    if any(map(is_image, files)):
        labels = ["label"] if options.rows is not None or options.label is False else []
        taken = ["size", "colour", "bits", "rows", *labels]
        return Format("image files", taken, partial(read_pictures, path, files, options), files)
    if not TABLES.isdisjoint(map(_suffix, files)):
        raise BadInput(f"path = {path.name!r} contains tables, but no images. Use fl.from_file(path, outcome).")
    raise BadInput(
        f"path = {path.name!r} contains no images; give a folder with one subfolder per class, as in "
        "cats/1.png, or with idx, binary CIFAR, image Parquet or LEAF files. Unpack archives first, and use "
        "fl.from_arrays for other formats"
    )


def _check_options(format: Format, options: ReadOptions, path: Path) -> None:
    for name, value in vars(options).items():
        if value is not None and name not in format.options:
            raise BadInput(
                f"{name} = {value!r} does not apply to {format.name}, which {path.name!r} contains. Leave it out."
            )


def _beside_dataset(files: Sequence[File], read: Sequence[File]) -> dict[str, str]:
    """The reason for each image and table that is not among the files that were read."""
    kinds = dict.fromkeys(KINDS, "images") | dict.fromkeys(TABLES, "tables")
    others = (file for file in sorted({*files} - {*read}) if _suffix(file) in kinds)
    return {name_of(file): f"{kinds[_suffix(file)]} beside the files of a dataset" for file in others}


def _ending_in(suffix: str, folder: Path, files: Sequence[File]) -> list[File]:
    return [file for file in files if _suffix(file) == suffix and folder.joinpath(*file).is_file()]


def _suffix(file: File) -> str:
    return Path(file[-1]).suffix.lower()
