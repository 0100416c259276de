"""Messages of seeds and a few numbers, from which everybody draws the same random directions again.

Nets begin warmed up on a few rows: they stand for a trained model that is to be tuned.
"""

from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...experiments.recipes.compositions import compose
from ...parts.aggregate.mean import Mean
from ...parts.aggregate.trimmed_mean import TrimmedMean
from ...parts.attack.sign_flip import SignFlip
from ...parts.encode.log_byte import LogByte
from ...parts.encode.nonzero import Nonzero
from ...parts.evaluate.accuracy import Accuracy
from ...parts.evaluate.writing import Writing
from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from ...parts.net.transformer import CharTransformer
from ...parts.net.warm_start import WarmStart
from ...parts.partition.dirichlet import Dirichlet
from ...parts.partition.iid import IID
from ...parts.partition.natural import Natural
from ...parts.schedule.come_and_go import ComeAndGo
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import UniformSampler
from ...parts.task.benchmarks.austen import Austen
from ...parts.task.benchmarks.shipped import Digits
from .forward_gradients import ForwardGradients
from .rebuilt import Rebuilt
from .relayed import Relayed
from .seeded_projection import SeededProjection
from .seeded_steps import SeededSteps

enter = group("seeds instead of weights")

PAPER = "Qin et al. (2024)"
DIGITS = {"task": Digits(), "net": WarmStart(of=MLP(hidden=(64,)), rows=50),
          "partition": Dirichlet(clients=20, alpha=0.5), "schedule": Synchronous(sampler=UniformSampler(m=5)),
          "rounds": 40}
REPLAYED = {"distribute": Rebuilt(), "encode": Nonzero()}

KSEED_DIFFERENCES = ("Directions are numbered, so none enters the pool twice, and each client sends the mean of its "
                     "own steps for the history.")
enter(
    "fedkseed", "Zeroth-order training along shared random directions. Clients send one number per direction.", PAPER,
    label="FedKSeed", differences=KSEED_DIFFERENCES,
    local=SeededSteps(directions=1024, steps=100, lr=1e-3, batch=16), **DIGITS, **REPLAYED)

enter(
    "fedkseed-pro", "FedKSeed that samples directions with large past derivatives more often.", PAPER,
    label="FedKSeed-Pro", differences=KSEED_DIFFERENCES,
    local=SeededSteps(directions=1024, steps=100, lr=1e-3, batch=16, adaptive=True), **DIGITS, **REPLAYED)

# The paper's 4 096 directions and 200 steps: messages would be as long for a billion weights.
enter(
    "fedkseed-austen", "FedKSeed tunes a transformer with messages of under 18 kB.", PAPER,
    label="FedKSeed (language model)", differences=KSEED_DIFFERENCES,
    task=Austen(), net=WarmStart(of=CharTransformer(), rows=3000, steps=300, batch=32, lr=0.1), partition=Natural(),
    schedule=Synchronous(sampler=UniformSampler(m=5)), local=SeededSteps(directions=4096, steps=200, lr=6e-4, batch=16),
    **REPLAYED,
    evaluate=Evaluation(every=5, clients=30, readings=(Accuracy(), Writing())), rounds=20)

# First-order steps. With `--set distribute=broadcast` clients are sent the model instead of the messages of the
# others.
enter(
    "ferret", "Clients train as usual and send a seed and 256 coefficients, whatever the model's size.",
    "Shu et al. (2025)", label="Ferret",
    differences=("Every block gets at least two directions, and directions are not drawn from one shared pool as in "
                 "the released code. There K counts the directions per block, and the server's learning rate is 10."),
    **DIGITS, distribute=Relayed(), local=SGD(lr=0.1, steps=10, batch=32), encode=SeededProjection(count=256),
    aggregate=Mean(weights="uniform"),
)

# Machines hear each other's bytes, never a model.
enter(
    "one-byte", "Workers exchange one byte per directional derivative. One joins late and one leaves early.",
    "Zelikman et al. (2023)",
    label="Just One Byte", differences="The one-byte code is ours; the released code sends unrounded numbers.",
    task=Digits(), partition=IID(clients=5), net=WarmStart(of=MLP(hidden=(64,)), rows=50),
    schedule=Synchronous(sampler=ComeAndGo(period=300, join=100, leave=200)), distribute=Relayed(),
    local=ForwardGradients(count=4, lr=0.009, batch=32),   # 2e-3 times the root of 20 slopes: see its docstring
    encode=LogByte(), aggregate=Mean(weights="uniform"), rounds=300,
    evaluate=Evaluation(every=10, readings=(Accuracy(),)),
)

compose("fedkseed-trimmed-mean", "FedKSeed with a trimmed mean of the coefficients, against Byzantine clients.",
        "fedkseed",
        label="FedKSeed + trimmed mean",
        **{"local.directions": 256, "local.steps": 200, "local.lr": 3e-3}, schedule=Synchronous(),
        aggregate=TrimmedMean(f=4), attack=SignFlip(malicious=0.2, scale=5.0), rounds=20,
        evaluate=Evaluation(every=5, readings=(Accuracy(),)))
