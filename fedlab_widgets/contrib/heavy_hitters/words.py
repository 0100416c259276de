import re
from typing import Any

import torch
from pydantic import Field

from ...core.data.client_data import Data
from ...core.data.headline import Headline
from ...core.errors import BadInput
from ...core.random import seeds
from ...core.spec.part import part
from ...core.types import Cohort, RunState, View
from ...parts.task.base import Classification
from ...readers.shipped import read_austen
from .items import Items
from .prefixes import as_bits, listed

LETTERS = " abcdefghijklmnopqrstuvwxyz?????"   # by their 5-bit code; a space pads short words


@part
class Words(Classification):
    """The words of Jane Austen's six novels, for heavy-hitter discovery: a party per novel, a user per occurrence.

    Inputs are bit strings [users, 5 * max_letters] of lower-case words, and the label is 1 for the k most frequent.
    A tenth of the occurrences is the test set.

    Raises BadInput if min_letters exceeds max_letters. Source: public-domain text from the R package janeaustenr.
    """

    in_menu = "no"
    label = "Frequent words"
    apart = True

    min_letters: int = Field(3, ge=1, le=9, title="shortest word", description="shorter words are left out")
    max_letters: int = Field(4, ge=1, le=9, title="longest word", description="longer words are left out")
    k: int = Field(10, ge=1, le=1000, title="heavy hitters k", description="number of heavy hitters")

    def headline(self) -> Headline:
        return Items().headline()

    def load(self) -> Data:
        if self.min_letters > self.max_letters:
            raise BadInput(f"task.min_letters = {self.min_letters} exceeds task.max_letters = {self.max_letters}; "
                           "lower it")
        novels = {title: [word for word in re.findall("[a-z]+", " ".join(chapters).lower())
                          if self.min_letters <= len(word) <= self.max_letters]
                  for title, chapters in read_austen().items()}
        code = {word: sum(LETTERS.index(letter) << 5 * i for i, letter in enumerate(word.ljust(self.max_letters)[::-1]))
                for word in set().union(*novels.values())}
        item, party = torch.tensor([(code[word], i) for i, words in enumerate(novels.values()) for word in words]).T
        order = seeds.permutations(seeds.keys(0, "words", 0, 0), len(item))
        test, train = order[:len(item) // 10], order[len(item) // 10:]
        found, counts = item[train].unique(return_counts=True)
        x = as_bits(item, 5 * self.max_letters, torch.empty(0, dtype=torch.float32))
        y = torch.isin(item, found[counts.argsort(descending=True, stable=True)[:self.k]]).long()
        return Data(x[train], y[train], 0 * train, x[test], y[test], 0 * test, labels=("other", "heavy hitter"),
                    groups=("all",), client=party[train], client_names=tuple(novels))

    def views(self, plan: Any, state: RunState, cohort: Cohort) -> dict[str, View]:
        if plan.world.layout.views(state.model).get("length", torch.zeros(1)).max() < 5 * self.max_letters:
            return {}
        words = ("".join(LETTERS[item >> 5 * i & 31] for i in reversed(range(self.max_letters))).strip()
                 for item in listed(plan.world, state.model[None])[0][0].tolist() if item >= 0)
        return {"words": View("text", "Words found", "the most frequent first", values=(("", ", ".join(words)),))}

    def phrase(self) -> str:
        return (f"the words of {self.min_letters} to {self.max_letters} letters in six novels of Jane Austen, with one "
                "user per occurrence")
