from collections.abc import Iterator
from typing import Any

import torch
from pydantic import Field
from safetensors.torch import load

from ...core.errors import BadInput
from ...core.notes import PrivacyNote
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...readers.shipped import _read as read_file
from ..task.benchmarks.austen import CHARACTERS, NAMES
from .base import Net
from .transformer import Decoder

WEIGHTS = "austen/transformer.safetensors.gz"
CONTEXT, WIDTH, LAYERS, HEADS = 32, 32, 8, 2
NOVELS = 3   # it has read so many, in the order of publication


@part
class AustenTransformer(Net):
    """A small pretrained character-level language model that can spell but has not learned capitals or punctuation.

    Maps tokens [B, T], with T at most 32, to logits [B, 67]. It is a `CharTransformer` with 8 blocks, width 32 and 2
    heads (107,075 parameters). The weights ship with the package and are the same for every seed. It was pretrained on
    Austen's first three novels, without their test text, with 99% of the capitals lower-cased and 99% of the
    punctuation removed. The `austen` task has all six novels as printed, which leaves room for fine-tuning.

    Raises BadInput for any other task, a longer context or a damaged file. Source: trained for this package by
    data/austen/pretrain.py; see data/SOURCES.md.
    """

    label = "Pretrained transformer"
    pretrained = True
    takes_adapters = True

    layers: int = Field(LAYERS, ge=1, le=LAYERS,
                        description="number of blocks used, from the first; fewer are faster but much less accurate")

    def build(self, inputs: torch.Size, outputs: int) -> Decoder:
        if len(inputs) != 1 or outputs != len(CHARACTERS):
            raise BadInput(self._other_task())
        if inputs[0] > CONTEXT:
            raise BadInput(f"task.context = {inputs[0]} exceeds the context length of net = {self._title}; use 8 to "
                           f"{CONTEXT}, or choose net=char_transformer")
        net, weights = Decoder(inputs[0], outputs, WIDTH, self.layers, HEADS), load(read_file(WEIGHTS))
        weights["place"] = weights["place"][:inputs[0]]   # it has learnt to go on from every place
        net.load_state_dict({name: weights[name] for name in net.state_dict()})
        return net

    def _other_task(self) -> str:
        return Problem(f"net = {self._title} expects the {len(CHARACTERS)} characters of Austen's novels, but this "
                       "task has other inputs", "choose task=austen, or another model", "net task")

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        if plan.world.data.labels != NAMES:
            yield self._other_task()

    def remarks(self, plan: Any) -> Iterator[str]:
        if plan.ledger is not None or plan.experiment.local.protected_unit:
            yield PrivacyNote(
                f"net = {self._title} was pretrained on the first {NOVELS} novels, which are also client data: "
                "epsilon covers only the training in this run")

    def example(self) -> dict[str, Any]:
        return {"task": {"part": "austen", "context": 8, "stride": 1000}}

    def phrase(self) -> str:
        first = "" if self.layers == LAYERS else f"the first {self.layers} of "
        return (f"a transformer decoder of {first}{LAYERS} blocks with {HEADS} heads and width {WIDTH}, pretrained on "
                f"the first {NOVELS} novels (without their test text) with almost no capitals or punctuation")
