"""Predictions of a saved model for new samples; needs torch, numpy and pandas.

    python new_rows.py people.csv > predictions.csv

A model for images takes files or folders instead, and needs Pillow. One with a folder `backbone` needs transformers.

In Python: `from new_rows import predict`. `run.save_model` copies this file beside the model, so it imports nothing of
FedLab Widgets.
"""

from __future__ import annotations

import argparse
import importlib
import json
import os
import sys
from pathlib import Path
from typing import Any

import numpy as np

HERE = Path(__file__).parent
BATCH_VALUES = 2**20   # input values in one batch
MISSING = ("None", "nan", "<NA>")
# The modules that are exported beside this file, and where they are in FedLab Widgets.
IN_PACKAGE = {"label_scores": "...contrib.prompts.label_scores",
              "image_files": "...readers.images.image_files",
              "table_reader.table_schema": "...readers.tables.table_schema",
              "table_reader.party_tables": "...readers.tables.party_tables",
              "table_reader.identifiers": "...core.identifiers"}


def predict(x: Any, folder: str | Path = HERE, group: Any = None, probabilities: bool = False,
            transform: Any = None) -> np.ndarray:
    """Predict with a saved model.

    Args:
        x: A data frame or file with the columns of the training table, features in the form that the model was trained
            on, a list of texts, or image files, folders and PIL images. After a join, the parties' tables as a list or
            as {party: table}.
        folder: The folder that `run.save_model` wrote.
        group: The name of each sample's group, if the model has a threshold per group and x lacks that column.
        probabilities: Return the probability of each class instead.
        transform: The one that your own backbone was trained with, if any. An export holds none of your functions.

    Returns:
        The class name or value of each sample. Example: `predict(pandas.read_csv("people.csv"))`.
    """
    folder = Path(folder)
    about = json.loads((folder / "model.json").read_text("utf-8"))
    if probabilities and about["kind"] != "classification":
        raise ValueError(f"probabilities need a classifier, and this model is for {about['kind']}; omit that option")
    if probabilities and "groups" in about:
        raise ValueError("this model has a threshold per group, so its scores are not probabilities; omit that option")
    if "prompt" in about:
        texts = [x] if isinstance(x, str) else list(x)
        if hasattr(x, "columns") or not all(isinstance(text, str) for text in texts):
            raise ValueError("this model is a prompt; pass a list of strings, or one column of a frame")
        scores = _helper("label_scores").saved_scores(texts, about["labels"], folder, about["prompt"])
        if probabilities:
            return scores.float().softmax(1).numpy()
        return np.array(about["labels"])[scores.float().argmax(1).numpy()]
    if "backbone" in about:
        originals = originals_in(x, about.get("images"))
        x = _helper("saved_backbone").exported_features(folder, about["backbone"], *originals)
    elif about.get("needs_transform"):
        if transform is None:
            raise ValueError("this model needs your own preprocessing; call predict(images, transform=...) in Python")
        x = np.stack([*map(transform, originals_in(x, about["images"])[0])])
    x, group = prepared(with_pixels(x, about.get("images")), about["schema"], group, about.get("groups"))
    inputs = _tensors(x, about["dtype"])
    if "groups" in about:
        inputs += _tensors(group_indices(group, about["groups"], len(inputs[0])), "int64")
    found = _outputs(folder, inputs, about["batch"])
    if about["kind"] != "classification":
        return found
    if probabilities:
        odds = found if about.get("returns_probabilities") else np.exp(found - found.max(1, keepdims=True))
        return odds / odds.sum(1, keepdims=True)
    unnamed = map(str, range(len(about["labels"]), found.shape[1]))
    return np.array([*about["labels"], *unnamed])[found.argmax(1)]


def with_pixels(x: Any, image_format: Any) -> Any:
    """Image files, folders and PIL images, resized and scaled as in training; 8-bit arrays are scaled too."""
    if image_format and str(getattr(x, "dtype", "")).endswith("uint8") and [*x.shape[1:]] == image_format["shape"]:
        black, white = image_format["range"]
        return np.asarray(x, np.float32) / (255 / (white - black)) + black
    sources = image_format and _helper("image_files").sources_in(x)
    return _helper("image_files").scaled(sources, image_format) if sources else x


def originals_in(x: Any, image_format: Any) -> tuple[Any, int]:
    """The images or, without a format, the texts that a backbone preprocesses itself; and their number."""
    if image_format:
        if not (sources := _helper("image_files").sources_in(x)):
            raise ValueError(f"x = {x!r:.60} must be an image file, a folder, a PIL image or a list of these")
        return _helper("image_files").originals(sources, image_format["bits"]), len(sources)
    texts = [x] if isinstance(x, str) or not np.iterable(x) else list(x)
    if hasattr(x, "columns") or not texts:
        raise ValueError(f"x = {x!r:.60} must be a list of strings, or one column of a frame")
    for i, text in enumerate(texts):
        if not all(isinstance(part, str) and part.strip() for part in (text if isinstance(text, tuple) else [text])):
            raise ValueError(f"x[{i}] = {text!r:.40} is empty or not a string; pass a text for every sample")
    return texts, len(texts)


def prepared(x: Any, schema: Any, group: Any, names: list[str] | None) -> tuple[Any, Any]:
    """The features of a frame or file, and its groups if `names` are given and `group` is not. Other x is unchanged."""
    if schema and "join" in schema and (isinstance(x, dict) or isinstance(x, (list, tuple)) and all(
            isinstance(each, (str, os.PathLike)) or hasattr(each, "columns") for each in x)):
        x = _helper("table_reader.party_tables").read(x, schema)
    is_file = isinstance(x, (str, os.PathLike, bytes))
    if is_file and not schema:
        raise ValueError(f"x = {x!r:.60} is a string or path, but this model was not trained on a table; pass its "
                         "features as an array")
    if not (is_file or schema and hasattr(x, "columns")):
        return x, group
    table_schema = _helper("table_reader.table_schema")
    frame = table_schema.read(x, schema)
    if names and group is None:
        group = table_schema.role(frame, schema, "sensitive", names)
    return table_schema.features(frame, schema), group


def group_indices(group: Any, names: list[str], samples: int) -> np.ndarray:
    """The index into `names` of each sample's group; len(names) for none. Raises ValueError for an unknown group."""
    if group is None:
        raise ValueError(f"this model has a decision threshold for each group ({', '.join(names)}), and x does not say "
                         "which group each sample is in; include the sensitive column, or pass group=")
    given = np.asarray(group, dtype=object).reshape(-1)
    if len(given) != samples:
        raise ValueError(f"group has {len(given):,} values for {samples:,} samples; pass one per sample")
    find = _helper("table_reader.identifiers").matcher(names)
    found = {value: find(value) for value in dict.fromkeys(given)}
    for row, value in enumerate(given):
        if found[value] is None and str(value) not in MISSING:
            raise ValueError(f"group = {value!r:.60} is not one of the task's groups; use {' or '.join(names)} in row "
                             f"{row + 1}")
    return np.array([[*names, None].index(found[value]) for value in given], dtype=np.int64)


def _outputs(folder: Path, inputs: list[Any], batch: int | None) -> np.ndarray:
    """The model's outputs. `batch` is the only batch size that it takes, or None."""
    import torch
    from torch.utils._pytree import tree_unflatten

    with (folder / "model.pt2").open("rb") as file:   # on Windows, torch opens only ASCII paths
        program = torch.export.load(file)
    net, found = program.module(), []
    size = batch or max(2, BATCH_VALUES // max(1, sum(tensor.shape[1:].numel() for tensor in inputs)))
    with torch.no_grad():
        for rows in torch.arange(len(inputs[0])).split(size):
            least = batch or 2   # on a single sample, a bare squeeze() would drop the batch axis
            padded = rows.repeat(least)[:least] if len(rows) < least else rows
            args, _ = tree_unflatten([tensor[padded] for tensor in inputs], program.call_spec.in_spec)
            found.append(net(*args)[:len(rows)])
    return torch.cat(found).numpy()


def _tensors(values: Any, dtype: Any) -> list[Any]:
    """The tensors of an array, or of a nested tuple or dict of arrays, in the order of `dtype`."""
    import torch

    if isinstance(dtype, str):
        return [torch.tensor(np.ascontiguousarray(values), dtype=getattr(torch, dtype))]
    return [tensor for key, inner in (dtype.items() if isinstance(dtype, dict) else enumerate(dtype))
            for tensor in _tensors(values[key], inner)]


def _helper(name: str) -> Any:
    """Import a module that was exported beside this file."""
    if __name__.startswith("fedlab_widgets."):
        return importlib.import_module(IN_PACKAGE[name], __package__)
    sys.path.insert(0, str(HERE))
    try:
        return importlib.import_module(name)
    finally:
        sys.path.remove(str(HERE))


def main() -> None:
    import pandas as pd

    parser = argparse.ArgumentParser(description="Write the rows of a file with a prediction each, as CSV in UTF-8.")
    parser.add_argument("file", type=Path, help="a table, an image, a folder of images, or a file with a text per line")
    parser.add_argument("others", type=Path, nargs="*", help="more images or, after a join, the other parties' tables")
    parser.add_argument("--group", metavar="COLUMN", help="the column of groups, for a threshold per group")
    parser.add_argument("--probabilities", action="store_true", help="add the probability of each class")
    given, about = parser.parse_args(), json.loads((HERE / "model.json").read_text("utf-8"))
    column = "file" if "images" in about else "text" if "prompt" in about or "backbone" in about else None
    try:
        if column == "file":
            table = pd.DataFrame({"file": _helper("image_files").sources_in([given.file, *given.others])})
        elif given.others and "join" not in (about.get("schema") or ()):
            raise ValueError("this model was not trained on joined tables; give one file")
        elif given.others:
            table = _helper("table_reader.party_tables").read([given.file, *given.others], about["schema"])
        elif column == "text":
            table = pd.DataFrame({"text": given.file.read_text("utf-8-sig").splitlines()})
        elif about["schema"]:
            table = _helper("table_reader.table_schema").read(given.file, about["schema"])
        else:
            table = pd.read_csv(given.file, dtype={given.group: str})
        if given.group is not None and given.group not in table:
            raise ValueError(f"--group {given.group} is not a column of {given.file}")
        x = table[column] if column else table if about["schema"] else table.drop(columns=given.group or [])
        group = None if given.group is None else table[given.group]
        columns = {"prediction": predict(x, group=group).tolist()}
        if given.probabilities:
            by_class = predict(x, group=group, probabilities=True).T
            columns |= {f"probability {label}": each for label, each in zip(about["labels"], by_class, strict=False)}
    except (OSError, ValueError) as error:
        sys.exit(str(error))
    for name, values in columns.items():
        table.insert(table.shape[1], name, values, allow_duplicates=True)
    table.to_csv(sys.stdout.buffer, index=False, encoding="utf-8")


if __name__ == "__main__":
    main()
