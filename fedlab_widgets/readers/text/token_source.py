"""Token sequences of unequal lengths, padded batch by batch."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.client_data import Data
from ...core.data.lazy_inputs import LazyInputs
from ...core.data.model_io import Inputs
from ...core.data.targets import IGNORE
from ..held_out_clients import TEST_CLIENT
from ..samples.own_hashes import HASHES
from .tokenizer import pad_id, tokenizer_of

# The logits of one token take 200 kB for a vocabulary of 50,000, and its activations ten times that in training.
CPU_TOKENS, GPU_TOKENS = 256, 2048


def tokens_at_once(device: torch.device) -> int:
    """How many tokens, padding included, go through a model in one pass."""
    return CPU_TOKENS if device.type == "cpu" else GPU_TOKENS


def by_length(lengths: np.ndarray, tokens: int) -> list[np.ndarray]:
    """Positions of samples, longest first, in batches of one sample or at most `tokens` tokens with padding.

    >>> [batch.tolist() for batch in by_length(np.array([2, 9, 3, 4]), 8)]
    [[1], [3, 2], [0]]
    """
    order, found, at = np.argsort(-lengths, kind="stable"), [], 0
    while at < len(order):
        count = max(1, tokens // max(int(lengths[order[at]]), 1))
        found.append(order[at:at + count])
        at += count
    return found


@dataclass(eq=False)
class TokenSource:
    """The samples of a text task, as a `Source` of `LazyInputs`. Sample i is `tokens[starts[i]:][:lengths[i]]`.

    For language modelling a batch is x [B, T], the tokens but the last, and y [B, T], the token that follows each, or
    IGNORE. Padding is on the right, where no causal model sees it. For classification, x holds `input_ids` and
    `attention_mask`, and y [B] the labels.
    """

    tokens: np.ndarray
    starts: np.ndarray
    lengths: np.ndarray
    tokenizer: str                       # its name or folder
    responses: np.ndarray | None = None  # of conversations: which tokens are targets
    labels: np.ndarray | None = None
    pad: int = 0
    notes: tuple[str, ...] = ()          # what was dropped or truncated
    sample_shape: tuple[int, ...] = ()   # lengths vary
    shared_random: bool = False
    segments: np.ndarray | None = None   # of text pairs: the `token_type_ids`, if the tokenizer has them
    ignores_padding = True

    @property
    def longest(self) -> int:
        """The most tokens that a model reads at once."""
        return int(self.lengths.max()) - (self.labels is None)

    def read(self, indices: np.ndarray) -> tuple[Tensor | Inputs, Tensor]:
        lengths = self.lengths[indices]
        real = np.arange(lengths.max(initial=1)) < lengths[:, None]
        places = (self.starts[indices, None] + np.arange(real.shape[1])) * real
        ids = np.where(real, self.tokens[places], self.pad).astype(np.int64)
        if self.labels is not None:
            inputs = {"input_ids": torch.from_numpy(ids), "attention_mask": torch.from_numpy(real.astype(np.int64))}
            if self.segments is not None:
                inputs["token_type_ids"] = torch.from_numpy((self.segments[places] * real).astype(np.int64))
            return Inputs(inputs), torch.from_numpy(self.labels[indices])
        targets = real if self.responses is None else real & self.responses[places]
        return torch.from_numpy(ids[:, :-1].copy()), torch.from_numpy(np.where(targets[:, 1:], ids[:, 1:], IGNORE))

    def as_batch(self, x: Any, y: Tensor) -> Any:
        return x.value if isinstance(x, Inputs) else x, y

    def batches(self, indices: np.ndarray, device: torch.device | None = None) -> list[np.ndarray]:
        return by_length(self.lengths[indices] - (self.labels is None), tokens_at_once(device or torch.device("cpu")))

    def data(self, test: np.ndarray, group: np.ndarray, client: np.ndarray | None, **fields: Any) -> Data:
        """The task's data, given each sample's group and client and whether it is in the test set."""
        y = np.zeros(len(test), np.int64) if self.labels is None else self.labels
        sets: list[Any] = [values for among in (~test, test) for values in (
            LazyInputs(self, np.flatnonzero(among)), torch.from_numpy(y[among]), torch.from_numpy(group[among]))]
        fields |= dict(zip(("x", "y", "group", "test_x", "test_y", "test_group"), sets, strict=True))
        fields = {"kind": "language" if self.labels is None else "classification"} | fields | {"class_axis": -1}
        data = Data(client=None if client is None else torch.from_numpy(client[~test]), **fields)
        return data.with_grouped_test_set()


def token_source(data: Data) -> TokenSource | None:
    """The token sequences of a text task; None for any other task."""
    return data.x.source if isinstance(data.x, LazyInputs) and isinstance(data.x.source, TokenSource) else None


def data_of(rows: Mapping[str, np.ndarray], tokenizer: str, notes: tuple[str, ...] = (), **fields: Any) -> Data:
    """The data of `Tokenised.rows`. `fields` are further fields of `Data`."""
    lengths, labels = rows["lengths"], rows.get("labels")
    source = TokenSource(rows["tokens"], lengths.cumsum() - lengths, lengths, tokenizer, rows.get("responses"), labels,
                         0 if labels is None else pad_id(tokenizer_of("task.tokenizer", tokenizer)), notes,
                         segments=rows.get("segments"))
    if "client" in rows:
        fields["test_client"] = torch.from_numpy(rows.get(TEST_CLIENT, rows["client"][rows["test"]]))
    if "validation" in rows:
        fields["is_validation"] = torch.from_numpy(rows["validation"][~rows["test"]])
    for name in rows.keys() & ({"ids", HASHES} if "validation" in rows else {"ids", HASHES, "times"}):
        fields[name] = torch.from_numpy(rows[name][~rows["test"]])
    return source.data(rows["test"], rows.get("group", np.zeros(len(lengths), np.int64)), rows.get("client"), **fields)
