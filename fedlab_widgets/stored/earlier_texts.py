"""Texts as version 0.5 read them, so that its runs open with their own samples. Nothing here may be corrected."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import numpy as np

from ..core.decoding import Encoding, as_utf8
from ..core.errors import BadInput
from ..core.identifiers import spell
from ..readers import splits
from ..readers.tables.csv_layout import CsvFile
from ..readers.tables.read_table import content_of, parquet_frame, reading
from ..readers.text.chat import Messages, encodable, rendered
from ..readers.text.text_corpus import Cells, Columns, Corpus
from ..readers.text.text_formats import (
    CONVERSATIONS,
    JSON,
    PLAIN,
    PROMPTS,
    RESPONSES,
    TABLES,
    decoded,
    json_values,
    one_column,
    text_files,
)
from ..readers.text.text_input import columns_of_test
from ..readers.text.text_records import Records, rows_in, transposed
from ..readers.text.tokenizer import token_ids
from .earlier_encoding import decoded_as_in_0_9


def read_corpus(texts: Any, columns: Columns, test: Any = None, encoding: Encoding = None) -> Corpus:
    if type(texts).__name__.endswith("DatasetDict"):
        texts, test = texts.get("train"), texts.get("validation", texts.get("test")) if test is None else test
    corpus = _corpus(_records(texts, encoding), columns)
    if splits.is_mask(test):
        corpus.test = splits.mask_of(test, len(corpus.texts), "texts, ").tolist()
    elif not splits.is_share(test):
        test, columns = columns_of_test(test, columns)
        corpus = corpus.with_test_set(_corpus(_records(test, encoding), columns))
    return corpus


def _records(texts: Any, encoding: Encoding) -> Records:
    if isinstance(texts, (str, os.PathLike)):
        path, files = Path(os.path.expanduser(texts)), text_files(texts, "task.path")[0]
        if files == [path]:
            return Records(_rows(path, encoding))
        nested = [file for file in files if file.parent != path]
        each = [(file.relative_to(path).parts[0] if nested else file.stem, _rows(file, encoding))
                for file in nested or files]
    elif not isinstance(texts, Mapping):
        return Records(rows_in(texts, "texts"))
    elif texts.keys() & {*PROMPTS, *CONVERSATIONS, *PLAIN}:
        return Records(transposed(texts, "texts"))
    else:
        each = [(client, _records([own] if isinstance(own, str) and not os.path.exists(own) else own, encoding).rows)
                for client, own in texts.items()]
    return Records([row for _, rows in each for row in rows], [owner for owner, rows in each for _ in rows])


def _rows(file: Path, encoding: Encoding) -> list[Any]:
    encoding = encoding or decoded_as_in_0_9
    if file.suffix.lower() not in TABLES:
        text = decoded(file, file.name, encoding)
        return rows_in(json_values(text, file.name) if file.suffix.lower() in JSON else [text], file.name)
    content = content_of(file, file.name)
    with reading(file.name):
        if content.is_parquet:
            return parquet_frame(content, exact=True).to_dict("records")
        raw = as_utf8(content.raw, file.name, encoding)[0].replace(b"\r\n", b"\n")
        if re.match(rb'"?\w+"?\n', raw):
            return one_column(raw)
        table = CsvFile(raw, file.name, semicolons=True)
        table.name_columns(None, False)
        return table.read(text=True).dropna(how="all").to_dict("records")


def _corpus(records: Records, columns: Columns) -> Corpus:
    cells, first, responses = Cells(records, "texts"), records.find, columns.responses
    if responses is None and columns.labels is None and not (columns.text or first(*CONVERSATIONS)) and first(*PROMPTS):
        responses = first(*RESPONSES)
    column = columns.text or first(*((*CONVERSATIONS, *PLAIN, *PROMPTS) if responses is None else (*PROMPTS, *PLAIN)))
    texts = [_text(text) for text in cells.read("text", str(column or "text"))]
    if column == first("instruction") and (more := first("input", "context")):
        texts = [f"{text}\n\n{extra}" if isinstance(text, str) and isinstance(extra, str) and extra.strip() else text
                 for text, extra in zip(texts, cells.read("text", more), strict=True)]
    if responses is not None:
        replies = [_text(str(reply) if isinstance(reply, (int, float)) else reply)
                   for reply in cells.read("responses", responses)]
        texts = [[*_messages(prompt, "user"), *_messages(reply, "assistant")] if prompt and reply else ""
                 for prompt, reply in zip(texts, replies, strict=True)]
    client = columns.client if columns.client is not None else first("client") or records.owners
    values = {name: [None if value is None else spell(value) or None for value in cells.read(name, source)]
              for name, source in (("labels", columns.labels), ("client", client), ("group", columns.group))
              if source is not None}
    return Corpus(texts, values, used=cells.used, unused=cells.unused)


def _text(value: Any) -> str | Messages:
    return encodable(value or "") if value is None or isinstance(value, str) else _messages(value, "user")


def _messages(value: Any, role: str) -> Messages:
    if isinstance(value, str):
        return [{"role": role, "content": value}]
    try:
        turns = [(m.get("role", m.get("from")).lower(), encodable(m.get("content", m.get("value")))) for m in value]
    except (AttributeError, TypeError):
        raise BadInput(f"{value!r:.60} is not a text or a conversation that version 0.5 reads") from None
    return [{"role": {"human": "user", "gpt": "assistant"}.get(who, who), "content": text} for who, text in turns]


def conversation_tokens(tokenizer: Any, messages: Messages, *_: Any) -> tuple[np.ndarray, np.ndarray]:
    text = rendered(tokenizer, messages)
    ids = token_ids(tokenizer, text)

    def place(characters: int) -> int:
        return len(os.path.commonprefix([token_ids(tokenizer, text[:characters]), ids]))

    responses, at = np.zeros(len(ids), bool), 0
    for i, message in enumerate(messages):
        content = message["content"].strip()
        found = text.find(content, at)
        begin, end = (found, found + len(content)) if found >= 0 else (at, at)
        if message["role"] == "assistant" and content and i:
            before, through = rendered(tokenizer, messages[:i], ask=True), rendered(tokenizer, messages[:i + 1])
            begin = len(before) if text.startswith(before) else begin
            if text.startswith(through):
                end = len(through)
            elif tokenizer.eos_token and text.startswith(tokenizer.eos_token, end):
                end += len(tokenizer.eos_token)
            responses[place(begin):place(end)] = True
        at = end
    return np.array(ids, np.int32), responses


def read_files(path: str, columns: Columns, read_today: Callable[[], Corpus]) -> Corpus:
    """The corpus of `TextFiles(reader="0.5")`, with a note if today's reader gives another."""
    corpus = read_corpus(path, columns)
    with suppress(BadInput):
        today = read_today()
        if (today.texts, today.values, today.test) == (corpus.texts, corpus.values, None):
            return corpus
    corpus.notes.append("task.reader = '0.5' reads these files differently: it may drop parts of the "
                        "records or train on test files; set it to 'current' for new runs")
    return corpus
