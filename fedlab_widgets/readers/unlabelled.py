"""Labels that stand for "no label", as -1 does in scikit-learn. See `unlabelled` in `fl.from_arrays`."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from numbers import Real
from typing import Any

import numpy as np

from ..core.advice import advice
from ..core.errors import BadInput
from ..core.identifiers import match


def is_unlabelled(labels: Any, unlabelled: Any) -> np.ndarray:
    """Which samples [n] have the label `unlabelled`, however it is spelled."""
    if unlabelled is None or unlabelled is False:
        return np.zeros(len(labels), dtype=bool)
    import pandas as pd

    if unlabelled is True or not isinstance(unlabelled, (str, Real)) or np.size(labels) != len(labels):
        raise BadInput(f"unlabelled = {unlabelled!r:.40} must be one label, such as -1, or False, and each sample must "
                       "have one label. For pixels or tokens, pass a loss with ignore_index")
    if (values := np.asarray(labels).reshape(-1)).dtype.kind in "iuf" and not isinstance(unlabelled, str):
        return values == unlabelled
    codes, distinct = pd.factorize(values)
    marks = [match(unlabelled, [name, _signed(name)]) is not None for name in map(str, distinct)]
    return np.array([*marks, False])[codes]   # a missing value has the code -1


def _signed(name: str) -> str:
    """A negative number as spreadsheets also write it: −1, (1) or 1-."""
    return re.sub(r"^(?:[−–]([\d.,]+)|\(([\d.,]+)\)|([\d.,]+)-)$", r"-\1\2\3", name)


def marker_notes(classes: Collection[str], unlabelled: Any) -> list[str]:
    """A warning if a class looks like a mark for unlabelled samples. Even -1, 0 and 1 may be meant either way."""
    negative = [name for name in map(_signed, classes) if name.startswith("-")]
    marker = match(-1, negative) or match(-100, negative)
    if unlabelled is False or marker is None or len(negative) > 1 or len(classes) < 3:
        return []
    fix = advice("unlabelled", f"declare them with unlabelled={marker}, or confirm the class with unlabelled=False")
    return [f"the label {marker} is a class of its own, but often marks unlabelled samples; {fix}"]


def links(labelled: np.ndarray, unlabelled: np.ndarray, values: Mapping[str, Any],
          codes: Mapping[str, Any]) -> dict[str, np.ndarray]:
    """How unlabelled samples relate to the labelled ones: the fields of `Unlabelled` other than its inputs.

    Args:
        labelled: The mask [n] of the labelled samples.
        unlabelled: The mask [n] of the others that can be used.
        values: The "client" and "group" of all n samples and their ranks by "times" or "ids", as far as there are any.
        codes: The "client" and "group" indices of the labelled samples, -1 where they have none.
    """
    import pandas as pd

    def of_equal(names: Any, known: np.ndarray) -> np.ndarray:
        """For each sample [n], the largest of `known` among the labelled samples with its name, or -1."""
        places, distinct = pd.factorize(np.asarray(names))
        table = np.full(len(distinct) + 1, -1, dtype=np.int64)   # the last entry is for missing values
        np.maximum.at(table, places[labelled], known[:labelled.sum()])
        return table[places]

    found = {name: np.zeros(len(labelled), np.int64) for name in ("client", "group")}
    for name in found:
        if values.get(name) is not None and codes.get(name) is not None:
            found[name] = of_equal(values[name], np.asarray(codes[name]))
    found["index"], found["anchor"] = np.arange(len(labelled)), np.full(len(labelled), -1)
    if "ids" in values:
        found["anchor"] = of_equal(values["ids"], np.arange(labelled.sum()))
    elif "times" in values:   # the client's next labelled sample, or else its last
        order = np.lexsort((labelled, values["times"]))
        client = np.zeros(len(order)) if values.get("client") is None else pd.factorize(np.asarray(values["client"]))[0]
        anchors = pd.Series(np.where(labelled, labelled.cumsum() - 1, np.nan)[order]).groupby(client[order])
        found["anchor"][order] = anchors.bfill().fillna(anchors.ffill()).fillna(-1)
    return {name: each[unlabelled].astype(np.int64) for name, each in found.items()}
