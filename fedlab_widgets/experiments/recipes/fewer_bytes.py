"""Compressed updates: quantised, thinned, of low rank; and a compressed model."""

from ...core.spec.scenario import Scenario
from ...parts.encode.drive import DRIVE
from ...parts.encode.low_rank import LowRank
from ...parts.encode.quantise import Quantise
from ...parts.encode.random_mask import RandomMask
from ...parts.encode.sign import Sign
from ...parts.local.sgd import SGD
from ...parts.net.shared_weights import SharedWeights
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import UniformSampler
from ..methods.named import FedPAQ
from ..standard_settings import standard
from .book import SAME, group, named

enter = group("fewer bytes")

enter(
    "qsgd", "Unbiased stochastic quantisation of the updates: about 5 times less upload.",
    "Alistarh et al. (2017)", label="QSGD",
    differences=("Codes have a fixed length instead of Elias coding, and model updates are quantised instead of "
                 "gradients."),
    **standard("bytes", Quantise(levels=16)),
)

enter(
    **named(FedPAQ, "bytes") | {"schedule": Synchronous(sampler=UniformSampler(m=5))},
    label="FedPAQ", differences=SAME,
)

enter(
    "signsgd-ef", "One-bit quantisation with error feedback: about 30 times less upload.",
    "Karimireddy et al. (2019)", label="EF-signSGD",
    differences=("The paper has one worker; here each client keeps its own error, and the server averages the scaled "
                 "signs."),
    **standard("bytes", Sign()),
)

enter(
    "powersgd", "Low-rank compression of each client's update, with error feedback.",
    "Vogels et al. (2019)", label="PowerSGD",
    differences=("Each client factorises its own update in one exchange, where the paper averages both factors "
                 "across workers in two."),
    **standard("bytes", LowRank(rank=2)),
)

enter(
    "random-mask", "Sparsification to a random tenth of the coordinates: about 10 times less upload.",
    "Konečný et al. (2016)", label="Random mask", differences="Each update keeps a fixed number of coordinates.",
    **standard("bytes", RandomMask(fraction=0.1)),
)

enter(
    "drive", "Stateless one-bit quantisation after a random rotation: 25 to 30 times less upload.",
    "Vargaftik et al. (2021)", label="DRIVE",
    differences="Updates are rotated in blocks, which need less padding than one rotation of the whole vector.",
    **standard("bytes", DRIVE()),
)

enter(
    "stable-rps", "Every four weights share one parameter: almost 4 times less upload and download.",
    "Desai and Shrivastava (2024)", label="STABLE-RPS", defines="net",
    differences="The paper is not federated. The shared array starts from the model's initial weights, folded onto it.",
    scenario=Scenario(
        "At 64 times compression, shared weights beat a narrow model that has more parameters.", "Narrow model",
        {"task": "fl.mnist", "partition": {"part": "fl.iid", "clients": 4}, "rounds": 8,
         "local": SGD(lr=1.0, steps=20, momentum=0.9, clip=1.0)},
        {"net.of.hidden": (128,), "net.ratio": 64}, {"net.hidden": (3,), "local.lr": 0.03}, featured=False),
    net=SharedWeights(),
)
