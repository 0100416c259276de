from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import torch
from pydantic import Field
from torch import Tensor

from ...core import mixed_precision
from ...core.notes import PrivacyNote
from ...core.spec.guarantee import Guarantee
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.spec.secrecy import secret_noise_field
from ...core.types import Cohort, Interrupted, PartState, RunState, Stop, Tamper, TrainResult
from ...core.world import World
from ...parts.fairness.base import sends_statistics
from ...parts.local.base import POLL, Local
from ...parts.local.batches import batches
from .bags import bag_loss, held_out, told


@part
class BagSGD(Local):
    """Learn from label proportions: clients know the label frequencies of each bag of samples, but no single label.

    Maps weights [C, P] to trained weights [C, P] by SGD on batches of whole bags. The loss is the squared error between
    predicted probabilities and label proportions: rho = 0 fits a bag's mean prediction (bag loss), and rho = 1 each
    sample's prediction (instance loss). A client's training samples are split into bags once, at random and regardless
    of labels; a remainder of fewer than `bag` samples is unused.

    With `epsilon`, Laplace noise is added to each bag's proportions once for the whole run. This gives label
    differential privacy for any number of rounds; neighbouring datasets differ in one label. With seeded noise, runs
    that differ only in rho or the number of steps reuse the same noisy proportions. With secret noise, or another seed,
    bag size or epsilon, the epsilons add up.

    Raises BadInput if a client has fewer samples than a bag, since bags never span clients.

    Source: Javanmard et al. (2024). Differs: the paper is about centralised regression; the federated setting and
    softmax outputs are ours.
    """

    label = "SGD on label aggregates"
    needs_classes = True
    when = "when labels are private, or known only as proportions within groups of samples"

    bag: int = Field(4, ge=1, le=1_000_000, description="samples per bag; only their label proportions are known")
    rho: float = Field(
        0.0, ge=0, le=1,
        description="0 fits a bag's mean prediction (bag loss), 1 each sample's prediction (instance loss)")
    epsilon: float | None = Field(None, gt=0, le=1e4,
                                  description="privacy budget for label differential privacy; no noise if empty")
    lr: float = Field(0.5, gt=0, le=100, description="learning rate")
    epochs: int = Field(1, ge=1, le=1000, description="passes over a client's bags per round")
    batch: int = Field(8, ge=1, le=1_000_000, description="bags per step")
    secret_noise: bool | None = secret_noise_field()

    @property
    def own_account(self) -> str:   # type: ignore[override]   # here it depends on a field
        return "" if self.epsilon is None else (
            f"each sample's label is differentially private with epsilon = {self.epsilon:g}, for any number of rounds; "
            "its features are not protected")

    @property
    def protected_unit(self) -> str:
        return "" if self.epsilon is None else "label"

    def guarantees(self, record: Any) -> Iterator[Guarantee]:
        if (epsilon := self.epsilon) is not None:
            yield Guarantee("label DP", "label", self.slot, "replace one sample's label",
                            "every update that a client sends",
                            "features, and which client holds each sample, are public", 0.0, lambda round: epsilon)

    def init(self, world: World) -> PartState:
        """A bag's noise must be the same in every round, so a secret key is drawn once."""
        if not world.has_secret_noise:
            return PartState()
        return PartState(shared={"key": world.private_keys("labels in bags", 0, 0).to(world.device)})

    def steps_of(self, sizes: Tensor, largest: int) -> Tensor:
        return (sizes // self.bag + self.batch - 1) // self.batch * self.epochs

    def train(self, world: World, start: Tensor, cohort: Cohort, mine: PartState, keys: Tensor,
              tamper: Tamper | None, stop: Stop) -> TrainResult:
        shards, device, k = world.shards, world.device, self.bag
        total = self.steps_of(cohort.sizes, shards.largest)
        order = total.argsort(descending=True, stable=True)   # who rests first stands last: those at work are a prefix
        who, back = order.to(device), order.argsort().to(device)
        begin = shards.offsets[cohort.ids[order]].to(device)
        bags = replace(shards, offsets=0 * order, train=cohort.sizes[order] // k)   # a client's bags, from 0 on
        width = min(self.batch, max(shards.largest // k, 1))
        w = start[who].contiguous()
        taken, loss = (w.new_zeros(len(w)) for _ in range(2))
        for steps in batches(bags, torch.arange(len(w)), keys.cpu()[order], width, total[order], world.dtype, POLL):
            if stop():
                raise Interrupted
            for which, share, alive, a in zip(*steps, strict=True):
                which, share, alive = which[:a], share[:a], alive[:a]
                first = (begin[:a, None] + k * which) * (share > 0)
                x, y = shards.gather((first[..., None] + torch.arange(k, device=device)).flatten(1))
                x, y = tamper(x, y, who[:a]) if tamper else (x, y)
                known = told(world, first, y.unflatten(1, (-1, k)), self.epsilon, mine.shared.get("key"))
                g, losses = self._gradient(world, w[:a], x, known, share)
                w[:a].addcmul_(g, alive[:, None], value=-self.lr)
                taken[:a] += alive
                loss[:a] += losses * alive
        return TrainResult(w[back], (loss / taken.clamp(min=1))[back])

    def _gradient(self, world: World, w: Tensor, x: Tensor, known: Tensor, share: Tensor) -> tuple[Tensor, Tensor]:
        """The gradient [C, P] and the mean loss [C] of bags that count `share` [C, m]; rows x [C, m k, ...]."""
        with torch.enable_grad():
            free = w.detach().requires_grad_()
            with mixed_precision.autocast(world):
                outputs = world.forward(free, x)
            answers = outputs.to(world.dtype).softmax(-1).unflatten(1, (-1, self.bag))
            losses = (bag_loss(answers, known, self.rho) * share).sum(1)
            return mixed_precision.gradients(world, losses.sum(), [free])[0], losses.detach()

    def misfits(self, e: Any) -> Iterator[str]:
        if not e.task.by_cross_entropy:
            yield Problem(f"task = {e.task._title} has a custom loss, but local = BagSGD compares class probabilities "
                          "with label proportions", "choose a classification task, such as adult", "task")
        for f in e.fairness:
            if sends_statistics(f):
                yield Problem(f"fairness = {f._title} needs the labels of individual samples, which are unknown with "
                              "local = BagSGD", "remove one of them", "fairness")

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        sizes = plan.world.shards.train
        small = int(sizes[sizes > 0].min())
        if small < self.bag:
            yield Problem(f"local.bag = {self.bag} exceeds the {small} training samples of the smallest client, and a "
                          "bag cannot span clients", f"set local.bag to {small} or less, or use fewer clients",
                          "local.bag")

    def remarks(self, plan: Any) -> Iterator[str]:
        shares = int((plan.world.shards.train // self.bag).sum()) * len(plan.world.data.labels)
        weights = plan.world.layout.real.width
        if self.rho == 0 and shares <= weights:
            yield Problem(f"local.rho = 0 leaves the model underdetermined: the bags give {shares:,} label "
                          f"proportions for {weights:,} parameters",
                          "set local.rho above 0, or choose a smaller bag or model")
        if self.epsilon is not None:
            yield PrivacyNote("per-client metrics use the true labels, and epsilon does not cover them")

    def figures(self, plan: Any, state: RunState) -> dict[str, float]:
        """Return the bag loss on validation bags, which can be used to tune rho without individual labels."""
        world = plan.world
        first = held_out(world, plan.panel, self.bag)
        if plan.experiment.own_models or not len(first):
            return {}
        x, y = world.shards.gather(first[:, None] + torch.arange(self.bag, device=world.device))
        with torch.no_grad():
            answers = world.read(state.model, x.flatten(0, 1)).softmax(-1).unflatten(0, y.shape)
        known = told(world, first, y, self.epsilon, state.memory["local"].shared.get("key"))
        return {"bag_loss": float(bag_loss(answers, known, 0).cpu().double().mean())}

    def phrase(self) -> str:
        variance = f" plus {self.rho:g} times the variance of the predictions within a bag" if self.rho else ""
        noise = "" if self.epsilon is None else f", with Laplace noise for a label epsilon of {self.epsilon:g}"
        return (f"{self.epochs} epoch{'s' * (self.epochs != 1)} of SGD on batches of {self.batch:,} bags of "
                f"{self.bag:,} samples, with a learning rate of {self.lr:g}; only each bag's label proportions were "
                f"known{noise}, and the objective was the bag loss{variance} (after Javanmard et al., 2024)")
