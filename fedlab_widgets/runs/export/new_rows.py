"""Predictions of a saved model for new samples; needs torch, numpy and pandas.

    python new_rows.py people.csv > predictions.csv

A model for images also needs Pillow. One with a tokenizer or a backbone needs transformers, and an adapter peft.

In Python: `from new_rows import predict`. `run.save_model` copies this file beside the model, and the modules that it
needs into the folder `input_reader`, so it imports nothing of FedLab Widgets.
"""

from __future__ import annotations

import argparse
import csv
import importlib
import json
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.utils._pytree import tree_leaves, tree_unflatten

HERE = Path(__file__).parent


def predict(
    x: Any, folder: str | Path = HERE, group: Any = None, probabilities: bool = False, transform: Any = None
) -> np.ndarray:
    """Predict with a saved model.

    Args:
        x: New samples, in the form of the training data: a table as a data frame, file or array of raw rows; arrays;
            texts; or image files, folders, PIL images and integer pixels. After a join, the parties' tables as a list
            or as {party: table}.
        folder: The folder that `run.save_model` wrote.
        group: The name of each sample's group, if the model has a threshold per group and x lacks that column.
        probabilities: Return the probability of each class instead, in the order of `labels` in `model.json`.
        transform: The one that your own backbone was trained with, if any. An export holds none of your functions.

    Returns:
        The target's value for each sample. Example: `predict(pandas.read_csv("people.csv"))`.
    """
    about = _about(Path(folder), probabilities)
    outputs = _outputs(_read(x, Path(folder), about, transform), Path(folder), about, group)
    return _probabilities(outputs, about) if probabilities else _decisions(outputs, about.get("classes"))


def _about(folder: Path, probabilities: bool) -> dict[str, Any]:
    about = json.loads((folder / "model.json").read_text("utf-8"))
    if probabilities and about["kind"] != "classification":
        raise ValueError(f"probabilities need a classifier, and this model is for {about['kind']}; omit that option")
    if probabilities and "groups" in about:
        raise ValueError("this model has a threshold per group, so its scores are not probabilities; omit that option")
    return about


def _read(x: Any, folder: Path, about: dict[str, Any], transform: Any = None) -> Any:
    def backbone() -> Any:
        saved = _module("readers.features.saved_backbone").SavedBackbone
        with _module("readers.text.tokenizer").quietly():
            return saved(folder / "backbone", about["input"] == "images", pooling=about["backbone"]["pooling"])

    inputs = _module("runs.export.model_inputs")
    return inputs.model_inputs(x, about, inputs.Tools(str(folder), backbone, transform))


@torch.no_grad()
def _outputs(samples: Any, folder: Path, about: dict[str, Any], group: Any) -> Tensor:
    """Class scores, or else the predictions."""
    if "prompt" in about:
        texts = [text for batch in samples.batches for text in _module("readers.text.byte_texts").as_texts(batch)]
        return _module("contrib.prompts.label_scores").saved_scores(texts, about["labels"], folder, about["prompt"])
    if "format" in about:
        return torch.cat([*map(_pretrained(folder, about), samples.batches)])
    with (folder / "model.pt2").open("rb") as file:  # on Windows, torch opens only ASCII paths
        program = torch.export.load(file)
    batches = (_tensors(batch, about["dtype"]) for batch in samples.batches)
    if "groups" in about:
        batches = _with_groups([*batches], group, samples.rows, about)
    run = partial(_graph_outputs, program.module(), program.call_spec.in_spec, about["batch"])
    return torch.cat([*map(run, batches)])


def _tensors(values: Any, dtype: Any) -> list[Tensor]:
    """The tensors of a batch, in the order and with the types of `dtype`."""
    if isinstance(dtype, str):
        return [values.to(getattr(torch, dtype))]
    keys = dtype if isinstance(dtype, dict) else range(len(dtype))
    return tree_leaves([_tensors(values[key], dtype[key]) for key in keys])


def _with_groups(batches: list[list[Tensor]], group: Any, rows: Any, about: dict[str, Any]) -> Any:
    inputs, sizes = _module("runs.export.model_inputs"), [len(batch[0]) for batch in batches]
    indices = torch.from_numpy(inputs.group_indices(group, rows, about, about["groups"]))
    inputs.check_groups(len(indices), sum(sizes))
    return ([*batch, some] for batch, some in zip(batches, indices.split(sizes), strict=True))


def _graph_outputs(net: Any, structure: Any, batch: int | None, inputs: list[Tensor]) -> Tensor:
    """`batch` is the only batch size that the graph takes, or None."""
    least, found = batch or 2, []  # on a single sample, a bare squeeze() would drop the batch axis
    for rows in torch.arange(len(inputs[0])).split(batch or max(len(inputs[0]), 1)):
        padded = rows.repeat(least)[:least] if len(rows) < least else rows
        args, _ = tree_unflatten([tensor[padded] for tensor in inputs], structure)
        found.append(net(*args)[: len(rows)])
    return torch.cat(found)


def _pretrained(folder: Path, about: dict[str, Any]) -> Callable[[Any], Tensor]:
    """A model in the format of transformers or peft, followed by the task's decision."""
    import transformers as hf

    options = {"num_labels": about["num_labels"], "dtype": torch.float32}
    if "quantization_config" in about:
        options["quantization_config"] = hf.BitsAndBytesConfig(**about["quantization_config"])
    source = about["base_model"] if about["format"] == "peft" else str(folder)
    if not Path(source).is_dir():
        source, options["revision"] = _module("readers.text.model_folder").repository_of(source)
    with _module("readers.text.tokenizer").quietly():
        model: Any = hf.AutoModelForSequenceClassification.from_pretrained(source, **options)
    model.config.pad_token_id = model.config.get_text_config().pad_token_id = about["pad_token_id"]
    if about["format"] == "peft":
        model = importlib.import_module("peft").PeftModel.from_pretrained(model, folder, torch_device="cpu")

    def outputs(batch: Any) -> Tensor:
        logits = model.eval()(**batch).logits
        if about["kind"] == "regression":
            mean, std = (torch.tensor(about.get(key, value)) for key, value in (("target_mean", 0), ("target_std", 1)))
            return (logits * std + mean).squeeze(1)
        return (logits > 0).long() if about["kind"] == "multilabel" else logits

    return outputs


def _decisions(outputs: Tensor, classes: list[Any] | None) -> np.ndarray:
    if classes is None:
        return outputs.numpy()
    return _module("core.data.class_values").target_values(classes, outputs.argmax(1).numpy())


def _probabilities(scores: Tensor, about: dict[str, Any]) -> np.ndarray:
    return (scores.double() if about.get("returns_probabilities") else scores.double().softmax(1)).numpy()


def _module(name: str) -> Any:
    """Import a module of FedLab Widgets from its copy beside this file."""
    if __name__.startswith("fedlab_widgets."):
        return importlib.import_module(f"fedlab_widgets.{name}")
    sys.path.insert(0, str(HERE))
    try:
        return importlib.import_module(f"input_reader.{name}")
    finally:
        sys.path.remove(str(HERE))


def _predicted_table(files: list[Path], group: str | None, probabilities: bool) -> Any:
    """The samples in some files, each with its prediction."""
    import pandas as pd

    about, table = _about(HERE, probabilities), None
    x: Any = files if len(files) > 1 else files[0]
    if len(files) > 1 and about["input"] == "table" and "join" not in about["schema"]:
        raise ValueError("this model was not trained on joined tables; give one file")
    if about["input"] in ("arrays", "dataset") and len(about["shape"]) == len(files) == 1:
        with suppress(UnicodeError):  # it is no table of numbers, and reading it says what the model needs
            table = pd.read_csv(x, dtype={group: str})
            x = table.drop(columns=group or [], errors="ignore")
    samples = _read(x, HERE, about)
    table = pd.DataFrame(samples.rows) if table is None else table
    if group is not None and group not in table:
        raise ValueError(f"--group {group} is not a column of {files[0]}")
    outputs = _outputs(samples, HERE, about, None if group is None else table[group])
    columns = {"prediction": _decisions(outputs, _cells(about)).tolist()}
    if probabilities:
        names = (f"probability {label}" for label in about["labels"])
        columns |= zip(names, _probabilities(outputs, about).T, strict=False)
    for name, values in columns.items():
        table.insert(table.shape[1], name, values, allow_duplicates=True)
    return table


def _cells(about: dict[str, Any]) -> list[Any] | None:
    """The classes as a CSV file names them, in a form that a spreadsheet does not evaluate."""
    if (classes := about.get("classes")) is None:
        return None
    if not isinstance(classes[0], str):
        classes = _module("core.data.class_values").written_values(about["labels"])
    return [*map(_module("drawing.spreadsheet").guarded, classes)]


def main() -> None:
    parser = argparse.ArgumentParser(description="Write the samples with a prediction each, as CSV in UTF-8.")
    parser.add_argument(
        "files", type=Path, nargs="+", help="a table, the parties' tables after a join, or images, texts or folders"
    )
    parser.add_argument("--group", metavar="COLUMN", help="the column of groups, for a threshold per group")
    parser.add_argument("--probabilities", action="store_true", help="add the probability of each class")
    try:
        table = _predicted_table(**vars(parser.parse_args()))
    except (OSError, ValueError) as error:
        sys.exit(str(error))
    table.to_csv(sys.stdout.buffer, index=False, encoding="utf-8", quoting=csv.QUOTE_NONNUMERIC)


if __name__ == "__main__":
    main()
