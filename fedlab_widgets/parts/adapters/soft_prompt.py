from collections.abc import Iterator
from typing import Any

import torch
from pydantic import Field
from torch import Tensor, nn
from torch.utils.hooks import RemovableHandle

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.spec.part import part, slot
from ..net.base import Net
from ..net.hugging_face import longest_row
from ..net.language_model import LanguageModel
from ..net.transformer import CharTransformer, Decoder
from ..net.warm_start import WarmStart
from .base import Adapter, Tuned, with_peft

TASKS: dict[str, Any] = {"causal": "CAUSAL_LM", "masked": "FEATURE_EXTRACTION", "seq2seq": "SEQ_2_SEQ_LM",
                         "classifier": "SEQ_CLS"}


class Prompt(nn.Module):
    """Vectors [length, W] that the blocks of a Decoder read before the text."""

    def __init__(self, length: int, width: int):
        super().__init__()
        self.prompt = nn.Parameter(torch.zeros(length, width))

    def hooks(self, net: Decoder) -> Iterator[RemovableHandle]:
        yield net.blocks[0].register_forward_pre_hook(lambda _, given: (self(given[0]), *given[1:]))

    def forward(self, h: Tensor) -> Tensor:
        return torch.cat([self.prompt.expand(h.shape[0], -1, -1), h], 1)   # len(h) would fix an export's batch size


@part
class SoftPrompt(Adapter):
    """Prompt tuning: a frozen language model with a few learned vectors before every input.

    Maps tokens [B, T] to logits [B, K]. Only `length` vectors of the model's width W are trained and transmitted. They
    are initialised with the embeddings of random tokens. In the built-in transformers the text keeps its positions;
    Hugging Face models use peft's prompt, which takes the first positions.

    Raises BadInput if the model is not a transformer, if prompt and text together exceed its context length, and for
    sequence classification with a decoder. Source: Lester et al. (2021), as in FederatedScope-LLM (Kuang et al., 2024).
    """

    of: slot(Net) = Field(   # type: ignore[valid-type]
        WarmStart(of=CharTransformer()), description="the pretrained transformer, which is frozen")
    length: int = Field(8, ge=1, le=256, description="number of learned prompt vectors")

    def adapter(self, net: nn.Module) -> Prompt | None:
        if isinstance(net, Decoder):
            return Prompt(self.length, net.token.embedding_dim)
        if not isinstance(net, LanguageModel):
            raise BadInput(f"net.of = {self.of._title} is not a transformer, so it cannot take a prompt; choose "
                           "austen_transformer or hugging_face, or net=lora")
        # With a prompt, transformers takes a decoder's class scores from the last position, even if that is padding.
        if net.kind == "classifier" and hasattr(net.model, "score"):
            raise BadInput(f"net = {self._title} cannot classify texts with a decoder such as "
                           f"{net.model.config.model_type}; choose an encoder such as BERT, or net=lora")
        return None

    def prepare(self, module: Tuned, data: Data) -> None:
        if isinstance(net := module.net, LanguageModel):
            from peft import PromptTuningConfig

            if net.context + self.length > (longest := longest_row(net.model, net.kind)):
                raise BadInput(f"net.length = {self.length} and the {net.context} tokens of a sample exceed the "
                               f"model's context length of {longest}; lower it or task.context")
            net.model = with_peft(net, PromptTuningConfig(
                task_type=TASKS[net.kind], num_virtual_tokens=self.length, num_transformer_submodules=1,
                token_dim=net.model.get_input_embeddings().weight.shape[1], prompt_tuning_init="SAMPLE_VOCAB"))
        elif isinstance(net, Decoder):   # vectors at random draw all attention, and training is spent on undoing that
            module.adapter.load_state_dict({"prompt": net.token(torch.randint(net.tokens, (self.length,)))
                                            + net.place[0]})

    def phrase(self) -> str:
        return f"{self.of.phrase()}, frozen, with a learned prompt of {self.length} vectors"
