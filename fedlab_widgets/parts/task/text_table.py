"""Fills the table of samples from tokenised texts, and gives the result the form in which text tasks store it."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import alike, clean, in_order
from ...readers.held_out_clients import TEST_CLIENT, named_sets
from ...readers.samples.own_hashes import HASHES
from ...readers.samples.sample_keys import is_given, with_keys
from ...readers.samples.sample_table import SampleTable
from ...readers.samples.splitting import Split, Splitting, drawn_test_set, split
from ...readers.samples.target_kind import TargetReport
from ...readers.text.text_corpus import Corpus
from ...readers.text.text_report import TextReport
from ...readers.text.text_samples import TokenSamples
from .objective import Options
from .table_encoding import Encoded, encode, encode_validation

ROLES = {"labels": "y", "client": "client", "group": "group"}  # the names of the encoded arrays, by those in a corpus


class Tokenised(NamedTuple):
    """The arrays of a text task as a run folder stores them, the names of their codes, its fields, and its report."""

    rows: dict[str, np.ndarray]
    names: dict[str, tuple[str, ...]]
    fields: dict[str, Any]
    report: TextReport


def tokenised(
    corpus: Corpus,
    tokens: TokenSamples,
    splitting: Splitting,
    options: Options | None = None,
    favourable: Any = None,
    stratified: bool = True,
) -> Tokenised:
    """Split, encode and check the samples of a corpus. Raises BadInput.

    Args:
        corpus: The texts with their values, and any test and validation sets.
        tokens: Its samples.
        splitting: The fractions, and `split_by_time` and `split_by_id`, of whose values the corpus has the final form.
        options: For labelled texts.
        favourable: The user's argument.
        stratified: Whether a random test set keeps the proportions of the classes.
    """
    options = (options or Options()).with_kind(corpus.kind)
    table = _with_keys(_table(corpus, tokens), corpus, tokens.origin, splitting)
    parts = split(table, splitting)
    encoded = encode(parts, splitting, options, favourable)
    rows, names, notes = _in_order_of_samples(parts, encoded, corpus, tokens.origin)
    if parts.samples.is_test is None:
        classes = rows["labels"][parts.used] if stratified and names.get("labels") else None
        client = rows["client"][parts.used] if "client" in rows else None
        rows["test"][parts.used] = drawn_test_set(len(parts.samples), splitting.test_share, classes, client)
        if "client" in rows:
            rows[TEST_CLIENT] = rows["client"][rows["test"]]
    notes = [*corpus.notes, *encoded.notes, *notes]
    notes += (note for role, found in names.items() for note in alike(role, found))

    first = int((parts.used & ~rows["test"]).argmax())
    if "labels" in rows:
        kind, targets = corpus.kind, tuple(map(str, np.atleast_1d(corpus.values["labels"][tokens.origin[first]])))
    else:
        kind, targets = (
            "instruction tuning" if tokens.are_conversations else "language modelling",
            tokens.targets(first),
        )
    target = str(TargetReport(kind, names["labels"])) if "labels" in rows else ""
    report = TextReport(
        kind=kind,
        texts_read=len(corpus.texts),
        samples=len(table),
        test_samples=int(rows["test"].sum()),
        random_test=corpus.test is None,
        used=corpus.used,
        unused=tuple(corpus.unused),
        clients=names.get("client", ()),
        notes=tuple(dict.fromkeys(note.removesuffix(".") for note in notes)),
        sample=tokens.text(first),
        targets=targets,
        how_read=(target,),
    )
    return Tokenised(tokens.rows | rows, names, encoded.fields, report)


def _table(corpus: Corpus, tokens: TokenSamples) -> SampleTable:
    """One row per sample. The windows of a long text share its values."""
    origin = tokens.origin
    masks: dict[str, Any] = {"is_test": corpus.test, "is_validation": corpus.validation}
    masks = {name: np.array(mask)[origin] for name, mask in masks.items() if mask is not None}
    is_trained = ~np.any([np.zeros(len(origin), dtype=bool), *masks.values()], axis=0)
    if "is_validation" in masks and not masks["is_validation"].any():
        raise BadInput("validation has no usable text; give at least one, or validation=0")
    if not is_trained.any():
        raise BadInput("texts has no text to train on outside the test set; add some")
    table = SampleTable(tokens.hashes(), **masks, has_separate_test_set=True)
    for role, values in corpus.values.items():
        each = [values[i] for i in origin]
        if role == "labels" and corpus.kind != "classification":
            table = replace(table, target=np.array(each))
            continue
        counted = np.flatnonzero(is_trained if role == "client" else [role != "group" or v is not None for v in each])
        for i in (i for i in counted if each[i] is None):
            raise BadInput(f"{role} is missing for texts[{origin[i]}]; drop such texts, or give them a value")
        names = tuple(in_order({str(each[i]) for i in counted}))
        if role == "labels":
            if len(names) < 2:
                raise BadInput(f"labels contains only one class, {names[0]}; a task needs at least two")
            table = replace(table, target=np.array(each, dtype=object), classes=names)
        elif role == "client":
            table = replace(table.of_client(_owners(corpus, origin, names)), order={**table.order, role: names})
        else:
            table = replace(table, group=np.array(each, dtype=object), order={**table.order, role: names})
    return table


def _owners(corpus: Corpus, origin: np.ndarray, clients: tuple[str, ...]) -> np.ndarray:
    """The client of each sample. That of a held-out text may be named by its file or key."""
    files = {owner for owner in corpus.owners.values() if isinstance(owner, Path)}
    by_file = {file: client for client, file in named_sets(files, clients)}
    named = (corpus.owners.get(i, corpus.values["client"][i]) for i in origin)
    return np.fromiter((by_file.get(owner, owner) for owner in named), dtype=object)


def _with_keys(table: SampleTable, corpus: Corpus, origin: np.ndarray, splitting: Splitting) -> SampleTable:
    """Texts that were given as a separate set have no time or ID, so they share a rank after all others."""
    import pandas as pd

    if not (is_given(splitting.by_time) or is_given(splitting.by_id)):
        return table
    has_key = origin < min(map(len, corpus.keys.values()), default=len(corpus.texts))
    given = {"split_by_time": splitting.by_time, "split_by_id": splitting.by_id}
    given |= {name: pd.DataFrame([values[i] for i in origin[has_key]]) for name, values in corpus.keys.items()}
    keyed = with_keys(table.only(has_key), given["split_by_time"], given["split_by_id"])
    ((name, ranks),) = keyed.keys.items()
    padding = 0, int((~has_key).sum())
    column: dict[str, Any] = {name.removesuffix("s"): np.pad(ranks, padding, constant_values=len(table))}
    if keyed.hash is not None:
        column["hash"] = np.pad(keyed.hash, padding)
    if keyed.id_name is not None:
        column["id_name"] = np.array([*keyed.id_name, *map(corpus.held_out_ids.get, origin[~has_key])], dtype=object)
    return replace(table, **column, notes=keyed.notes)


def _in_order_of_samples(
    parts: Split, encoded: Encoded, corpus: Corpus, origin: np.ndarray
) -> tuple[dict[str, np.ndarray], dict[str, tuple[str, ...]], list[str]]:
    """The arrays with the validation samples in their places, the names of their codes, and notes on these samples."""
    held, new_groups, notes = encode_validation(parts.validation, encoded) if parts.validation else ({}, (), [])

    def of_all(name: str) -> np.ndarray:
        values = encoded.rows.get(name, np.zeros(len(parts.samples), dtype=bool))
        every = np.zeros((len(origin), *values.shape[1:]), dtype=values.dtype)
        every[parts.used], every[~parts.used] = values, held.get(name, 0)
        return every

    rows = {name: of_all(name) for name in ("test", *parts.samples.keys)}
    if HASHES in encoded.rows:
        rows[HASHES] = of_all(HASHES)
        rows[HASHES][~parts.used] = np.arange((~parts.used).sum())  # these never train, so any numbers will do
    rows |= {role: of_all(ROLES[role]) for role in corpus.values}
    names = {role: encoded.names[ROLES[role]] for role in corpus.values}
    if parts.validation:
        rows["validation"] = ~parts.used
    if new_groups:
        found = (*names["group"], *new_groups)
        names["group"] = tuple(in_order(found))
        rows["group"] = np.array([*map(names["group"].index, found), -1])[rows["group"]]
    if TEST_CLIENT in encoded.rows:  # stored runs also have the code of each test text's own value
        codes = {name: code for code, name in enumerate(names["client"])}
        own = (corpus.values["client"][i] for i in origin[rows["test"]])
        rows["client"][rows["test"]] = [codes.get(clean(name or ""), -1) for name in own]
        rows[TEST_CLIENT] = encoded.rows[TEST_CLIENT]
    return rows, names, notes
