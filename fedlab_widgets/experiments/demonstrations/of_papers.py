"""The demonstrations of the papers in `papers.toml`, each against the strongest rival that the package has.

A setting is fixed before its result is known. Parts of `contrib` are given by name, since the core imports none.
"""

from typing import Any

from ...parts.local.adam import Adam
from ...parts.local.sgd import SGD
from ...parts.net.logistic import Logistic
from ...parts.net.mlp import MLP
from ...parts.net.warm_start import WarmStart
from ..experiment import Evaluation
from ..recipes.book import BUILT_IN
from .record import Demonstration, demonstrate
from .rivals import ALONE, FULLY_TUNED, GAP, NO_PRIVACY, PLAIN, PRETRAINED, UNTRAINED, WITH_BYTES, as_rival, sgd

RATES = (0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0)
SCALES = (0.25, 0.35, 0.5, 0.7, 1.0, 1.4, 2.0, 2.8, 4.0)
BY_RATE = {"local.lr": RATES}


def paper(*args: Any, seeds: int = 5, **fields: Any) -> list[Demonstration]:
    return demonstrate(*args, seeds=seeds, **fields)


def rate(lr: float, changes: dict[str, Any] | None = None) -> dict[str, Any]:
    return (changes or {}) | {"local.lr": lr}


def anchor_sampling(name: str, lr: float) -> list[Demonstration]:
    return paper(
        name,
        "When few clients participate, gradients of large batches make training converge faster.",
        {
            "SCAFFOLD": sgd(lr=0.03, steps=10, batch=64) | {"local.correct": "fl.control_variate"},
            "FedAvg": sgd(lr=0.1, steps=10, batch=64),
        },
        WITH_BYTES,
        setting={
            "task": "fl.fashion_mnist",
            "partition.clients": 100,
            "net": MLP(hidden=(32,)),
            "schedule.sampler.m": 20,
            "local.batch": 64,
            "rounds": 200,
            "evaluate": Evaluation(every=10),
        },
        own=rate(lr),
        label="20 of 100 clients",
        grids=BY_RATE,
    )


OPTIMISATION = [
    *paper(
        "fedfix",
        "With clients of different speeds, aggregating at fixed times trains faster than waiting for all of them.",
        {
            "Synchronous FedAvg": rate(
                0.1, PLAIN | {"aggregate.weights": "uniform", "rounds": 20, "evaluate.every": 1}
            ),
            "Asynchronous FedAvg": rate(
                0.01, {"schedule": {"part": "fl.buffered_async", "size": 1}, "rounds": 2000, "evaluate.every": 100}
            ),
        },
        "accuracy time upload",
        setting={
            "task": "fl.mnist",
            "partition": {"part": "fl.dirichlet", "clients": 50, "alpha": 0.1, "min_rows": 10},
            "net": Logistic(),
            "local": SGD(steps=10, batch=64),
            "rounds": 40,
            "evaluate": Evaluation(every=2),
        },
        own=rate(0.1),
        label="50 clients, equal time",
        grids=BY_RATE,
    ),
    *anchor_sampling("fedamd", lr=0.01),
    *anchor_sampling("fedamd-sequential", lr=0.03),
    *paper(
        "pcb-merging",
        "Models that were fine-tuned on different tasks merge better if each parameter comes from those that need it.",
        {"Scaled mean": PLAIN | {"server.lr": 1.0}},
        setting={
            "task": "fl.mnist",
            "partition": {"part": "fl.distorted", "kinds": 1, "of": {"part": "fl.iid", "clients": 4}},
            "net": WarmStart(of=MLP(hidden=(128, 128)), rows=300, steps=100),
            "local": Adam(lr=0.001, steps=100, batch=64),
            "rounds": 1,
            "evaluate": Evaluation(every=1),
        },
        own={"server.lr": 0.7},
        label="four tasks, merged once",
        grids={"server.lr": SCALES},
    ),
]

PERSONALISATION = [
    *paper(
        "fedcac",
        "Clients get better personalised models if they share their critical parameters only with similar clients.",
        {"Fine-tuned FedAvg": rate(0.03, PLAIN | {"personalise": "fl.fine_tune"}), "Local only": rate(0.03, ALONE)},
        "mean_client",
        setting={
            "task": "fl.fashion_mnist",
            "partition": {"part": "fl.dirichlet", "clients": 40, "alpha": 0.5, "min_rows": 40},
            "net": MLP(hidden=(32,)),
            "local.batch": 100,
            "evaluate": Evaluation(every=5, validation=0.67),
        },
        own=rate(0.03),
        label="40 clients of about 500 samples",
        grids=BY_RATE,
    ),
    *paper(
        "fed-pub",
        "Clients with subgraphs of different communities gain by averaging only the models that resemble their own.",
        {"Local only": rate(0.1, ALONE), "FedAvg": rate(1.0, PLAIN)},
        "mean_client",
        own=rate(0.3),
        grids=BY_RATE,
    ),
    *paper(
        "fedins",
        "If the samples of one client differ in appearance, a pool of adapters beats FedAvg on the whole model.",
        {
            "Whole model": rate(0.1, {"net": BUILT_IN["fedins"].experiment.net.of}),
            "One adapter": rate(0.3, {"net.entries": 1, "net.chosen": 1}),
        },
        WITH_BYTES,
        own=rate(3.0),
        grids=BY_RATE,
    ),
    *paper(
        "fedd2s",
        "Distillation that gradually leaves out the deep layers gives better personalised models.",
        {"Local only": rate(0.3, ALONE), "Fine-tuned FedAvg": rate(0.1, PLAIN | {"personalise": "fl.fine_tune"})},
        "mean_client",
        own=rate(0.1),
        grids=BY_RATE,
    ),
    *paper("fedka", "Clients can train a model for a domain that nobody has labelled.", {"FedAvg": PLAIN}),
]

# The authors' failure model. A client's update is one gradient, so the learning rate is the server's.
FAULTY_WORKERS = {
    "partition": {"part": "fl.iid", "clients": 15},
    "net": MLP(hidden=(32,)),
    "local": SGD(lr=1.0, steps=1, batch=128),
    "server": "fl.server_momentum",
    "attack": {"part": "fl.uniform_noise", "malicious": 0.2},
    "rounds": 150,
    "evaluate": Evaluation(every=5),
}
# The authors' clients: many small ones, of which a fifth are malicious.
MANY_SMALL_CLIENTS = {
    "task": "fl.mnist",
    "partition.clients": 1000,
    "clients_per_round": 25,
    "net.of": MLP(hidden=(128,)),
    "local.batch": 8,
    "rounds": 60,
    "evaluate": Evaluation(every=5),
}


def averaging(lr: float, aggregate: dict[str, Any], attack: dict[str, Any]) -> dict[str, Any]:
    """No attack applies to both rankings and weights, so each of FRL's rivals faces one of its own."""
    training = sgd(lr=lr, epochs=2, batch=8, momentum=0.9)
    return training | {"aggregate": aggregate, "attack": attack | {"malicious": 0.2}}


ROBUSTNESS = [
    *paper(
        "flag",
        "Averaging within the subspace that most gradients share resists faulty workers better than other rules.",
        {
            "Multi-Krum": {"aggregate": {"part": "fl.krum", "f": 3, "select": 10}, "server.lr": 0.1},
            "Median": {"aggregate": "fl.median", "server.lr": 0.03},
        },
        setting=FAULTY_WORKERS,
        own={"server.lr": 0.03},
        label="3 of 15 workers faulty",
        grids={"server.lr": RATES},
    ),
    *paper(
        "frl",
        "Voting on the ranks of weights resists poisoning better than robust averaging does.",
        {
            "Multi-Krum": averaging(0.03, {"part": "fl.krum", "f": 5, "select": 13}, {"part": "fl.min_sum"}),
            "Trimmed mean": averaging(0.003, {"part": "fl.trimmed_mean", "f": 8}, {"part": "fl.alie", "z": 5.0}),
        },
        WITH_BYTES,
        setting=MANY_SMALL_CLIENTS,
        own=rate(0.3, {"attack": {"part": "fl.reverse_ranks", "malicious": 0.2}}),
        label="25 of 1,000 clients, a fifth malicious, with an attack for each method",
        grids=BY_RATE,
    ),
    *paper(
        "rffl",
        "If rewards follow reputation, a free rider gets a useless model.",
        {"Mean": PLAIN},
        "attacker_accuracy accuracy",
    ),
    *paper(
        "sybilwall",
        "Without a server, passing on each other's histories stops Sybils that FoolsGold misses.",
        {
            "FoolsGold": {"aggregate.pass_on": False},
            "Gossip": {
                "aggregate": {"part": "fl.gossip", "topology": BUILT_IN["sybilwall"].experiment.aggregate.topology}
            },
        },
        "attack_score accuracy",
    ),
]


COMMUNICATION = [
    *paper(
        "fedkseed",
        "Clients can tune all weights of a model by sending one number for each of some shared random directions.",
        {"FedAvg": sgd(lr=0.3, steps=10)} | UNTRAINED,
        WITH_BYTES,
        own=rate(0.001),
        grids=BY_RATE,
    ),
    *paper(
        "ferret",
        "A seed and a few coefficients can replace a whole update, at little cost in accuracy.",
        {"FedAvg": sgd(lr=0.3, steps=10)} | UNTRAINED,
        WITH_BYTES,
        own=rate(0.3),
        grids=BY_RATE,
    ),
    *paper(
        "one-byte",
        "Workers can tune a model together by exchanging one byte per gradient.",
        {"FedSGD": sgd(lr=1.0, steps=1)} | UNTRAINED,
        WITH_BYTES,
        own=rate(0.03),
        grids=BY_RATE,
    ),
    *paper(
        "streaming-diloco",
        "Synchronising one fragment at a time, in 4 bits, matches DiLoCo with far less communication.",
        as_rival("diloco") | as_rival("data-parallel"),
        "perplexity upload",
    ),
]

GOSSIP = PLAIN | {"distribute": "fl.own_models", "aggregate": {"part": "fl.gossip", "topology": "fl.one_peer"}}
ONE_NODE = {"network.nodes": 1, "network.capacity": 60, "network.fan_in": 60}

SYSTEMS = [
    *paper(
        "gossip-variance-corrected",
        "Gossip from independent random models learns faster if averaging restores the variance of the weights.",
        {"No correction": rate(0.3, {"aggregate": "fl.gossip"})},
        own=rate(0.3),
        grids=BY_RATE,
    ),
    *paper(
        "modest",
        "Sampling a few clients per round without a server matches gossip with far less communication.",
        {
            "Gossip, no churn": rate(0.3, GOSSIP),
            "FedAvg, no churn": rate(0.1, PLAIN | {"schedule.sampler": {"part": "fl.uniform_sampler", "m": 6}}),
        },
        WITH_BYTES,
        own=rate(0.3),
        grids=BY_RATE,
    ),
    *paper(
        "hierarchical",
        "Several aggregating nodes finish a round sooner than one.",
        {"One node": ONE_NODE, "One node, 5× bandwidth": ONE_NODE | {"network.server": 500.0}},
        "simulated accuracy",
    ),
    *paper(
        "flow-splitting",
        "Splitting only a few flows balances the links as well as spraying every packet does.",
        {"Packet spraying": {"network.routing": "spray"}, "Hashing": {"network.routing": "hash"}},
        "simulated accuracy",
    ),
]


PRIVACY = [
    # F1 varies so much that five seeds decide nothing.
    *paper(
        "heavy-hitters taps",
        "Under local privacy, a partly shared prefix tree finds more of the frequent items than separate trees do.",
        {"FedPEM": {"net.width": 10, "local.shared": 0, "local.validation": 0}},
        "f1 epsilon",
        seeds=10,
    ),
    *paper(
        "private-bandits",
        "A trusted shuffler gives a lower regret than noise at every silo.",
        {
            "Noise per silo": {"local.privacy": "silo"},
            "No privacy": {"local.privacy": "none", "local.epsilon": 1.0, "local.delta": 1e-5},
        },
        "regret epsilon",
    ),
    *paper(
        "private-gsd",
        "A genetic search finds synthetic data that match the marginals of a table, despite the noise.",
        NO_PRIVACY,
        "count_error epsilon",
    ),
    *paper(
        "dp-opt",
        "A prompt that is written under differential privacy is as useful as one written without.",
        NO_PRIVACY,
        "accuracy epsilon",
        seeds=1,
    ),
    *paper(
        "bag-labels",
        "Training on the noisy mean label of each bag protects the labels at little cost.",
        {"No privacy": sgd(lr=1.0, batch=128)},
        "accuracy epsilon",
    ),
]


FAIRNESS = [
    *paper(
        "pid-masked",
        "Clients with opposite gaps hide their disparity from the global figure.",
        {"IID clients": {"partition": {"part": "fl.iid", "clients": 2}}},
        f"masked {GAP}",
    ),
    *paper(
        "aranyani",
        "A penalty on every node of a forest reduces the parity gap, although samples arrive one at a time.",
        {"No penalty": {"local.weight": 0.0}},
        GAP,
    ),
    *paper(
        "multiwinner",
        "Quotas repair an election of clients in which the voters underrate one group.",
        {
            "No quotas": {"schedule.quotas": 0.0},
            "Random sampling": PLAIN | {"schedule.sampler": {"part": "fl.uniform_sampler", "m": 6}},
        },
        f"worst_group {GAP}",
    ),
    *paper(
        "equitable-sampling",
        "Sampling groups by their learning curves helps the worst group.",
        {
            "Equal budgets": {"schedule.aim": "shares", "schedule.weights": (1, 1, 1)},
            "Random sampling": PLAIN | {"schedule.sampler": {"part": "fl.uniform_sampler", "m": 10}},
        },
        "worst_group accuracy",
        seeds=10,
    ),
    *paper(
        "hiring-agents",
        "A server can learn a contract that pays for effort which it cannot observe.",
        {"No bonus": {"local.bonus": 0.0}, "Largest bonus": {"local.bonus": 1.0}},
        "server_utility accuracy",
    ),
]

ROUTED = BUILT_IN["mhr"].experiment.net
SCALED = BUILT_IN["scalearn"].experiment.net

ADAPTERS = [
    *paper(
        "lora adapters",
        "Tuning a few added weights matches full fine-tuning, with far less communication.",
        FULLY_TUNED | PRETRAINED,
        "perplexity upload",
    ),
    *paper(
        "mos",
        "Layers that share one pool of shards match LoRA with fewer weights.",
        as_rival("lora") | PRETRAINED,
        "perplexity upload",
    ),
    *paper(
        "crash",
        "An emulator of clustered and shared blocks needs no distillation, and tunes the full model better.",
        as_rival("offsite") | FULLY_TUNED | PRETRAINED,
        "perplexity upload",
    ),
    *paper(
        "mhr",
        "Routing each client to a mixture of adapters, head by head, beats one adapter of the same size.",
        {
            # 0.003 ties with this rate on seed 0, but is two points worse on other seeds.
            "One LoRA of equal size": rate(
                0.01, PLAIN | {"net": {"part": "fl.lora", "of": ROUTED.of, "rank": 16, "alpha": 16}}
            )
        },
        "mean_client upload",
        own=rate(0.01),
        grids=BY_RATE,
    ),
    *paper(
        "scalearn",
        "A few learned scales on existing adapters serve a client as well as an adapter of its own.",
        {
            "Own adapter": rate(
                0.01,
                {
                    "net": {
                        "part": "fl.bottleneck",
                        "of": SCALED.of.model_copy(update={"rows": SCALED.public_rows}),
                        "width": 16,
                    }
                },
            ),
        },
        "mean_client",
        own=rate(0.01),
        grids=BY_RATE,
    ),
]

OTHER_MODELS = [
    *paper(
        "diffusion-experts",
        "Experts that train in isolation generate better samples than one model.",
        {"One model, FedAvg": {"distribute": "fl.broadcast"}},
        "sample_precision",
    ),
    *paper(
        "graphhash",
        "Clustering users and items is the best way to hash an embedding table.",
        {"Frequency hashing": {"net.hashing": "frequency"}, "Random hashing": {"net.hashing": "random"}},
        "recall upload",
    ),
    *paper(
        "g-rank",
        "Peers can learn to rank from each other's clicks, without a server or a trained model.",
        as_rival("federated-mf"),
        "ndcg upload",
    ),
]

OF_PAPERS = [
    *OPTIMISATION,
    *PERSONALISATION,
    *ROBUSTNESS,
    *COMMUNICATION,
    *SYSTEMS,
    *PRIVACY,
    *FAIRNESS,
    *ADAPTERS,
    *OTHER_MODELS,
]
