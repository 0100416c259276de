"""The methods that papers compare with. Those written as an `fl.Method`, such as FedLC, are in `parts/method`."""

from __future__ import annotations

from typing import Any

from ...parts.aggregate.mean import Mean
from ...parts.capacity.ordered_dropout import OrderedDropout
from ...parts.capacity.sub_models import SubModels
from ...parts.clustering.branches import Branches
from ...parts.clustering.by_branch import ByBranch
from ...parts.clustering.least_loss import LeastLoss
from ...parts.clustering.one_branch import OneBranch
from ...parts.correct.contrastive import Contrastive
from ...parts.correct.control_variate import ControlVariate
from ...parts.correct.dynamic_regulariser import DynamicRegulariser
from ...parts.correct.normalise_steps import NormaliseSteps
from ...parts.correct.prototypes import Prototypes
from ...parts.correct.proximal import Proximal
from ...parts.correct.sharpness_aware import SharpnessAware
from ...parts.distribute.keep_layers import KeepLayers
from ...parts.distribute.last_sent import LastSent
from ...parts.encode.quantise import Quantise
from ...parts.fairness.fair_batch import FairBatch
from ...parts.fairness.fair_weights import FairWeights
from ...parts.fairness.qffl import QFFL
from ...parts.fairness.reweigh import Reweigh
from ...parts.local.head_then_body import HeadThenBody
from ...parts.personalise.mixture import Mixture
from ...parts.personalise.own_model import OwnModel
from ...parts.schedule.buffer import Buffer
from ...parts.server.adaptive import Adaptive
from ...parts.server.extrapolation import Extrapolation
from ...parts.server.momentum import Momentum
from .algorithm import Algorithm, argument

UNIFORM = Mean(weights="uniform")


class FedAvg(Algorithm):
    """Averages the client updates, weighted by their numbers of samples.

    With parts as arguments, as in `fl.FedAvg(aggregate=fl.Median())`, it is any other method.

    Source: McMahan et al., Communication-Efficient Learning of Deep Networks from Decentralized Data, AISTATS 2017.
    """


class FedProx(Algorithm):
    """FedAvg with a proximal term that limits client drift on non-IID data.

    Source: Li et al., Federated Optimization in Heterogeneous Networks, MLSys 2020 (arXiv 1812.06127).
    """

    recipe = "fedprox"
    brings = {"correct": (Proximal(),)}
    mu: float = argument(Proximal, "mu")


class Scaffold(Algorithm):
    """FedAvg with control variates against client drift. Doubles upload and download.

    Source: Karimireddy et al., SCAFFOLD: Stochastic Controlled Averaging for Federated Learning, ICML 2020.
    """

    recipe = "scaffold"
    brings = {"correct": (ControlVariate(),), "aggregate": UNIFORM}


class FedDyn(Algorithm):
    """Adds a dynamic regulariser so that local and global optima agree, at no extra communication.

    Source: Acar et al., Federated Learning Based on Dynamic Regularization, ICLR 2021 (arXiv 2111.04263).
    """

    recipe = "feddyn"
    brings = {"correct": (DynamicRegulariser(),), "aggregate": UNIFORM}
    alpha: float = argument(DynamicRegulariser, "alpha")


class FedNova(Algorithm):
    """Normalises updates by their number of local steps, so that clients with more steps do not dominate.

    Source: Wang et al., Tackling the Objective Inconsistency Problem in Heterogeneous Federated Optimization, NeurIPS
    2020 (arXiv 2007.07481).
    """

    recipe = "fednova"
    brings = {"correct": (NormaliseSteps(),)}


class Moon(Algorithm):
    """Adds a contrastive loss that keeps local representations close to the global model's.

    Source: Li et al., Model-Contrastive Federated Learning, CVPR 2021 (arXiv 2103.16257).
    """

    recipe = "moon"
    brings = {"correct": (Contrastive(),)}
    mu: float = argument(Contrastive, "mu")
    temperature: float = argument(Contrastive, "temperature")


class FedSAM(Algorithm):
    """Clients train with sharpness-aware minimisation, which seeks flat minima. Each step takes two gradients.

    Source: Caldarola et al., Improving Generalization in Federated Learning by Seeking Flat Minima, ECCV 2022 (arXiv
    2203.11834).
    """

    recipe = "fedsam"
    brings = {"correct": (SharpnessAware(),)}
    rho: float = argument(SharpnessAware, "rho")


class FedAvgM(Algorithm):
    """FedAvg with server momentum.

    Source: Hsu et al., Measuring the Effects of Non-Identical Data Distribution for Federated Visual Classification,
    2019 (arXiv 1909.06335).
    """

    recipe = "fedavgm"
    brings = {"server": Momentum()}
    lr: float = argument(Momentum, "lr")
    beta: float = argument(Momentum, "beta")
    nesterov: bool = argument(Momentum, "nesterov")


class FedAdam(Algorithm):
    """FedAvg with Adam as the server optimiser.

    Source: Reddi et al., Adaptive Federated Optimization, ICLR 2021 (arXiv 2003.00295).
    """

    recipe = "fedadam"
    brings = {"server": Adaptive(rule="adam")}
    lr: float = argument(Adaptive, "lr")
    beta1: float = argument(Adaptive, "beta1")
    beta2: float = argument(Adaptive, "beta2")
    tau: float = argument(Adaptive, "tau")


class FedYogi(Algorithm):
    """FedAvg with Yogi as the server optimiser, which forgets large updates more slowly than Adam.

    Source: Reddi et al., Adaptive Federated Optimization, ICLR 2021 (arXiv 2003.00295).
    """

    recipe = "fedyogi"
    brings = {"server": Adaptive(rule="yogi")}
    lr: float = argument(Adaptive, "lr")
    beta1: float = argument(Adaptive, "beta1")
    beta2: float = argument(Adaptive, "beta2")
    tau: float = argument(Adaptive, "tau")


class FedAdagrad(Algorithm):
    """FedAvg with Adagrad as the server optimiser.

    Source: Reddi et al., Adaptive Federated Optimization, ICLR 2021 (arXiv 2003.00295).
    """

    recipe = "fedadagrad"
    brings = {"server": Adaptive(rule="adagrad")}
    lr: float = argument(Adaptive, "lr", 0.1)
    beta1: float = argument(Adaptive, "beta1", 0.0)
    tau: float = argument(Adaptive, "tau")


class FedExP(Algorithm):
    """The server raises its learning rate in rounds where the client updates disagree.

    Source: Jhunjhunwala et al., FedExP: Speeding Up Federated Averaging via Extrapolation, ICLR 2023 (arXiv
    2301.09604).
    """

    recipe = "fedexp"
    brings = {"server": Extrapolation()}
    eps: float = argument(Extrapolation, "eps")


class LocalOnly(Algorithm):
    """Baseline without federation: each client trains alone and is evaluated with its own model."""

    recipe = "local-only"
    brings = {"distribute": KeepLayers()}


class Ditto(Algorithm):
    """Each client also trains a personalised model that is regularised towards the global one.

    Source: Li et al., Ditto: Fair and Robust Federated Learning Through Personalization, ICML 2021 (arXiv 2012.04221).
    """

    recipe = "ditto"
    brings = {"personalise": OwnModel()}
    mu: float = argument(OwnModel, "mu")


class APFL(Algorithm):
    """Each client uses a mixture of its personalised model and the global model.

    Source: Deng et al., Adaptive Personalized Federated Learning, 2020 (arXiv 2003.13461).
    """

    recipe = "apfl"
    brings = {"personalise": Mixture()}
    alpha: float = argument(Mixture, "alpha")


class FedPer(Algorithm):
    """The last layer stays local, and the other layers are trained together.

    Source: Arivazhagan et al., Federated Learning with Personalization Layers, 2019 (arXiv 1912.00818).
    """

    recipe = "fedper"
    brings = {"distribute": KeepLayers()}
    layers: tuple[str, ...] = argument(KeepLayers, "layers", ("@head",))


class FedRep(Algorithm):
    """Trains the local head first, then the shared representation with the head frozen.

    Source: Collins et al., Exploiting Shared Representations for Personalized Federated Learning, ICML 2021 (arXiv
    2102.07078).
    """

    recipe = "fedrep"
    brings = {"distribute": KeepLayers(), "local": HeadThenBody()}
    layers: tuple[str, ...] = argument(KeepLayers, "layers", ("@head",))
    head_epochs: int = argument(HeadThenBody, "head_epochs", 1)


class FedBN(Algorithm):
    """BatchNorm layers and their statistics stay local, against feature skew.

    Source: Li et al., FedBN: Federated Learning on Non-IID Features via Local Batch Normalization, ICLR 2021 (arXiv
    2102.07623).
    """

    recipe = "fedbn"
    brings = {"distribute": KeepLayers(layers=("@norm",))}


class FedProto(Algorithm):
    """Clients keep their own models and exchange only the mean features of each class.

    Source: Tan et al., FedProto: Federated Prototype Learning across Heterogeneous Clients, AAAI 2022.
    """

    recipe = "fedproto"
    brings = {"distribute": KeepLayers(), "correct": (Prototypes(),)}
    mu: float = argument(Prototypes, "mu")


class IFCA(Algorithm):
    """Clustered federated learning: each client trains the cluster model with the lowest loss on its data.

    Source: Ghosh et al., An Efficient Framework for Clustered Federated Learning, NeurIPS 2020 (arXiv 2006.04088).
    """

    recipe = "ifca"
    k: int = argument(Branches, "k", 4)

    def defined(self) -> dict[str, Any]:
        return {"net": Branches(k=self.k), "local": LeastLoss(), "distribute": KeepLayers(layers=("choice",)),
                "encode": OneBranch(branches=self.k), "aggregate": ByBranch()}


class QFedAvg(Algorithm):
    """Weights clients by their loss to the power q, between the mean and the worst client.

    Source: Li et al., Fair Resource Allocation in Federated Learning, ICLR 2020 (arXiv 1905.10497).
    """

    recipe = "q-fedavg"
    brings = {"fairness": (QFFL(),)}
    q: float = argument(QFFL, "q")


class FairFed(Algorithm):
    """Weights clients by how close their fairness gap is to the global one, with local reweighing.

    Source: Ezzeldin et al., FairFed: Enabling Group Fairness in Federated Learning, AAAI 2023.
    """

    recipe = "fairfed"
    brings = {"fairness": (FairWeights(), Reweigh(scope="local"))}
    beta: float = argument(FairWeights, "beta")


class FedFB(Algorithm):
    """Adapts the sample weights of each group and label in every round to reach demographic parity.

    Source: Zeng et al., Improving Fairness via Federated Learning, 2021 (arXiv 2110.15545).
    """

    recipe = "fedfb"
    brings = {"fairness": (FairBatch(),)}
    step: float = argument(FairBatch, "step")


class FedPAQ(Algorithm):
    """Partial participation, several local steps and quantised updates.

    Source: Reisizadeh et al., FedPAQ: A Communication-Efficient Federated Learning Method with Periodic Averaging and
    Quantization, AISTATS 2020 (arXiv 1909.13014).
    """

    recipe = "fedpaq"
    brings = {"encode": Quantise(), "aggregate": UNIFORM}
    levels: int = argument(Quantise, "levels", 5)


class FedBuff(Algorithm):
    """Asynchronous training that aggregates a buffer of updates and discounts stale ones.

    Client speeds belong to the setting, so set them, as in `schedule=fl.Lockstep(spread=0.8)`.

    Source: Nguyen et al., Federated Learning with Buffered Asynchronous Aggregation, AISTATS 2022 (arXiv 2106.06639).
    """

    recipe = "fedbuff"
    brings = {"schedule": Buffer(weights="identical"), "distribute": LastSent(),
              "aggregate": Mean(weights="uniform", denominator="expected")}
    size: int = argument(Buffer, "size")
    staleness: float = argument(Buffer, "staleness", 0.5)


class HeteroFL(Algorithm):
    """Each client trains and sends only the first units of every layer, as many as it can afford.

    Source: Diao et al., HeteroFL: Computation and Communication Efficient Federated Learning for Heterogeneous Clients,
    ICLR 2021 (arXiv 2010.01264).
    """

    recipe = "heterofl"
    brings = {"local": SubModels()}
    widths: tuple[float, ...] = argument(SubModels, "widths", (1.0, 0.5, 0.25, 0.125))


class FjORD(Algorithm):
    """In every step a client trains a random one of the nested sub-models it can afford, so all widths work.

    Source: Horváth et al., FjORD: Fair and Accurate Federated Learning under heterogeneous targets with Ordered
    Dropout, NeurIPS 2021 (arXiv 2102.13451).
    """

    recipe = "fjord"
    brings = {"local": OrderedDropout()}
    widths: tuple[float, ...] = argument(OrderedDropout, "widths", (1.0, 0.5, 0.25, 0.125))
    distil: bool = argument(OrderedDropout, "distil", True)


NAMED = tuple(Algorithm.__subclasses__())
