"""A frozen net that every client has, and a few weights beside it that they train."""

from ...parts.adapters.averaging_error import AveragingError
from ...parts.adapters.bottleneck import Bottleneck
from ...parts.adapters.exact_lora import ExactLoRA
from ...parts.adapters.lora import LoRA
from ...parts.adapters.mixture_of_shards import MixtureOfShards
from ...parts.adapters.multi_head_routing import ROUTING, MultiHeadRouting
from ...parts.adapters.scaled_adapters import ScaledAdapters
from ...parts.adapters.soft_prompt import SoftPrompt
from ...parts.distribute.keep_layers import LocalLayers
from ...parts.evaluate.accuracy import Accuracy
from ...parts.evaluate.writing import Writing
from ...parts.local.adamw import AdamW
from ...parts.net.austen_transformer import AustenTransformer
from ...parts.net.mlp import MLP
from ...parts.net.warm_start import WarmStart
from ...parts.partition.by_group import ByGroup
from ...parts.partition.distorted import Distorted
from ...parts.partition.iid import IID
from ...parts.partition.rotated import Rotated
from ...parts.task.benchmarks.austen import Austen
from ...parts.task.benchmarks.shipped import Digits
from ..experiment import Evaluation
from .book import group

enter = group("adapters on a frozen net")

FS_LLM = "Kuang et al. (2024)"


def novels(lr: float) -> dict:
    """Six clients, a novel each. The net has yet to learn capitals and marks: loss and text show it, accuracy not."""
    return {"task": Austen(context=16, stride=200), "partition": ByGroup(clients=6, skew=1.0), "rounds": 10,
            "local": AdamW(lr=lr, steps=8, batch=16, keep=True, schedule="linear", lr_end=0.1),
            "evaluate": Evaluation(every=2, readings=(Accuracy(), Writing()))}


enter(
    "lora", "Clients fine-tune a frozen model through low-rank adapters, and send only these.", FS_LLM,
    label="LoRA", defines="net",
    differences=("The paper is a benchmark package; this is its baseline on a small character-level model, without its "
                 "datasets or dropout. Quantisation and gradient checkpointing need a Hugging Face model."),
    net=LoRA(of=AustenTransformer()), probe=AveragingError(), **novels(0.025),
)

enter(
    "ffa-lora", "LoRA that trains only B: half the bytes, and averaging is exact.",
    "Sun et al. (2024)", label="FFA-LoRA", defines="net",
    differences="A is drawn uniformly, as in peft. No differential privacy by default. Written from the abstract.",
    net=LoRA(of=AustenTransformer(), freeze_a=True), **novels(0.05),
)

enter(
    "fedex-lora", "LoRA with exact aggregation: clients also download what averaging A and B separately loses.",
    "Singhal et al. (2025)", label="FedEx-LoRA", defines="net",
    differences=("The residual is stored as low-rank factors beside the frozen weights instead of being added to them, "
                 "and clients are weighted by their samples."),
    net=ExactLoRA(of=AustenTransformer()), **novels(0.025),
)

enter(
    "adapters", "A frozen language model learns through small bottleneck layers.", FS_LLM,
    label="Bottleneck adapters", defines="net",
    differences="The model is small and character-level. The up-projection starts at zero, and LayerNorm stays frozen.",
    net=Bottleneck(of=AustenTransformer(), layers=("@outputs",)), **novels(0.01),
)

enter(
    "prompt-tuning", "Clients learn only 8 prompt vectors, 1 kB each. It needs a larger model than this default.",
    FS_LLM,
    label="Prompt tuning", defines="net",
    differences="The small character-level model ignores any prompt. Set net.of to a Hugging Face model to see a gain.",
    net=SoftPrompt(of=AustenTransformer()), **novels(0.05),
)

enter(
    "mos", "LoRA whose matrices come from a shared pool of shards: a quarter of its bytes.",
    "Wang et al. (2025)", label="MoS", defines="net",
    differences="The paper is not federated. Written from summaries of its abstract and code.",
    net=MixtureOfShards(of=AustenTransformer()), **novels(0.06),
)

# With `--set net.heads=1` it is Poly.
enter(
    "mhr", "Clients share four LoRA modules, and each learns its own mixture of them.",
    "Caccia et al. (2023)", label="MHR", defines="net",
    differences=("The paper's tasks are clients here. The recipe is its multi-task training; personalise=few_shot adds "
                 "the transfer to unseen clients. Written from summaries of its abstract and code."),
    task=Digits(), partition=Rotated(turns=4, of=IID(clients=12)), distribute=LocalLayers(layers=(ROUTING,)),
    net=MultiHeadRouting(of=WarmStart(of=MLP(hidden=(64,)), rows=300, steps=200)),
    local=AdamW(lr=0.01, steps=10, batch=16, keep=True), rounds=20,
)

enter(
    "scalearn", "Clients with 50 samples each learn 8 local scales for four adapters that others trained.",
    "Frohmann et al. (2024)", label="ScaLearn", defines="net",
    differences=("The paper's tasks are clients here. Scales start at 1 / S instead of 2 / S, without dropout. Its "
                 "text tasks and AdapterFusion baseline are missing."),
    task=Digits(), partition=Distorted(kinds=1, of=IID(clients=12)), distribute=LocalLayers(),
    net=ScaledAdapters(of=WarmStart(of=MLP(hidden=(64,)), rows=100), steps=200),
    local=AdamW(lr=0.02, steps=5, batch=16, keep=True), rounds=10,
)
