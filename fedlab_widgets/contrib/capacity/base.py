"""What methods for clients of unequal capacity share: local training of a sub-model, aggregation and evaluation."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from copy import copy
from functools import partial
from typing import Annotated, Any

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl

from .data_sampler import DataSampler
from .supernet import CALIBRATION_BATCH, CALIBRATION_BATCHES, Supernet, Width, base_of, calibrate

VIEW, KEPT = "widths", "optimiser"
Batches = Iterator[tuple[Any, Tensor]]


def _like_sgd(name: str) -> Any:
    """A field with the range of SGD's, and its default "auto"."""
    return copy(fl.SGD.model_fields[name])


class Device:
    """One client in one round: the sub-model that it holds, which can also run at any smaller width."""

    sampler: DataSampler | None = None

    def __init__(self, world: fl.World, start: Tensor, capacity: float, offset: int, scale: bool):
        self.world, self.capacity, self._start, self._offset, self._scale = world, capacity, start, offset, scale
        self._supernet = Supernet.of(world)
        self.model = self._supernet.cut(world, start, capacity, offset)
        self._narrower: dict[Width, tuple[nn.Module, Any]] = {capacity: (base_of(self.model), {})}

    def outputs(self, x: Any, width: Width) -> Any:
        """The outputs of the sub-model of this width, differentiable in the parameters of `model`."""
        world, supernet = self.world, self._supernet
        if width not in self._narrower:
            self._narrower[width] = (base_of(supernet.cut(world, self._start, width)),
                                     supernet.slices(width, self.capacity, world.device))
        # There are too many architectures to keep a module for each.
        module, slices = self._narrower.pop(width) if isinstance(width, tuple) else self._narrower[width]
        scale = self._scale and width != 1
        derived = scale or module is not self.model
        return fl.call_model(module, x, supernet.parameters(self.model, width, slices, scale) if derived else None)

    def loss(self, outputs: Any, y: Tensor) -> Tensor:
        return self.world.task.batch_loss(outputs, y, self.world.data)

    @contextmanager
    def keeping(self, optimiser: torch.optim.Optimizer, state: dict[str, dict[str, Tensor]]) -> Iterator[None]:
        """Lend an optimiser the sub-model's share of the full model's optimiser state, which is then updated."""
        if not state:
            yield
            return
        world, lent = self.world, []
        masks = world.layout.views(self._supernet.mask(world, self.capacity, self._offset).to(world.device))
        for name, weight in self.model.named_parameters():
            for key, whole in state.get(name, {}).items():
                if key == "step":
                    optimiser.state[weight][key] = whole
                else:
                    optimiser.state[weight][key] = share = whole[masks[name]].view_as(weight)
                    lent.append((whole, masks[name], share))
        yield
        for whole, mask, share in lent:
            whole.masked_scatter_(mask, share)

    def flattened(self) -> Tensor:
        """The flat model [P] that the client started from, with the sub-model as it is now."""
        layout, flat = self.world.layout, self._start.clone()
        tensors: dict[str, Tensor] = dict([*self.model.named_parameters(), *self.model.named_buffers()])
        values = torch.cat([tensors[name].detach().flatten().to(flat) for name in layout.state(flat)])
        mask = self._supernet.mask(self.world, self.capacity, self._offset)
        return flat.masked_scatter_(mask.to(flat.device), values)


class PartialTraining(fl.HoldsOptimiser):
    """Local training in which each client downloads, trains and uploads only a sub-model of the width it can afford.

    The server averages each parameter over the clients that hold it. Subclasses implement `fit`.
    """

    from_setting = ("lr", "epochs", "steps", "batch", "momentum", "weight_decay", "clip")
    needs_plain = True
    alternatives = (("epochs", "steps"),)

    widths: tuple[Annotated[float, Field(gt=0, le=1)], ...] = Field(
        (1.0, 0.5, 0.25), min_length=1, max_length=10_000,
        description="fraction of each hidden layer that a client can afford; clients 0, 1, ... take these in turn")
    lr: float = _like_sgd("lr")
    epochs: int | None = _like_sgd("epochs")
    steps: int | None = Field(None, ge=1, le=100_000, description="local steps per round, instead of epochs")
    batch: int | None = _like_sgd("batch")
    momentum: float = Field(0.0, ge=0, lt=1, description="momentum factor")
    weight_decay: float = _like_sgd("weight_decay")
    clip: float | None = _like_sgd("clip")
    lr_decay: float = Field(1.0, gt=0, le=1, description="factor applied to the learning rate after every round")

    def _reconciled(self, base: Any) -> Any:
        """The path `local.lr_decay` leads to this part's field, and also to the setting's. It must apply once."""
        if self.lr_decay < 1 and base.schedule in ("step", "exponential"):
            base = base.with_settings(lr_decay=self.lr_decay)
            vars(self)["lr_decay"] = 1.0
        elif self.lr_decay < 1:
            base = base.with_settings(lr_decay=fl.SGD().lr_decay)
        return base

    @property
    def levels(self) -> list[float]:
        """The distinct widths, ascending."""
        return sorted(set(self.widths))

    @property
    def choices(self) -> list[float]:
        """The widths at which layers are trained, ascending."""
        return self.levels

    @property
    def scaled(self) -> bool:
        """Whether the outputs of narrowed layers are divided by the width."""
        return False

    def offset(self, round: int) -> int:
        """The first unit of every sub-model in a round."""
        return 0

    def capacities(self, ids: Tensor) -> list[float]:
        """The width of each of the clients `ids` [C]."""
        return [self.widths[client % len(self.widths)] for client in ids.tolist()]

    def submodel(self, world: fl.World, weights: Tensor, width: Width) -> nn.Module:
        """The sub-model of the flat global model [P] that is evaluated for this width; see `Run.submodel`."""
        return Supernet.of(world).extract(world, weights, width, self.scaled)

    # Clients

    def fit(self, device: Device, batches: Batches, step: Callable[[Tensor], Tensor], round: int, key: Tensor,
            own: dict[str, Tensor]) -> list[Tensor]:
        """Train one client, and return the loss of each step.

        `step(loss)` takes an optimiser step and returns the gradient norm. `own` is the client's state, which may be
        updated in place.
        """
        raise NotImplementedError

    def data_sampler(self, world: fl.World, client: int, round: int, own: dict[str, Tensor]) -> DataSampler | None:
        """What draws a client's samples, if they are not just shuffled. `fit` finds it in `device.sampler`."""
        return None

    def init(self, world: fl.World) -> fl.PartState:
        return self.optimiser_in_force.init(world).prefixed(KEPT)

    @torch.enable_grad()
    def train(self, world: fl.World, start: Tensor, cohort: fl.Cohort, mine: fl.PartState, keys: Tensor, tamper: Any,
              stop: Callable[[], bool]) -> fl.TrainResult:
        ends, losses, own = [], [], {name: rows.clone() for name, rows in mine.own.items()}
        setting, kept = self.optimiser_in_force, fl.PartState(own).under(KEPT).own
        lr = setting.rate(cohort.round, world.rounds) * self.lr_decay ** (cohort.round - 1)
        work = self.local_work(world, cohort)
        for i, capacity in enumerate(self.capacities(cohort.ids)):
            device = Device(world, start[i], capacity, self.offset(cohort.round), self.scaled)
            optimiser = self.torch_optimiser([w for w in device.model.parameters() if w.requires_grad], lr)
            moments = self.torch_state(world, {name: rows[i:i + 1] for name, rows in kept.items()})
            client, state = int(cohort.ids[i]), {name: rows[i] for name, rows in own.items()}
            device.sampler = self.data_sampler(world, client, cohort.round, state)
            batches = fl.training_batches(world, client, keys[i], self.batch, epochs=work[i],
                                          steps=work[i] if self.steps else None,
                                          tamper=tamper and partial(_as_client, tamper, i), stop=stop,
                                          order=device.sampler.draw if device.sampler else None)
            with world.autocast(), device.keeping(optimiser, moments):
                each = self.fit(device, batches, partial(self._step, world, optimiser), cohort.round, keys[i], state)
            if "age" in kept:
                kept["age"][i] += len(each)
            ends.append(device.flattened())
            losses.append(torch.stack(each).to(start).mean() if each else start.new_zeros(()))
        return fl.TrainResult(torch.stack(ends), torch.stack(losses), own=own)

    def _step(self, world: fl.World, optimiser: torch.optim.Optimizer, loss: Tensor) -> Tensor:
        weights = optimiser.param_groups[0]["params"]
        optimiser.zero_grad()
        with torch.autocast(loss.device.type, enabled=False):
            world.backward(loss, weights)
            norm = torch.stack([weight.grad.norm() for weight in weights if weight.grad is not None]).norm()
            for weight in weights if self.clip is not None else ():
                if weight.grad is not None:
                    weight.grad *= (self.clip / norm.clamp(min=1e-30)).clamp(max=1)
            optimiser.step()
        return norm

    # Server

    def messages(self, e: fl.Experiment) -> Iterator[fl.Message]:
        def exact(run: fl.RunInfo) -> bool:
            return len(self.levels) == 1 or run.participants == len(run.plan.world.eligible)

        def mean_bytes(world: fl.World) -> float:
            return sum(share * _bytes(world, width) for width, share in self._shares(world).items())

        yield fl.Message("model", "down", "the client's sub-model", exact=exact,
                         expected=lambda run: run.invited * mean_bytes(run.plan.world))
        yield fl.Message("update", "up", "the update of the client's sub-model", exact=exact,
                         expected=lambda run: run.participants * mean_bytes(run.plan.world))

    def stages(self, e: fl.Experiment) -> Iterator[fl.Stage]:
        yield fl.Stage(fl.Point.CONTRIBUTION, self._restrict)
        yield fl.Stage(fl.Point.SUM, self._count_bytes)
        yield fl.Stage(fl.Point.AGGREGATE, self._average_over_holders)
        yield fl.Stage(fl.Point.BUFFERS, self._calibrate)

    def _masks(self, ctx: fl.RoundContext) -> dict[float, Tensor]:
        """The coordinates [D] of each width in this round."""
        if not ctx.scratch:
            world, offset = ctx.world, self.offset(ctx.round)
            ctx.scratch["masks"] = {width: world.sent.take(Supernet.of(world).mask(world, width, offset))
                                    .to(world.device) for width in self.levels}
        return ctx.scratch["masks"]

    def _restrict(self, updates: Tensor, ctx: fl.RoundContext) -> Tensor:
        """Updates are simulated at full length, but not even an attacker can send more than its sub-model."""
        return updates.where(torch.stack([self._masks(ctx)[width] for width in self.capacities(ctx.cohort.ids)]), 0)

    def _count_bytes(self, total: Tensor | None, ctx: fl.RoundContext) -> Tensor | None:
        def sizes(ids: Tensor) -> Tensor:
            return torch.tensor([_bytes(ctx.world, width) for width in self.capacities(ids)], dtype=torch.int64)

        cohort = ctx.cohort
        ctx.transfers.replace("update", sizes(cohort.ids))
        ctx.transfers.replace("model", sizes(cohort.sampled), cohort.sampled)
        return total

    def _average_over_holders(self, blocks: dict[str, Tensor], ctx: fl.RoundContext) -> dict[str, Tensor]:
        """The mean has counted a zero for every client that does not hold a parameter."""
        update, capacities = blocks["update"], torch.tensor(self.capacities(ctx.cohort.ids), dtype=torch.float64)
        held = torch.zeros_like(update)
        for width, mask in self._masks(ctx).items():
            held += float(ctx.weights[capacities == width].sum()) * mask.to(update)
        update = update / held.where(held > 0, 1)
        if not update.isfinite().all():
            raise FloatingPointError(f"Training diverged in round {ctx.round}: the model contains NaN or infinite "
                                     f"values. Reduce local.lr (currently {self.lr:g}) or enable gradient clipping "
                                     "with local.clip. Earlier rounds have been saved")
        return blocks | {"update": update}

    def _calibrate(self, weights: Tensor, ctx: fl.RoundContext) -> Tensor:
        """Statistics of different widths do not average to those of the full model."""
        calibrate(ctx.world, model := ctx.world.module(weights, train=True))
        return ctx.world.layout.flatten(model, weights.dtype, weights.device)

    # Reports

    def _shares(self, world: fl.World) -> dict[float, float]:
        """The fraction of the clients that has each width."""
        counts = torch.bincount(torch.as_tensor(world.eligible) % len(self.widths), minlength=len(self.widths))
        shares = dict.fromkeys(self.levels, 0.0)
        for width, count in zip(self.widths, counts.tolist(), strict=True):
            shares[width] += count / len(world.eligible)
        return shares

    def _by_width(self, plan: fl.Plan, state: fl.RunState) -> dict[float, float]:
        """The test metric at each width. Both `figures` and `views` need it, so the last result is kept."""
        supernet = Supernet.of(plan.world)
        model, results = supernet.evaluated
        if model is not state.model:
            widths = sorted({*self.widths, 1.0})
            results = {width: plan.test_metric(self.submodel(plan.world, state.model, width))
                       for width in fl.track(widths, "evaluating", len(widths))}
            supernet.evaluated = state.model, results
        return results

    def figures(self, plan: fl.Plan, state: fl.RunState) -> dict[str, float]:
        metric, results = plan.world.task.primary(plan.world.data)[0], self._by_width(plan, state)
        return {f"on_device_{metric}": sum(share * results[width] for width, share in self._shares(plan.world).items()),
                **{f"{metric}_width_{width:g}": value for width, value in results.items()}}

    def views(self, plan: fl.Plan, state: fl.RunState, cohort: fl.Cohort) -> dict[str, fl.View]:
        metric = plan.world.task.primary(plan.world.data)[0]
        title, label, factor = (("Accuracy by width", "Accuracy (%)", 100) if metric == "accuracy" else
                                ("Test metric by width", metric, 1))
        points = tuple((width, factor * value) for width, value in self._by_width(plan, state).items())
        return {VIEW: fl.View("curve", title, "Each sub-model on the test set.", ("Width", label), points)}

    def headline(self) -> fl.Headline:
        return fl.Headline("on_device_accuracy", "On-device accuracy", "The test accuracy of the sub-model that each "
                           "client can run, averaged over clients.", scale="percent", view=VIEW,
                           beside=fl.Headline("accuracy_width_1", "Full-model accuracy", scale="percent"))

    def _sgd_phrase(self) -> str:
        decay = f", with a learning rate decay per round of {self.lr_decay:g}" if self.lr_decay < 1 else ""
        return (f"{self.optimiser_in_force.phrase()}{decay}, on "
                f"sub-models of relative width {', '.join(f'{width:g}' for width in self.levels)}, with each parameter "
                "averaged over the clients that held it")

    # Checks

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        yield from super().misfits(e)
        who = f"local = {type(self).__name__}"
        if len(self.levels) > 32:
            yield fl.Problem(f"local.widths has {len(self.levels)} distinct values, and each is evaluated",
                             "use at most 32", "local.widths")
        if getattr(e.aggregate, "denominator", None) != "cohort" or e.aggregate.name != "mean":
            yield fl.Problem(f"{who} averages each parameter over the clients that hold it, which aggregate = "
                             f"{type(e.aggregate).__name__} does not do with these settings",
                             "set aggregate to 'mean'",
                             "aggregate")
        if e.encode.name != "uncompressed":
            yield fl.Problem(f"{who} sends updates of different lengths, which encode = {type(e.encode).__name__} does "
                             "not support", "set encode to 'Uncompressed'", "encode")
        if e.distribute.name != "broadcast" or e.personalise is not None:
            yield fl.Problem(f"{who} sends each client a slice of the current global model",
                             "set distribute to 'broadcast' and personalise to None", "distribute")
        if e.privatise is not None:
            yield fl.Problem(f"{who} sends updates of different lengths, and privatise = {type(e.privatise).__name__} "
                             "assumes one length",
                             "remove privatise, or give all clients one small model with local = SGD",
                             "privatise")

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        supernet, net = Supernet.of(plan.world), getattr(plan.experiment.net, "title",
                                                         type(plan.experiment.net).__name__)
        if self.choices[0] < 1 and not supernet.layers:
            yield fl.Problem(f"net = {net} cannot be narrowed to local.widths = {self.choices[0]:g}: "
                             f"{_reasons(supernet) or 'it has no hidden linear or convolutional layer'}",
                             "choose a model such as mlp, cnn or resnet18, or give clients different models with the "
                             "recipe 'fedmd'", "net local.widths")
        for width in self.choices:
            if width < 1 and (error := supernet.error_at(plan.world, width)):
                yield fl.Problem(f"net = {net} fails at local.widths = {width:g} ({error})",
                                 "choose another width, or let forward take all sizes from its tensors",
                                 "net local.widths")

    def remarks(self, plan: fl.Plan) -> Iterator[str]:
        world = plan.world
        if self.choices[0] < 1 and (reasons := _reasons(Supernet.of(world))):
            yield f"some layers keep their full width in every sub-model: {reasons}"
        widest = max(width for width, share in self._shares(world).items() if share)
        if widest < 1 and not self.offset(2):
            yield fl.Problem(f"no client is wider than {widest:g}, so the rest of the global model is never trained",
                             f"use run.submodel({widest:g}), or a rolling window as in the recipe 'fedrolex'")

    def disclosures(self, sent: Collection[str]) -> Iterator[tuple[str, str]]:
        if "buffers" in sent:
            yield "pooled samples", (f"about {CALIBRATION_BATCHES * CALIBRATION_BATCH} raw training samples from all "
                                     "clients, on which BatchNorm statistics are recomputed in every round")

    def example(self) -> dict[str, Any]:
        return {"net": {"part": "mlp", "hidden": (6,)}, "aggregate": "mean"}


def _bytes(world: fl.World, width: float) -> int:
    return Supernet.of(world).size(world, width) * world.dtype.itemsize


def _as_client(tamper: Any, position: int, x: Any, y: Tensor, who: Tensor) -> Any:
    return tamper(x, y, who + position)


def _reasons(supernet: Supernet) -> str:
    shown = [f"layer {layer} ({why})" for layer, why in supernet.fixed.items()]
    return ", ".join(shown[:3]) + (f" and {len(shown) - 3} more" if len(shown) > 3 else "")
