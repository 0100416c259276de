"""One model that is divided between clients and the server."""

from ...core.spec.scenario import Scenario
from ...parts.method.splitfed import SplitFed
from ...parts.method.vertical import Vertical
from ...parts.net.joined import Joined
from ...parts.partition.by_columns import ByColumns
from .book import group

enter = group("split learning")

enter(
    "splitfed", "Clients train the first layers and the server the rest; activations and gradients cross the cut.",
    "Thapa et al. (2022)", label="SplitFed",
    differences="This is variant V2; V1 computes the same model as FedAvg. The authors' code uses Adam and equal "
    "aggregation weights.",
    scenario=Scenario(
        "Clients hold 5% of a large model and few samples: compare the communication.", "FedAvg",
        shared={"task": "fl.digits", "partition": "fl.iid", "net": {"part": "fl.mlp", "hidden": (64, 256, 256)},
                "rounds": 20},
        changes={"local.lr": 0.3, "local.batch": 32}, baseline={"local.lr": 0.3}, expect={"bytes_up": "lower"},
        featured=False),
    local=SplitFed(batch=128), rounds=10,
)

enter(
    "vertical", "Clients hold different columns of the same samples, and the server holds the labels.",
    "Vepakomma et al. (2018)", label="Vertical FL", defines="partition net",
    differences="Samples are already aligned: no private set intersection is simulated.",
    scenario=Scenario(
        "Each client sees a quarter of every image: compare the accuracy with that of the best client alone.",
        "Best client alone", baseline={"schedule.clients": (2,)},
        shared={"task": "fl.digits", "partition": ByColumns(clients=4), "net": Joined(), "local": Vertical(lr=0.3),
                "rounds": 15}),
    partition=ByColumns(), net=Joined(), local=Vertical(batch=128), rounds=10,
)
