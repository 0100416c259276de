"""Recipes for Streaming DiLoCo, in the setting of the DiLoCo recipe."""

from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...experiments.recipes.compositions import compose
from ...experiments.recipes.diloco import NOVELS, OUTER, READINGS
from ...parts.aggregate.mean import Mean
from ...parts.distribute.changes import Changes
from ...parts.encode.float4 import Float4
from ...parts.evaluate.accuracy import Accuracy
from ...parts.net.mlp import MLP
from ...parts.partition.dirichlet import Dirichlet
from ...parts.privatise.gaussian import CentralDP
from ...parts.task.benchmarks.shipped import Digits
from .streaming import Streaming

enter = group("workers that seldom meet")

enter(
    "streaming-diloco", "DiLoCo that synchronises 4-bit fragments of the model in turn while training continues.",
    "Douillard et al. (2025)", label="Streaming DiLoCo",
    differences=("Fragments are sent at equal intervals, downloads are not in 4 bits, and the 4-bit scaling and "
                 "rounding are ours. Overlap saves time only on a simulated network, such as access_lines."),
    **NOVELS, **OUTER, distribute=Changes(), encode=Float4(),
    local=Streaming(lr=3e-3, steps=10, batch=16, fragments=3, overlap=1, mix=0.5),
    evaluate=Evaluation(every=5, clients=2, readings=READINGS), rounds=30,
)

compose("streaming-diloco-private", "Streaming DiLoCo with client-level differential privacy.",
        "streaming-diloco",
        label="Streaming DiLoCo + DP",
        task=Digits(), net=MLP(hidden=(64,)), partition=Dirichlet(clients=100, alpha=0.5),
        local=Streaming(lr=3e-3, steps=5, batch=8, fragments=2, overlap=1, mix=0.0),
        privatise=CentralDP(clip=0.3, epsilon=8.0), aggregate=Mean(weights="uniform", denominator="expected"),
        evaluate=Evaluation(every=5, readings=(Accuracy(),)))
