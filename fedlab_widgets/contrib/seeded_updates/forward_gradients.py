import torch
from pydantic import Field

from ...core import large_tensors
from ...core.activity import track
from ...core.random import seeds
from ...core.spec.part import part
from ...core.types import Block, ClientTable, Interrupted, PartState, TrainResult, UpdateLayout, View
from ...parts.local.base import Local
from .random_directions import is_large, normals, two_point


@part
class ForwardGradients(Local):
    """Zeroth-order training: clients send only a few directional derivatives of their loss.

    At the received model, each client repeats G = `count` times: sample a batch with replacement and a standard normal
    direction z, and compute `g = (L(w + epsilon z) - L(w - epsilon z)) / (2 epsilon)`. It sends these values [G], or
    zeros if it has no samples. The directions are derived from the run's seed, the round, the client and the
    repetition, so no seed is transmitted. The server reconstructs the update as `-lr / G sum_s g_s z_s`. Client state:
    the last values, for plotting.

    Raises BadInput if a field is out of range.

    Source: Zelikman et al. (2023). There a step is eta / sqrt(n) times the sum over all n directions. Here, with a mean
    over clients and a server learning rate of 1, it is lr / n times that sum, so lr = eta sqrt(n).
    """

    updates_buffers = False
    when = "when clients can run only forward passes and send very little; start from a pretrained model"

    count: int = Field(4, ge=1, le=10_000,
                       description="directional derivatives that each client computes and sends per round")
    lr: float = Field(0.009, gt=0, le=100,
                      description="learning rate, applied to the mean over all directions of a round")
    epsilon: float = Field(1e-3, gt=0, le=10, description="perturbation size of the finite difference")
    batch: int = Field(32, ge=1, le=1_000_000, description="batch size; a new batch is drawn for each direction")

    def gives(self, world):
        return UpdateLayout((Block("update", self.count),))

    def meant(self, world):
        return UpdateLayout((Block("update", world.sent.width, shapes=world.layout.shapes_in(world.sent)),))

    def init(self, world):
        slopes = torch.zeros(self.count, dtype=world.dtype, device=world.device)
        return PartState({"slopes": ClientTable(world.clients, slopes)})

    def steps_of(self, sizes, largest):
        return torch.where(sizes > 0, self.count, 0)

    def train(self, world, start, cohort, mine, keys, tamper, stop):
        slopes, losses = [], []
        who, sizes = torch.arange(len(start), device=world.device), cohort.sizes[:, None]
        for s in track(range(self.count), "training"):
            if stop():
                raise Interrupted
            some = seeds.integers(seeds.fold(keys.cpu(), s), self.batch, sizes[:, 0].clamp(min=1))
            rows = ((world.shards.offsets[cohort.ids][:, None] + some) * (sizes > 0)).to(world.device)
            x, y = world.shards.gather(rows)
            x, y = tamper(x, y, who) if tamper else (x, y)
            share = ((sizes > 0) / self.batch).to(world.device, world.dtype).expand(y.shape[:2])
            slope, loss = two_point(world, start, self._direction(world, cohort, s), self.epsilon, x, y, share,
                                    overwrite=is_large(world))
            slopes.append(slope)
            losses.append(loss)
        slopes = torch.stack(slopes, 1)
        return TrainResult(start, torch.stack(losses, 1).mean(1), {"update": slopes}, {"slopes": slopes})

    def replay(self, world, rows, cohort, memory):
        total = large_tensors.empty((len(rows), world.sent.width), rows.dtype, rows.device).zero_()
        for s in track(range(self.count), "aggregating"):
            total.addcmul_(world.sent.take(self._direction(world, cohort, s)), rows[:, s:s + 1])
        return total.mul_(-self.lr / self.count)

    def _direction(self, world, cohort, s):
        """The directions [C, P] of sample s of the cohort's clients."""
        keys = seeds.fold(world.keys("forward gradient", cohort.round, cohort.ids), s)
        return normals(keys.to(world.device), world.sent, world.dtype)

    def views(self, plan, state, cohort):
        if not len(cohort):
            return {}
        sizes = state.memory["local"].own["slopes"].gather(cohort.ids).abs().cpu().double().flatten()
        levels = {"smallest": 0.0, "lower quartile": 0.25, "median": 0.5, "upper quartile": 0.75, "largest": 1.0}
        return {"slopes": View(
            "lines", "Directional derivatives",
            "Magnitudes of the directional derivatives that clients computed in this round, before encoding.",
            tuple(levels), tuple(float(sizes.quantile(q)) for q in levels.values()))}

    def phrase(self):
        return (
            f"{self.count} finite-difference estimates of the directional derivative per client, each along a random "
            f"direction on {self.batch:,} samples, with a perturbation of {self.epsilon:g} and a learning rate of "
            f"{self.lr:g} (after Zelikman et al., 2023)"
        )
