"""Parquet files with a column of encoded images, as Hugging Face datasets store them."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ...core.errors import BadInput
from ..splits import some, split_of
from ..tables.table_limits import require_memory
from .picture_pixels import decode
from .pictures import File, Pictures, ReadOptions, name_of

LABEL_COLUMNS = ("label", "labels", "fine_label", "class", "target")
IMAGE_COLUMNS = ("image", "img")
ROW_BYTES = 300   # of the Python objects for one row


@dataclass(frozen=True)
class ImageTable:
    """The columns of one file, with None for missing values. classes: the names that its metadata give the labels."""

    images: list[bytes | None]
    labels: list[str | None]
    clients: list[str | None] | None
    classes: tuple[str, ...]
    unused: tuple[str, ...] = ()


def has_images(path: Path) -> bool:
    """Whether a Parquet file has an image column. True for a damaged file, so that reading it reports the damage."""
    try:
        with _opened(path) as file:
            return bool(_image_columns(file.schema_arrow))
    except BadInput:
        return True


def read_parquet(folder: Path, files: Sequence[File], options: ReadOptions) -> Pictures:
    """Read the files of one dataset; their names or folders tell the split. Raises BadInput."""
    _check_one_dataset(folder, files)
    _check_size(folder, [folder.joinpath(*file) for file in files])
    images: list[bytes] = []
    samples: list[tuple[str, str, str, File, int]] = []   # label, client, split, file, row
    classes: dict[str, None] = {}
    left_out, unused = {}, dict[str, None]()
    for file in files:
        table = read_table(folder.joinpath(*file), options.label, options.client)
        split = next((split_of(step)[0] for step in reversed(file) if split_of(step)[0]), "train")
        classes |= dict.fromkeys(table.classes)
        unused |= dict.fromkeys(table.unused)
        for row, (image, label) in enumerate(zip(table.images, table.labels, strict=True)):
            client = table.clients[row] if table.clients else ""
            if image is None or label is None or client is None:
                missing = "embedded image" if image is None else "label" if label is None else "client"
                left_out[f"{name_of(file)} row {row}"] = f"no {missing}"
            else:
                images.append(image)
                samples.append((label, client, split, file, row))
    decoded = decode(folder, images, options)
    left_out |= {f"{name_of(samples[i][3])} row {samples[i][4]}": why for i, why in decoded.failed.items()}
    labels, clients, splits = ([str(samples[i][field]) for i in decoded.used] for field in range(3))
    notes = [*decoded.notes, f"Columns that are not used: {some(unused)}."] if unused else decoded.notes
    return Pictures(decoded.x, labels, clients if options.client else None, None, decoded.facts, notes, left_out,
                    tuple(classes | dict.fromkeys(labels)) if classes else (), decoded.bits,
                    photos=decoded.photos).in_splits(splits)


def read_table(path: Path, label: Any, client: str | None) -> ImageTable:
    """The encoded images, labels and clients of a file. Raises BadInput if a column is missing or ambiguous."""
    import pyarrow as pa
    import pyarrow.compute as pc

    with _opened(path) as file:
        schema = file.schema_arrow
        found = _image_columns(schema)
        found = [name for name in found if name.lower() in IMAGE_COLUMNS] or found
        if len(found) != 1:
            raise BadInput(f"{path.name} has {len(found)} image columns, and one is needed. Use fl.from_datasets.")
        others = [field.name for field in schema if field.name != found[0] and not pa.types.is_nested(field.type)]
        names = _class_names(schema)
        label = None if label is False else label or _label_column([n for n in others if n != client], names, path)
        for argument, column in (("label", label), ("client", client)):
            if column is not None and column not in others:
                raise BadInput(f"{argument} = {column!r} must be one of the columns of {path.name}: "
                               f"{', '.join(others)}.")
        table = file.read([name for name in schema.names if name in (found[0], label, client)])
        images = table[found[0]]
        images = pc.struct_field(images, "bytes") if pa.types.is_struct(images.type) else images
        labels: list[str | None] = _texts(table[label], names.get(label, ())) if label else [""] * len(table)
        return ImageTable(images.to_pylist(), labels,
                          _texts(table[client], names.get(client, ())) if client else None, names.get(label, ()),
                          tuple(name for name in schema.names if name not in table.column_names))


@contextmanager
def _opened(path: Path) -> Iterator[Any]:
    import pyarrow as pa
    import pyarrow.parquet as pq

    try:
        with pq.ParquetFile(path) as file:
            yield file
    except (OSError, UnicodeError, pa.ArrowException) as error:
        raise BadInput(f"{path.name} is not a valid Parquet file ({' '.join(str(error).split()):.100}). Download it "
                       "again; a clone without Git LFS contains only placeholders.") from None


def _image_columns(schema: Any) -> list[str]:
    import pyarrow as pa

    def encoded(kind: Any) -> bool:
        if pa.types.is_struct(kind):
            return kind.get_field_index("bytes") >= 0
        return bool(pa.types.is_binary(kind) or pa.types.is_large_binary(kind))

    return [field.name for field in schema if encoded(field.type)]


def _class_names(schema: Any) -> dict[str, tuple[str, ...]]:
    """The names of each ClassLabel column, from the metadata that the datasets library writes."""
    try:
        features = json.loads(schema.metadata[b"huggingface"])["info"]["features"]
        return {column: tuple(map(str, feature["names"])) for column, feature in features.items()
                if isinstance(feature, dict) and "names" in feature}
    except (TypeError, ValueError, LookupError, AttributeError):
        return {}


def _label_column(columns: list[str], named: dict[str, tuple[str, ...]], path: Path) -> str | None:
    for candidates in ([name for name in columns if name.lower() in LABEL_COLUMNS],
                       [name for name in columns if name in named], columns):
        if len(candidates) == 1:
            return candidates[0]
    if columns:
        raise BadInput(f"{path.name} has no obvious label column. Set label= to False or one of: {', '.join(columns)}.")
    return None


def _texts(column: Any, names: tuple[str, ...]) -> list[str | None]:
    """Values as text. In a ClassLabel column, -1 marks an unlabelled sample."""
    values = column.to_pylist()
    if names:
        return [names[value] if isinstance(value, int) and 0 <= value < len(names) else None for value in values]
    return [None if value is None or value != value else str(value) for value in values]


def _check_one_dataset(folder: Path, files: Sequence[File]) -> None:
    """A repository may hold several configurations, each in a folder with its own splits."""
    places = {tuple(step for step in file[:-1] if not split_of(step)[0]) for file in files}
    if len(places) > 1:
        raise BadInput(f"path = {folder.name!r} contains Parquet files in several folders "
                       f"({', '.join(sorted(name_of(place) or '.' for place in places)[:5])}). Give one of them.")


def _check_size(folder: Path, paths: Sequence[Path]) -> None:
    """Refuse from the files' metadata, before any column is unpacked."""
    rows = unpacked = 0
    for path in paths:
        with _opened(path) as file:
            rows += file.metadata.num_rows
            unpacked += sum(file.metadata.row_group(i).total_byte_size for i in range(file.num_row_groups))
    unpacked += ROW_BYTES * rows
    require_memory(2 * unpacked, f"path = {folder.name!r}: reading its Parquet files",
                   "use fl.from_datasets, which loads images batch by batch")
