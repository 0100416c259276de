"""A table of labelled texts, in the panel for the user's own data."""

from __future__ import annotations

import warnings
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.errors import BadInput
from ...parts.task.arrays import Arrays
from ...parts.task.texts import from_texts
from ...readers.samples.target_kind import target_kind
from ...readers.text.tokenizer import portable_name, tokenizer_of

if TYPE_CHECKING:
    import pandas as pd

MODEL = "Pretrained model"
FEWEST_WORDS, SAMPLE = 5, 1000  # of a typical text; and the rows that are looked at


def text_column(frame: pd.DataFrame) -> Any:
    """The column with the longest texts, if they are sentences and not repeated categories; else None."""
    words = {}
    for name, column in frame.head(SAMPLE).items():
        texts = column.dropna().astype(str)
        if 2 * texts.nunique() > len(column):
            words[name] = texts.str.split().str.len().median()
    return max((name for name in words if words[name] >= FEWEST_WORDS), key=words.__getitem__, default=None)


def described(frame: pd.DataFrame, text: Any, target: Any) -> str:
    """What will be trained. Raises BadInput if these columns cannot be used."""
    if target is None or target == text:
        raise BadInput("choose different columns as the Text column and the Target")
    classes = frame[target].nunique()
    if classes < 2:
        raise BadInput(f"the target {target!r} has fewer than two values; choose another column")
    is_number = target_kind(frame[target], f"the target {target!r}") == "regression"
    about = "with a number to predict" if is_number else f"in {classes} classes"
    return (
        f"{frame[text].count():,} texts {about}; no other column is an input. They are read with the "
        "pretrained model's tokenizer, usually a download of a few MB."
    )


def text_task(
    frame: pd.DataFrame, text: Any, model: str, roles: Mapping[str, Any], name: str, keep_rows: bool
) -> Arrays:
    """The task, tokenised for a model. `roles` are the panel's arguments for `from_frame`."""
    described(frame, text, roles["outcome"])
    tokenizer_of(MODEL, portable_name(MODEL, model))  # so that a refusal names the control
    given = {"column": text, "labels": roles["outcome"], "client": roles["client"], "group": roles["sensitive"]}
    columns: dict[str, Any] = {role: np.array(name, str).tolist() for role, name in given.items() if name is not None}
    used = frame.rename(columns=str)[[*dict.fromkeys(np.hstack([*columns.values()]).tolist())]]
    options = {"name": name, "keep_rows": keep_rows, "tokenizer": model, "favourable": roles["favourable"]}
    with warnings.catch_warnings(action="ignore"):  # the lab shows the report
        task = from_texts(used, **columns, **options)
    arguments = ", ".join(f"{key}={value!r}" for key, value in (columns | options).items())
    return task.model_copy(update={"made_by": f"fl.from_texts(frame[{[*used]}], {arguments})"})
