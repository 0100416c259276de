"""A character-level LSTM."""

from __future__ import annotations

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.spec.part import part
from .base import Net


class NextTokenLSTM(nn.Module):
    """Token IDs [B, T] -> logits of the next token [B, K]."""

    def __init__(self, context: int, tokens: int, embedding: int, hidden: int, layers: int):
        super().__init__()
        self.context, self.tokens = context, tokens   # read by fl.write
        self.embedding = nn.Embedding(tokens, embedding)
        self.lstm = nn.LSTM(embedding, hidden, layers, batch_first=True)
        self.head = nn.Linear(hidden, tokens)

    def forward(self, x: Tensor) -> Tensor:
        return self.head(self.lstm(self.embedding(x.long()))[0][:, -1])


@part
class CharLSTM(Net):
    """A stacked LSTM that predicts the next character, the standard model for federated text.

    Maps token IDs [B, T], each below the number of classes K, to logits [B, K]. Raises BadInput for other inputs.
    Source: McMahan et al. (2017) (their Shakespeare model: 8-dimensional embedding, two layers of 256 units).
    """

    label = "Character LSTM"

    embedding: int = Field(8, ge=1, le=4096, description="size of a character's embedding")
    hidden: int = Field(256, ge=1, le=4096, description="hidden units per layer")
    layers: int = Field(2, ge=1, le=8, description="number of LSTM layers")

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        return NextTokenLSTM(inputs.numel(), outputs, self.embedding, self.hidden, self.layers)

    def warm(self, module: nn.Module, data: Data) -> None:
        x, tokens = data.x[:1000], len(data.labels)
        if isinstance(x, Tensor) and (x.dim() != 2 or not torch.equal(x, x.round().clamp(0, tokens - 1))):
            raise BadInput(f"net = CharLSTM needs sequences of token IDs from 0 to {tokens - 1}, but this task has "
                           "other inputs; choose task=austen, or another model")

    def phrase(self) -> str:
        return f"a {self.layers}-layer character LSTM with {self.hidden} units and embeddings of size {self.embedding}"
