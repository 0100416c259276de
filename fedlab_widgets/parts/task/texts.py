"""Text tasks on the user's own texts, given from Python."""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from numbers import Integral
from typing import Any, Literal

from pydantic import Field

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.spec.part import part
from ...readers import splits
from ...readers.report import REPORTS
from ...readers.text import earlier_texts
from ...readers.text.model_folder import fingerprint
from ...readers.text.text_corpus import Columns
from ...readers.text.text_formats import Format
from ...readers.text.text_input import read_corpus
from ...readers.text.text_samples import data_of, tokenised
from ...readers.text.tokenizer import portable_name
from . import array_fields, arrays
from .language import TextTask
from .objective import Options

CONTEXT, LONGEST = 256, 131_072


@part
class Texts(TextTask, arrays.Arrays):
    """Your own texts, tokenised by `fl.from_texts(..., tokenizer=)`.

    Do not construct it directly. For language modelling and instruction tuning, a batch is tokens [B, T] and next
    tokens [B, T], which are -100 at padding and prompts. For classification it is `input_ids` and `attention_mask`
    [B, T], and labels [B]. Each batch is padded to its longest sample. `report` says how the texts were read.

    Raises BadInput if the data with this fingerprint are neither in this process nor in the run folder. Source: the
    user.
    """

    label = "Your texts"

    kind: Literal["language", "classification"] = Field(   # type: ignore[assignment]
        "language", description="type of the targets")
    tokenizer: str = Field("", description="hub name or folder of the tokenizer")
    context: int = Field(CONTEXT, ge=1, description="the most tokens that the model reads at once")
    conversations: bool = Field(False, description="whether only the responses in conversations are targets")
    text_column: str = Field("", description="column of the texts, if it was named")
    more_columns: tuple[str, ...] = Field((), description="further columns of the texts, if several were named")
    pairs: bool = Field(False, description="whether the samples are pairs of texts")
    made_by: str = Field("fl.from_texts with the same texts", description="the call that recreates the task")

    @property
    def models_language(self) -> bool:
        return self.kind == "language"

    @property
    def input_columns(self) -> tuple[list[str], bool]:
        """The text columns that were named, and whether new samples are pairs if they have the columns of one."""
        return [self.text_column, *self.more_columns] if self.text_column else [], self.pairs

    def external_files(self) -> dict[str, str]:
        """Fingerprints of what is read from outside the run folder; see `file_fingerprints`."""
        return fingerprint("task.tokenizer", self.tokenizer, "tokenizer")

    def load(self) -> Data:
        return data_of(arrays.rows_of(self), self.tokenizer, labels=self.labels, groups=self.groups,
                       client_names=self.clients, favourable=self.favourable, validation=self.validation)

    def phrase(self) -> str:
        goal = ("to classify them" if not self.models_language else
                "to predict the next token" + " of the responses" * self.conversations)
        return (f"the texts “{self.title}” ({self.shape[0] if self.shape else 0:,} samples of at most {self.context} "
                f"tokens of {self.tokenizer}, SHA-256 {self.sha256[:12]}…), {goal}")


def tokenised_task(texts: Any, tokenizer: Any, columns: Columns, name: str, keep_rows: bool, test: Any,
                   validation: float, context: int | None, encoding: str | None = None, names: Any = None,
                   end_token: bool = False, favourable: Any = None, metrics: Any = None, **unknown: Any) -> Texts:
    """See `from_texts`."""
    context, tokenizer = CONTEXT if context is None else context, portable_name("tokenizer", tokenizer)
    if unknown:
        raise BadInput(f"{min(unknown)} is not a valid argument of fl.from_texts with a tokenizer; remove it")
    if not isinstance(context, Integral) or not 2 <= context <= LONGEST:
        raise BadInput(f"context = {context!r} is not allowed: expected an integer from 2 to {LONGEST:,}")
    for argument, value in (("column", [columns.text] if isinstance(columns.text, str) else columns.text),
                            ("names", names)):
        if value is not None and not (isinstance(value, (list, tuple)) and all(isinstance(v, str) for v in value)):
            raise BadInput(f"{argument} = {value!r:.40} is not valid; give a list of column names")
    if columns.labels is None and (metrics is not None or favourable is not None):
        raise BadInput("metrics and favourable need labels; language modelling always records perplexity, loss and "
                       "next-token accuracy")
    texts, test, share = _reusable(texts), _reusable(test), splits.share_of(test)
    columns = Columns(*map(_reusable, columns))
    corpus = read_corpus(texts, columns, test, Format(encoding, names))
    rows, codes, report = tokenised(corpus, tokenizer, context, share, end_token)
    fields: dict[str, Any] = {"kind": "language", "metrics": ("perplexity", "accuracy")}
    if labels := codes.get("labels", ()):
        fields = Options(metrics=metrics).fields("classification", 0)
        fields["favourable"] = array_fields.favourable_index(favourable, labels)
        if not report.random_test:
            array_fields.check_test_classes(rows["labels"], rows["test"], labels)
    for note in report.warnings:
        warnings.warn(f"{name}: {note}", stacklevel=4)
    pair = any(isinstance(text, tuple) for text in corpus.texts)
    named = columns.text_columns
    task = Texts(title=name, sha256=arrays.kept(rows, codes, name), shape=(len(rows["lengths"]),), labels=labels,
                 groups=codes.get("group", ("all",)), clients=arrays.telling(codes.get("client", ())),
                 tokenizer=tokenizer, context=int(context), text_column=named[0] if named else "", pairs=pair,
                 more_columns=tuple(named[1:]), keep_rows=keep_rows, validation=validation, test_share=share,
                 conversations="responses" in rows, **fields)

    def read_as_earlier() -> str:
        old = tokenised(earlier_texts.read_corpus(texts, columns, test, encoding), tokenizer, context, share,
                        conversation=earlier_texts.conversation_tokens)
        return arrays.kept(old.rows, old.names, name)

    REPORTS[task.sha256] = report
    arrays.earlier_read_as(task, read_as_earlier)
    return task


def _reusable(value: Any) -> Any:
    """The value with its iterators as lists, since an input may be read twice."""
    if type(value) is dict:
        return {key: _reusable(own) for key, own in value.items()} if any(
            isinstance(own, Iterator) for own in value.values()) else value
    return list(value) if isinstance(value, Iterator) else value
