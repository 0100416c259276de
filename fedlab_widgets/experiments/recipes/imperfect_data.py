"""One baseline for each setting with wrong, missing or changing labels, written with `Method`."""

from typing import Any

from ...core.spec.scenario import Scenario
from ...parts.method.drift_reset import DriftReset
from ...parts.method.gce import GCE
from ...parts.method.pseudo_label import PseudoLabel
from ...parts.method.replay import Replay
from ...parts.shared_scenarios import DIGITS
from .book import group

enter = group("imperfect data")


def _setting(partition: str, **fields: Any) -> dict[str, Any]:
    return DIGITS | {"partition": {"part": f"fl.{partition}", "of": {"part": "fl.iid", "clients": 4}, **fields}}


NOISY = _setting("noisy_labels", rate=0.6)
HIDDEN = _setting("hidden_labels", labelled=0.05, allow_supervised=True) | {"rounds": 50}
TASKS = _setting("class_incremental", tasks=5, every=4)
DRIFT = _setting("drift", strength=1.0, every=6)

enter(
    "gce", "Clients train on a bounded loss, so that wrong labels pull less on the model.",
    "Zhang and Sabuncu (2018)", label="GCE", local=GCE(lr=1.0), **NOISY,
    differences="The paper trains centrally. Its truncated loss is not implemented.",
    scenario=Scenario("Six of ten training labels are wrong. The bounded loss fits fewer of them, and reaches a higher "
                      "accuracy.", "FedAvg", shared=NOISY, baseline={"local.lr": 0.1}, featured=False),
)

enter(
    "pseudo-label", "Clients also train on unlabelled samples, with the global model's confident predictions.",
    "Lee (2013)", label="Pseudo-labelling", local=PseudoLabel(lr=1.0, epochs=3, batch=128), **HIDDEN,
    differences="The round's global model gives the labels. A confidence threshold, as in FixMatch, replaces the "
    "growing weight of the unlabelled loss. The only augmentation is dropout of the inputs.",
    scenario=Scenario("Only 5% of the samples have a label. Pseudo-labels cost no bytes, but help on some seeds and "
                      "hurt on others.", "FedAvg (labelled samples)", featured=False, expect={"bytes_up": "similar"},
                      shared=HIDDEN | {"local.epochs": 3, "local.batch": 128}, baseline={"local.lr": 0.3}),
)

enter(
    "replay", "Clients keep a few samples of each task, and train on them during later tasks.",
    "Chaudhry et al. (2019)", label="Replay", local=Replay(lr=0.3), **TASKS,
    differences="The paper trains centrally, in a single pass. Here each client stores a fixed number per task.",
    scenario=Scenario("Two new digits arrive every four rounds. FedAvg learns little or forgets, while ten stored "
                      "samples per task keep most digits.", "FedAvg", shared=TASKS, baseline={"local.lr": 0.01},
                      featured=False),
)

enter(
    "drift-reset", "Learns the last layer anew when the clients' loss jumps.",
    "Jothimurugesan et al. (2023)", label="Reset on drift", local=DriftReset(lr=1.0), **DRIFT,
    differences="Only the idea of detecting drift by a rising loss. FedDrift keeps a model per concept and clusters "
    "the clients, which staggered drift needs; this baseline has one model, and resets its last layer.",
    scenario=Scenario("The labels change their meaning every six rounds. With a new last layer, accuracy recovers "
                      "sooner.", "FedAvg", shared=DRIFT, baseline={"local.lr": 0.3}, featured=False),
)
