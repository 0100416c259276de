import torch

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Block, Kind
from ..no_effect import local_steps, no_effect
from .base import Correct
from .dynamic_regulariser import DynamicRegulariser


@part
class NormaliseSteps(Correct):
    """Normalise updates by the number of local steps, so that clients with more steps get no more weight (FedNova).

    Each client sends `(end - start) / path` [D] and, in a block "path" [1], the sum of the learning rates of its steps.
    The server multiplies the weighted means of the two. With a constant learning rate and K_i steps, this is `tau_eff
    sum_i p_i Delta_i / K_i` with `tau_eff = sum_i p_i K_i`. With momentum rho, K_i becomes `(K_i - rho (1 - rho^K_i) /
    (1 - rho)) / (1 - rho)`. A client that took no step sends zeros. In float32 the upload is 4 bytes larger than in
    FedAvg.

    Raises BadInput without SGD and a lossless codec, or if updates are clipped, for privacy or for robustness.

    Source: Wang et al. (2020b), for local SGD. Differs: with a proximal term the paper discounts earlier steps; here
    all steps have equal weight.
    """

    label = "Normalised averaging (FedNova)"
    tag = "nothing remembered"
    supports_dp_sgd = True
    rescales = True
    divides_by_path = True

    def blocks(self, world):
        return (Block("path", 1, weighted=True),)

    def finish(self, world, start, end, path, mine):
        step = world.sent.take(end - start) / path.clamp(min=torch.finfo(path.dtype).tiny)
        return {"update": step * (path > 0), "path": path}, {}

    def settle(self, world, value, memory, share):
        return value | {"update": value["update"] * value["path"]}

    def misfits(self, e):
        if Kind.COUNTS not in e.encode.takes:
            yield Problem("local.correct = NormaliseSteps sends each client's sum of learning rates, which encode = "
                          f"{e.encode._title} would distort", "set encode to 'Uncompressed'", "encode")
        if e.aggregate.heeds_lengths:
            yield Problem("local.correct = NormaliseSteps sends normalised updates, but aggregate = "
                          f"{e.aggregate._title} depends on update norms", "set aggregate to 'mean' or 'median'",
                          "aggregate")
        if any(isinstance(c, DynamicRegulariser) for c in e.local.corrections):
            yield Problem("local.correct = NormaliseSteps sends normalised updates, but DynamicRegulariser needs "
                          "unnormalised ones", "remove one of them")
        if e.privatise is not None:
            yield Problem("local.correct = NormaliseSteps sends a normalisation factor with the update, and privatise "
                          f"= {e.privatise._title} would clip and noise both together", "remove one of them",
                          "privatise")

    def remarks(self, plan):
        stragglers = dict(plan.experiment.local.optimiser_in_force).get("stragglers")
        if len(local_steps(plan).unique()) == 1 and not stragglers:
            yield no_effect(self, "when all clients take the same number of local steps",
                            "train by epochs on clients of different sizes, or set local.stragglers")

    def phrase(self):
        return "updates normalised by the number of local steps (FedNova, Wang et al., 2020b)"
