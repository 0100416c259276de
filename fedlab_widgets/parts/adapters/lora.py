import torch
from pydantic import Field
from torch import Tensor, nn
from torch.nn.functional import linear

from ...core.data.client_data import Data
from ...core.spec.part import part
from ..net.language_model import LanguageModel
from .base import Adapter, AtLayers, Layers, Shapes, Tuned, kaiming, layers_phrase, linear_layers, peft_lora


class LowRank(AtLayers):
    """scale B A x at each layer; the factors have the names that peft gives them."""

    def __init__(self, shapes: Shapes, rank: int, scale: float):
        super().__init__(shapes)
        self.scale = scale
        self.lora_A = nn.ParameterList(kaiming(rank, n, inputs=n) for n, _ in shapes.values())
        self.lora_B = nn.ParameterList(torch.zeros(m, rank) for _, m in shapes.values())

    def forward(self, i: int, x: Tensor, out: Tensor) -> Tensor:
        return linear(linear(x, self.lora_A[i]), self.scale * self.lora_B[i])


@part
class LoRA(Adapter):
    """LoRA: a frozen model whose linear layers each learn a low-rank update B A.

    Maps inputs [B, *inputs] to outputs [B, K]. A layer W x becomes W x + (alpha / rank) B A x, with A [rank, in]
    initialised at random and B [out, rank] to zero. Per layer, rank (in + out) weights are trained and transmitted.
    Averaging A and B separately does not average their product: `AveragingError` measures the difference, and
    `freeze_a` (FFA-LoRA) or `ExactLoRA` removes it. Hugging Face models use peft's layers.

    Raises BadInput for names that match no linear layer. Source: Hu et al. (2022a), as in FederatedScope-LLM
    (Kuang et al., 2024); frozen A as in Sun et al. (2024). There is no dropout.
    """

    catalogue_name = "lora"
    label = "LoRA"

    rank: int = Field(2, ge=1, le=256,
                      description="rank of each layer's update: higher means more capacity and more communication")
    alpha: int = Field(4, ge=1, le=1024, description="scaling factor: the update is multiplied by alpha / rank")
    layers: Layers = ("*",)
    freeze_a: bool = Field(False, description="train only B (FFA-LoRA): less communication, and averaging is exact")

    def adapter(self, net: nn.Module) -> LowRank | None:
        shapes = linear_layers(net, self.layers)
        return None if isinstance(net, LanguageModel) else LowRank(shapes, self.rank, self.alpha / self.rank)

    def prepare(self, module: Tuned, data: Data) -> None:
        if isinstance(net := module.net, LanguageModel):
            net.model = peft_lora(net, list(linear_layers(net, self.layers)), self.rank, self.alpha)
        for name, weight in module.named_parameters():
            if "lora_A" in name:
                weight.requires_grad_(not self.freeze_a)

    def phrase(self) -> str:
        return (f"{self.of.phrase()}, frozen, with LoRA of rank {self.rank} (alpha {self.alpha}"
                f"{', A frozen too' * self.freeze_a}) at {layers_phrase(self.layers)}")
