"""Tuning a language model that its owner does not give away."""

from functools import partial

from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...parts.distribute.frozen_once import FrozenOnce
from ...parts.evaluate.accuracy import Accuracy
from ...parts.local.adamw import AdamW
from ...parts.partition.by_group import ByGroup
from ...parts.task.benchmarks.austen import Austen
from .offsite import Offsite

# Six clients, a novel each; windows are short and far apart, since every reading is of two nets.
enter = partial(
    group("text"), task=Austen(context=16, stride=120), partition=ByGroup(clients=6, skew=1.0),
    distribute=FrozenOnce(), local=AdamW(lr=0.005, steps=8, keep=True, schedule="linear", lr_end=0.1),
    evaluate=Evaluation(every=2, readings=(Accuracy(),)), rounds=10)

enter(
    "offsite", "Clients tune the ends of a language model around a compressed emulator of its middle.",
    "Xiao et al. (2023b)", label="Offsite-Tuning", defines="net",
    differences="The emulator is distilled on hidden states alone, and several clients tune it.",
    net=Offsite(distil=300),
)

enter(
    "crash", "Offsite-Tuning in which one block replaces each cluster of similar blocks.",
    "Zhang et al. (2023a)", label="CRaSh", defines="net",
    differences="Several clients tune the model. A dropped block is replaced by its cluster's centre.",
    net=Offsite(choose="clustered", repeat=True, inner=2),
)
