"""Text tasks on the user's own texts, given from Python."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from numbers import Integral
from typing import Any, Literal

import numpy as np
import torch
from pydantic import Field

from ...core.data.class_values import has_text_labels
from ...core.data.client_data import Data
from ...core.decoding import Encoding
from ...core.errors import BadInput
from ...core.spec.keywords import keyword_hints
from ...core.spec.part import part
from ...readers import splits
from ...readers.client_names import names_for_spec
from ...readers.report import REPORTS, warn_user
from ...readers.samples.splitting import Splitting
from ...readers.text.byte_texts import MAX_BYTES, as_rows
from ...readers.text.model_folder import fingerprint
from ...readers.text.text_corpus import Columns, Corpus
from ...readers.text.text_formats import Format
from ...readers.text.text_input import read_corpus
from ...readers.text.text_samples import token_samples
from ...readers.text.token_source import data_of
from ...readers.text.tokenizer import portable_name
from ...readers.user_arrays import without_tensors
from ...stored import earlier_texts
from ...stored.earlier_encoding import decoded_as_in_0_9
from . import array_fields, arrays
from .array_reader import from_arrays
from .array_store import kept
from .base import Classification
from .language import TextTask
from .objective import Options
from .supervised import Supervised
from .text_table import tokenised

CONTEXT, LONGEST = 256, 131_072
OF_SPLIT = ("validation", "test_share", "ids_of_copies", "whole_persons", "own_test_set", "own_hashes")
FOR_LABELS = {"favourable", "scale_targets", "kind", "loss", "metrics", "higher_is_better", "output", "probabilities",
              "positive"}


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
    _hub_fields = ("tokenizer",)

    kind: Literal["language", "classification", "regression", "multilabel", "other"] = Field(   # type: ignore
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
    def default_backbone(self) -> str:
        return "" if self.models_language else self.tokenizer

    @property
    def input_columns(self) -> tuple[list[str], bool]:
        """The text columns that were named, and whether the samples are pairs."""
        return [self.text_column, *self.more_columns] if self.text_column else [], self.pairs

    def external_files(self) -> dict[str, str]:
        """Fingerprints of what is read from outside the run folder; see `file_fingerprints`."""
        return arrays.Arrays.external_files(self) | fingerprint("task.tokenizer", self.tokenizer, "tokenizer")

    def load(self) -> Data:
        rows, fields = self._split_rows(), self.data_fields()
        if self.models_language:
            fields["labels"] = ()
        elif self.kind != "classification":
            rows["labels"] = self.scaled(torch.from_numpy(rows["labels"])).float().numpy()
        return data_of(rows, self.tokenizer, **fields)

    def _positions(self, data: Data) -> tuple[np.ndarray, np.ndarray] | None:
        if (positions := arrays.rows_of(self).positions.get("texts")) is None:
            return None
        rows = self._split_rows()
        return positions[~rows["test"]], positions[rows["test"] & (rows.get("group", 0) >= 0)]

    def _placeholders(self) -> Data:
        rows = {"tokens": np.zeros(4, np.int64), "lengths": np.array([2, 2]), "test": np.array([False, True])}
        fields = self._fields_without_rows()
        if self.models_language:
            fields["labels"] = ()
        else:
            rows["labels"] = np.zeros(2, np.int64)
        if self.conversations:
            rows["responses"] = np.ones(4, bool)
        return data_of(rows, self.tokenizer, **fields)

    @property
    def _for_labels(self) -> type[Classification]:
        is_plain = self.kind == "classification" and self.objective is None and not self.probabilities
        return Classification if is_plain or self.models_language else Supervised

    @property
    def _overrides_loss(self) -> bool:
        return type(self).loss is not TextTask.loss

    def phrase(self) -> str:
        goal = {"language": "to predict the next token" + " of the responses" * self.conversations,
                "classification": "to classify them"}.get(self.kind, "to predict their targets")
        return (f"the texts “{self.title}” ({self.shape[0] if self.shape else 0:,} samples of at most {self.context} "
                f"tokens of {self.tokenizer}, SHA-256 {self.sha256[:12]}…), {goal}")


def tokenised_task(texts: Any, tokenizer: Any, columns: Columns, name: str, keep_rows: bool | None, test: Any,
                   validation: Any, context: int | None, encoding: Encoding = None, names: Any = None,
                   end_token: bool = False, favourable: Any = None, scale_targets: bool | None = None,
                   **for_labels: Any) -> Texts:
    """See `from_texts`."""
    context, tokenizer = CONTEXT if context is None else context, portable_name("tokenizer", tokenizer)
    _check_arguments(columns, context, names, {"favourable": favourable, "scale_targets": scale_targets, **for_labels})
    options = Options(**for_labels)
    texts, test, validation = map(_reusable, (texts, test, validation))
    columns = Columns(*map(_reusable, columns))._replace(kind=options.kind_of_columns)
    fraction = validation if splits.is_share(validation) else 0
    splitting = Splitting(splits.share_of(test), fraction, columns.split_by_time, columns.split_by_id, unlabelled=False)
    corpus = read_corpus(texts, columns, test, Format(encoding, names), validation=validation)
    tokens = token_samples(corpus, tokenizer, context, end_token)
    rows, codes, fields, report = tokenised(corpus, tokens, splitting, options, favourable)
    warn_user(name, report.warnings)

    if "labels" not in rows:
        fields = {key: value for key, value in fields.items() if key in OF_SPLIT}
        fields |= {"kind": "language", "metrics": ("perplexity", "accuracy")}
    elif corpus.kind == "regression" and (options.loss is None if scale_targets is None else scale_targets):
        fields |= array_fields.scaling(rows["labels"][~(rows["test"] | rows.get("validation", False))])
        fields["scaling_follows_model"] = scale_targets is None
    named = columns.text_columns
    fields |= {"labels": codes.get("labels") or corpus.target_names, "groups": codes.get("group", ("all",))}
    fields["text_labels"] = has_text_labels(codes.get("labels", ()), columns.labels, texts)
    task = Texts(title=name, sha256=kept(rows, codes, name), shape=(len(rows["lengths"]),),
                 clients=names_for_spec(codes.get("client", ())), tokenizer=tokenizer, context=int(context),
                 text_column=named[0] if named else "", more_columns=tuple(named[1:]),
                 pairs=any(isinstance(text, tuple) for text in corpus.texts), keep_rows=keep_rows,
                 conversations="responses" in rows, validation_samples=int(np.sum(rows.get("validation", 0))), **fields)

    def unstratified(earlier: Corpus, **how: Any) -> str:
        old = tokenised(earlier, token_samples(earlier, tokenizer, context, **how), splitting, stratified=False)
        return kept(old.rows, old.names, name)

    REPORTS[task.sha256] = report
    arrays.rows_of(task).positions = {"texts": corpus.positions[tokens.origin]}
    is_marked = task.validation_samples and splits.is_share(validation)   # 0.9 trained on these
    if is_marked or None in corpus.values.get("group", ()) and not columns.needs_group:
        arrays.earlier_read_as(task, lambda: tokenised_task(
            texts, tokenizer, columns._replace(needs_group=True), name, keep_rows, test, 0 if is_marked else validation,
            context, encoding, names, end_token, favourable, scale_targets, **for_labels).sha256)
    again = partial(tokenised_task, texts, tokenizer, columns, name, keep_rows, test, validation, context, names=names,
                    end_token=end_token, favourable=favourable, scale_targets=scale_targets, **for_labels)
    if options.kind is None and task.kind == "regression":   # 0.9 read most numbers as classes
        arrays.earlier_read_as(task, lambda: again(encoding=encoding, kind="classification").sha256)
    if isinstance(encoding, str):
        arrays.earlier_read_as(task, lambda: again(encoding=decoded_as_in_0_9).sha256)
    if task.validation_samples:   # no earlier version could make this task
        return task
    if task.kind == "classification" and report.random_test:
        arrays.earlier_read_as(task, lambda: unstratified(read_corpus(texts, columns, test, Format(encoding, names)),
                                                          end_token=end_token))
    arrays.earlier_read_as(task, lambda: unstratified(earlier_texts.read_corpus(texts, columns, test, encoding),
                                                      conversation=earlier_texts.conversation_tokens))
    return task


def _check_arguments(columns: Columns, context: Any, names: Any, for_labels: dict[str, Any]) -> None:
    if unknown := for_labels.keys() - FOR_LABELS:
        raise BadInput(f"{min(unknown)} is not a valid argument of fl.from_texts with a tokenizer; remove it")
    if not isinstance(context, Integral) or not 2 <= int(context) <= LONGEST:
        raise BadInput(f"context = {context!r} is not allowed: expected an integer from 2 to {LONGEST:,}")
    for argument, value in (("column", [columns.text] if isinstance(columns.text, str) else columns.text),
                            ("names", names)):
        if value is not None and not (isinstance(value, (list, tuple)) and all(isinstance(v, str) for v in value)):
            raise BadInput(f"{argument} = {value!r:.40} is not valid; give a list of column names")
    if columns.labels is None and (given := [key for key, value in for_labels.items() if value is not None]):
        raise BadInput(f"{given[0]} is for texts with labels; language modelling always minimises cross-entropy, and "
                       "records perplexity, loss and next-token accuracy")


def _reusable(value: Any) -> Any:
    """The value with its iterators as lists, since an input may be read twice."""
    if type(value) is dict:
        return {key: _reusable(own) for key, own in value.items()} if any(
            isinstance(own, Iterator) for own in value.values()) else value
    return list(value) if isinstance(value, Iterator) else value


@keyword_hints("group", "favourable", "loss", "metrics", "positive", "split_by_time", "split_by_id")
def from_texts(texts: Any, labels: Any = None, client: Any = None, name: str = "my texts",
               keep_rows: bool | None = None, *, tokenizer: str | os.PathLike[str] | None = None, responses: Any = None,
               column: str | Sequence[str] | None = None, context: int | None = None, test: Any = None,
               validation: Any = 0.2, **options: Any) -> arrays.Arrays:
    """Create a task from texts: language modelling, instruction tuning or sequence classification.

    Plain texts give causal language modelling. Conversations, or prompts with `responses`, give instruction tuning with
    the tokenizer's chat template and a loss on the responses only. With `labels` it predicts these. Every column,
    message key and file is either used or named in a warning. `task.report` lists them, with a sample and its targets.

    Without a tokenizer, the texts are strings of 1 to 1,000 bytes, for `fl.Pretrained` and the recipe `dp-opt`.

    Plain texts are read from a column `text`, `sentence` or `content`, and conversations from `messages` or
    `conversations`. An exchange is `prompt`, `instruction` or `question` with `completion`, `response`, `output`,
    `answer`, `answers` (the first) or `chosen`; `input`, `context` and `passage` join the prompt. `system`, `history`
    and `tools` are used too. `input_ids` may come with `attention_mask` and `labels`, as in `transformers`. Pairs have
    names such as `premise` and `hypothesis`. Nested SQuAD and Self-Instruct files give one record per question, and a
    .txt file is a table if its header has a column that you name.

    An assistant's turn with `"weight": 0` has no loss. Tool calls are targets, written as JSON if the template has no
    place for them. Empty texts and those without their label or client are dropped with a warning; a label of -1 that
    only the test set has counts as missing. Texts without a group train, but count in no metric or mitigation.

    The validation split is the test set if there is no labelled test split, and in a `DatasetDict`. A column that holds
    "train" and "test" also defines it. `test` overrides these, and a file that it names is never trained on.

    Args:
        texts: A list of strings, conversations, lists of token IDs or dicts; a dict of such lists by client; a data
            frame; a Hugging Face `Dataset` or `DatasetDict`; a JSONL, CSV, Parquet or text file; or a folder or list of
            such files, whose subfolders, or else files, are the clients. Keys, files and folders called train,
            validation or test are splits.
        labels: One target per text, the name of their column, or a list of columns, as for `outcome` in `from_frame`.
        client: The client of each text, or the name of their column; by default the column "client".
        name: Display name of the dataset.
        keep_rows: Whether to save a copy of the data in run folders, as in `from_arrays`.
        tokenizer: The hub name or folder of the model that will be trained.
        responses: One response per prompt, or the name of their column; by default a column such as "completion" or
            "answer" beside one such as "prompt" or "question". False trains on the prompts as plain texts.
        column: The column of the texts; by default "messages", "text" or a column of prompts. Several columns are a
            pair of texts for classification, and otherwise paragraphs of one text.
        context: The most tokens that the model reads at once; 256 by default. Longer plain texts are cut into several
            samples. Longer conversations and labelled texts are truncated, with a warning.
        test: The fraction of the samples to split off (default 0.2), a boolean mask, or texts in the same form as
            `texts`. If labels, responses or groups were given as lists, a tuple such as `(texts, labels)`, which
            may end with the clients.
        validation: The fraction of each client's samples that is held out (may be 0), or a mask or texts as for
            `test`.
        **options: `group`, `split_by_time` and `split_by_id`, as values or columns. With labels, also `kind`, `loss`,
            `metrics`, `favourable`, `positive`, `scale_targets` and `unlabelled`, as in `from_arrays`. The `encoding`
            of files; `names`, the columns of tables without a header; and `end_token=True`, which appends the
            end-of-text token to each plain text.

    Returns:
        The task, for `fl.Experiment(task=...)`.

    Raises:
        BadInput: For unreadable files, missing columns, entries that are not text, prompts without responses, and
            an unknown tokenizer.

    Example:
        >>> from_texts({"ann": ["Dear Bo, ..."], "bo": ["Dear Ann, ..."]}, tokenizer="gpt2")  # doctest: +SKIP
        >>> from_texts(["a fine day", "a dull day"] * 5, ["good", "bad"] * 5).labels
        ('bad', 'good')
    """
    labels, client, test, validation, options = map(without_tensors, (labels, client, test, validation, options))
    if tokenizer is not None:
        others = (options.pop(key, None) for key in ("group", "unlabelled", "split_by_time", "split_by_id"))
        columns = Columns(column, responses, labels, client, *others)
        return tokenised_task(texts, tokenizer, columns, name, keep_rows, test, validation, context, **options)
    if labels is None or isinstance(labels, str) or any(value is not None for value in (responses, column, context)):
        raise BadInput('tokenizer is missing; give the hub name or folder of the model, as in '
                       'tokenizer="distilbert/distilgpt2" (only short texts with a list of labels need none)')
    if isinstance(texts, str) or not isinstance(texts, Iterable) or len(texts := list(texts)) < 10:
        raise BadInput(f"texts = {texts!r:.40} has too few entries; pass a list of at least 10 strings, one per sample")
    held_out = {"test": test, "validation": validation}
    separate = {argument: list(given[0]) for argument, given in held_out.items() if splits.is_pair(given)}
    every = {"texts": list(texts)} | {f"{argument} texts": given for argument, given in separate.items()}
    for field, given in every.items():
        for i, text in enumerate(given):
            if not isinstance(text, str) or not 0 < len(text.strip().encode(errors="replace")) <= MAX_BYTES:
                raise BadInput(f"{field}[{i}] = {text!r:.40} is not a string of 1 to {MAX_BYTES:,} bytes; shorten or "
                               "drop it")
    rows = as_rows([" ".join(text.split()) for given in every.values() for text in given])
    x, *others = rows.split([*map(len, every.values())])
    for argument, inputs in zip(separate, others, strict=True):
        held_out[argument] = (inputs, *held_out[argument][1:])
    task = from_arrays(x, labels, client=client, name=name, keep_rows=keep_rows, **held_out, **options)
    return task.model_copy(update={"byte_texts": True})
