"""Fills the table of samples from a folder of images on the user's own disk. Nothing is downloaded."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import compress
from operator import attrgetter
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.advice import advice
from ...core.errors import BadInput
from ...core.identifiers import alike
from ...core.spec.keywords import keyword_hints
from ...readers import splits
from ...readers.images import image_sources
from ...readers.images.image_parquet import has_images
from ...readers.images.photos import DIGESTS, Photo
from ...readers.images.pictures import Pictures, ReadOptions, in_folder_order
from ...readers.report import REPORTS, as_sentence, warn_user
from ...readers.samples.sample_keys import is_given
from ...readers.samples.sample_table import SampleTable
from ...readers.samples.splitting import Splitting
from ...readers.samples.target_kind import TargetReport
from ...readers.unlabelled import is_unlabelled
from ...readers.user_arrays import without_tensors
from ...stored.earlier_encoding import decoded_as_in_0_9
from .arrays import Arrays, earlier_read_as, rows_of
from .folder_arrays import as_stored
from .objective import Options
from .origin import read_from
from .table_task import FEWEST_SAMPLES, Arguments, TableTask, table_task

if TYPE_CHECKING:
    from ...readers.images.photo_rows import PhotoRows  # imports pandas

LARGEST_SIDE = 1024  # pixels
SPLITS = ("test", "validation")
SPLIT_BY = ("split_by_time", "split_by_id")
TABLE_ARGUMENTS = ", whose columns can be named with label=, group=, client= and split_by_id="


@keyword_hints("kind", "loss", "metrics", "positive")
def from_folder(
    path: str | Path,
    size: int | tuple[int, int] | None = None,
    colour: bool | None = None,
    name: str | None = None,
    keep_rows: bool | None = None,
    *,
    test: Any = None,
    validation: Any = 0.2,
    label: Any = None,
    client: str | None = None,
    bits: int | None = None,
    unlabelled: Any = None,
    group: str | None = None,
    table: Any = None,
    column: Any = None,
    favourable: Any = None,
    split_by_time: Any = None,
    split_by_id: Any = None,
    scale_targets: bool | None = None,
    **options: Any,
) -> Arrays:
    """Create a task from a folder of images, whose labels are in a table or in the names of their folders.

    If an argument names a column of a table, its rows are the samples. Rows without an image or without a value in such
    a column are left out, and so are images without a row. Those that lack only a group train, but count in no metric
    or mitigation. With `label`, the folders may have any layout.

    Otherwise there is one subfolder per class, as in `cats/1.png`. With one more level, as in `hospital A/cats/1.png`,
    the upper folders are the clients. Folders with names such as `train` and `test` (or `val`), at any level, define
    the split, and `val` beside `test` is the validation set. Otherwise a fifth of the images becomes the test set.

    Also reads idx files (MNIST, Fashion-MNIST, EMNIST), the binary versions of CIFAR-10 and CIFAR-100, Parquet files
    with images, and LEAF's JSON files for FEMNIST, Shakespeare and its synthetic dataset.

    EXIF orientation is applied, transparent pixels become white, and only the first frame of an animation is used.
    Inputs are float32 [n, channels, height, width], from -1 (black) to 1 (white). Skipped files cause a warning and are
    listed in `task.report`.

    Args:
        path: The folder.
        size: The size in pixels that all images are resized to: one side, or (height, width). By default their own size
            if all have the same and no side exceeds 64, otherwise 64.
        colour: False for one channel, True for three. By default one channel if all files are greyscale.
        name: Display name of the dataset; by default the folder's name.
        keep_rows: Save a copy of the data in run folders. By default none is saved, but
            `fl.Pretrained` caches its features in your cache folder; False prevents that too.
        test: A second folder with the same classes, and perhaps clients; {client: folder}; or the fraction to split
            off (default 0.2). With a table, also further tables or a mask, as in `from_file`. Their images are looked
            up in `path`; a second folder may hold its own table.
        validation: The fraction of each client's samples that is held out (may be 0), or samples as for `test`.
        label: The column of `table`, or a list of columns, as for `outcome` in `from_frame`; the label column of
            Parquet files; or "coarse_label" for CIFAR-100. False for unlabelled images, whose folders are then clients;
            images that are in no subfolder are unlabelled anyway.
        client: The column of Parquet files, or of `table`, that names each image's client.
        bits: The bits in use in 16-bit images, 8 to 16. By default, those that the brightest pixel needs.
        unlabelled: The label or folder name of images that have no class, such as -1. They are left out.
        group: The column of `table` with each image's sensitive attribute, or a list of columns to combine.
        table: A file or data frame with one row per image, or one for each client, as in `from_file`. By default, the
            tables in the folder, or else in its subfolders. Those named as splits, such as test.csv, are splits.
        column: The column of `table` with each image's path or name, with or without its suffix. By default, the only
            one that names images; `task.report` says which.
        favourable: The class that is good to get, which gaps and mitigations need; by default only 1, True or yes.
        split_by_time: As in `from_frame`, with the columns of `table`.
        split_by_id: Likewise, such as the column of the patients.
        scale_targets: As in `from_arrays`.
        **options: `kind`, `loss`, `metrics`, `positive`, `higher_is_better`, `output`, `probabilities`; see
            `from_datasets`. `names`, `encoding` and `sheet` for the tables; see `from_file`.

    Returns:
        The task, for `fl.Experiment(task=...)`.

    Raises:
        BadInput: For a single class, fewer than 10 images, damaged dataset files, and images that do not fit
            in the free memory.

    Example:
        >>> import tempfile
        >>> from PIL import Image
        >>> folder = Path(tempfile.mkdtemp()) / "skies"
        >>> for i in range(20):
        ...     place = folder / ("day", "night")[i % 2]
        ...     place.mkdir(parents=True, exist_ok=True)
        ...     Image.new("L", (28, 28), (200, 20)[i % 2] + i).save(place / f"{i}.png")
        >>> task = from_folder(folder)
        >>> task.title, task.shape, task.labels
        ('skies', (20, 1, 28, 28), ('day', 'night'))
    """
    test, validation, split_by_time, split_by_id = map(without_tensors, (test, validation, split_by_time, split_by_id))
    folder = _checked_folder(path)
    reading = ReadOptions(_checked_size(size), colour, _checked_bits(bits), label, client)
    given = {"size": size, "colour": colour, "name": name, "test": test, "label": label, "client": client, "bits": bits}
    given |= {"validation": validation, "unlabelled": unlabelled, "group": group, "table": table, "column": column}
    given |= {"favourable": favourable, "split_by_time": split_by_time, "split_by_id": split_by_id}
    given |= {"scale_targets": scale_targets} | {key: options.pop(key, None) for key in ("names", "encoding", "sheet")}
    title = folder.name if name is None else name
    splitting = Splitting(test, validation, split_by_time, split_by_id, unlabelled)
    arguments = Arguments(title, bool(keep_rows), splitting, Options(**options), favourable, scale_targets)
    asked = given | {"kind": arguments.options.kind_of_columns}
    rows = _rows_of_table(folder, asked)
    made, found = _read(folder, reading, rows, arguments)
    for read in _earlier_readings(folder, reading, asked, arguments, rows):
        earlier_read_as(made.task, read)

    fields = {
        "image_bits": found.bits or 0,
        "memory_only": keep_rows is False,
        "made_by": _call(folder, given, options),
    }
    if rows and not made.task.labels:
        fields["labels"] = tuple(map(str, rows.labels))
    _report(made, found, rows)
    return read_from(made.task.model_copy(update=fields), folder, test=test, validation=validation, table=table)


def _checked_folder(path: str | Path) -> Path:
    folder = Path(os.path.expanduser(path))
    if not image_sources.is_readable(folder):
        raise BadInput(
            f"path = {str(path)!r} is not a folder on the machine where this kernel runs; give a folder of images, and "
            "unpack archives first"
        )
    return folder.resolve()


def _checked_size(size: Any) -> tuple[int, int] | None:
    sides = (size, size) if isinstance(size, int) else size
    is_pair = isinstance(sides, tuple) and len(sides) == 2
    if sides is not None and not (is_pair and all(isinstance(n, int) and 1 <= n <= LARGEST_SIDE for n in sides)):
        raise BadInput(
            f"size = {size!r} is not a valid image size; give 1 to {LARGEST_SIDE:,} pixels, as in size=64, or "
            "(height, width)"
        )
    return sides


def _checked_bits(bits: Any) -> int | None:
    if bits is not None and not (isinstance(bits, int) and 8 <= bits <= 16):
        raise BadInput(f"bits = {bits!r} must be an integer from 8 to 16.")
    return bits


def _rows_of_table(folder: Path, given: Mapping[str, Any], as_in_0_9: bool = False) -> PhotoRows | None:
    """None if the arguments ask for no table. Parquet and CIFAR files have label and client columns of their own."""
    named = [key for key in ("label", "group", "client", *SPLIT_BY) if not isinstance(given[key], bool | None)]
    about_table = [key for key in ("table", "column", "names", "encoding", "sheet") if given[key] is not None]
    if about_table and not named:
        raise BadInput(f"{about_table[0]} is given, but no column is used; name one as label=, group= or client=")
    if not named:
        return None
    from ...readers.images.photo_rows import PhotoRows
    from ...readers.images.photo_table import photo_table

    files = _image_files(folder, given)
    if not about_table and {*named} <= {"label", "client"} and not (files and image_sources.tables_in(folder)):
        return None
    if not files:
        raise BadInput(
            f"{named[-1]} and table need image files; for Parquet files, use fl.from_datasets, and for other formats "
            "fl.from_arrays"
        )
    return PhotoRows(photo_table(folder, given, as_in_0_9), files, given, as_in_0_9)


def _image_files(folder: Path, given: Mapping[str, Any]) -> list[Path]:
    """Those that a table may name. Beside Parquet files with images, they are only illustrations."""
    if folder.is_file() or any(map(has_images, folder.rglob("*.parquet"))):
        return []
    others = [each for key in SPLITS for each in image_sources.folders_in(key, _folders(given[key]))]
    return image_sources.image_files_in([folder, *others])


def _folders(given: Any) -> Any:
    """`test=` or `validation=`, or None if it selects rows of tables."""
    return None if splits.is_mask(given) or image_sources.names_tables(given) else given


def _read(
    folder: Path, reading: ReadOptions, rows: PhotoRows | None, arguments: Arguments
) -> tuple[TableTask, Pictures]:
    """Decode the images of all sets, and make their task."""
    test, validation, unlabelled = attrgetter(*SPLITS, "unlabelled")(arguments.splitting)
    if rows:
        reading, test, validation = replace(reading, client=None, rows=rows.rows), _folders(test), _folders(validation)
    found, validation_set = image_sources.with_test_set(folder, reading, test, validation), None
    if not splits.is_share(validation):
        found, validation_set = image_sources.held_out("validation", validation, found, reading)
        validation_set = _labelled(validation_set, rows, unlabelled)
    found = _labelled(found, rows, unlabelled)
    _check_count(found, rows, folder)
    made = _made(found, validation_set, rows, arguments)
    _keep_originals(made, found, validation_set)
    return made, found


def _earlier_readings(
    folder: Path, reading: ReadOptions, given: Mapping[str, Any], arguments: Arguments, rows: PhotoRows | None
) -> list[Callable[[], str]]:
    """How earlier versions read the same arguments, so that their runs find their samples."""
    is_drawn = splits.is_share(given["validation"])
    if is_drawn:  # they trained on the samples that are marked as validation
        given, arguments = {**given, "validation": 0}, arguments.splitting_with(validation=0)

    def as_in_0_9(**changes: Any) -> str:
        changes["encoding"] = given["encoding"] or decoded_as_in_0_9 if rows else None
        rows_then = _rows_of_table(folder, {**given, **changes}, as_in_0_9=True)
        return _read(folder, reading, rows_then, arguments)[0].task.sha256

    def as_in_0_5() -> str:
        found = image_sources.with_test_set(folder, reading, given["test"], as_earlier=True)
        return _made(found, None, None, arguments.splitting_with(test=splits.TEST_SHARE)).task.sha256

    if rows and rows.kind == "regression" and given["kind"] is None:  # numbers such as ages were classes
        return [as_in_0_9, partial(as_in_0_9, kind="classification")]
    return [as_in_0_9, as_in_0_5] if is_drawn and not rows else [as_in_0_9]


def _labelled(found: Pictures, rows: PhotoRows | None, unlabelled: Any) -> Pictures:
    labels = _table(found, rows).target
    if labels is None or (used := ~is_unlabelled(labels, unlabelled)).all():
        return found
    classes = tuple(compress(found.classes, ~is_unlabelled(found.classes, unlabelled)))
    notes = [*found.notes, f"{(~used).sum():,} unlabelled samples are left out."]
    return replace(image_sources.selected(found, used), classes=classes, notes=notes)


def _check_count(found: Pictures, rows: PhotoRows | None, folder: Path) -> None:
    if any(found.label) and not all(found.label):
        raise BadInput(f"path = {folder.name!r}: some files have no labels. Leave them out, or set label=False.")
    if len(found.x) < FEWEST_SAMPLES or any(found.label) and len(set(found.label)) < 2:
        report = " ".join([found.report().text(), *(rows.notes if rows else ())])
        raise BadInput(f"path = {folder.name!r}: at least {FEWEST_SAMPLES} images in two classes are needed. {report}")


def _table(found: Pictures, rows: PhotoRows | None) -> SampleTable:
    """What the folders and files say about each image, and then what its row says."""
    table = SampleTable(found.x, is_test=found.test, classes=found.classes)
    table = replace(table, has_separate_test_set=found.test_client is not None)
    if any(found.label):
        table = replace(
            table, target=np.array(found.label, dtype=object), order={"target": in_folder_order(found.label)}
        )
    if found.client is not None:
        trained = found.client if found.test is None else compress(found.client, ~found.test)
        table = replace(table.of_client(found.client), order={**table.order, "client": in_folder_order(trained)})
    if found.test_client is not None and (found.client is not None or found.test is None):
        table = table.of_client(np.where(table.client_names.astype(bool), table.client_names, found.test_client))
    return rows.filled(table, _files(found)) if rows else table


def _files(found: Pictures) -> list[Path]:
    return [photo.source for photo in found.photos if isinstance(photo.source, Path)]


def _made(found: Pictures, validation_set: Pictures | None, rows: PhotoRows | None, arguments: Arguments) -> TableTask:
    table, splitting = _table(found, rows), arguments.splitting
    kind = rows.kind if rows and rows.labels else arguments.options.kind
    options = arguments.options.with_kind(kind or "classification")
    if found.test is not None:
        splitting = replace(splitting, test=splits.TEST_SHARE)  # so that no client's name defines another test set
    if validation_set is not None:
        splitting = replace(splitting, validation=_table(validation_set, rows))
    if rows:
        splitting = replace(splitting, **rows.split_arguments(_files(found)))
    table, splitting = _with_folders_sets(table, splitting, found)
    if rows:
        table, splitting = _with_leak_notes(table, splitting, rows)
    names_own_clients = found.test_client is None or rows is not None and rows.names_clients
    stored_clients = table.client if names_own_clients else found.client
    stored = partial(as_stored, has_groups=table.group is not None, clients=stored_clients)
    return table_task(table, replace(arguments, splitting=splitting, options=options, as_stored=stored))


def _with_folders_sets(table: SampleTable, splitting: Splitting, found: Pictures) -> tuple[SampleTable, Splitting]:
    """Apply the sets that folders and files define, as far as the arguments and a table leave them open."""
    if found.test is None or not splits.is_share(splitting.test):
        return table, splitting
    if splits.is_mask(splitting.validation):
        is_test = found.test & ~splitting.validation  # without a test folder, the validation folder was taken for it
        return replace(table, is_test=is_test if is_test.any() else None), splitting
    if found.validation is None or not found.validation.any():
        return table, splitting
    if splits.is_share(splitting.validation) and splitting.validation:
        return table, replace(splitting, validation=found.validation)
    return table.noting(f"{found.validation.sum():,} validation images are used for training"), splitting


def _with_leak_notes(table: SampleTable, splitting: Splitting, rows: PhotoRows) -> tuple[SampleTable, Splitting]:
    """If samples are held out at random, note the columns that suggest a split by time or ID, in place of any other."""
    draws_validation = splits.is_share(splitting.validation) and splitting.validation
    draws_test = table.is_test is None and splits.is_share(splitting.test)
    if (draws_validation or draws_test) and not (is_given(splitting.by_time) or is_given(splitting.by_id)):
        for argument, note in rows.leak_signs().items():
            if getattr(splitting, key := argument.removeprefix("split_")) is None:
                table, splitting = table.noting(note), replace(splitting, **dict[str, Any]({key: False}))
    return table, splitting


def _keep_originals(made: TableTask, found: Pictures, validation_set: Pictures | None) -> None:
    """Those of the validation set follow the others, as their arrays do."""
    photos: Sequence[Photo] = [*compress(found.photos, made.split.used)]
    if validation_set is not None:
        photos = [*photos, *validation_set.photos]
    elif made.split.validation is not None:
        photos = [*photos, *(found.photos[i] for i in made.split.validation.columns["index"])]
    if len(photos) == made.task.shape[0] + made.task.validation_samples:
        rows = rows_of(made.task)
        rows[DIGESTS] = np.stack([np.frombuffer(photo.digest, np.uint8) for photo in photos])
        rows.photos = photos


def _report(made: TableTask, found: Pictures, rows: PhotoRows | None) -> None:
    """Keep the report, and warn with it if anything was left out or is in doubt."""
    task, facts = made.task, [f"Column {rows.column!r} of the table names their files."] if rows else []
    left_out = _left_out(found, rows)
    if rows:
        facts += filter(None, [str(TargetReport(task.kind, task.labels))])
    if task.validation_samples:
        facts.append(f"The validation set has {task.validation_samples:,} samples.")
    others = dict.fromkeys([*(rows.notes if rows else ()), *made.notes])
    notes = [*found.notes, *map(as_sentence, others)]
    samples = made.split.samples
    clients = [*made.names.get("client", ())] or None
    test = samples.is_test if made.split.has_own_test_set else None
    found = replace(found, facts=[*found.facts, *facts], left_out=left_out, notes=notes, client=clients, test=test)
    REPORTS[task.sha256] = report = found.report(made.names["y"])
    warn_user(task.title, [report.text()] if notes or left_out else [])
    for column, names in (("label", made.names["y"]), ("client", task.clients), ("group", task.groups)):
        warn_user(task.title, alike(column, names))


def _left_out(found: Pictures, rows: PhotoRows | None) -> dict[str, str]:
    """The files that are not used, each with the reason. Tables that were read are used."""
    tables = [name for name in found.left_out if Path(name).suffix.lower() in image_sources.TABLES]
    if not rows:
        why = "a table" + advice("no control", TABLE_ARGUMENTS)
        return found.left_out | dict.fromkeys(tables, why) if _files(found) else found.left_out
    read = {Path(each.given).name for each in rows.listing.sources if isinstance(each.given, (str, Path))}
    left_out = found.left_out | dict.fromkeys(tables, "a table that is not read")
    return {name: why for name, why in left_out.items() if Path(name).name not in read}


def _call(folder: Path, given: Mapping[str, Any], options: Mapping[str, Any]) -> str:
    """The call as the spec shows it: a folder by its name alone, and other objects as variables."""
    given = {key: value for key, value in given.items() if value is not None}
    if splits.is_share(given.get("validation")) and given.get("validation") == Splitting.validation:
        del given["validation"]
    arguments = [f"{key}={_written(key, value)}" for key, value in given.items()]
    arguments += [f"{key}={value!r}" if key == "kind" else f"{key}={key}" for key, value in options.items()]
    return f"fl.from_folder({', '.join([repr(folder.name), *arguments])})"


def _written(argument: str, value: Any) -> str:
    if argument in (*SPLITS, "table") and not splits.is_share(value):
        return repr(Path(value).name) if isinstance(value, (str, Path)) else argument
    is_names = isinstance(value, list) and len(value) < 100 and all(isinstance(name, str) for name in value)
    return argument if argument in SPLIT_BY and not (isinstance(value, (str, bool)) or is_names) else repr(value)
