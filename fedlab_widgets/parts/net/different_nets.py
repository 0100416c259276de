from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import torch
from pydantic import Field
from torch import nn

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.net_kinds import NetKinds, kinds_of, nets_in
from ...core.spec.part import part, paths_in, slots
from ...core.spec.problem import Problem
from ...core.types import Cohort, RunState, View
from ...core.user_code.user_objects import implements
from ..contributions import part_stages
from .base import Net
from .logistic import Logistic
from .mlp import MLP

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

SHOWN = 500   # test rows, at most, on which the nets are compared live


@part
class DifferentNets(Net):
    """Heterogeneous models: clients get different architectures in turn.

    Each model maps inputs [B, ...] to logits [B, K]. With k models, client i has model i mod k, which `run.model(i)`
    returns. `net=[a, b]` is shorthand for this part. A method that shares weights runs within each architecture, with
    its own global model, aggregate and server state. FedDF, FedMD and FedD2S also learn across architectures.

    Clients are sampled once per round, and colluding attackers see only their own architecture's updates. A `Method`'s
    `before` and `after` run once per architecture, unless all layers stay local, and a logged `name` becomes
    `name_net0`, `name_net1` and so on. The round picture and the method's own plots are not recorded.

    Raises BadInput if it is nested in another model, if a model has no trainable parameters, if the output sizes
    differ, or with a part that needs one model for all clients, such as central DP or secure aggregation.

    Source: the setting of Li and Wang (2019).
    """

    label = "Heterogeneous models"
    when = "when clients have different architectures"

    nets: slots(Net) = Field(   # type: ignore[valid-type]
        (Logistic(), MLP()), min_length=1, max_length=16,
        description="the models; client 0 has the first, client 1 the second, and so on in turn")

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        built = [net.build(inputs, outputs) for net in self.nets]
        for i, module in enumerate(built):
            if not isinstance(module, nn.Module) or not any(p.requires_grad for p in module.parameters()):
                raise BadInput(f"net.nets.{i} = {self.nets[i]._title} has no trainable parameters; build a "
                               "torch.nn.Module with a trainable layer")
        return NetKinds(built)

    @property
    def client_nets(self) -> tuple[Net, ...]:
        return self.nets

    @property
    def public_rows(self) -> int:
        return max(net.public_rows for net in self.nets)

    def warm(self, module: nn.Module, data: Data) -> None:
        for net, its in zip(self.nets, nets_in(module), strict=True):
            some = torch.randperm(len(data.y))[:net.public_rows].to(data.y.device) if net.public_rows else slice(None)
            net.warm(its, replace(data, x=data.x[some], y=data.y[some], group=data.group[some]))

    def misfits(self, e: Experiment) -> Iterator[str]:
        if e.net != self:
            yield Problem(f"net = {e.net._title} contains different_nets, which must be outermost",
                          "set net to 'different_nets', and list the models in net.nets")
        parts = dict(paths_in(e))
        for path, reason in dict(_across_architectures(e)).items() if e.per_architecture else ():
            yield Problem(f"{path} = {parts[path]._title} {reason}, but net = DifferentNets aggregates each "
                          "architecture separately", f"change {path}, or give all clients one model", path)

    def _ineffective(self, e: Any, clients: int) -> Iterator[str]:
        if clients < len(self.nets):
            yield Problem(f"net.nets lists {len(self.nets)} models, but only the first {clients} have a client",
                          "add clients", "net.nets", [{".nets": self.nets[:clients]}])

    def remarks(self, plan: Plan) -> Iterator[str]:
        if not plan.space.width:
            yield Problem("clients with different models train alone here",
                          "to let them learn from each other, choose the method fedmd")

    @torch.no_grad()
    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        world, data = plan.world, plan.world.data
        if data.kind != "classification" or world.logit_shape:
            return {}
        ids = plan.panel[~plan.lying(plan.panel)]
        ids = ids if state.own is None else ids[state.own.place[ids] >= 0]
        x, y = (t[::math.ceil(len(t) / SHOWN) or 1] for t in (data.test_x, data.test_y))
        right = torch.tensor([float((world.read(w, x).argmax(1) == y).cpu().double().mean())
                              for some in plan.chunks(len(ids)) for w in plan.start_models(state, ids[some])])
        kinds = kinds_of(world.net, ids)
        shown = kinds_of(world.net, plan.panel).unique().tolist()
        return {"nets": View(
            "lines", "Accuracy by architecture",
            f"Mean over the honest clients that have trained each model, on {len(y):,} test samples. Their data differ "
            "too, so the highest line need not be the best architecture.",
            tuple(f"model {k} ({self.nets[k].name}, {world.of_kind(k)[0].layout.real.width:,} parameters)"
                  for k in shown),
            tuple(float(right[kinds == k].mean()) if k in kinds else None for k in shown))}

    def example(self) -> dict[str, Any]:
        return {"net": {"part": "mlp", "hidden": (6,)}, "distribute": "local_layers"}

    def phrase(self) -> str:
        return ("one of the following, assigned to clients in turn: "
                + ", ".join(f"({i}) {net.phrase()}" for i, net in enumerate(self.nets)))


def _across_architectures(e: Experiment) -> Iterator[tuple[str, str]]:
    """The paths of the parts that need one model for all clients, each with the reason."""
    staged = [stage.part for stage in part_stages(e)]
    for path, each in paths_in(e):
        if reason := getattr(each, "needs_one_model", ""):
            yield path, reason
        elif (each.slot == "probe" or each.slot == "fairness" and implements(each, "answer")
              or each in staged and path.startswith(("schedule", "net", "fairness", "evaluate"))):
            yield path, "acts on the round of all clients at once"
    facts = [("privatise", "calibrates its noise to one sum over all clients", e.privatise and e.privatise.central),
             ("encode", "hides each update in one sum over all clients", e.encode.sums),
             ("network", "sums the updates of any clients on the way", e.network.leaves(1) is not None),
             ("schedule", "counts the versions of one global model", not e.schedule.in_step),
             ("distribute", "lets any clients mix their models", e.distribute.keeps_models)]
    yield from ((path, reason) for path, reason, holds in facts if holds)
