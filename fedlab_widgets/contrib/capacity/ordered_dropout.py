"""FjORD, with PA&DA's importance sampling of sub-models and of data as options."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Annotated, Any, Literal

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl

from .base import Batches, Device, PartialTraining
from .data_sampler import DataSampler
from .supernet import Supernet


@fl.part
class OrderedDropout(PartialTraining):
    """Train a random one of the nested sub-models that a client can afford in every step (FjORD).

    Maps weights [C, P] to trained weights [C, P]. A client of width p holds and transmits the first ceil(p n) of the n
    units of each hidden layer. Each step draws one of the widths up to p. With `distil`, the client's widest sub-model
    learns from the labels in every step, and the drawn one from its predictions. With `sampling="gradient_norm"`, each
    client keeps a running gradient norm per width, and moves linearly over the rounds from uniform sampling to sampling
    in proportion to these norms. `data_sampling` does the same for its samples, with one stored norm each. With
    `layer_widths`, each layer draws its own width, for `fl.SearchSpace`. With all widths 1 this is FedAvg.

    Raises BadInput for a model that cannot be narrowed, for `distil` or `data_sampling` without class logits, and with
    parts that need updates of equal length.

    Source: Horváth et al. (2021); Lu et al. (2023), for the sampling.
    """

    label = "Ordered dropout (FjORD)"
    when = "when some clients cannot train the whole model, and every width should be usable"

    distil: bool = Field(False, description="train the drawn sub-model on the predictions of the client's widest one")
    sampling: Literal["uniform", "gradient_norm"] = Field(
        "uniform", description="how each step's width is drawn: uniformly, or by gradient norm (PA&DA)")
    data_sampling: Literal["uniform", "gradient_norm"] = Field(
        "uniform", title="data sampling", json_schema_extra={"omit_default": True},
        description="how an epoch's samples are drawn: each once, or with replacement by gradient norm (PA&DA)")
    layer_widths: tuple[Annotated[float, Field(gt=0, le=1)], ...] = Field(
        (), max_length=32, title="layer widths", json_schema_extra={"omit_default": True},
        description="for architecture search: each hidden layer draws its own width, from these and the clients'")

    @property
    def choices(self) -> list[float]:
        return sorted({*self.widths, *self.layer_widths})

    def init(self, world: fl.World) -> fl.PartState:
        tables = ("norms", self.sampling, len(self.choices)), ("sample norms", self.data_sampling, world.shards.largest)
        return super().init(world) | fl.PartState(own={
            name: fl.ClientTable(world.clients, torch.zeros(size, dtype=world.dtype, device=world.device))
            for name, sampling, size in tables if sampling != "uniform"})

    def data_sampler(self, world: fl.World, client: int, round: int, own: dict[str, Tensor]) -> DataSampler | None:
        if self.data_sampling == "uniform":
            return None
        norms = nn.functional.pad(own["sample norms"], (0, int(world.shards.train[client]) - len(own["sample norms"])))
        return DataSampler(norms, (round - 1) / world.rounds, int(world.keys("data sampling", round, client)) % 2**32)

    def fit(self, device: Device, batches: Batches, step: Callable[[Tensor], Tensor], round: int, key: Tensor,
            own: dict[str, Tensor]) -> list[Tensor]:
        widths, norms = [width for width in self.choices if width <= device.capacity], own.get("norms")
        chances = probabilities(torch.zeros(len(widths)) if norms is None else norms[:len(widths)].cpu(),
                                (round - 1) / max(device.world.rounds, 1))
        generator, losses, supernet = torch.Generator().manual_seed(int(key) % 2**32), [], Supernet.of(device.world)
        draws = max(len(supernet.layers), 1) if self.layer_widths else 1
        for x, y in batches:
            drawn = [int(torch.multinomial(chances, 1, generator=generator)) for _ in range(draws)]
            width = tuple(widths[i] for i in drawn) if len({*drawn}) > 1 else widths[drawn[0]]
            outputs = of_drawn = device.outputs(x, device.capacity if self.distil else width)
            total = loss = device.loss(outputs, y)
            if self.distil and width != device.capacity:
                of_drawn = device.outputs(x, width)
                teacher, student = (_logits(device.world, each) for each in (outputs, of_drawn))
                total = loss + nn.functional.cross_entropy(student, teacher.detach().softmax(1))
            if device.sampler:
                device.sampler.record(_logits(device.world, of_drawn), y)
            norm = step(total)
            if norms is not None:
                each = torch.stack(supernet.gradient_norms(device.model) if draws > 1 else [norm]).nan_to_num(0, 0)
                for i in {*drawn}:
                    norm = torch.stack([its for its, choice in zip(each, drawn, strict=True) if choice == i]).mean()
                    norms[i] = torch.where(norms[i] > 0, (norms[i] + norm) / 2, norm)
            losses.append(loss.detach())
        if device.sampler:
            measured = device.sampler.norms()[:len(own["sample norms"])]   # a client's data may have grown
            own["sample norms"][:len(measured)].copy_(measured.to(device.world.dtype))
        return losses

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        yield from super().misfits(e)
        if self.data_sampling != "uniform" and self.steps:
            yield fl.Problem(f"local.data_sampling measures whole epochs, but local.steps = {self.steps}",
                             "set local.epochs instead", "local.data_sampling local.steps")
        if self.choices[-1] > self.levels[-1]:
            yield fl.Problem(f"local.layer_widths contains {self.choices[-1]:g}, which no client can afford",
                             "remove it, or add it to local.widths", "local.layer_widths")

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        yield from super().problems_with_data(plan)
        data = plan.world.data
        logits = data.kind == "classification" and not data.probabilities
        if self.distil and not logits:
            yield fl.Problem("local.distil = True needs a classifier that returns logits", "set local.distil to False",
                             "local.distil")
        if self.data_sampling != "uniform" and not (logits and data.y.shape[1:].numel() == 1):
            yield fl.Problem("local.data_sampling = gradient_norm needs logits and one class label per sample",
                             "set it to 'uniform'", "local.data_sampling")

    def depends_on_rounds(self) -> str:
        phased = "gradient_norm" in (self.sampling, self.data_sampling)
        return "its sampling by gradient norm is phased in until the last round" if phased else ""

    def phrase(self) -> str:
        by_norm = "by gradient norm (PA&DA, Lu et al., 2023)"
        options = {f", with each layer's width among {', '.join(f'{w:g}' for w in self.choices)}": self.layer_widths,
                   f", on samples drawn {by_norm}": self.data_sampling != "uniform",
                   ", with self-distillation": self.distil}
        return (f"{self._sgd_phrase()}; each step trained a nested sub-model drawn "
                f"{'uniformly' if self.sampling == 'uniform' else by_norm}"
                f"{''.join(text for text, used in options.items() if used)} (FjORD, Horváth et al., 2021)")


def probabilities(norms: Tensor, progress: float) -> Tensor:
    """The probability of each width: uniform at progress 0, and proportional to its gradient norm at 1.

    A norm of 0 has not been measured yet, and counts as the mean of the others.

    >>> probabilities(torch.tensor([1.0, 3.0]), 0.5).tolist()
    [0.375, 0.625]
    """
    known = norms.double()[norms > 0]
    filled = norms.double().where(norms > 0, known.mean() if len(known) else 1.0)
    return progress * filled / filled.sum() + (1 - progress) / len(norms)


def _logits(world: fl.World, outputs: Any) -> Tensor:
    """One column per class: a single logit z becomes (0, z)."""
    logits = world.task.prediction(outputs, world.data)
    logits = logits.reshape(len(logits), -1)
    return nn.functional.pad(logits, (1, 0)) if logits.shape[1] == 1 else logits
