"""Turns new samples, in the form that the task's reader took, into the model's inputs.

A run and its export both call `model_inputs`. It follows a description in plain JSON, which `Task._input_description`
begins and `model.json` holds. Its entry `input` says what the samples are:

- "table": rows with the columns of the `schema`.
- "arrays": numbers of a `shape`, which is empty if it varies.
- "dataset": the same, but made by the transform of a Dataset, which is unknown.
- "images": pixels, of the size and range in `images`. With a `shape`, also floats as the task itself has them.
- "tokenised texts": texts in the `columns`, which may be `pairs`, of at most `context` tokens.
- "short texts": texts without a tokenizer, padded to a `shape` of bytes. With `tidy`, they get single spaces.

With the entry `backbone`, a frozen model then computes their features. With `needs_transform`, the user's function
prepares each image.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain, islice
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor
from torch.nn.utils.rnn import pad_sequence
from torch.utils._pytree import tree_leaves, tree_map

from ...core.errors import BadInput
from ...core.identifiers import matcher
from ...readers.features.saved_backbone import BATCH, with_norm
from ...readers.images import image_files
from ...readers.tables import party_tables, table_schema
from ...readers.text.byte_texts import as_rows
from ...readers.text.text_corpus import Columns, corpus_of
from ...readers.text.text_formats import KNOWN, Format, folded
from ...readers.text.text_records import Reading, Records, records_of
from ...readers.text.text_samples import check_texts, is_empty, truncated
from ...readers.text.tokenizer import pad_id, tokenizer_of
from ...readers.user_arrays import as_array, without_tensors

Description = Mapping[str, Any]
BATCH_VALUES = 2**22  # input values in one batch
MISSING = ("None", "nan", "<NA>")
PATHS = (str, os.PathLike, bytes)


class Tools(NamedTuple):
    """What a description cannot hold.

    Attributes:
        tokenizer: Its folder or hub name.
        backbone: Loads the frozen model.
        transform: The user's function from a PIL image to a tensor.
        originals: Gives the images or texts in a Dataset, and None for anything else.
    """

    tokenizer: str = ""
    backbone: Any = None
    transform: Any = None
    originals: Callable[[Any], Iterable[Any] | None] = lambda _: None


class NewSamples(NamedTuple):
    """Batches, each a tensor or a tuple or dict of tensors; and what the samples were read from, for a data frame."""

    batches: Iterator[Any]
    rows: Any = None


def model_inputs(x: Any, about: Description, tools: Tools) -> NewSamples:
    """The model's inputs for new samples, in their order. Raises ValueError, which says what the model needs."""
    found = READERS[about["input"]](without_tensors(x), about, tools)
    if "backbone" not in about:
        return found
    backbone = tools.backbone()
    inputs = found.batches if about["input"] == "tokenised texts" else map(backbone.prepared, found.batches)
    with torch.no_grad():
        features = torch.cat([backbone(batch).clone() for batch in inputs])  # a view would keep all tokens in memory
    return found._replace(batches=in_batches(with_norm(features, about["backbone"]["norm"])))


def group_indices(group: Any, rows: Any, about: Description, names: list[str]) -> np.ndarray:
    """The index into `names` of each sample's group; len(names) for none. By default it is in the table's rows."""
    if group is None and about["input"] == "table":
        group = table_schema.role(rows, about["schema"], "sensitive", names)
    if group is None:
        raise BadInput(
            f"this model has a decision threshold for each group ({', '.join(names)}), and x does not say which group "
            "each sample is in; include the sensitive column, or pass group="
        )
    given, find = np.asarray(without_tensors(group), dtype=object).reshape(-1), matcher(names)
    found = {value: find(value) for value in dict.fromkeys(given)}
    for row, value in enumerate(given):
        if found[value] is None and str(value) not in MISSING:
            raise BadInput(
                f"group = {value!r:.60} is not one of the task's groups; use {' or '.join(names)} in row {row + 1}"
            )
    return np.array([[*names, None].index(found[value]) for value in given], dtype=np.int64)


def check_groups(groups: int, samples: int) -> None:
    if groups != samples:
        raise BadInput(f"group has {groups:,} values for {samples:,} samples; pass one per sample")


def in_batches(x: Any, most: int = 1024) -> Iterator[Any]:
    """A tensor, or a tuple or dict of tensors, in pieces of at most so many samples."""
    tensors = tree_leaves(x)
    size = max(1, min(most, BATCH_VALUES // max(1, sum(each.shape[1:].numel() for each in tensors))))
    for start in range(0, max(len(tensors[0]), 1), size):
        yield tree_map(lambda each, rows=slice(start, start + size): each[rows], x)


def _table(x: Any, about: Description, _: Tools) -> NewSamples:
    schema = about["schema"]
    tables = [*x.values()] if isinstance(x, Mapping) else x if isinstance(x, (list, tuple)) else []
    if "join" in schema and tables and all(map(_is_table, tables)):
        frame = party_tables.read(x, schema)
    else:
        frame = table_schema.read(x, schema) if _is_table(x) else _frame_of_rows(x, schema)
    if not schema["files"] and frame.attrs.get("layout", {}).get("delimiter") == ";":
        # Real sites do not say how they write numbers, so 1.167 is ambiguous unless another cell settles it.
        schema = schema | {"files": [{"delimiter": ";", "decimal": sign, "formats": {}} for sign in ".,"]}
    return NewSamples(in_batches(torch.from_numpy(table_schema.features(frame, schema))), frame)


def _is_table(x: Any) -> bool:
    return isinstance(x, PATHS) or hasattr(x, "columns")


def _frame_of_rows(x: Any, schema: table_schema.Schema) -> Any:
    """Raw rows, as a frame's `values` has them, or dicts by column."""
    import pandas as pd

    if isinstance(x, list) and x and all(isinstance(row, Mapping) for row in x):
        return pd.DataFrame(x)
    if "declared" in schema:
        raise BadInput("x has no column names, and a schema does not fix their order; pass a data frame or a file")
    names = [column["name"] for column in schema["columns"]]
    rows = np.array(x, dtype=object) if isinstance(x, (list, tuple)) else as_array(x)  # mixed types stay as they are
    if rows.ndim != 2 or rows.shape[1] != len(names):
        raise BadInput(
            f"x has shape {[*rows.shape]}, but this model takes a data frame, a file, or raw rows with the "
            f"{len(names)} columns {', '.join(names):.400}; pass prepared features to run.model() or model.pt2"
        )
    return pd.DataFrame(rows, columns=names).infer_objects()


def _arrays(x: Any, about: Description, _: Tools) -> NewSamples:
    shape, is_dataset = about["shape"], about["input"] == "dataset"
    needed = f"pass an array [samples, {', '.join(map(str, shape)) or '...'}] in the form of the task's features"
    if is_dataset:
        needed += ", with the transform of your Dataset applied, since the model does not hold it"
    if isinstance(x, PATHS):
        raise BadInput(f"x = {str(x)!r:.60} is a string or path, but this model was not trained on a table; {needed}")
    try:
        if isinstance(x, Mapping) and len(x) != 1 or isinstance(x, tuple) and not shape:  # a model with several inputs
            x = _as_tensors(x)
        else:
            x = torch.from_numpy(as_array(next(iter(x.values())) if isinstance(x, Mapping) else x).astype(np.float64))
    except (TypeError, ValueError) as error:
        raise BadInput(f"x contains non-numeric values ({error}); {needed}") from None
    if isinstance(x, Tensor) and (not x.dim() or shape and [*x.shape[1:]] != shape):
        raise BadInput(f"x has shape {[*x.shape]}; {needed}")
    return NewSamples(in_batches(x, 64) if is_dataset else in_batches(x))


def _as_tensors(x: Any) -> Any:
    if isinstance(x, Mapping):
        return {key: _as_tensors(values) for key, values in x.items()}
    return tuple(map(_as_tensors, x)) if isinstance(x, tuple) else torch.tensor(as_array(x))


def _images(x: Any, about: Description, tools: Tools) -> NewSamples:
    form = about["images"]
    sources = tools.originals(x) or image_files.sources_in(x)
    rows = {"file": sources}
    if sources is None and "shape" in about and not _has_integers(x):
        return _arrays(x, about, tools)
    if sources is None:
        is_batch = (isinstance(x, (list, tuple)) or getattr(x, "ndim", 0) > 0) and len(x) > 0
        sources = [_image_of(each, form) for each in (x if is_batch else [x])]
    if "backbone" not in about and "needs_transform" not in about:
        return NewSamples(in_batches(torch.from_numpy(image_files.scaled([*sources], form))), rows)
    originals = _few_at_a_time(image_files.originals(sources, form["bits"]))
    if "backbone" in about:
        return NewSamples(originals, rows)
    if tools.transform is None:
        raise BadInput("this model needs your own preprocessing; call predict(images, transform=...) in Python")
    return NewSamples((torch.stack([torch.as_tensor(tools.transform(i)) for i in some]) for some in originals), rows)


def _has_integers(x: Any) -> bool:
    first = x[0] if isinstance(x, (list, tuple)) and x else x
    return isinstance(first, np.ndarray) and first.dtype.kind in "iu"


def _image_of(values: Any, form: Mapping[str, Any]) -> Any:
    """One array of pixels as a PIL image. Its channels may come first or last."""
    from PIL import Image

    pixels = as_array(values)
    if pixels.dtype.kind == "f" and form["range"] == [0, 1] and ((pixels >= 0) & (pixels <= 1)).all():
        pixels = (255 * pixels).round().astype(np.uint8)
    if pixels.ndim == 2 and form["shape"][0] == 1 and pixels.shape[1] > 4:  # or it is one line of a colour image
        pixels = pixels[None]
    if pixels.ndim == 3 and len(pixels) in (1, 3):
        pixels = pixels.transpose(1, 2, 0)
    if pixels.dtype.kind in "iu" and (pixels.dtype != np.uint16 or not form["bits"]) and not (pixels >> 8).any():
        pixels = pixels.astype(np.uint8)
    if pixels.dtype not in (np.uint8, np.uint16) or pixels.ndim != 3 or pixels.shape[2] not in (1, 3, 4):
        raise BadInput(
            f"x has a sample of {pixels.dtype} with shape {[*np.shape(values)]}; pass image files, folders, PIL images "
            "or integers [samples, height, width, channels] from 0 to 255, or scaled pixels to run.model() or model.pt2"
        )
    return Image.fromarray(pixels[..., 0] if pixels.shape[2] == 1 else pixels)


def _few_at_a_time(samples: Iterable[Any]) -> Iterator[Iterator[Any]]:
    """Batches that are read one sample at a time, since an image may take 100 MB."""
    rest = iter(samples)
    return (chain([first], islice(rest, BATCH - 1)) for first in rest)


def _tokenised_texts(x: Any, about: Description, tools: Tools) -> NewSamples:
    records = _records(x, about["columns"])
    texts = _texts_in(records, about["columns"], about["pairs"])
    if about["pairs"] and isinstance(texts[0], str):
        raise BadInput("this model was trained on pairs of texts; pass both columns, or a list of pairs")
    tokenizer = tokenizer_of("task.tokenizer", tools.tokenizer)
    check_texts(tokenizer, texts, [*range(len(texts))], True, about["context"])
    samples = [*truncated(tokenizer, texts, about["context"], [])]
    if len(samples) < len(texts):
        raise BadInput("x contains a text without tokens; pass a text for every sample")
    return NewSamples((_padded([*some], pad_id(tokenizer)) for some in _few_at_a_time(samples)), records.rows)


def _padded(samples: list[Any], pad: int) -> dict[str, Tensor]:
    _, ids, segments = zip(*samples, strict=True)

    def joined(arrays: Iterable[np.ndarray], value: int = 0) -> Tensor:
        return pad_sequence([torch.from_numpy(each).long() for each in arrays], True, value)

    batch = {"input_ids": joined(ids, pad), "attention_mask": joined(map(np.ones_like, ids))}
    return batch if segments[0] is None else batch | {"token_type_ids": joined(segments)}


def _short_texts(x: Any, about: Description, tools: Tools) -> NewSamples:
    x = tools.originals(x) or x
    if isinstance(x, Iterable) and not _is_table(x) and not isinstance(x, Mapping):  # strings here never name files
        x = [{"text": each} if isinstance(each, str) else each for each in x]
    records = _records(x, [])
    texts = _texts_in(records, [], pairs=False)
    if not all(isinstance(text, str) for text in texts):
        raise BadInput("x must hold one string per sample")
    texts = [" ".join(text.split()) for text in texts] if about["tidy"] else texts
    if "backbone" in about:
        return NewSamples(_few_at_a_time(texts), records.rows)
    rows = as_rows(texts)
    (width,) = about["shape"] or rows.shape[1:]
    if rows.shape[1] > width:
        raise BadInput(f"x has a text of {rows.shape[1]:,} bytes, and this model reads at most {width}; shorten it")
    return NewSamples(in_batches(torch.nn.functional.pad(rows, (0, width - rows.shape[1]))), records.rows)


def _records(x: Any, columns: list[str]) -> Records:
    """A string is one text, unless it is a path. A single file of plain text has one on each line."""
    is_path = isinstance(x, (str, os.PathLike)) and os.path.exists(os.path.expanduser(x))
    reading = Reading(Format(wanted=tuple(map(folded, columns))), splits=False)
    found = records_of([x] if isinstance(x, str) and not is_path else x, "x", reading)
    if is_path and not os.path.isdir(x) and found.files[0].suffix.lower() in ("", ".txt") and len(found.rows) == 1:
        text = found.rows[0].get("text") if found.columns == ["text"] else None
        return Records([{"text": line} for line in text.strip().split("\n")]) if text else found
    return found


def _texts_in(records: Records, columns: list[str], pairs: bool) -> list[Any]:
    has_columns = bool(columns) and all(map(records.find, columns))
    if not has_columns and not records.find("text", *(() if columns else KNOWN)):
        lost = [name for name in columns or ["text"] if not records.find(name)]
        raise BadInput(f"x lacks the column of texts, {lost[0]!r}; its columns are {records.columns!r:.120}")
    texts = corpus_of(records, Columns(columns if has_columns else None), "x", True, pairs).texts
    for i in (i for i, text in enumerate(texts) if is_empty(text) or isinstance(text, list)):
        raise BadInput(f"x[{i}] = {texts[i]!r:.40} is empty or not a string; pass a text for every sample")
    return texts


READERS = {
    "table": _table,
    "arrays": _arrays,
    "dataset": _arrays,
    "images": _images,
    "tokenised texts": _tokenised_texts,
    "short texts": _short_texts,
}
