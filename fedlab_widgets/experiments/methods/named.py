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
    """Federated averaging. With parts as arguments, as in `fl.FedAvg(aggregate=fl.Median())`, it is any other method.

    Source: McMahan et al., Communication-Efficient Learning of Deep Networks from Decentralized Data, AISTATS 2017.
    """


class FedProx(Algorithm):
    """FedAvg with a proximal term that limits client drift on non-IID data.

    Source: Li et al., Federated Optimization in Heterogeneous Networks, MLSys 2020 (arXiv 1812.06127).
    """

    recipe = "fedprox"
    mu: float = argument(Proximal, "mu")

    def defined(self) -> dict[str, Any]:
        return {"correct": (Proximal(mu=self.mu),)}


class Scaffold(Algorithm):
    """FedAvg with control variates against client drift. Doubles upload and download.

    Source: Karimireddy et al., SCAFFOLD: Stochastic Controlled Averaging for Federated Learning, ICML 2020.
    """

    recipe = "scaffold"

    def defined(self) -> dict[str, Any]:
        return {"correct": (ControlVariate(),), "aggregate": UNIFORM}


class FedDyn(Algorithm):
    """Adds a dynamic regulariser so that local and global optima agree, at no extra communication.

    Source: Acar et al., Federated Learning Based on Dynamic Regularization, ICLR 2021 (arXiv 2111.04263).
    """

    recipe = "feddyn"
    alpha: float = argument(DynamicRegulariser, "alpha")

    def defined(self) -> dict[str, Any]:
        return {"correct": (DynamicRegulariser(alpha=self.alpha),), "aggregate": UNIFORM}


class FedNova(Algorithm):
    """Normalises updates by their number of local steps, so that clients with more steps do not dominate.

    Source: Wang et al., Tackling the Objective Inconsistency Problem in Heterogeneous Federated Optimization, NeurIPS
    2020 (arXiv 2007.07481).
    """

    recipe = "fednova"

    def defined(self) -> dict[str, Any]:
        return {"correct": (NormaliseSteps(),)}


class Moon(Algorithm):
    """Adds a contrastive loss that keeps local representations close to the global model's.

    Source: Li et al., Model-Contrastive Federated Learning, CVPR 2021 (arXiv 2103.16257).
    """

    recipe = "moon"
    mu: float = argument(Contrastive, "mu")
    temperature: float = argument(Contrastive, "temperature")

    def defined(self) -> dict[str, Any]:
        return {"correct": (Contrastive(mu=self.mu, temperature=self.temperature),)}


class FedSAM(Algorithm):
    """Clients train with sharpness-aware minimisation, which seeks flat minima. Each step takes two gradients.

    Source: Caldarola et al., Improving Generalization in Federated Learning by Seeking Flat Minima, ECCV 2022 (arXiv
    2203.11834).
    """

    recipe = "fedsam"
    rho: float = argument(SharpnessAware, "rho")

    def defined(self) -> dict[str, Any]:
        return {"correct": (SharpnessAware(rho=self.rho),)}


class FedAvgM(Algorithm):
    """FedAvg with server momentum.

    Source: Hsu et al., Measuring the Effects of Non-Identical Data Distribution for Federated Visual Classification,
    2019 (arXiv 1909.06335).
    """

    recipe = "fedavgm"
    lr: float = argument(Momentum, "lr")
    beta: float = argument(Momentum, "beta")
    nesterov: bool = argument(Momentum, "nesterov")

    def defined(self) -> dict[str, Any]:
        return {"server": Momentum(lr=self.lr, beta=self.beta, nesterov=self.nesterov)}


class FedAdam(Algorithm):
    """FedAvg with Adam as the server optimiser.

    Source: Reddi et al., Adaptive Federated Optimization, ICLR 2021 (arXiv 2003.00295).
    """

    recipe = "fedadam"
    lr: float = argument(Adaptive, "lr")
    beta1: float = argument(Adaptive, "beta1")
    beta2: float = argument(Adaptive, "beta2")
    tau: float = argument(Adaptive, "tau")

    def defined(self) -> dict[str, Any]:
        return {"server": Adaptive(rule="adam", lr=self.lr, beta1=self.beta1, beta2=self.beta2, tau=self.tau)}


class FedYogi(Algorithm):
    """FedAvg with Yogi as the server optimiser, which forgets large updates more slowly than Adam.

    Source: Reddi et al., Adaptive Federated Optimization, ICLR 2021 (arXiv 2003.00295).
    """

    recipe = "fedyogi"
    lr: float = argument(Adaptive, "lr")
    beta1: float = argument(Adaptive, "beta1")
    beta2: float = argument(Adaptive, "beta2")
    tau: float = argument(Adaptive, "tau")

    def defined(self) -> dict[str, Any]:
        return {"server": Adaptive(rule="yogi", lr=self.lr, beta1=self.beta1, beta2=self.beta2, tau=self.tau)}


class FedAdagrad(Algorithm):
    """FedAvg with Adagrad as the server optimiser.

    Source: Reddi et al., Adaptive Federated Optimization, ICLR 2021 (arXiv 2003.00295).
    """

    recipe = "fedadagrad"
    lr: float = argument(Adaptive, "lr", 0.1)
    beta1: float = argument(Adaptive, "beta1", 0.0)
    tau: float = argument(Adaptive, "tau")

    def defined(self) -> dict[str, Any]:
        return {"server": Adaptive(rule="adagrad", lr=self.lr, beta1=self.beta1, tau=self.tau)}


class FedExP(Algorithm):
    """The server raises its learning rate in rounds where the client updates disagree.

    Source: Jhunjhunwala et al., FedExP: Speeding Up Federated Averaging via Extrapolation, ICLR 2023 (arXiv
    2301.09604).
    """

    recipe = "fedexp"
    eps: float = argument(Extrapolation, "eps")

    def defined(self) -> dict[str, Any]:
        return {"server": Extrapolation(eps=self.eps)}


class LocalOnly(Algorithm):
    """Baseline without federation: each client trains alone and is evaluated with its own model."""

    recipe = "local-only"

    def defined(self) -> dict[str, Any]:
        return {"distribute": KeepLayers()}


class Ditto(Algorithm):
    """Each client also trains a personalised model that is regularised towards the global one.

    Source: Li et al., Ditto: Fair and Robust Federated Learning Through Personalization, ICML 2021 (arXiv 2012.04221).
    """

    recipe = "ditto"
    mu: float = argument(OwnModel, "mu")

    def defined(self) -> dict[str, Any]:
        return {"personalise": OwnModel(mu=self.mu)}


class APFL(Algorithm):
    """Each client uses a mixture of its personalised model and the global model.

    Source: Deng et al., Adaptive Personalized Federated Learning, 2020 (arXiv 2003.13461).
    """

    recipe = "apfl"
    alpha: float = argument(Mixture, "alpha")

    def defined(self) -> dict[str, Any]:
        return {"personalise": Mixture(alpha=self.alpha)}


class FedPer(Algorithm):
    """The last layer stays local, and the other layers are trained together.

    Source: Arivazhagan et al., Federated Learning with Personalization Layers, 2019 (arXiv 1912.00818).
    """

    recipe = "fedper"
    layers: tuple[str, ...] = argument(KeepLayers, "layers", ("@head",))

    def defined(self) -> dict[str, Any]:
        return {"distribute": KeepLayers(layers=self.layers)}


class FedRep(Algorithm):
    """Trains the local head first, then the shared representation with the head frozen.

    Source: Collins et al., Exploiting Shared Representations for Personalized Federated Learning, ICML 2021 (arXiv
    2102.07078).
    """

    recipe = "fedrep"
    layers: tuple[str, ...] = argument(KeepLayers, "layers", ("@head",))
    head_epochs: int = argument(HeadThenBody, "head_epochs", 1)

    def defined(self) -> dict[str, Any]:
        return {"distribute": KeepLayers(layers=self.layers), "local": HeadThenBody(head_epochs=self.head_epochs)}


class FedBN(Algorithm):
    """BatchNorm layers and their statistics stay local, against feature skew.

    Source: Li et al., FedBN: Federated Learning on Non-IID Features via Local Batch Normalization, ICLR 2021 (arXiv
    2102.07623).
    """

    recipe = "fedbn"

    def defined(self) -> dict[str, Any]:
        return {"distribute": KeepLayers(layers=("@norm",))}


class FedProto(Algorithm):
    """Clients keep their own models and exchange only the mean features of each class.

    Source: Tan et al., FedProto: Federated Prototype Learning across Heterogeneous Clients, AAAI 2022.
    """

    recipe = "fedproto"
    mu: float = argument(Prototypes, "mu")

    def defined(self) -> dict[str, Any]:
        return {"distribute": KeepLayers(), "correct": (Prototypes(mu=self.mu),)}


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
    q: float = argument(QFFL, "q")

    def defined(self) -> dict[str, Any]:
        return {"fairness": (QFFL(q=self.q),)}


class FairFed(Algorithm):
    """Weights clients by how close their fairness gap is to the global one, with local reweighing.

    Source: Ezzeldin et al., FairFed: Enabling Group Fairness in Federated Learning, AAAI 2023.
    """

    recipe = "fairfed"
    beta: float = argument(FairWeights, "beta")

    def defined(self) -> dict[str, Any]:
        return {"fairness": (FairWeights(beta=self.beta), Reweigh(scope="local"))}


class FedFB(Algorithm):
    """Adapts the sample weights of each group and label in every round to reach demographic parity.

    Source: Zeng et al., Improving Fairness via Federated Learning, 2021 (arXiv 2110.15545).
    """

    recipe = "fedfb"
    step: float = argument(FairBatch, "step")

    def defined(self) -> dict[str, Any]:
        return {"fairness": (FairBatch(step=self.step),)}


class FedPAQ(Algorithm):
    """Partial participation, several local steps and quantised updates.

    Source: Reisizadeh et al., FedPAQ: A Communication-Efficient Federated Learning Method with Periodic Averaging and
    Quantization, AISTATS 2020 (arXiv 1909.13014).
    """

    recipe = "fedpaq"
    levels: int = argument(Quantise, "levels", 5)

    def defined(self) -> dict[str, Any]:
        return {"encode": Quantise(levels=self.levels), "aggregate": UNIFORM}


class FedBuff(Algorithm):
    """Asynchronous training that aggregates a buffer of updates and discounts stale ones.

    Source: Nguyen et al., Federated Learning with Buffered Asynchronous Aggregation, AISTATS 2022 (arXiv 2106.06639).
    """

    recipe = "fedbuff"
    size: int = argument(Buffer, "size")
    staleness: float = argument(Buffer, "staleness", 0.5)

    def defined(self) -> dict[str, Any]:
        return {"schedule": Buffer(size=self.size, staleness=self.staleness, weights="identical"),
                "distribute": LastSent(), "aggregate": Mean(weights="uniform", denominator="expected")}


class HeteroFL(Algorithm):
    """Each client trains and sends only the first units of every layer, as many as it can afford.

    Source: Diao et al., HeteroFL: Computation and Communication Efficient Federated Learning for Heterogeneous Clients,
    ICLR 2021 (arXiv 2010.01264).
    """

    recipe = "heterofl"
    widths: tuple[float, ...] = argument(SubModels, "widths", (1.0, 0.5, 0.25, 0.125))

    def defined(self) -> dict[str, Any]:
        return {"local": SubModels(widths=self.widths)}


class FjORD(Algorithm):
    """In every step a client trains a random one of the nested sub-models it can afford, so all widths work.

    Source: Horváth et al., FjORD: Fair and Accurate Federated Learning under heterogeneous targets with Ordered
    Dropout, NeurIPS 2021 (arXiv 2102.13451).
    """

    recipe = "fjord"
    widths: tuple[float, ...] = argument(OrderedDropout, "widths", (1.0, 0.5, 0.25, 0.125))
    distil: bool = argument(OrderedDropout, "distil", True)

    def defined(self) -> dict[str, Any]:
        return {"local": OrderedDropout(widths=self.widths, distil=self.distil)}


NAMED = tuple(Algorithm.__subclasses__())
