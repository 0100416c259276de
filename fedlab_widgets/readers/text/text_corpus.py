"""From records to texts with their labels, clients and groups. Whatever is not read here is reported as unused."""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import compress
from typing import Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from .chat import Messages, encodable, messages_of, parsed
from .text_formats import CONVERSATIONS, JSON, PAIRS, PLAIN, PROMPTS, RESPONSES, folded
from .text_records import Records


class ColumnNames(tuple[str, ...]):
    """Several columns, where a plain list has one value per text."""


class Columns(NamedTuple):
    """Where each value of a text comes from: a column's name, one value per text, or None.

    `text` may be several columns. `responses=False` asks for language modelling on the prompts.
    """

    text: str | Sequence[str] | None = None
    responses: Any = None
    labels: Any = None
    client: Any = None
    group: Any = None
    unlabelled: Any = None
    split_by_time: Any = None
    split_by_id: Any = None
    kind: str | None = "classification"   # of labelled texts; None infers it
    needs_group: bool = False   # 0.9 dropped the texts without one

    @property
    def text_columns(self) -> list[str]:
        return [self.text] if isinstance(self.text, str) else list(self.text or ())

    @property
    def named(self) -> tuple[str, ...]:
        sources = (self.responses, self.labels, self.client, self.group, self.split_by_time, self.split_by_id)
        names = [name for each in sources for name in (each if isinstance(each, ColumnNames) else [each])]
        return tuple(folded(name) for name in (*self.text_columns, *names) if isinstance(name, str))


@dataclass(frozen=True)
class Tokens:
    """A text that was given as token IDs, and which of them are targets if not all."""

    ids: tuple[int, ...]
    targets: tuple[bool, ...] | None = None


Text = str | tuple[str, str] | Messages | Tokens


@dataclass
class Corpus:
    """Texts, each with its label, client and group where there are any, and whether it is in the test set.

    A text that was dropped is None. `used` has the role of each column that was read, and `unused` the others.
    `owners` has, by position, what names the client of each text that came in a separate test or validation set.
    `keys` has the values of "split_by_time" or "split_by_id" for the other texts, and `held_out_ids` the IDs of these.
    Unless `kind` is "classification", the labels are numbers, and `target_names` are those of their columns.
    """

    texts: list[Any]
    values: dict[str, list[Any]]
    test: list[bool] | None = None
    notes: list[str] = field(default_factory=list)
    used: dict[str, str] = field(default_factory=dict)
    unused: list[str] = field(default_factory=list)
    validation: list[bool] | None = None
    owners: dict[int, Any] = field(default_factory=dict)
    keys: dict[str, list[Any]] = field(default_factory=dict)
    kind: str = "classification"
    target_names: tuple[str, ...] = ()
    held_out_ids: dict[int, str | None] = field(default_factory=dict)
    starts: tuple[int, ...] = ()   # of the separate test and validation sets

    @property
    def positions(self) -> np.ndarray:
        """The position of each text among those with which it was given."""
        positions = np.arange(len(self.texts))
        for start in self.starts:
            positions[start:] -= positions[start:start + 1]
        return positions

    def with_test_set(self, test: Corpus, argument: str = "test") -> Corpus:
        """The corpus with further texts, which are its test set, or its validation set if `argument` says so."""
        if lacking := self.values.keys() - test.values.keys() - {"client"}:
            raise BadInput(f"{argument} has no {min(lacking)}, but the training texts do; give them in the same form")
        values = {name: [*mine, *test.values.get(name, [None] * len(test.texts))] for name, mine in self.values.items()}
        unused = [*self.unused, *(name for name in test.unused if name not in self.used)]
        masks = {name: mask and mask + [False] * len(test.texts)
                 for name, mask in (("test", self.test), ("validation", self.validation))}
        masks[argument] = [False] * len(self.texts) + [True] * len(test.texts)
        owners = self.owners | {len(self.texts) + i: owner for i, owner in test.owners.items()}
        ids = self.held_out_ids | {len(self.texts) + i: name for i, name in test.held_out_ids.items()}
        return Corpus([*self.texts, *test.texts], values, masks["test"],
                      list(dict.fromkeys([*self.notes, *test.notes])), test.used | self.used,
                      list(dict.fromkeys(unused)), masks["validation"], owners, self.keys,
                      target_names=self.target_names, starts=(*self.starts, len(self.texts)), held_out_ids=ids)

    def drop(self, places: Iterable[int], why: str) -> None:
        """Leave out texts, and say so."""
        if dropped := [i for i in places if self.texts[i] is not None]:
            self.notes.append(f"{len(dropped):,} of {len(self.texts):,} texts were dropped {why}, such as "
                              f"texts[{dropped[0]}]")
        for i in dropped:
            self.texts[i] = None


class Cells:
    """The only access to the records' values. It remembers which columns were read, and for what."""

    def __init__(self, records: Records, argument: str):
        self.records, self.argument, self.used, self.notes = records, argument, dict[Any, str](), dict[str, None]()

    def find(self, *names: str) -> Any:
        """The first of these columns that exists and has no role yet."""
        return next((found for name in names if (found := self.records.find(name)) not in (None, *self.used)), None)

    def read(self, role: str, given: Any, argument: str = "") -> list[Any]:
        """The values of a column, None where a record lacks it; or those that were given, one per text."""
        rows = self.records.rows
        if not isinstance(given, str):
            listed = given.tolist() if hasattr(given, "tolist") else list(given) if np.iterable(given) else [given]
            if len(listed) != len(rows):
                raise BadInput(f"{role} has {len(listed):,} values, but {self.argument} has {len(rows):,} texts; give "
                               "one per text, or the name of a column")
            return list(map(_plain, listed))
        if (name := self.records.find(given)) is None:
            raise BadInput(f"{argument or role} = {given!r} is not a column of the texts; choose from {self.choices}")
        self.used.setdefault(name, role)
        return [_plain(row.get(name)) for row in rows]

    def optional(self, role: str, *names: str, items: Any = None) -> list[Any]:
        """The first of these columns, else None for each text. With `items`, it must hold lists of these types."""
        absent = [None] * len(self.records.rows)
        if (name := self.find(*names)) is None:
            return absent
        values = [structured(value) if items else value for value in self.read(role, name)]
        if items and not all(isinstance(value, list) and all(isinstance(item, items) for item in value)
                             for value in values if value):
            del self.used[name]   # it means something else, as a patient's history does
            return absent
        return values

    def names_in(self, given: Any) -> list[str]:
        """The columns that an argument names; none if it has one value per text instead."""
        if isinstance(given, str):
            return [given]
        return [*given] if isinstance(given, ColumnNames) else []

    def read_several(self, role: str, given: Any) -> list[Any]:
        """Like `read`, but a list of columns gives a list of values for each record."""
        if len(names := self.names_in(given)) > 1:
            return [[*row] for row in zip(*(self.read(role, name) for name in names), strict=True)]
        return self.read(role, names[0] if names else given.to_numpy() if hasattr(given, "columns") else given)

    @property
    def unused(self) -> list[str]:
        return [str(name) for name in self.records.columns if name not in self.used
                and any(_plain(row.get(name)) not in (None, "", [], {}) for row in self.records.rows)]

    @property
    def choices(self) -> str:
        columns = ", ".join(f"{name!s:.40}" for name in self.records.columns[:20])
        tables = any(file.suffix.lower() not in JSON for file in self.records.files)
        return f"{columns} (for a table without a header, pass names=[...])" if tables else columns


def corpus_of(records: Records, columns: Columns, argument: str = "texts", classify: bool = False,
              pairs: bool = True) -> Corpus:
    """Select the texts and their values. Raises BadInput for missing columns and for entries that are not text.

    `classify` reads texts as for classification although there are no labels. `pairs` looks for the columns of a pair.
    """
    cells, classify = Cells(records, argument), classify or columns.labels is not None
    if classify and columns.responses is not None and columns.responses is not False:
        raise BadInput("labels and responses are both given; use labels for classification, or responses for "
                       "instruction tuning")
    given = {"labels": columns.labels, "client": columns.client, "group": columns.group}
    if columns.client is None:
        given["client"] = records.find("client") or records.owners
    values = {role: cells.read_several(role, source) for role, source in given.items() if source is not None}
    given = {"split_by_time": columns.split_by_time, "split_by_id": columns.split_by_id}
    keys = {role: cells.read_several(role, how) for role, how in given.items() if not isinstance(how, bool | None)}
    texts = _to_classify(cells, columns.text_columns, pairs) if classify else _to_model(cells, columns)
    return Corpus(texts, values, None, [*records.notes, *cells.notes], cells.used, cells.unused, keys=keys,
                  target_names=tuple(cells.names_in(columns.labels)))


def _to_classify(cells: Cells, named: list[str], pairs: bool) -> list[Any]:
    if not named and pairs:
        named = next(([cells.find(name) for name in pair] for pair in PAIRS if all(map(cells.find, pair))), [])
    if len(named) < 2:
        column = _text_column(cells, named, (*CONVERSATIONS, *PLAIN, *PROMPTS))
        return _texts(cells, column, "text", ("input", "context") if folded(column) == "instruction" else (), True)
    first, *others = (cells.read("second text" if i else "text", name, "column") for i, name in enumerate(named))
    return [(_string(a), _paragraphs(rest)) for a, *rest in zip(first, *others, strict=True)]


def _to_model(cells: Cells, columns: Columns) -> list[Any]:
    """Plain texts, or conversations."""
    named, responses = columns.text_columns, columns.responses
    # The rarer names of responses and prompts yield to a column of whole texts.
    rarer = bool(named or not cells.find(*PLAIN))
    prompts = (*PROMPTS, "query", "problem", "input") if rarer else PROMPTS
    is_prompt = any(folded(name) in prompts for name in named) if named else bool(
        cells.find(*prompts) and not cells.find(*CONVERSATIONS))
    if responses is None and is_prompt:
        candidates = (*RESPONSES, "chosen", "answers", "solution", "target") if rarer else RESPONSES
        responses = cells.find(*(name for name in candidates if name not in map(folded, named)))
        if responses is None and not named and not cells.find(*PLAIN, "input_ids"):
            column = cells.find(*prompts)
            raise BadInput(f"{cells.argument} has prompts in {column!r}, but no responses; set responses= to one of "
                           f"{cells.choices}, or column={column!r} to train on the prompts")
    elif responses is None and not named and cells.find(*CONVERSATIONS) and _end_with_prompts(cells):
        responses, named = cells.find("chosen", *RESPONSES), [cells.find(*CONVERSATIONS)]
    answered = responses is not None and responses is not False
    replies = cells.read("responses", responses) if answered else []
    role = "prompt" if answered else "text"
    if len(named) > 1:
        texts: list[Any] = [
            _paragraphs(row) for row in zip(*(cells.read(role, name, "column") for name in named), strict=True)]
    else:
        usual = (*prompts, *PLAIN, *CONVERSATIONS) if answered else (*CONVERSATIONS, *PLAIN, "input_ids", *prompts)
        column = _text_column(cells, named, (*usual, "chosen"))
        more = ("input", "context", "passage") if answered or folded(column) == "instruction" else ()
        texts = _texts(cells, column, role, more, False)
    if answered:
        texts = [_exchange(prompt, _reply(reply, cells), f"responses[{i}]")
                 for i, (prompt, reply) in enumerate(zip(texts, replies, strict=True))]
    if not any(isinstance(text, list) for text in texts):
        return texts
    extras = (cells.optional("system prompt", "system", "system_prompt"),
              cells.optional("earlier turns", "history", items=(list, dict)),
              cells.optional("tools", "tools", "functions", items=dict))
    return [_opened(text, system, history, tools, f"{cells.argument}[{i}]") if text and isinstance(text, list) else text
            for i, (text, system, history, tools) in enumerate(zip(texts, *extras, strict=True))]


def _end_with_prompts(cells: Cells) -> bool:
    """Whether the first conversation waits for a response, as in preference data."""
    first = structured(_plain(cells.records.rows[0].get(cells.find(*CONVERSATIONS))))
    return bool(first) and isinstance(first, list) and messages_of(first, f"{cells.argument}[0]")[-1]["role"] == "user"


def _text_column(cells: Cells, named: list[str], usual: Sequence[str]) -> str:
    if (column := named[0] if named else cells.find(*usual, "input_ids")) is None:
        raise BadInput(f"{cells.argument} has none of the columns text, messages or prompt; set column= to one of "
                       f"{cells.choices}")
    return column


def _texts(cells: Cells, column: str, role: str, more: Sequence[str], pairs: bool) -> list[Any]:
    """The entries of a column, with the columns `more` as further paragraphs of those that are strings."""
    values = cells.read(role, column, "column")
    if folded(column) in (*CONVERSATIONS, "input_ids", "chosen"):
        values = list(map(structured, values))
    texts = [_text(value, f"{cells.argument}[{i}]", pairs) for i, value in enumerate(values)]
    if any(isinstance(text, Tokens) for text in texts):
        masks = cells.optional("padding", "attention_mask")
        targets = [None] * len(texts) if pairs else cells.optional("targets", "labels")
        return [_masked(text, structured(mask), structured(labels), f"{cells.argument}[{i}]")
                for i, (text, mask, labels) in enumerate(zip(texts, masks, targets, strict=True))]
    if all(isinstance(text, str) and re.fullmatch(r"\[?\d+([, ]+\d+){3,}\]?", text) for text in texts[:20]):
        cells.notes["the texts look like token IDs, but are read as text; pass lists of integers instead"] = None
    while all(isinstance(text, str) for text in texts) and (name := cells.find(*more)):
        passage = folded(name) != "input" and folded(column) != "instruction"   # it precedes its question
        texts = [text if not extra.strip() else f"{extra}\n\n{text}" if passage else f"{text}\n\n{extra}"
                 for text, extra in zip(texts, map(_string, cells.read(role, name)), strict=True)]
    return texts


def _plain(value: Any) -> Any:
    """A value without arrays, and None if it is missing."""
    if isinstance(value, str):
        return value
    value = value.tolist() if hasattr(value, "tolist") else value
    if isinstance(value, Mapping):
        return {key: _plain(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return list(map(_plain, value))
    return None if type(value).__name__ in ("NAType", "NaTType") or value != value else value


def structured(value: Any) -> Any:
    """The list that a cell of a CSV file holds as JSON or as pandas prints it; any other value as it is."""
    if isinstance(value := parsed(value), str) and value.startswith("["):
        with suppress(ValueError, TypeError, SyntaxError, RecursionError, MemoryError):
            return ast.literal_eval(value)
    return value


def _string(value: Any) -> str:
    if isinstance(value, list):
        return _paragraphs(value)
    if isinstance(value, dict):
        value = json.dumps(value, ensure_ascii=False, default=str)
    return "" if value is None else encodable(str(value))


def _paragraphs(values: Iterable[Any]) -> str:
    return "\n\n".join(text for text in map(_string, values) if text.strip())


def _text(value: Any, where: str, pairs: bool) -> Text:
    if value is None or isinstance(value, str) or value == []:
        return _string(value)
    if isinstance(value, list) and all(type(item) is int for item in value):
        return Tokens(tuple(value))
    if pairs and isinstance(value, list) and len(value) == 2 and all(isinstance(item, str) for item in value):
        return _string(value[0]), _string(value[1])
    return messages_of(value, where)


def _masked(text: Any, mask: Any, labels: Any, where: str) -> Any:
    """Token IDs without their padding. As in `transformers`, labels repeat them, with -100 where there is no loss."""
    if not isinstance(text, Tokens):
        return text
    ids, mask = text.ids, [1] * len(text.ids) if mask is None else mask
    labels = list(ids) if labels is None else labels
    if not all(isinstance(each, list) and len(each) == len(ids) for each in (mask, labels)) or any(
            label not in (token, -100) for token, label in zip(ids, labels, strict=True)):
        raise BadInput(f"{where} has an attention_mask or labels that do not match its token IDs; give one value per "
                       'token, with labels that repeat the IDs or are -100, or set labels="labels" to classify')
    targets = tuple(label != -100 for label in compress(labels, mask))
    return Tokens(tuple(compress(ids, mask)), None if all(targets) else targets)


def _reply(value: Any, cells: Cells) -> Any:
    """A response as a string or as messages. Of several answers, as SQuAD lists them, it is the first."""
    while isinstance(value, (list, dict)):
        first = value[0] if value and isinstance(value, list) else value
        if isinstance(first, dict) and first.keys() & {"role", "from"}:
            return value
        if isinstance(value, dict) and "text" not in value:   # structured output
            break
        if isinstance(value, dict):
            cells.notes |= {f"{key!r} in the responses is not used": None for key in value if key != "text"}
        elif any(other != first for other in value):
            cells.notes["where there are several answers, only the first is used"] = None
        value = value["text"] if isinstance(value, dict) else first or None
    return _string(value)


def _exchange(prompt: Any, reply: Any, where: str) -> str | Messages:
    if not prompt or not reply:
        return ""
    asked, answer = messages_of(prompt, where), messages_of(reply, where, "assistant")
    repeats_prompt = len(answer) > len(asked) and answer[:len(asked)] == asked
    return answer if repeats_prompt else [*asked, *answer]


def _opened(messages: Messages, system: Any, history: Any, tools: Any, where: str) -> Messages:
    """A conversation with its system prompt, earlier turns and tools."""
    history, system = history or [], _string(system)
    if all(isinstance(turn, list) and len(turn) == 2 for turn in history):
        history = [{"role": role, "content": _string(text)} for turn in history
                   for role, text in zip(("user", "assistant"), turn, strict=True)]
    start = int(messages[0]["role"] == "system")
    messages = [*messages[:start], *messages_of(history, f"the history of {where}"), *messages[start:]]
    if system.strip() and (first := {"role": "system", "content": system}) != messages[0]:
        messages.insert(0, first)
    if tools:
        messages[0] = messages[0] | {"tools": tools}
    return messages
