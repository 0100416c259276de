import math
import re
from collections.abc import Iterator
from importlib.util import find_spec
from typing import Any

from pydantic import Field

import fedlab_widgets as fl

from ...core.activity import track
from ...core.types import Tables
from ...readers.text.token_source import token_source
from ...readers.text.tokenizer import tokenizer_of
from ..net.generation import continuation, decodes, text_after

ROUGE = {"rouge_1": "rouge1", "rouge_2": "rouge2", "rouge_l": "rougeL"}
# ROUGE's own words are ASCII only. Chinese and Japanese have no spaces, so each of their characters is a word.
UNSPACED = "\u3040-\u30ff\u3400-\u9fff"
WORD = re.compile(f"[{UNSPACED}]|[^\\W_{UNSPACED}]+")


@fl.part
class TextMetrics(fl.Evaluate):
    """Exact match and ROUGE of the text that a language model generates for test samples.

    At every evaluation the model greedily writes the last response of `samples` evenly spaced test conversations, or
    the second half of plain texts. Output and reference are cut to `length` tokens. Records the means `exact_match`,
    which ignores only surrounding whitespace, and `rouge_1`, `rouge_2` and `rouge_l`, which are F1 scores of lower-case
    words without stemming. Personalised models take turns over the samples. The texts are not recorded.

    Each Chinese or Japanese character counts as a word. Offsite tuning is scored with its emulator.

    Raises BadInput without a causal Hugging Face model on a language modelling task, or without `torchmetrics`.

    Source: Lin (2004), by `torchmetrics`.
    """

    label = "Exact match and ROUGE"

    samples: int = Field(32, ge=1, le=1_000_000, title="test samples", description="samples to generate text for")
    length: int = Field(64, ge=1, le=10_000, title="length", description="maximum number of tokens to compare")

    def read(self, tables: Tables) -> dict[str, float]:
        return {}

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        if plan.world.data.kind != "language" or not decodes(plan.world.net) or not token_source(plan.world.data):
            yield fl.Problem(f"evaluate.readings = {type(self).__name__} needs a causal Hugging Face model on a "
                             "language task",
                             "use fl.from_texts and net=fl.HuggingFace(path=...), or remove it",
                             "evaluate.readings task net")
        elif not find_spec("torchmetrics"):
            yield fl.Problem(f"evaluate.readings = {type(self).__name__} needs torchmetrics",
                             "run pip install '.[text-metrics]' in a checkout, or remove it", "evaluate.readings")

    def figures(self, plan: fl.Plan, state: fl.RunState) -> dict[str, float]:
        world, written, references = plan.world, [], []
        test: Any = world.data.test_x
        tokenizer = tokenizer_of("task.tokenizer", test.source.tokenizer)
        count, models = min(self.samples, len(test)), len(plan.panel) if plan.experiment.own_models else 1
        for turn, weights in zip(range(count), plan.each_model(state, plan.panel), strict=False):
            net = world.module(weights)
            for i in track(range(turn, count, models), "generating"):
                ids, given, end = _prompt_and_reference(test, i * len(test) // count)
                references.append(text_after(tokenizer, ids[:min(end, given + self.length)], given))
                # A plain text has no end that the model could know, so it writes as much as is missing.
                length = self.length if test.source.responses is not None else min(self.length, end - given)
                written.append(continuation(net, ids[:given], length))
        return text_scores(written, references)

    def headline(self) -> fl.Headline:
        return fl.Headline("", "", note=fl.Headline("rouge_l", "ROUGE-L"))

    def phrase(self) -> str:
        return (f"exact match and ROUGE of at most {self.length:,} greedily generated tokens on up to {self.samples:,} "
                "test samples")


def _prompt_and_reference(samples: Any, index: int) -> tuple[list[int], int, int]:
    """A sample's token IDs, and where its reference begins and ends."""
    source, at = samples.source, samples.indices[index]
    span = slice(source.starts[at], source.starts[at] + source.lengths[at])
    ids = source.tokens[span].tolist()
    if source.responses is None:
        return ids, len(ids) // 2, len(ids)
    targets = [False, *source.responses[span][1:], False]
    edges = [i for i in range(1, len(targets)) if targets[i] != targets[i - 1]]
    return ids, edges[-2], edges[-1]


def text_scores(written: list[str], references: list[str]) -> dict[str, float]:
    """The mean of each metric over pairs of texts; NaN if there are none."""
    from torchmetrics.functional.text import rouge_score

    if not written:
        return dict.fromkeys(("exact_match", *ROUGE), math.nan)
    rouge = rouge_score(written, [[text] for text in references], normalizer=str.lower, tokenizer=WORD.findall,
                        rouge_keys=tuple(ROUGE.values()))
    equal = sum(a.strip() == b.strip() for a, b in zip(written, references, strict=True))
    return {"exact_match": equal / len(written)} | {
        name: float(rouge[f"{key}_fmeasure"]) for name, key in ROUGE.items()}
