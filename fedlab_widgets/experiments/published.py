"""Published settings with their published results, for `fl.reproduce`.

Tolerances are fixed before a setting is first run, and no setting is adjusted to its target. Where the source gives a
standard deviation, the tolerance is twice that and at least half a point; elsewhere the case states its own.

Every case names a control: its experiment without the method or condition that it tests. Controls are chosen by that
rule, and not by whether they miss.
"""

from __future__ import annotations

import difflib
import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from statistics import fmean
from typing import Any, NamedTuple

from ..core.errors import BadInput
from ..parts.aggregate.bucketing import Bucketing
from ..parts.aggregate.geometric_median import GeometricMedian
from ..parts.aggregate.krum import Krum
from ..parts.aggregate.mean import Mean
from ..parts.aggregate.median import Median
from ..parts.aggregate.nearest_neighbour_mixing import NearestNeighbourMixing
from ..parts.aggregate.norm_clipping import NormClipping
from ..parts.aggregate.trimmed_mean import TrimmedMean
from ..parts.attack.inner_product import InnerProduct
from ..parts.attack.mimic import Mimic
from ..parts.correct.control_variate import ControlVariate
from ..parts.correct.normalise_steps import NormaliseSteps
from ..parts.correct.proximal import Proximal
from ..parts.evaluate.accuracy import Accuracy
from ..parts.local.private_sgd import PrivateSGD
from ..parts.local.sgd import SGD
from ..parts.net.cnn import CNN
from ..parts.net.lenet import LeNet
from ..parts.net.logistic import Logistic
from ..parts.net.mlp import MLP
from ..parts.net.reference_cnn import ReferenceCNN
from ..parts.partition.dirichlet import Dirichlet
from ..parts.partition.iid import IID
from ..parts.partition.labels_per_client import LabelsPerClient
from ..parts.partition.natural import Natural
from ..parts.partition.reuse import Reuse
from ..parts.partition.scaled_by_client import ScaledByClient
from ..parts.partition.shards import Shards
from ..parts.schedule.lockstep import Synchronous
from ..parts.schedule.samplers import UniformSampler
from ..parts.server.adaptive import Adaptive
from ..parts.task.benchmarks.adult_all_columns import AdultAllColumns
from ..parts.task.benchmarks.fed_heart_disease import FedHeartDisease
from ..parts.task.benchmarks.generated_clients import Cube
from ..parts.task.benchmarks.shipped import MNIST
from .experiment import Evaluation, Experiment
from .published_titles import TITLES


class Measure(NamedTuple):
    """The published number as a function of a run's test accuracies, one for each evaluation."""

    text: str
    of: Callable[[Sequence[float]], float]
    decimals: int = 2
    counts_rounds: bool = False   # whether a run ends when it reaches a target


class Control(NamedTuple):
    """An experiment that has no published value, and only serves as the control of some cases."""

    name: str
    experiment: Experiment


@dataclass(frozen=True)
class Case:
    """One cell of a published table: its experiment, mean and standard deviation, and the allowed distance.

    `control` names another case of the setting, or one of its `controls`.
    """

    name: str
    experiment: Experiment
    published: float
    sd: float | None
    tolerance: float
    control: str

    def admits(self, value: float) -> bool:
        """Whether the value is within the tolerance of the published one."""
        return abs(value - self.published) <= self.tolerance + 1e-9


@dataclass(frozen=True)
class Setting:
    """Cells of one published table, with where they are printed and how our runs still differ from theirs."""

    name: str
    source: str
    measure: Measure
    seeds: int
    cases: tuple[Case, ...]
    differences: tuple[str, ...]
    controls: tuple[Control, ...] = ()

    @property
    def title(self) -> str:
        return TITLES[self.name]

    @property
    def experiments(self) -> dict[str, Experiment]:
        """The experiments of all cases and controls, by name."""
        return {case.name: case.experiment for case in self.cases} | dict(self.controls)


LAST = Measure("test accuracy (%) after the last round", lambda scores: 100 * scores[-1])
BEST = Measure("test accuracy (%) of the best round", lambda scores: 100 * max(scores))


def _rounds_to(target: float) -> Measure:
    return Measure(f"rounds to {target:.0%} test accuracy",
                   lambda scores: next((i for i, score in enumerate(scores, 1) if score >= target), math.nan), 0, True)


def _mean_of_last(count: int) -> Measure:
    return Measure(f"test accuracy (%), mean of the last {count} evaluations",
                   lambda scores: 100 * fmean(scores[-count:]))


def _experiment(name: str, validation: float = 0.0, every: int = 1, target: float | None = None,
                **fields: Any) -> Experiment:
    evaluate = Evaluation(validation=validation, every=every, target=target, clients=10, readings=(Accuracy(),))
    return Experiment(name=name, evaluate=evaluate, **fields)


def _variant(base: Experiment, name: str, changes: dict[str, Any]) -> Experiment:
    return base.changed(name=f"{base.name}-{name}", **changes)


def _case(base: Experiment, name: str, published: float, sd: float | None = None, tolerance: float | None = None, *,
          control: str, **changes: Any) -> Case:
    return Case(name, _variant(base, name, changes), published, sd, tolerance or max(2 * (sd or 0), 0.5), control)


def _control(base: Experiment, name: str, **changes: Any) -> Control:
    return Control(name, _variant(base, name, changes))


def _one_client(base: Experiment, **changes: Any) -> Control:
    """The control of FedAvg itself: the first client trains alone."""
    return _control(base, "one-client", schedule__clients=(0,), **changes)


def _mcmahan() -> Setting:
    base = _experiment("mcmahan-2nn", target=0.97, task=MNIST(pixels="unit"), net=MLP(hidden=(200, 200)),
                       partition=IID(clients=100), schedule=Synchronous(sampler=UniformSampler(m=10)),
                       local=SGD(lr=0.1, batch=10))
    return Setting(
        base.name,
        "McMahan et al. (2017), Table 1 (2NN, C = 0.1, B = 10), checked in a third party's transcription of "
        "the table", _rounds_to(0.97), 3,
        (_case(base, "iid", 87, tolerance=0.3 * 87, control="fedsgd", rounds=2 * 87),
         _case(base, "two-shards", 664, tolerance=0.3 * 664, control="iid", rounds=2 * 664,
               partition=Shards(clients=100, shards=2))),
        ("The paper's learning rates are tuned and not in the table; ours is 0.1, untuned.",
         "The result depends on that rate. We measured with seed 0: iid takes 232, 113, 59, 42 and 46 rounds at rates "
         "of 0.0215, 0.0464, 0.1, 0.215 and 0.464; two-shards takes 447, 248 and 169 at 0.0464, 0.1 and 0.215. To "
         "repeat one: fedlab run runs/reproduce/mcmahan-2nn/iid/seed-0/spec.json --set local.lr=0.215 --rounds 1328",
         "The paper's initialisation and pixel scale are unknown to us; we use PyTorch's default and 0 to 1.",
         "The published values have no standard deviation; the tolerance is 30%."),
        # The paper's baseline: one step on all 600 samples of a client.
        (_control(base, "fedsgd", rounds=2 * 87, local__batch=600),))


def _mcmahan_cnn() -> Setting:
    base = _experiment("mcmahan-cnn", target=0.99, task=MNIST(pixels="unit"), net=CNN(channels=32, hidden=512),
                       partition=IID(clients=100), schedule=Synchronous(sampler=UniformSampler(m=10)),
                       local=SGD(lr=0.1, batch=10), rounds=150)
    return Setting(
        base.name,
        "McMahan et al. (2017), Table 2 (CNN, IID, C = 0.1, B = 10), checked in a third party's transcription of "
        "the table", _rounds_to(0.99), 3,
        (_case(base, "five-epochs", 20, tolerance=0.3 * 20, control="fedsgd", local__epochs=5),
         _case(base, "one-epoch", 34, tolerance=0.3 * 34, control="fedsgd")),
        ("The paper's learning rates are tuned and not in the table; ours is 0.1, untuned.",
         "The paper's initialisation and pixel scale are unknown to us; we use PyTorch's default and 0 to 1.",
         "The published values have no standard deviation; the tolerance is 30%."),
        (_control(base, "fedsgd", rounds=2 * 34, local__batch=600),))


def _flamby() -> Setting:
    base = _experiment("flamby-heart", task=FedHeartDisease(), net=Logistic(single_logit=True), rounds=15,
                       partition=ScaledByClient(of=Natural()), local=SGD(lr=0.001, steps=100, batch=4))

    def server(rule: Any, lr: float) -> Adaptive:
        return Adaptive(rule=rule, lr=lr, beta2=0.999, tau=1e-8)

    return Setting(
        base.name,
        "Ogier du Terrail et al. (2022): github.com/owkin/FLamby at edacf54, \"Pooled Test\" in "
        "flamby/results/results_benchmark_fed_heart_disease/, averaged over its five seeds", LAST, 5,
        (_case(base, "fedavg", 74.80, 2.68, control="one-client"),
         _case(base, "fedprox", 74.80, 2.68, control="fedavg", local__correct=Proximal(mu=0.01)),
         _case(base, "scaffold", 74.80, 2.68, control="fedavg", local__correct=ControlVariate(weighted=True)),
         _case(base, "fedadagrad", 77.87, 1.53, control="fedavg", local__lr=0.003162,
               server=server("adagrad", 0.316228)),
         _case(base, "fedadam", 77.87, 1.46, control="fedavg", local__lr=0.01, server=server("adam", 0.01)),
         _case(base, "fedyogi", 77.87, 1.53, control="fedavg", local__lr=0.003162, server=server("yogi", 0.01))),
        ("Our clients start a new epoch in every round; FLamby's continue the previous one.",), (_one_client(base),))


_NIID_BENCH = SGD(lr=0.01, epochs=10, batch=64, momentum=0.9, weight_decay=1e-5)
_LABEL_SKEW = Dirichlet(clients=10, alpha=0.5, min_rows=10, balance=True)
_PARTITION_SEED = ("The source keeps one partition for all runs and redraws it if a client has under 10 samples; ours "
                   "changes with the seed, and tops such a client up.")
_FEDBENCH = ("Nechba et al., FedBench, a rerun of NIID-Bench (Li et al., 2022a): the results table in index.html "
             "of github.com/NechbaMohammed/FLBenchmarkUI at fa77cd5, with the settings of fedbench 0.1.3")
_WHICH_ROUND = "The table does not say which round it reports; we take the last."


def _niid_bench_mnist() -> Setting:
    base = _experiment("niid-bench-mnist", task=MNIST(pixels="unit"), net=LeNet(pad=False), partition=_LABEL_SKEW,
                       local=_NIID_BENCH, rounds=50)
    return Setting(
        base.name,
        "Flower's rerun of Li et al. (2022a): github.com/adap/flower at fdef7af, the MNIST row of the table in "
        "baselines/niid_bench/README.md", BEST, 3,
        (_case(base, "fedavg", 98.89, 0.07, control="fedavg-iid"),
         _case(base, "fedprox", 99.02, 0.02, control="fedavg", local__correct=Proximal(mu=0.01)),
         _case(base, "scaffold", 99.07, 0.06, control="fedavg", local__correct=ControlVariate(weighted=True)),
         _case(base, "fednova", 98.03, 0.06, control="fedavg", local__correct=NormaliseSteps()),
         _case(base, "fedavg-iid", 99.09, 0.05, control="one-client", partition=IID(clients=10)),
         _case(base, "fedavg-two-labels", 96.86, 0.30, control="fedavg-iid",
               partition=LabelsPerClient(clients=10, labels=2))),
        (_PARTITION_SEED,
         "FedProx: the source tunes mu; we use its default, 0.01.",
         "SCAFFOLD: the source applies the correction after the momentum step and ignores momentum in the control "
         "variates; we add it to the gradient and account for momentum."),
        (_one_client(base, partition=IID(clients=10)),))


def _niid_bench_adult() -> Setting:
    base = _experiment("niid-bench-adult", 0.1, task=AdultAllColumns(encoding="drop-first", split="random"),
                       net=MLP(hidden=(32, 16, 8)), partition=_LABEL_SKEW, local=_NIID_BENCH, rounds=50)
    return Setting(
        base.name, _FEDBENCH, LAST, 3,
        (_case(base, "fedavg-iid", 84.24, 0.39, control="one-client", partition=IID(clients=10)),
         _case(base, "fedavg", 81.73, 2.62, control="fedavg-iid")),
        ("NIID-Bench itself uses the a9a encoding of Adult; its own table is not the reference here.", _WHICH_ROUND,
         "The random test fifth is another one, which gives 100 features instead of 99, and it is standardised with "
         "the training set's statistics instead of its own.", _PARTITION_SEED),
        (_one_client(base, partition=IID(clients=10)),))


def _niid_bench_cube() -> Setting:
    base = _experiment("niid-bench-cube", 0.1, task=Cube(), net=MLP(hidden=(32, 16, 8)), local=_NIID_BENCH, rounds=50)
    return Setting(base.name, _FEDBENCH, LAST, 3, (_case(base, "fedavg", 99.57, 0.05, control="one-client"),),
                   ("The points are drawn anew, by NIID-Bench's rule.", _WHICH_ROUND), (_one_client(base),))


def _fedprox() -> Setting:
    base = _experiment("fedprox-stragglers", 0.1, task=MNIST(), net=Logistic(), rounds=100,
                       partition=LabelsPerClient(clients=1000, labels=2, sigma=2, adjacent=True, min_rows=5),
                       schedule=Synchronous(sampler=UniformSampler(m=10)),
                       local=SGD(lr=0.03, epochs=10, batch=10, weight_decay=0.001, stragglers=0.9))
    return Setting(
        base.name,
        "Flower's rerun of Li et al. (2020b): github.com/adap/flower at fdef7af, read off the lower right plot of "
        "baselines/fedprox/_static/FedProx_mnist.png", _mean_of_last(10), 5,
        (_case(base, "fedprox", 84, tolerance=4, control="partial-work", local__correct=Proximal(mu=2)),
         _case(base, "partial-work", 73, tolerance=4, control="fedavg"),
         _case(base, "fedavg", 66, tolerance=4, control="no-stragglers", local__stragglers=0, schedule__dropout=0.9)),
        ("The published values are read off a plot, to about one point; the tolerance is 4 points.",
         "The source weights updates by the number of batches; we use the number of samples.",
         "The source keeps one partition for all runs and rounds each client's held-out tenth up; ours changes with "
         "the seed, and rounds down."),
        (_control(base, "no-stragglers", local__stragglers=0),))


def _opacus() -> Setting:
    base = _experiment("opacus-dp-sgd", task=MNIST(), net=ReferenceCNN(architecture="opacus"), partition=IID(clients=1),
                       local=PrivateSGD(lr=0.25, batch=240, clip=1.5, noise_multiplier=1.3), rounds=15)
    return Setting(
        base.name,
        "github.com/pytorch/opacus at 0698adf, the last parameter set in examples/mnist_README.md (ten runs)", LAST, 3,
        (_case(base, "noise-1.3", 94.63, 0.34, control="no-noise"),),
        ("One client holds all samples, and a round is an epoch.",
         "Epsilon is not compared: the source's 1.19 comes from a Renyi accountant, and ours is tighter."),
        (_control(base, "no-noise", local__noise_multiplier=0),))


def _bucketing() -> Setting:
    # The Byzantine clients 20 to 24 reuse the samples of clients 0 to 4, as in the source.
    base = _experiment("bucketing-mimic", every=30, task=MNIST(), net=ReferenceCNN(architecture="bucketing"),
                       partition=Reuse(clients=25, of=Shards(clients=20, shards=1)), rounds=600,
                       local=SGD(lr=0.01, steps=1, batch=32),
                       attack=Mimic(malicious=tuple(range(20, 25)), keep_victim=True))
    rules = {"median": (Median(), (64.27, 3.70), (78.60, 3.15)),
             "krum": (Krum(f=5), (37.33, 6.78), (53.15, 3.96)),
             # The source's nu = 0.1 applies to gradients; updates are 0.01 times as long.
             "geometric-median": (GeometricMedian(steps=8, nu=0.001), (78.93, 9.27), (91.17, 0.51))}
    cases = [case for name, (rule, alone, bucketed) in rules.items() for case in (
        _case(base, f"{name}-buckets", *bucketed, control=name, aggregate=Bucketing(then=rule, size=2)),
        _case(base, name, *alone, control="plain-mean", aggregate=rule))]
    return Setting(
        base.name,
        "Karimireddy et al. (2022): github.com/epfml/byzantine-robust-noniid-optimizer at 0e27349, the "
        "non-IID column of exp2.tex and exp2_bucketing.tex in outputs/exp2/all/output/", _mean_of_last(5), 3,
        tuple(cases),
        ("The victim is chosen along the exact direction of greatest variance; the source takes one power iteration.",
         "Each batch is drawn anew; the source reshuffles every 30 steps.",
         "Krum: the source sums fourth powers of distances; we sum squares, as Blanchard et al. do.",
         "Geometric median: the source starts from zero; we start from the mean."),
        (_control(base, "plain-mean", aggregate=Mean()),))


def _byzfl() -> Setting:
    # The source steps by 0.1 m with m = 0.9 m + 0.1 g, and clips m at 2. That is lr = 0.01 and updates clipped at 0.2.
    base = _experiment("byzfl-example", every=100, task=MNIST(), net=ReferenceCNN(architecture="byzfl"), rounds=1000,
                       partition=Reuse(clients=4, of=Dirichlet(clients=3, alpha=0.5)),
                       local=SGD(lr=0.01, steps=1, batch=25, momentum=0.9, keep_momentum=True, weight_decay=1e-4),
                       attack=InnerProduct(malicious=(3,), epsilon=3.0),
                       aggregate=NormClipping(bound=0.2, then=NearestNeighbourMixing(f=1, then=TrimmedMean(f=1))))
    return Setting(
        base.name,
        "github.com/LPD-EPFL/byzfl at 69bd1ac, the output of the simulation example in README.md (one run)", LAST, 3,
        (_case(base, "trimmed-mean", 97.33, tolerance=3, control="plain-mean"),),
        ("The published value is one run, whose last six evaluations span 6 points; the tolerance is 3 points.",
         "The weight decay of 0.0001 is applied by the clients instead of the server.",
         "Each batch is drawn anew; the source goes through epochs."),
        # Unweighted, like the rule that it replaces.
        (_control(base, "plain-mean", aggregate=Mean(weights="uniform")),))


SETTINGS = {entry.name: entry for entry in (
    _niid_bench_cube(), _flamby(), _fedprox(), _niid_bench_adult(), _mcmahan(), _byzfl(), _opacus(), _bucketing(),
    _niid_bench_mnist(), _mcmahan_cnn())}   # the cheapest first


def setting(name: str) -> Setting:
    """Look up a published setting, ignoring case and `_` for `-`. Raises BadInput for an unknown name."""
    key = str(name).lower().replace("_", "-")
    if key not in SETTINGS:
        near = [known for known in SETTINGS if key and key in known] or difflib.get_close_matches(key, SETTINGS, 1)
        hint = f"; did you mean {' or '.join(map(repr, near))}?" if near else ""
        raise BadInput(f"name = {name!r:.60} must be \"all\" or one of {', '.join(SETTINGS)}{hint}")
    return SETTINGS[key]
