"""Test and validation samples that are given apart from the training samples, as arrays."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import numpy as np
import torch

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.identifiers import clean, matcher
from ...readers import splits
from ...readers.held_out_clients import client_codes
from ...readers.unlabelled import is_unlabelled
from .array_fields import as_array, features, per_sample


@dataclass(frozen=True)
class HeldOutArrays:
    """Samples whose classes, groups and clients are still the user's values.

    Attributes:
        client: The name of each sample's client, or None where it has none.
        index: Each sample's position in the user's training data, or -1 if it is not from there.
    """

    x: np.ndarray
    y: np.ndarray
    group: np.ndarray
    client: np.ndarray
    index: np.ndarray

    @classmethod
    def of(cls, x: np.ndarray, y: np.ndarray, group: Any = None, client: Any = None, index: Any = -1) -> HeldOutArrays:
        """The samples, where `client` and `index` may be one value for all."""
        group = np.zeros(len(x), int) if group is None else group
        return cls(x, y, group, np.full(len(x), client, dtype=object), np.full(len(x), index, dtype=np.int64))

    @classmethod
    def joined(cls, sets: Sequence[HeldOutArrays]) -> HeldOutArrays:
        columns = zip(*(vars(each).values() for each in sets), strict=True)
        return sets[0] if len(sets) == 1 else cls(*map(np.concatenate, columns))

    def only(self, mask: np.ndarray) -> HeldOutArrays:
        return self if mask.all() else HeldOutArrays(*(values[mask] for values in vars(self).values()))


def separate_set(
    argument: str, given: Any, train: Mapping[str, np.ndarray], entries: Sequence[str], unlabelled: Any
) -> HeldOutArrays | None:
    """The labelled samples in `test=` or `validation=` of `from_arrays`; None for a fraction or a mask.

    Args:
        argument: The argument's name.
        given: Its value.
        train: The training samples' "x" and "y".
        entries: Which of "y", "group" and "client" the training samples were given with.
        unlabelled: As in `from_arrays`.
    """
    if isinstance(given, HeldOutArrays):
        return given
    if isinstance(given, Mapping) and given:
        sets = [_checked(f"{argument}[{name!r}]", each, train, entries, name) for name, each in given.items()]
    elif splits.is_pair(given) or "y" not in entries and getattr(given, "ndim", 0) > 1:
        sets = [_checked(argument, given, train, entries)]
    else:
        return None
    samples = HeldOutArrays.joined(sets)
    samples = samples.only(~is_unlabelled(samples.y, unlabelled))
    if not len(samples.x):
        raise BadInput(f"{argument} x has shape {samples.x.shape}. Give at least one labelled sample.")
    return samples


def _checked(
    argument: str, given: Any, train: Mapping[str, np.ndarray], entries: Sequence[str], client: Any = None
) -> HeldOutArrays:
    if not splits.is_pair(given):
        given = (given,) if "y" in entries else (given, np.zeros(len(given)))
    needed = 3 if "group" in entries else 2
    names_clients = "client" in entries and len(given) == needed + 1
    if len(given) != needed and not names_clients:
        raise BadInput(
            f"{argument} has {len(given)} entries. Give (X, y, group) if the task has groups, else (X, y). If it "
            "has clients, the samples' clients may follow."
        )
    x = features(f"{argument} X", given[0])[0]
    y = per_sample(f"{argument} y", given[1], len(x), scalar=False)
    for field, values in (("x", x), ("y", y)):
        if values.shape[1:] != train[field].shape[1:]:
            raise BadInput(
                f"{argument} {field} has shape {values.shape}, but the training data have {train[field].shape}. "
                "Give at least one labelled sample, prepared in the same way."
            )
    group = per_sample(f"{argument} group", given[2], len(x)) if "group" in entries else None
    if names_clients:
        client = per_sample(f"{argument} client", given[-1], len(x))
    return HeldOutArrays.of(x, y, group, client)


def validation_rows(
    samples: HeldOutArrays, rows: Mapping[str, np.ndarray], names: Mapping[str, tuple[str, ...]]
) -> tuple[dict[str, np.ndarray], tuple[str, ...], list[str]]:
    """Encode validation samples as a task's `rows` are, whose codes have these `names`.

    Returns:
        The arrays to store, the names of the groups that only these samples have, and notes.
    """
    if not len(samples.x):
        raise BadInput("validation selects no labelled sample. Give at least one, or validation=0.")
    group, new_groups = _codes(samples.group, names.get("group", ("0",)))
    y = _targets(samples.y, rows["y"], names["y"])
    stored = {"x": samples.x, "y": y, "group": group, "index": samples.index}
    notes: list[str] = []
    if "client" in rows:
        stored["client"], notes = client_codes(samples.client, names["client"], "validation")
    if new_groups:
        notes.append(f"validation has groups that the training data lack: {splits.some(new_groups)}")
    trained = ~rows["test"] if "test" in rows else slice(None)
    known = splits.sample_hashes(rows["x"], rows["y"])[trained]
    notes += splits.overlap(known, splits.sample_hashes(samples.x, y), "validation")
    return {f"validation_{name}": np.ascontiguousarray(values) for name, values in stored.items()}, new_groups, notes


def _targets(y: np.ndarray, trained: np.ndarray, labels: tuple[str, ...]) -> np.ndarray:
    if labels:
        codes, unseen = _codes(y, labels)
        if unseen:
            raise BadInput(
                f"validation has labels that the training data lack: {splits.some(unseen)}. Spell them as in "
                f"training, for example {labels[0]!r}, or drop these samples."
            )
        return codes
    try:
        y = y.astype(trained.dtype)
    except (TypeError, ValueError) as error:
        raise BadInput(f"validation y must hold numbers, as the training targets do ({error}).") from None
    if not np.isfinite(y).all():
        raise BadInput("validation y has infinite values. Drop these samples.")
    return y


def _codes(values: np.ndarray, names: tuple[str, ...]) -> tuple[np.ndarray, tuple[str, ...]]:
    """The index of each value among the names and then the new names, and those."""
    import pandas as pd

    places, distinct = pd.factorize(as_array(values).reshape(-1))
    find = matcher(names)
    spelled = [find(value) or clean(str(value)) for value in distinct]
    new = tuple(sorted(set(spelled) - set(names)))
    index = {name: i for i, name in enumerate((*names, *new))}
    return np.array([index[name] for name in spelled], dtype=np.int64)[places], new


def with_validation_samples(data: Data, samples: Mapping[str, torch.Tensor]) -> Data:
    """The data with the samples of `validation_rows` after the training samples."""
    joined: dict[str, Any] = {name: torch.cat([vars(data)[name], values]) for name, values in samples.items()}
    is_validation = torch.arange(len(joined["y"])) >= len(data.y)
    if data.ids is not None:  # only those of training samples are used
        joined["ids"] = torch.nn.functional.pad(data.ids, (0, int(is_validation.sum())))
    return replace(data, **joined, is_validation=is_validation, times=None)
