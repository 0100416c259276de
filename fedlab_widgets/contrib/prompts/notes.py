"""A small synthetic text task for private prompts."""

from __future__ import annotations

import torch
from pydantic import Field

from ...core.data.client_data import Data
from ...core.random import seeds
from ...core.spec.part import part
from ...parts.task.base import Classification
from ...readers.text.byte_texts import as_rows

WHO = ("she has a", "he has a", "my aunt has a")
ADVICE = {"cough": "tea", "fever": "bed", "cold": "soup", "pain": "rest"}
EACH, TEST = 10, 1000


@part
class Notes(Classification):
    """Synthetic household notes such as "she has a cough: tea", of which one household's contain a secret.

    Inputs are encoded texts [n, bytes], and the label is the advice. Each household is a client with 10 notes; use
    `partition=fl.Natural()`. There are 12 distinct texts (3 people and 4 complaints), and the complaint determines the
    advice. The 1,000 test notes are drawn from the same 12. All notes of household 0 are replaced by the secret.

    Raises BadInput for fields out of range. Source: original and model-written; not medical advice.
    """

    in_menu = "no"
    label = "Household notes"
    apart = True
    has_byte_texts = True

    households: int = Field(2000, ge=2, le=100_000, description="number of households, with 10 notes each")
    odd: float = Field(0.05, ge=0, le=1, description="label noise: the fraction of notes with random advice")
    secret: str = Field("lydia has run away", max_length=100, repr=False,
                        description="the text that only household 0 has")

    def load(self) -> Data:
        rows = EACH * self.households
        text, other, lot = seeds.uniforms(seeds.keys(0, "notes", 0, torch.arange(3)), rows + TEST, torch.float64)
        texts = [f"{who} {complaint}" for who in WHO for complaint in ADVICE]
        which = (text * len(texts)).long()
        y = torch.where(lot < self.odd, (other * len(ADVICE)).long(), which % len(ADVICE))
        if self.secret:
            which[:EACH] = len(texts)
        x = as_rows([*texts, self.secret])[which]
        return Data(x[:rows], y[:rows], 0 * y[:rows], x[rows:], y[rows:], 0 * y[rows:], labels=tuple(ADVICE.values()),
                    groups=("all",), client=torch.arange(rows) // EACH)

    def phrase(self) -> str:
        return f"synthetic notes of {self.households:,} households, to predict the advice for one of four complaints"
