from __future__ import annotations

from collections.abc import Collection, Iterator
from itertools import count, pairwise
from typing import Annotated, Any, Literal, NamedTuple

import torch
from pydantic import Field
from torch import Tensor, nn
from torch.utils.weak import WeakIdKeyDictionary

from ...core.data.headline import Headline
from ...core.notes import Note
from ...core.random import seeds
from ...core.spec.part import OMIT_DEFAULT, part
from ...core.spec.problem import Problem
from ...core.text import listed, size
from ...core.types import Cohort, RunState, View, payload_bytes
from ...core.world import World
from ...parts.net.base import Net
from . import EXAMPLE
from .distances import precision, sliced_wasserstein
from .ensemble import Experts, Router, by_lot, drawn, experts_of, learnt_router, likeliest
from .flow import WAVES, Flow
from .sample_views import picture

MOST_EXPERTS = 64
TAUGHT = 2048     # rows that the router learns from
COMPARED = 3000   # test rows that samples are held against, at most
NUMBERS = 1 << 24   # of all experts' velocities, at a time
_READ = WeakIdKeyDictionary()   # state -> what was drawn of it: figures and pictures are of one drawing


class Drawn(NamedTuple):
    """New rows x [rows, *inputs], their labels y [rows], and the client [rows] whose expert finished each; -1 where all
    share one model."""

    x: Tensor
    y: Tensor
    client: Tensor


@part
class FlowNet(Net):
    """A flow-matching diffusion model that generates samples from noise.

    An MLP with SiLU maps a sample [B, F] and a time to a velocity [B, F]. A linear head predicts the label [B, K] from
    the last hidden layer without affecting it. The head labels generated samples, and accuracy refers to it. If clients
    keep their own models, each is an expert, and a router selects experts at every sampling step. The router is trained
    on samples that the experts generate, so no real sample leaves a client.

    Metrics use up to 3,000 test samples and the same initial noise at every evaluation. They are `sample_distance`
    (sliced Wasserstein-2), `sample_precision` (the fraction of generated samples near a real one), `real_distance` and
    `real_precision` (the same for as many training samples), and `gather_bytes` (the cost of collecting the experts
    once).

    Raises BadInput without `FlowMatching`, and for more than 64 experts. Source: McAllister et al. (2025), where the
    router is trained on real samples. The label head is an addition.
    """

    from_setting = ()
    label = "Diffusion model"
    makes = ("samples", "distance")
    only_with = {"top": ("route", "router"), "top_below": ("route", "router"),
                 "router_steps": ("route", "router", "lot"), "pooled": ("route", "router", "lot")}

    hidden: tuple[Annotated[int, Field(ge=1, le=8192)], ...] = Field(
        (64, 64), min_length=1, max_length=8, description="width of each hidden layer")
    rows: int = Field(1000, ge=1, le=100_000, description="number of samples to generate")
    steps: int = Field(20, ge=1, le=1000, description="number of sampling steps")
    route: Literal["router", "lot", "blind", "fixed"] = Field(
        "router",
        description="how experts are selected: the router's most probable ones, one sampled from its probabilities, "
                    "one at random, or the same one for all steps")
    top: int | None = Field(None, ge=1, le=MOST_EXPERTS,
                            description="number of most probable experts that are used; empty means all")
    top_below: float = Field(1.0, ge=0, le=1, title="top experts below time", json_schema_extra=OMIT_DEFAULT,
                             description="all experts are used from time 1 (pure noise) down to this time")
    router_steps: int = Field(200, ge=4, le=100_000, description="training steps of the router")
    pooled: bool = Field(False, description="train the router on real samples, which clients would have to share")

    def build(self, inputs: torch.Size, outputs: int) -> Flow:
        widths = (inputs.numel() + WAVES, *self.hidden)
        body = nn.Sequential(*(layer for a, b in pairwise(widths) for layer in (nn.Linear(a, b), nn.SiLU())))
        return Flow(body, nn.Linear(widths[-1], 1 + inputs.numel()), nn.Linear(widths[-1], outputs))

    @torch.no_grad()
    def draw(self, plan: Any, state: RunState, seed: int = 0) -> Drawn:
        """Generate samples from the models in `state`, on the CPU. `seed` selects the noise."""
        world, ids = plan.world, _holders(plan.world)
        apart, shape = plan.experiment.own_models, world.data.x.shape[1:]
        experts = experts_of(world, plan.experiment.distribute.start(world, state, ids) if apart else state.model[None])
        sizes = world.shards.train[ids].double() if apart else torch.ones(1)
        prior = (sizes / sizes.sum()).to(world.device, world.dtype)
        asked = len(prior) > 1 and self.route in ("router", "lot")
        chances = self._router(world, experts, prior) if asked else lambda x, t: prior.expand(len(x), -1)
        keys = world.keys("samples", seed, torch.arange(self.rows)).to(world.device)
        pieces = [drawn(experts, self._routed(chances, some), seeds.normals(some, shape.numel(), world.dtype),
                        self.steps, _reach(world))
                  for some in keys.split(max(NUMBERS // (len(prior) * max(shape.numel(), 64)), 1))]
        x, y, who = (torch.cat(some).cpu() for some in zip(*pieces, strict=True))
        return Drawn(x.view(-1, *shape), y, ids[who] if apart else who - 1)

    def _router(self, world: World, experts: Experts, prior: Tensor) -> Router:
        key = world.keys("router", 0, 0)
        if self.pooled:
            x, owner = _training_rows(world, TAUGHT)
        else:
            shares = by_lot(prior, (torch.arange(TAUGHT).to(prior) + 0.5) / TAUGHT)
            noise = seeds.normals(key.to(world.device), TAUGHT * world.data.x[0].numel(), world.dtype)
            x, _, owner = drawn(experts, lambda x, t: shares, noise.view(TAUGHT, -1), self.steps, _reach(world))
        return learnt_router(world, x, owner, len(prior), self.router_steps, key)

    def _routed(self, chances: Router, keys: Tensor) -> Router:
        if self.route == "router":
            # Near pure noise the router cannot tell the clusters apart, and its top choice would starve small ones.
            return lambda x, t: torch.where(t > self.top_below, shares := chances(x, t),
                                            likeliest(shares, self.top or MOST_EXPERTS))
        step = count(step=int(self.route != "fixed"))
        return lambda x, t: by_lot(chances(x, t), seeds.uniforms(seeds.fold(keys, next(step)), 1, x.dtype)[:, 0])

    def _reading(self, plan: Any, state: RunState) -> tuple[Drawn, Tensor, dict[str, float]]:
        """What is drawn, the test rows that it is held against, and the figures."""
        world = plan.world
        if state not in _READ:
            made, test = self.draw(plan, state), world.data.test_x.cpu()
            test = test[seeds.permutations(seeds.keys(0, "compared", 0, 0), len(test))[:COMPARED]]
            both = {"sample": made.x.flatten(1), "real": _training_rows(world, self.rows)[0].cpu()}
            figures = {f"{whose}_{name}": measure(rows, test.flatten(1)) for whose, rows in both.items()
                       for name, measure in (("distance", sliced_wasserstein), ("precision", precision))}
            _READ[state] = made, test, figures | {"gather_bytes": float(_gather_bytes(plan))}
        return _READ[state]

    def headline(self) -> Headline:
        return Headline("sample_precision", "Sample precision",
                        "Share of generated samples that lie close to a test sample.",
                        scale="percent", view="samples", predicts=False,
                        beside=Headline("real_precision", "Real samples", scale="percent"))

    def figures(self, plan: Any, state: RunState) -> dict[str, float]:
        return self._reading(plan, state)[2]

    def views(self, plan: Any, state: RunState, cohort: Cohort) -> dict[str, View]:
        made, test, found = self._reading(plan, state)
        shows_real = plan.experiment.task._may_record_samples
        return {"samples": picture(made.x, made.client, test, plan.world.data.features, shows_real),
                "distance": View("lines", "Distance to the test samples",
                                 "lower is better; even real samples have a small distance by chance",
                                 ("drawn", "real"), (found["sample_distance"], found["real_distance"]))}

    def misfits(self, e: Any) -> Iterator[str]:
        from .flow_matching import FlowMatching  # which imports this

        if not isinstance(e.local, FlowMatching):
            yield Problem(f"net = FlowNet trains on noised samples, but local = {e.local._title} does not produce them",
                          "set local to 'flow_matching', or net to 'mlp'", "local")
        if e.personalise is not None:
            yield Problem("net = FlowNet generates with the models that clients start from, but personalise = "
                          f"{e.personalise._title} creates others",
                          "remove it, and set distribute to 'LocalLayers' for experts", "personalise distribute")

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        if plan.experiment.own_models and (experts := len(_holders(plan.world))) > MOST_EXPERTS:
            yield Problem(f"partition.clients = {experts:,} creates as many experts, but the router supports 1 to "
                          f"{MOST_EXPERTS}", "use fewer clients, or set distribute to 'broadcast' for one model",
                          "partition.clients distribute")

    def remarks(self, plan: Any) -> Iterator[str]:
        if due := _gather_bytes(plan):
            yield Note(
                f"generating samples requires collecting the experts once, which costs {size(due)} in addition to "
                "training"
                + ", plus the real samples that the router is trained on" * self.pooled
                + ". An expert generates samples like its client's, so it is no more private than those")

    def disclosures(self, sent: Collection[str]) -> Iterator[tuple[str, str]]:
        if self.pooled:
            yield "pooled samples", "raw training samples from all clients, on which the router is trained"

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self) -> str:
        return (f"an MLP with {listed(map(str, self.hidden))} hidden units that predicts the velocity of a flow from "
                "data to noise, with a linear head for the labels")


def _reach(world: World) -> float:
    """Beyond noise and rows. Test rows say it, since they are no client's."""
    return max(6.0, 2 * float(world.data.test_x.abs().max()))


def _holders(world: World) -> Tensor:
    """The clients [K] that may take part and have rows."""
    ids = torch.as_tensor(world.eligible)
    held = world.shards.train[ids] > 0
    return ids[held] if held.any() else ids


def _gather_bytes(plan: Any) -> int:
    """Of each expert the weights that are its own, and how many rows it stands for."""
    world, experts = plan.world, len(_holders(plan.world))
    own = world.layout.real.width - (0 if plan.experiment.distribute.keeps_models else world.sent.width)
    return experts * payload_bytes(own + 1, world.dtype) if own and experts > 1 else 0


def _training_rows(world: World, most: int) -> tuple[Tensor, Tensor]:
    """Training rows [R, F] of the holders, drawn evenly, and whose each is among them [R]."""
    ids, shards = _holders(world), world.shards
    ends = shards.train[ids].cumsum(0)
    some = seeds.subset(world.keys("real rows", 0, 0), int(ends[-1]), min(most, int(ends[-1])))
    owner = torch.searchsorted(ends, some, right=True)
    at = (shards.offsets + shards.train)[ids[owner]] + some - ends[owner]
    return shards.x[at.to(world.device)].flatten(1), owner.to(world.device)
