"""The methods that papers compare with. Those written as an `fl.Method`, such as FedLC, are in `parts/method`."""

from __future__ import annotations

from typing import Literal

from ...core.spec.plain_version import plain_version
from ...parts.aggregate.mean import Mean
from ...parts.correct.contrastive import Contrastive
from ...parts.correct.control_variate import ControlVariate
from ...parts.correct.dynamic_regulariser import DynamicRegulariser
from ...parts.correct.normalise_steps import NormaliseSteps
from ...parts.correct.prototypes import Prototypes
from ...parts.correct.proximal import Proximal
from ...parts.correct.sharpness_aware import SharpnessAware
from ...parts.distribute.keep_layers import LocalLayers
from ...parts.distribute.last_sent import LastSent
from ...parts.distribute.pooled_training import PooledTraining
from ...parts.encode.quantise import Quantise
from ...parts.fairness.fair_batch import FairBatch
from ...parts.fairness.fair_weights import FairWeights
from ...parts.fairness.qffl import QFFL
from ...parts.fairness.reweigh import Reweigh
from ...parts.local.head_then_body import HeadThenBody
from ...parts.personalise.mixture import Mixture
from ...parts.personalise.own_model import OwnModel
from ...parts.schedule.buffer import BufferedAsync
from ...parts.server.adaptive import Adaptive
from ...parts.server.extrapolation import Extrapolation
from ...parts.server.momentum import ServerMomentum
from .algorithm import Algorithm, argument


@plain_version("fedavg")
class FedAvg(Algorithm):
    """Averages the client updates, weighted by their numbers of samples.

    Pass a part to replace one step, such as the aggregator: `fl.FedAvg(aggregate=fl.Median())`.

    Source: McMahan et al. (2017).
    """


@plain_version("fedprox")
class FedProx(Algorithm):
    """FedAvg with a proximal term that limits client drift on non-IID data.

    Source: Li et al. (2020b).
    """

    recipe = "fedprox"
    brings = {"correct": (Proximal(),)}
    mu: float = argument(Proximal, "mu")


@plain_version("scaffold")
class SCAFFOLD(Algorithm):
    """FedAvg with control variates against client drift. Doubles upload and download.

    Source: Karimireddy et al. (2020).
    """

    recipe = "scaffold"
    brings = {"correct": (ControlVariate(),)}
    weighted: bool | None = argument(ControlVariate, "weighted")


@plain_version("feddyn")
class FedDyn(Algorithm):
    """Adds a dynamic regulariser so that local and global optima agree, at no extra communication.

    Source: Acar et al. (2021).
    """

    recipe = "feddyn"
    brings = {"correct": (DynamicRegulariser(),)}
    alpha: float = argument(DynamicRegulariser, "alpha")


@plain_version("fednova")
class FedNova(Algorithm):
    """Normalises updates by their number of local steps, so that clients with more steps do not dominate.

    Source: Wang et al. (2020b).
    """

    recipe = "fednova"
    brings = {"correct": (NormaliseSteps(),)}


class MOON(Algorithm):
    """Adds a contrastive loss that keeps local representations close to the global model's.

    Source: Li et al. (2021c).
    """

    recipe = "moon"
    brings = {"correct": (Contrastive(),)}
    mu: float = argument(Contrastive, "mu")
    temperature: float = argument(Contrastive, "temperature")


class FedSAM(Algorithm):
    """Clients train with sharpness-aware minimisation, which seeks flat minima. Each step takes two gradients.

    Source: Caldarola et al. (2022).
    """

    recipe = "fedsam"
    brings = {"correct": (SharpnessAware(),)}
    rho: float = argument(SharpnessAware, "rho")


@plain_version("fedavgm", lr="server_lr")
class FedAvgM(Algorithm):
    """FedAvg with server momentum.

    Source: Hsu et al. (2019).
    """

    recipe = "fedavgm"
    brings = {"server": ServerMomentum()}
    lr: float = argument(ServerMomentum, "lr")
    beta: float = argument(ServerMomentum, "beta")
    nesterov: bool = argument(ServerMomentum, "nesterov")


@plain_version("fedadam", lr="server_lr")
class FedAdam(Algorithm):
    """FedAvg with Adam as the server optimiser.

    Source: Reddi et al. (2021).
    """

    recipe = "fedadam"
    brings = {"server": Adaptive(rule="adam")}
    lr: float = argument(Adaptive, "lr")
    beta1: float = argument(Adaptive, "beta1")
    beta2: float = argument(Adaptive, "beta2")
    tau: float = argument(Adaptive, "tau")


class FedYogi(Algorithm):
    """FedAvg with Yogi as the server optimiser, which forgets large updates more slowly than Adam.

    Source: Reddi et al. (2021).
    """

    recipe = "fedyogi"
    brings = {"server": Adaptive(rule="yogi")}
    lr: float = argument(Adaptive, "lr")
    beta1: float = argument(Adaptive, "beta1")
    beta2: float = argument(Adaptive, "beta2")
    tau: float = argument(Adaptive, "tau")


class FedAdagrad(Algorithm):
    """FedAvg with Adagrad as the server optimiser.

    Source: Reddi et al. (2021).
    """

    recipe = "fedadagrad"
    brings = {"server": Adaptive(rule="adagrad")}
    lr: float = argument(Adaptive, "lr", 0.03)
    beta1: float = argument(Adaptive, "beta1", 0.0)
    tau: float = argument(Adaptive, "tau")


class FedExP(Algorithm):
    """The server raises its learning rate in rounds where the client updates disagree.

    Source: Jhunjhunwala et al. (2023).
    """

    recipe = "fedexp"
    brings = {"server": Extrapolation()}
    eps: float = argument(Extrapolation, "eps")


class LocalOnly(Algorithm):
    """Baseline without federation: each client trains alone and is evaluated with its own model."""

    recipe = "local-only"
    _federates = False
    brings = {"distribute": LocalLayers()}


class Centralised(Algorithm):
    """Baseline without federation: one model trains on the pooled samples of all clients, with the same optimiser.

    The run has one client, which is never malicious. Its model is `run.model()`; the server's stays untrained. To keep
    your own training function, write `fl.Centralised(local=train)`.
    """

    recipe = "centralised"
    _federates = False
    brings = {"distribute": PooledTraining()}


@plain_version("ditto")
class Ditto(Algorithm):
    """Each client also trains a personalised model that is regularised towards the global one.

    Source: Li et al. (2021a).
    """

    recipe = "ditto"
    brings = {"personalise": OwnModel()}
    mu: float = argument(OwnModel, "mu")


class APFL(Algorithm):
    """Each client uses a mixture of its personalised model and the global model.

    Source: Deng et al. (2020).
    """

    recipe = "apfl"
    brings = {"personalise": Mixture()}
    alpha: float = argument(Mixture, "alpha")


@plain_version("fedper")
class FedPer(Algorithm):
    """The last layer stays local, and the other layers are trained together.

    Source: Arivazhagan et al. (2019).
    """

    recipe = "fedper"
    brings = {"distribute": LocalLayers()}
    layers: tuple[str, ...] = argument(LocalLayers, "layers", ("@head",))


class FedRep(Algorithm):
    """Trains the local head first, then the shared representation with the head frozen.

    Source: Collins et al. (2021).
    """

    recipe = "fedrep"
    brings = {"distribute": LocalLayers(), "local": HeadThenBody()}
    layers: tuple[str, ...] = argument(LocalLayers, "layers", ("@head",))
    head_epochs: int = argument(HeadThenBody, "head_epochs", 1)


class FedBN(Algorithm):
    """BatchNorm layers and their statistics stay local, against feature skew.

    Source: Li et al. (2021b).
    """

    recipe = "fedbn"
    brings = {"distribute": LocalLayers(layers=("@norm",))}


class FedProto(Algorithm):
    """Clients keep their own models and exchange only the mean features of each class.

    Source: Tan et al. (2022).
    """

    recipe = "fedproto"
    brings = {"distribute": LocalLayers(), "correct": (Prototypes(),)}
    mu: float = argument(Prototypes, "mu")


class QFedAvg(Algorithm):
    """Weights clients by their loss to the power q, between the mean and the worst client.

    Source: Li et al. (2020a).
    """

    recipe = "q-fedavg"
    brings = {"fairness": (QFFL(),)}
    q: float = argument(QFFL, "q")


class FairFed(Algorithm):
    """Weights clients by how close their fairness gap is to the global one, with local reweighing.

    Source: Ezzeldin et al. (2023).
    """

    recipe = "fairfed"
    brings = {"fairness": (FairWeights(), Reweigh(scope="local"))}
    beta: float = argument(FairWeights, "beta")


class FedFB(Algorithm):
    """Adapts the sample weights of each group and label in every round to approach demographic parity.

    It follows the groups' losses, as in the paper. `fairness=fl.FairBatch()` follows their selection rates, which
    narrows the gap more reliably.

    Source: Zeng et al. (2021).
    """

    recipe = "fedfb"
    brings = {"fairness": (FairBatch(),)}
    step: float = argument(FairBatch, "step")
    signal: Literal["loss", "rate"] = argument(FairBatch, "signal", "loss")


class FedPAQ(Algorithm):
    """Partial participation, several local steps and quantised updates.

    Source: Reisizadeh et al. (2020).
    """

    recipe = "fedpaq"
    brings = {"encode": Quantise()}
    levels: int = argument(Quantise, "levels", 5)


class FedBuff(Algorithm):
    """Asynchronous training that aggregates a buffer of updates and discounts stale ones.

    Client speeds belong to the setting, so set them, as in `schedule=fl.Synchronous(spread=0.8)`.

    Source: Nguyen et al. (2022).
    """

    recipe = "fedbuff"
    brings = {"schedule": BufferedAsync(weights="identical"), "distribute": LastSent(),
              "aggregate": Mean(weights="uniform", denominator="expected")}
    size: int = argument(BufferedAsync, "size")
    staleness: float = argument(BufferedAsync, "staleness", 0.5)
