from functools import partial
from typing import Any

import torch
from pydantic import Field
from torch import nn

from ...core.layout import shallow_copy
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ..net.generation import decodes, generated, sample_view
from ..net.language_model import language_model
from ..task.benchmarks.austen import CHARACTERS
from ..task.benchmarks.austen_text import written
from .base import Evaluate


@part
class Writing(Evaluate):
    """Generate text with the global model before training and at every evaluation.

    Records no metrics. The view `writing` shows the prompt and the continuation sampled from the global weights [P].
    The random draws are always the same, so differences come from the model alone. It needs a language model. After
    instruction tuning, the prompt is a user's message and the sample is the response.

    Raises BadInput for fields out of range. Source: see `fl.write`.
    """

    label = "Generated text"

    prompt: str = Field("Emma", max_length=200, repr=False, description="the text to continue")
    length: int = Field(160, ge=1, le=2000, description="number of characters or tokens to generate")
    temperature: float = Field(0.7, ge=0, le=10,
                               description="sampling temperature: 1 uses the model's probabilities, lower values "
                                           "favour likely characters")

    def read(self, tables):
        return {}

    def problems_with_data(self, plan):
        if context_of(plan.world.net) is None:
            yield Problem("evaluate.readings = writing needs a language model, but task = "
                          f"{plan.experiment.task._title} with net = {plan.experiment.net._title} is not one",
                          "choose task=austen and net=char_transformer, or remove it", "evaluate.readings task net")

    def views(self, plan, state, cohort):
        return sample_view(plan, state, self.prompt, partial(self.sample, plan))

    def sample(self, plan, model: torch.Tensor) -> str:
        """Generate text with the weights `model` [P]."""
        net = plan.world.net
        if decodes(net):
            return generated(plan.world.module(model), self.prompt, self.length, self.temperature)
        return text_of(net, context_of(net), plan.world.layout.views(model), self.prompt, self.length, self.temperature)

    def example(self) -> dict[str, Any]:
        return {"task": {"part": "austen", "stride": 1000},
                "net": {"part": "char_transformer", "width": 4, "layers": 1, "heads": 1}}


def context_of(net: nn.Module) -> int | None:
    """How many tokens the model of text in a net reads; None where there is none."""
    if (model := language_model(net)) and model.kind == "classifier":
        return None
    of_characters = (module for module in net.modules() if getattr(module, "tokens", None) == len(CHARACTERS))
    return getattr(model or next(of_characters, None), "context", None)


def text_of(net: nn.Module, context: int, weights: dict[str, torch.Tensor], prompt: str, length: int,
            temperature: float, seed: int = 0) -> str:
    """What a net writes with some weights in place of its own; see `fl.write`."""
    net, tokenizer = shallow_copy(net), None
    if model := language_model(net):
        model.labels, tokenizer = None, model.tokenizer   # it writes with all its tokens
    return written(lambda x: torch.func.functional_call(net, weights, (x,)), context, next(net.parameters()), prompt,
                   length, temperature, seed, tokenizer)
