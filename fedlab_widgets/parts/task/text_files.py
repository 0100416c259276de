"""A text task that is described by paths and names alone, so that the lab's form and the command line can set it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any, ClassVar, Literal

from pydantic import Field

from ...core.data.class_values import written_values
from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.identifiers import NUMBER
from ...core.spec.part import OMIT_DEFAULT, part
from ...core.spec.problem import Problem
from ...core.user_code.file_digest import digest_of
from ...readers.client_names import meaningful_names
from ...readers.report import REPORTS
from ...readers.samples.splitting import Splitting
from ...readers.samples.target_kind import target_kind
from ...readers.splits import TEST_SHARE
from ...readers.text.model_folder import fingerprint
from ...readers.text.text_corpus import Columns
from ...readers.text.text_formats import Format, text_files
from ...readers.text.text_input import read_corpus
from ...readers.text.text_records import Reading, records_of
from ...readers.text.text_report import TextReport
from ...readers.text.text_samples import token_samples
from ...readers.text.token_source import data_of
from ...stored import earlier_texts
from .array_fields import named_classes
from .language import TextTask
from .text_table import Tokenised, tokenised
from .texts import CONTEXT, LONGEST


@part
class TextFiles(TextTask):
    """Your own text files, for fine-tuning a language model: plain text, conversations or labelled texts.

    `path` is a folder of .txt files or a JSONL, CSV or Parquet file. Clients are the values of a client column, else
    the subfolders, else the files. Files and folders called train, validation or test are splits. Texts give language
    modelling, and conversations or prompts with responses give instruction tuning, on batches of tokens [B, T]. With
    `label_column` it is sequence classification. See `fl.from_texts`, which reads the same files. `report` says how
    they were read. Run folders hold only the files' fingerprint.

    Raises BadInput for files that are missing, unreadable or without text, and for an unknown tokenizer. Source: the
    user.
    """

    label = "Your text files"
    _hub_fields = ("tokenizer",)
    _holds_user_data: ClassVar[bool] = True
    earlier_defaults: ClassVar[dict[str, Any]] = {"reader": "0.5", "stratified": False}

    path: str = Field("", max_length=1000, description="a folder of text files, or a JSONL, CSV or Parquet file")
    tokenizer: str = Field("", max_length=1000,
                           description="hub name or folder of the model whose tokenizer is used, as in `net.path`")
    context: int = Field(CONTEXT, ge=2, le=LONGEST, description="the most tokens that the model reads at once")
    text_column: str = Field("", max_length=200,
                             description="column of the texts; empty means text, messages or prompt")
    pair_column: str = Field("", max_length=200, description="column of the second text of each pair, if any")
    response_column: str = Field("", max_length=200, description="column of the responses, for instruction tuning; "
                                                                 "empty means completion or response, if there is one")
    label_column: str = Field("", max_length=200, description="column of the labels, for classification")
    unlabelled: str | int | Literal[False] | None = Field(None, json_schema_extra=OMIT_DEFAULT, description=(
        "label of texts that have none, such as -1; they are left out"))
    client_column: str = Field("", max_length=200,
                               description="column of the clients; empty means client, or the subfolders or files")
    group_column: str = Field("", max_length=200, description="column of the sensitive attribute, if any")
    favourable_label: str = Field("", max_length=200, json_schema_extra=OMIT_DEFAULT,
                                  description="the label that is good to get; by default only 1, True or yes")
    column_names: str = Field("", max_length=1000,
                              description="for tables without a header: the column names, separated by commas")
    end_token: bool = Field(False, description="append the end-of-text token to each plain text")
    test_share: float = Field(TEST_SHARE, ge=0, lt=1,
                              description="fraction of the samples split off as the test set, if the files have none")
    validation: float = Field(0.2, ge=0, lt=1, description="fraction of each client's samples held out for validation")
    reader: Literal["current", "0.9", "0.5"] = Field(
        "current", description="how the files are read; runs that an earlier version saved keep its rules")
    stratified: bool = Field(True, title="stratified splits", json_schema_extra=OMIT_DEFAULT,
                             description="keep the proportions of the labels in test and validation samples")

    @property
    def models_language(self) -> bool:
        return not self.label_column

    @property
    def names_clients(self) -> bool:
        """Whether the data assign each sample to a client. False if the files cannot be read."""
        with suppress(BadInput):
            return bool(self.client_column) or _has_clients(self.path, self._format, self._digest)
        return False

    @property
    def input_columns(self) -> tuple[list[str], bool]:
        """The text columns that were named, and whether the samples are pairs."""
        return self._columns.text_columns, "second text" in self.report.used.values()

    @property
    def report(self) -> TextReport:
        """How the files were read, with one sample and its targets. Raises BadInput as loading does."""
        known = REPORTS.get(f"{self!r}{self._digest}")
        return known if isinstance(known, TextReport) else self._tokenised().report

    @property
    def _digest(self) -> str:
        return digest_of(text_files(self.path, "task.path")[0])

    @property
    def _columns(self) -> Columns:
        text = [self.text_column or "text", self.pair_column] if self.pair_column else self.text_column
        return Columns(text or None, self.response_column or None, self.label_column or None,
                       self.client_column or None, self.group_column or None, self.unlabelled,
                       needs_group=self.reader != "current")

    @property
    def _format(self) -> Format:
        names = tuple(name.strip() for name in self.column_names.split(",")) if self.column_names else None
        return Format(names=names, wanted=self._columns.named)

    def _class_values(self, labels: Sequence[str]) -> list[Any]:
        return written_values(labels)

    def external_files(self) -> dict[str, str]:
        """Fingerprints of what is read from outside the run folder; see `file_fingerprints`."""
        found = fingerprint("task.tokenizer", self.tokenizer, "tokenizer")
        with suppress(BadInput):
            found[f"task.path = {self.path!r}"] = self._digest
        return found

    def load(self) -> Data:
        rows, names, _, report = self._tokenised()
        labels = names.get("labels", ())
        favourable = named_classes(self.favourable_label or None, None, labels)["favourable"]
        if self.reader != "current" and self.group_column and not self.favourable_label and len(labels) == 2:
            favourable = 1   # earlier versions took the second label
        return data_of(rows, self.tokenizer, report.warnings, labels=labels, groups=names.get("group", ("all",)),
                       client_names=meaningful_names(names.get("client", ())), favourable=favourable,
                       validation=0 if "validation" in rows else self.validation, stratified=self.stratified)

    def _tokenised(self) -> Tokenised:
        if not self.path or not self.tokenizer:
            problem = ("task.path is empty; give a folder of text files or a JSONL file" if not self.path else
                       "task.tokenizer is empty; give the model's hub name or folder, such as distilbert/distilgpt2")
            raise BadInput(f"{problem} (in the lab: All settings, Data)")
        tokenise = partial(token_samples, tokenizer=self.tokenizer, context=self.context, end_token=self.end_token,
                           prefix="task.")
        read = partial(read_corpus, self.path, self._columns, None if self.test_share else 0, self._format, "task.path")
        if self.reader != "0.5":
            corpus = read(self.validation if self.reader == "current" else 0)   # 0.9 trained on marked samples
            tokens = tokenise(corpus)
        else:
            corpus = earlier_texts.read_files(self.path, self._columns, read)
            tokens = tokenise(corpus, conversation=earlier_texts.conversation_tokens)
        corpus.notes += _numeric_labels(corpus.values.get("labels", []))
        found = tokenised(corpus, tokens, Splitting(self.test_share, self.validation), stratified=self.stratified)
        REPORTS[f"{self!r}{self._digest}"] = found.report
        return found

    def remarks(self, plan: Any) -> Iterator[str]:
        yield from super().remarks(plan)
        if (count := len(self.report.clients)) > 1 and count != plan.world.clients:
            yield Problem(f"the files name {count:,} clients, which the partition ignores",
                          "set partition=natural to keep them")

    def phrase(self) -> str:
        goal = "to predict the next token" if self.models_language else f"to predict their {self.label_column}"
        return f"the texts in {self.path}, in samples of at most {self.context} tokens of {self.tokenizer}, {goal}"


def _numeric_labels(labels: list[str | None]) -> Iterator[str]:
    """This task only classifies, so warn of labels that other readers take for numbers. Raises BadInput for scores."""
    known = [label for label in labels if label]
    numbers = [float(label.replace(",", ".")) for label in known if NUMBER.fullmatch(label)]
    if len(numbers) == len(known) and target_kind(numbers, "task.label_column") == "regression":
        target_kind(known, "task.label_column")   # as classes, they must repeat
        yield "each number among the labels is a separate class; to predict a number, use fl.from_texts"


@lru_cache(maxsize=16)
def _has_clients(path: str, format: Format, _digest: str) -> bool:
    records = records_of(path, "task.path", Reading(format))
    return bool(records.owners or records.find("client"))
