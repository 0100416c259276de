"""Recipes for decentralised diffusion models."""

from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...parts.distribute.keep_layers import LocalLayers
from ...parts.evaluate.accuracy import Accuracy
from ...parts.partition.clustered import Clustered
from ...parts.task.benchmarks.points import Points
from .flow_matching import FlowMatching
from .flow_net import FlowNet

enter = group("drawing and writing")

enter(
    "diffusion-experts", "Each client trains a diffusion model alone, and a router combines them to generate samples.",
    "McAllister et al. (2025)", label="Decentralized Diffusion Models",
    differences=("Small models on points in the plane; the router does not learn from real samples, and the label "
                 "layer is ours. By default all experts are used; net.top applies in the second half of sampling."),
    task=Points(noise=0.05, rows=6000), partition=Clustered(clients=8), net=FlowNet(top_below=0.5),
    distribute=LocalLayers(), local=FlowMatching(lr=0.01, steps=40, schedule="cosine", lr_end=0.02), rounds=20,
    evaluate=Evaluation(readings=(Accuracy(),)),
)
