"""The field's terms find the right methods, parts, settings and plots."""

import pytest
from pydantic import Field

import fedlab_widgets as fl
from fedlab_widgets.core.language import speaking
from fedlab_widgets.core.spec.part import _CATALOGUE
from fedlab_widgets.experiments.wishes.lexicon import lexicon, vocabulary
from fedlab_widgets.experiments.wishes.search import NAMED, _index, search

pytestmark = pytest.mark.slow

# Term: the first result, then others that must be among the first four.
TERMS = {
    "non-IID": "partition partition/dirichlet", "heterogeneity": "partition partition/dirichlet",
    "IID": "partition/iid", "Dirichlet": "partition/dirichlet partition.alpha", "alpha": "partition.alpha",
    "label skew": "partition partition/dirichlet partition/shards", "quantity skew": "partition/quantity",
    "feature skew": "partition/rotated", "client drift": "correct method/scaffold method/fedprox",
    "number of clients": "partition.clients", "client sampling": "sampler",
    "participation": "sampler sampler/uniform_sampler",
    "cross-silo": "partition.clients", "dropout": "schedule.dropout", "straggler": "schedule.slow",
    "asynchronous": "method/fedbuff schedule/buffered_async", "staleness": "schedule.staleness",
    "decentralized": "method/gossip-common-start aggregate/gossip", "gossip": "method/gossip-common-start",
    "learning rate": "local.lr server.lr", "lr": "local.lr",
    "server learning rate": "server.lr", "batch size": "local.batch", "epochs": "local.epochs",
    "local steps": "local.steps", "momentum": "local.momentum server/server_momentum",
    "weight decay": "local.weight_decay",
    "optimizer": "local server", "Adam": "local/adam", "communication rounds": "rounds", "seed": "seed",
    "early stopping": "evaluate.patience", "mixed precision": "precision", "GPU": "device", "CUDA": "device",
    "device": "device", "FedAvg": "method/fedavg", "federated averaging": "method/fedavg",
    "FedProx": "method/fedprox correct/proximal", "SCAFFOLD": "method/scaffold", "FedAdam": "method/fedadam",
    "personalization": "personalise method/ditto", "LoRA": "method/lora net/lora",
    "knowledge distillation": "method/fedmd", "Byzantine": "attack attack.malicious aggregate/krum",
    "malicious clients": "attack.malicious", "poisoning": "attack attack/label_flip attack/sign_flip",
    "backdoor": "attack/backdoor", "label flipping": "attack/label_flip", "Sybil": "attack/sybils",
    "Krum": "aggregate/krum method/krum", "trimmed mean": "aggregate/trimmed_mean", "median": "aggregate/median",
    "robust aggregation": "aggregate aggregate/krum", "aggregator": "aggregate",
    "differential privacy": "privatise privatise/central_dp privatise/local_dp", "epsilon": "privatise.epsilon",
    "ε": "privatise.epsilon", "privacy budget": "privatise.epsilon", "delta": "privatise.delta",
    "noise multiplier": "privatise.noise_multiplier", "clipping": "privatise.clip local.clip",
    "DP-SGD": "method/dp-sgd-local local/private_sgd", "local DP": "privatise/local_dp",
    "central DP": "privatise/central_dp", "secure aggregation": "encode/secure_aggregation",
    "gradient inversion": "probe/gradient_inversion", "membership inference": "probe/membership_inference",
    "fairness": "fairness view/disparity", "demographic parity": "fairness/parity_penalty view/disparity",
    "equal opportunity": "fairness/fair_thresholds fairness/fair_weights", "equalized odds": "evaluate/gaps",
    "sensitive attribute": "task.sensitive", "decomposition": "view/disparity evaluate/decomposition",
    "compression": "encode encode/quantise encode/top_k", "quantization": "encode/quantise",
    "sparsification": "encode/top_k", "top-k": "encode/top_k", "error feedback": "encode.feedback",
    "communication cost": "view/communication", "convergence": "view/convergence", "latency": "network.latency",
    # beginnings and typing errors
    "poison": "attack", "compress": "encode", "quantiz": "encode/quantise", "scafold": "method/scaffold",
    "dirichelt": "partition/dirichlet", "learning ra": "local.lr",
}


def test_a_standard_term_finds_the_right_thing_first():
    for term, keys in TERMS.items():
        found = [hit.key for hit in search(term, 4)]
        assert found[0] == keys.split()[0] and {*keys.split()} <= {*found}, term


def test_papers_and_descriptions_are_searched_but_rank_as_no_name():
    hit = search("McMahan 2017")[0]
    assert (hit.label, hit.kind) == ("FedAvg", "Method") and "AISTATS 2017" in hit.description and hit.score < NAMED
    assert search("") == search("?!") == search("blockchain") == []


def test_the_vocabulary_points_at_nothing_that_is_missing():
    book = vocabulary()
    keys = {key for table in ("finds", "topics") for keys in book[table].values() for key in keys.split()}
    assert keys - {*_index(lexicon(), "en")} == set()


@pytest.mark.release
def test_every_method_part_and_slot_is_found_by_its_label():
    assert [key for key, entry in _index(lexicon(), "en").items()
            if "." not in key and key not in [hit.key for hit in search(entry.label, 4)]] == []


def test_german_labels_are_found_in_german():
    with speaking("de"):
        assert search("Lernrate")[0][:2] == search("learning rate")[0][:2] == ("local.lr", "Lernrate")


def test_a_part_from_a_cell_and_its_field_are_found(monkeypatch):
    monkeypatch.setitem(_CATALOGUE, "aggregate", dict(_CATALOGUE["aggregate"]))
    monkeypatch.setattr("fedlab_widgets.core.spec.part.WATCHERS", ())

    @fl.part
    class WinsorRule(fl.Median):
        """Clamps the outliers."""

        tail_mass: float = Field(0.1, description="fraction that is clamped")

    assert [search(text)[0].key for text in ("winsor", "tail mass", "clamps outliers")] == [
        "aggregate/winsor_rule", "aggregate.winsor_rule.tail_mass", "aggregate/winsor_rule"]
