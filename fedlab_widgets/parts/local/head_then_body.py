from dataclasses import replace

from pydantic import Field

from ...core.random import seeds
from ...core.spec.auto import auto_field
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import PartState, TrainResult
from ..correct.base import Correct
from .holds_optimiser import HoldsOptimiser
from .step_loop import FROZEN


class Frozen(Correct):
    """Leave some columns where they are: g' = g on the others, free [P] from the state (1 or 0), and 0 on these."""

    def step_gradient(self, g, step):
        return g * step.state.shared["free"]


@part
class HeadThenBody(HoldsOptimiser):
    """Train the local layers (head) first and then the shared layers (body), each with the other frozen (FedRep).

    Maps weights [C, P] to trained weights [C, P]: `head_epochs` epochs on the layers that stay local, then the
    setting's epochs or steps, or a straggler's, on the transmitted layers. Both phases use the setting's optimiser,
    each with its own momentum or moments. Frozen layers neither decay nor count in the clipped norm. The reported loss
    is the mean over all steps. If no layer or every layer stays local, this is plain training, and the run warns.

    Raises BadInput if a field is out of range.

    Source: Collins et al. (2021). Differs: there the body takes one gradient step; here `epochs` epochs.
    """

    from_setting = ("lr", "epochs", "batch", "momentum")
    label = "Head, then body (FedRep)"
    when = "when some layers stay local"
    heeds_fairness = True
    phase_epochs = ("head_epochs",)

    lr: float = auto_field(0.1, gt=0, le=100, description="learning rate")
    head_epochs: int = Field(2, ge=1, le=1000, description="epochs that train the local layers (head)")
    epochs: int = auto_field(1, ge=1, le=1000, description="subsequent epochs that train the shared layers (body)")
    batch: int | None = auto_field(32, ge=1, le=1_000_000,
                                   description="batch size; if empty, all of the client's samples")
    momentum: float = Field(0.0, ge=0, lt=1, description="momentum factor")

    @property
    def _phases(self):
        """The optimiser of each phase."""
        body = self.optimiser_in_force
        return {"head": body.with_settings(epochs=self.head_epochs, steps=None, stragglers=0.0), "body": body}

    def init(self, world):
        head, body = (optimiser.init(world).prefixed(phase) for phase, optimiser in self._phases.items())
        return head | body

    def remarks(self, plan):
        """Warn if the model is not split into local and shared layers."""
        world = plan.world
        if not 0 < world.sent.width < world.layout.real.width:
            which = "no layer stays local" if world.sent.width else "all layers stay local"
            yield Problem(f"local = HeadThenBody trains the local layers and then the shared ones, but {which}, so it "
                          "is plain SGD", "set distribute to LocalLayers(layers=['@head']), as the recipe fedrep does")

    def steps_of(self, sizes, largest):
        return sum(optimiser.steps_of(sizes, largest) for optimiser in self._phases.values())

    def train(self, world, start, cohort, mine, keys, tamper, stop):
        shared, (first, second) = world.sent.put(start.new_ones(world.sent.width)), self._phases.values()
        head = _train_only(1 - shared, first, world, start, cohort, mine.under("head"), keys, tamper, stop)
        body = _train_only(shared, second, world, head.end, cohort, mine.under("body"), seeds.fold(keys, 1), tamper,
                           stop)
        on_head, on_body = self.head_epochs, self.epochs
        if self.base_optimiser:   # it may count steps, or have stragglers
            on_head, on_body = (each._steps_taken(world, cohort, cohort.sizes).clamp(min=1).to(start)
                                for each in (first, second))
        kept = PartState(head.own).prefixed("head") | PartState(body.own).prefixed("body")
        return TrainResult(body.end, (on_head * head.loss + on_body * body.loss) / (on_head + on_body), own=kept.own)

    def phrase(self):
        epochs = "1 epoch" if self.head_epochs == 1 else f"{self.head_epochs} epochs"
        return (f"{self.optimiser_in_force.phrase()}, on the shared layers only, preceded by {epochs} on the local "
                "layers only (after FedRep, Collins et al., 2021)")


def _train_only(free, optimiser, world, start, cohort, state, *others):
    """Train the coordinates where free [P] is 1. The other arguments are those of `Local.train`."""
    fusable = world.chain and optimiser.sums_gradients and not (optimiser.clip or optimiser.weight_decay)
    if fusable and (chain := world.chain.training_only(world.layout, free)) is not None:
        return optimiser.train(replace(world, chain=chain), start, cohort, state, *others)
    masks = {"0.free": free, FROZEN: free == 0} if optimiser.weight_decay else {"0.free": free}
    masked = optimiser.with_settings(correct=(Frozen(),))
    return masked.train(world, start, cohort, state | PartState(shared=masks), *others)
