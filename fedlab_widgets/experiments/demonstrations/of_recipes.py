"""The demonstrations of the other recipes, in their own settings. Most are not tuned."""

from ...core.spec.auto import as_written
from ...parts.net.mlp import MLP
from ..recipes.book import BUILT_IN
from ..standard_settings import SETTINGS
from .record import demonstrate
from .rivals import ALONE, FULLY_TUNED, GAP, NO_PRIVACY, PLAIN, PRETRAINED, UNTRAINED, WITH_BYTES, as_rival, sgd

FEDAVG = {"FedAvg": PLAIN}
LOCAL_ONLY = {"Local only": ALONE}
ONE_CLIENT = {"One client alone": {"schedule.clients": (0,)}}

BASICS = [
    *demonstrate(
        "fedavg",
        "Clients that train together do better than alone, and nearly as well as with pooled data.",
        LOCAL_ONLY | as_rival("centralised"),
        WITH_BYTES,
    ),
    *demonstrate("fedsgd", "One step per round needs more rounds than a whole epoch.", as_rival("fedavg"), WITH_BYTES),
    *demonstrate("local-only", "Clients do worse alone than together.", as_rival("fedavg"), WITH_BYTES),
    *demonstrate("centralised", "Pooled data give at least FedAvg's accuracy.", as_rival("fedavg"), WITH_BYTES),
]

AGAINST_SKEW = "When clients' data differ, this method reaches a higher accuracy than FedAvg."
BY_LOSS = "Choosing the clients with the highest loss speeds up training."
SKEWED = {slot: dict(SETTINGS["skew"])[slot] for slot in ("task", "partition", "rounds")}

SKEW = [
    *demonstrate(
        "fedprox scaffold feddyn fednova moon fedavgm fedadam fedyogi fedadagrad fedsam fedexp fedlc fedntd feddf",
        AGAINST_SKEW,
        FEDAVG,
    ),
    *demonstrate("feddf-architectures", AGAINST_SKEW, {"FedAvg per architecture": PLAIN}),
    *demonstrate(
        "power-of-choice",
        BY_LOSS,
        {"10 clients drawn by size": {"local.candidates": 10}},
        setting=SKEWED | {"local": {"part": "fl.power_of_choice", "candidates": 20, "selected": 10}},
        label="10 of 20 candidates",
    ),
    *demonstrate("power-of-choice", BY_LOSS, {"2 clients drawn by size": {"local.candidates": 2}}),
]

IMPERFECT = "On such imperfect data, this method reaches a higher accuracy than FedAvg."
BEST_RATES = {"gce": 0.1, "pseudo-label": 0.3, "replay": 0.01, "drift-reset": 0.3}  # FedAvg's

IMPERFECT_DATA = [
    each
    for name, lr in BEST_RATES.items()
    for each in demonstrate(name, IMPERFECT, {f"FedAvg, lr {lr:g}": PLAIN | {"local.lr": lr}} | FEDAVG)
]

SUB_MODELS = "Weak devices that train parts of a large model do better than with a small model for all."
SIZES = {"Smallest model for all": PLAIN | {"net": MLP(hidden=(8, 8)), "local.lr": 0.5}, "Full model for all": PLAIN}
BY_DEVICE = "accuracy_width_1 on_device_accuracy upload"
PERSONAL = "Personalised models serve the clients better than one global model, and better than training alone."
COMPRESSED = "Compression saves most of the upload, at little cost in accuracy."

PERSONALISATION = [
    *demonstrate(
        "fedper fedbn ditto apfl fine-tuning fedproto per-fedavg pfedme fedbabu fedrod fedala lg-fedavg fedrep ifca",
        PERSONAL,
        FEDAVG | LOCAL_ONLY,
        "mean_client",
    ),
    *demonstrate("fed-pub-gcn functional-similarity", PERSONAL, LOCAL_ONLY | FEDAVG, "mean_client"),
    *demonstrate(
        "fedmd",
        "Clients with different architectures can learn from each other's predictions.",
        {"FedAvg per architecture": PLAIN} | LOCAL_ONLY,
        WITH_BYTES,
    ),
    *demonstrate("fedcac-top-k", COMPRESSED, as_rival("fedcac"), "mean_client upload"),
    *demonstrate("heterofl fjord mixture-of-supernets", SUB_MODELS, SIZES, BY_DEVICE),
    *demonstrate(
        "fedrolex",
        "Rolling sub-models train the whole model better than fixed ones do.",
        as_rival("heterofl") | SIZES,
        BY_DEVICE,
    ),
]

UNCOMPRESSED = {"Uncompressed": {"encode": "fl.uncompressed"}}
BY_SEEDS = "Seeds and a few numbers can replace whole updates."

COMMUNICATION = [
    *demonstrate(
        "qsgd fedpaq signsgd-ef powersgd random-mask drive gossip-quantised", COMPRESSED, UNCOMPRESSED, WITH_BYTES
    ),
    *demonstrate(
        "stable-rps",
        COMPRESSED,
        {"Uncompressed": {"net": MLP()}, "Narrow model": {"net": MLP(hidden=(16,))}},
        WITH_BYTES,
    ),
    *demonstrate("fedkseed-pro", BY_SEEDS, {"FedAvg": sgd(steps=10)} | UNTRAINED, WITH_BYTES),
    *demonstrate(
        "fedkseed-austen",
        BY_SEEDS,
        {"FedAvg": sgd(steps=10, batch=16)} | UNTRAINED,
        "perplexity upload",
        setting={"rounds": 3},
        label="3 of 20 rounds",
    ),
    *demonstrate(
        "data-parallel",
        "Several workers learn more in the same number of steps than one.",
        {"One worker alone": {"schedule.clients": (0,)}},
        "perplexity",
    ),
    *demonstrate(
        "diloco",
        "Workers that seldom synchronise come close to those that do so at every step.",
        as_rival("data-parallel"),
        "perplexity upload",
    ),
    *demonstrate("splitfed", "Clients need to hold only the first layers of the model.", FEDAVG, WITH_BYTES),
    *demonstrate(
        "vertical",
        "Clients with different columns do better together than alone.",
        {f"Client {i} alone": {"schedule.clients": (i,)} for i in (0, 1)},
    ),
]

ROBUST = "This rule resists an attack that ruins the mean."
HARMFUL = "A few malicious clients can lower the accuracy."

ATTACKS = [
    *demonstrate(
        "krum multi-krum trimmed-mean geometric-median centred-clipping norm-clipping bulyan fltrust signsgd-majority",
        ROBUST,
        {"Mean": PLAIN, "Mean, no attack": PLAIN | {"attack": None}},
    ),
    *demonstrate("foolsgold", ROBUST, {"Mean": PLAIN}, "attack_score accuracy"),
    *demonstrate("frl-reputation", ROBUST, {"FRL": {"aggregate": {"part": "fl.mean", "weights": "uniform"}}}),
    *demonstrate("fedbuff-trimmed-mean", ROBUST, {"Mean": {"aggregate": BUILT_IN["fedbuff"].experiment.aggregate}}),
    *demonstrate("fedkseed-trimmed-mean", ROBUST, {"Mean": {"aggregate": "fl.mean"}}),
    *demonstrate(
        "alie inner-product min-max min-sum mimic boosting free-rider",
        HARMFUL,
        {"No attack": {"attack": None}},
        setting={"partition.alpha": 0.1, "attack.malicious": 0.3},  # they hide among honest updates that differ
        label="3 of 10 clients malicious, under strong label skew",
    ),
    # An attack that poisons nothing still records how often the trigger works.
    *demonstrate(
        "backdoor",
        "A few malicious clients can plant a trigger without lowering the accuracy.",
        {"No attack": {"attack.share": 1e-12, "attack.factor": 1.0}},
        "attack_success accuracy",
    ),
]

PRIVATE = "Differential privacy costs some accuracy."
SPENT = "accuracy epsilon"
SAMPLED = {
    "schedule.sampler": {"part": "fl.poisson_sampler", "q": 0.05},
    "privatise": {"part": "fl.central_dp", "clip": 0.5, "epsilon": 8.0},
}

PRIVACY = [
    *demonstrate("dp-fedavg dp-fedavg-adaptive local-dp streaming-diloco-private", PRIVATE, NO_PRIVACY, SPENT),
    *demonstrate("distributed-dp", PRIVATE, {"No privacy": {"privatise": None, "encode": "fl.uncompressed"}}, SPENT),
    *demonstrate("dp-sgd-local", PRIVATE, NO_PRIVACY, SPENT),
    *demonstrate(
        "dp-ftrl",
        "Correlated noise needs no random sampling of clients, and is at least as accurate.",
        {"DP-FedAvg": SAMPLED} | NO_PRIVACY,
        SPENT,
    ),
    *demonstrate(
        "secure-aggregation",
        "Hiding each update from the server costs bytes, but no accuracy.",
        {"No privacy": {"encode": "fl.uncompressed"}},
        WITH_BYTES,
    ),
    *demonstrate(
        "fedpem",
        "Parties find more of the frequent items together than alone.",
        {"One party alone": {"schedule.clients": (0,)}},
        "f1 epsilon",
    ),
    *demonstrate(
        "heavy-hitters-dropped",
        "The search survives parties that drop out.",
        {"No dropout": {"schedule.dropout": 0.0}},
        "f1 epsilon",
    ),
    *demonstrate(
        "private-gsd-adaptive",
        "Measuring only the worst marginals lowers the error.",
        as_rival("private-gsd"),
        "count_error worst_count_error epsilon",
    ),
]

IID_CLIENTS = {"IID clients": {"partition": {"part": "fl.iid", "clients": 2}}}
BY_PARTITION = "The partition decides which kind of disparity a model has."

FAIRNESS = [
    *demonstrate(
        "parity-penalty reweighing fairfed pid-steered fedfb fair-thresholds",
        "This mitigation narrows the gap between the groups.",
        FEDAVG,
        GAP,
    ),
    *demonstrate("fedminmax", "Weighting the groups helps the worst of them.", FEDAVG, f"worst_group {GAP}"),
    *demonstrate(
        "q-fedavg afl term fedmgda propfair",
        "This method helps the client that FedAvg serves worst.",
        FEDAVG,
        "worst_client accuracy",
    ),
    *demonstrate(
        "pid-iid pid-synthetic",
        BY_PARTITION,
        {"Clients by group": {"partition": BUILT_IN["pid-sex-skew"].experiment.partition}},
        f"unique {GAP}",
    ),
    *demonstrate("pid-sex-skew pid-synthetic-skew", BY_PARTITION, IID_CLIENTS, f"redundant {GAP}"),
    *demonstrate("pid-synthetic-masked", BY_PARTITION, IID_CLIENTS, f"masked {GAP}"),
]

NO_WAITING = "A server that does not wait for slow clients gets further in the same time."
TIMED = "accuracy time upload"

SYSTEMS = [
    # Synchronous FedAvg gets as many rounds as fill the recipe's simulated time, and keeps its own learning rate.
    *demonstrate("fedbuff", NO_WAITING, {"Synchronous FedAvg": PLAIN | {"rounds": 42, "local.lr": 0.1}}, TIMED),
    *demonstrate("fedasync", NO_WAITING, {"Synchronous FedAvg": PLAIN | {"rounds": 20, "local.lr": 0.1}}, TIMED),
    *demonstrate(
        "fedfix-scaffold", "Control variates also help clients of different speeds.", as_rival("fedfix"), TIMED
    ),
    *demonstrate("gossip", "Gossip from independent random models stalls.", LOCAL_ONLY | FEDAVG, WITH_BYTES),
    *demonstrate(
        "gossip-common-start", "Clients can learn together without a server.", LOCAL_ONLY | FEDAVG, WITH_BYTES
    ),
    *demonstrate(
        "learned-links",
        "Clients can learn whom to listen to.",
        LOCAL_ONLY | {"Random links": {"aggregate.topology": {"part": "fl.regular", "degree": 6}}},
        "mean_client",
    ),
]

TOGETHER = "Clients do better together than one of them alone."

OTHER_MODELS = [
    *demonstrate(
        "austen",
        "More clients per round give a better language model.",
        {"One client per round": {"schedule.sampler.m": 1}},
        "perplexity accuracy",
    ),
    *demonstrate(
        "prompt-tuning offsite",
        "Clients can tune a model without training all of its weights.",
        FULLY_TUNED | PRETRAINED,
        "perplexity upload",
    ),
    *demonstrate(
        "ffa-lora fedex-lora",
        "Exact averaging of the adapters improves on LoRA.",
        as_rival("lora") | PRETRAINED,
        "perplexity upload download",
    ),
    *demonstrate("k-means", TOGETHER, ONE_CLIENT, "inertia adjusted_rand"),
    *demonstrate(
        "boosted-trees",
        TOGETHER,
        ONE_CLIENT | {"FedAvg with an MLP": as_written(BUILT_IN["fedavg"].experiment)},
        WITH_BYTES,
    ),
    *demonstrate(
        "federated-mf",
        "An adaptive server learns the embeddings of rare items faster than plain averaging does.",
        {"Plain averaging": {"server": "fl.server_sgd"}},
        "recall",
    ),
]

OF_RECIPES = [
    *BASICS,
    *SKEW,
    *IMPERFECT_DATA,
    *PERSONALISATION,
    *COMMUNICATION,
    *ATTACKS,
    *PRIVACY,
    *FAIRNESS,
    *SYSTEMS,
    *OTHER_MODELS,
]
