"""Clients of unequal capacity, each of which trains the sub-model that it can afford."""

from ...experiments.recipes.book import group, named
from ...experiments.standard_settings import SETTINGS
from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from .methods import FjORD, HeteroFL
from .ordered_dropout import OrderedDropout
from .sub_models import SubModels
from .supernet_mixture import SupernetMixture

enter = group("unequal devices")

# Data on which width matters: on Digits, the narrowest sub-model alone is nearly as good as the whole.
DATA = {slot: getattr(SETTINGS["personalisation"], slot)
        for slot in ("task", "partition", "schedule", "evaluate", "rounds")}
MODEL = MLP(hidden=(64, 64))
WIDTHS = (1.0, 0.5, 0.25, 0.125)

enter(
    **named(HeteroFL),
    label="HeteroFL",
    differences="Nested sub-models, the scaler, gradient clipping and static BatchNorm follow the authors' code. "
    "Clients are weighted by sample count, their widths are fixed, and the loss is not masked to their own classes. "
    "Sub-models keep the scaler when they are evaluated.",
    net=MODEL, local=SGD(lr=0.2, batch=16, clip=1.0), **DATA,
)

enter(
    **named(FjORD),
    label="FjORD",
    differences="Ordered dropout and self-distillation follow the authors' code. BatchNorm's scale and shift are "
    "shared among widths. The options local.sampling and local.data_sampling adapt PA&DA (Lu et al., 2023), which "
    "is not federated, to each client; fl.SearchSpace measures its ranking consistency.",
    net=MODEL, local=SGD(lr=0.5, batch=16, clip=1.0), **DATA,
)

enter(
    "fedrolex", "The units that clients train advance every round, so small clients can train a large model in turn.",
    "Alam et al. (2022)", label="FedRolex",
    differences="The rolling window, the scaler and static BatchNorm follow the authors' code. Clients are weighted by "
    "sample count, their widths are fixed, and the loss is not masked to their own classes.",
    net=MODEL, local=SubModels(widths=WIDTHS, lr=0.2, batch=16, clip=1.0, shift=1), **DATA,
)

enter(
    "mixture-of-supernets", "Each width gets its own mixture of expert weights instead of a plain slice. Two experts "
                            "double the communication.",
    "Jawahar et al. (2024)", label="Mixture-of-Supernets",
    differences="The paper is not federated, and mixes the feed-forward layers of transformers. It contributes the "
    "layer-wise and neuron-wise routers. Here the experts start as copies, and clients train with FjORD's ordered "
    "dropout, at one width for all layers. For the architecture search of fl.SearchSpace, set local.layer_widths and "
    "net.router_input = architecture.",
    net=SupernetMixture(of=MODEL), local=OrderedDropout(widths=WIDTHS, lr=0.5, batch=16, clip=1.0, distil=True), **DATA,
)
