import math
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Literal
from weakref import WeakKeyDictionary

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.client_data import Data
from ...core.data.headline import Headline
from ...core.data.lazy_inputs import LazyInputs
from ...core.data.model_io import call
from ...core.errors import BadInput
from ...core.float64 import double
from ...core.notes import Note, PrivacyNote
from ...core.spec.part import OMIT_DEFAULT, part, slot
from ...core.spec.problem import Problem
from ...core.text import listed, size
from ...core.types import Cohort, RunState, View
from ...core.world import World
from ...parts.adapters.fine_tuning import FineTuning, restored_statistics
from ...parts.distribute.frozen_once import FrozenOnce, frozen_bytes
from ...parts.net.austen_transformer import AustenTransformer
from ...parts.net.base import Net
from ...parts.net.classifier_head import head_weights
from ...parts.net.language_model import language_model
from ...parts.net.random_start import frozen_base_warnings
from ...parts.net.warm_start import descend
from ...parts.task.language import mean_loss
from .emulator import Emulated, blocks_of, clustered, evenly_inside, hidden_states, linear_cka, uniform
from .emulator_on_text import distil, token_states

ROWS = 64     # that go through the net at once
ALIKE = 256   # public rows, at most, on which blocks are compared
LINES = {"zero_shot": "untuned model", "emulator": "clients' emulator", "plugged_in": "plugged in"}
Scores = dict[str, dict[str, float]]   # the metrics of each of LINES
# The last reading of a net, with its model: the picture and the history both ask, and it takes as long as a round.
_READ: WeakKeyDictionary[nn.Module, tuple[Tensor, Scores]] = WeakKeyDictionary()


@part
class Offsite(FineTuning):
    """Offsite-Tuning: clients tune the first and last blocks around an emulator, so the full model is never shared.

    The emulator maps inputs [B, *inputs] to outputs [B, K]. It consists of the first and last `ends` blocks of the
    transformer `of`, which are trained, and `kept` of the blocks between them. These are evenly spaced, or one per
    cluster of adjacent blocks whose outputs on public samples are similar by linear CKA. Clustering with `repeat` is
    CRaSh, which also trains `inner` of the kept blocks, evenly spaced among them; their repeats stay frozen.

    `accuracy`, `loss` and `run.model()` refer to the emulator. The full model with the tuned blocks plugged in has
    `plugged_in_accuracy`, `plugged_in_loss` and `run.model().plugged_in()`; before tuning it has `zero_shot_accuracy`
    and `zero_shot_loss`. Language modelling has perplexities in place of these accuracies, and a head that may be new
    is tuned too. There is no formal privacy guarantee for the model or the data.

    `of` may be `AustenTransformer`, `HuggingFace`, or `LoRA` around the latter. On text tasks, blocks are compared on
    about 2,000 public tokens, and a distillation step trains on about 256. The emulator is rebuilt in each new process.
    `run.model()` still holds all blocks, and its `order` lists the middle ones that it runs; exports omit the others.

    Raises BadInput for a model with too few consecutive blocks, or when nested in another model. Source:
    Xiao et al. (2023b); Zhang et al. (2023a). Differs: distillation matches hidden states alone, by SGD or on text
    tasks by Adam; the ends belong to no cluster.
    """

    label = "Offsite-Tuning"

    of: slot(Net) = Field(   # type: ignore[valid-type]
        AustenTransformer(), description="the owner's pretrained transformer")
    ends: int = Field(1, ge=1, le=64, description="number of blocks at each end that clients tune")
    kept: int = Field(4, ge=1, le=256, description="number of middle blocks in the emulator")
    inner: int = Field(0, ge=0, le=256, title="tuned inner blocks", json_schema_extra=OMIT_DEFAULT,
                       description="number of the kept middle blocks that clients tune too")
    choose: Literal["uniform", "clustered"] = Field(
        "uniform", description="how middle blocks are selected: evenly spaced, or one per cluster of similar blocks")
    repeat: bool = Field(False, description="repeat each kept block in place of the dropped ones")
    distil: int = Field(0, ge=0, le=100_000,
                        description="distillation steps in which the kept blocks first learn to imitate all middle "
                                    "blocks")
    rows: int = Field(2000, ge=2, le=1_000_000,
                      description="number of public samples for comparing and distilling blocks; at most half of the "
                                  "training set")

    def misfits(self, e: Any) -> Iterator[str]:
        if e.net != self:
            yield Problem(f"net = {e.net._title} wraps an offsite model, so the tuned blocks could not be plugged back "
                          "in", "set net to 'offsite', and put the other model into net.of")

    def build(self, inputs: torch.Size, outputs: int) -> Emulated:
        net = self.of.build(inputs, outputs)
        blocks = len(blocks_of(net))
        if blocks < 3:
            raise BadInput(self._no_blocks())
        if (middle := blocks - 2 * self.ends) < 1:
            raise BadInput(f"net.ends = {self.ends} leaves none of the {blocks} blocks in the middle; use 1 to "
                           f"{(blocks - 1) // 2}")
        if self.kept > middle:
            raise BadInput(f"net.kept = {self.kept} exceeds the {middle} of {blocks} blocks between the ends; use 1 to "
                           f"{middle}")
        if self.inner > (most := self.kept - bool(self.distil)):
            raise BadInput(f"net.inner = {self.inner} is too many for net.kept = {self.kept}"
                           f"{', of which distillation needs one' if self.distil else ''}; use 0 to {most}")
        if self.distil and (model := language_model(net)) and model.quantisation:
            raise BadInput(f"net.distil = {self.distil} cannot train quantised blocks; set it to 0")
        return Emulated(net, self.ends)

    def _no_blocks(self) -> str:
        return (f"net.of = {self.of._title} has fewer than 3 consecutive blocks; choose austen_transformer, or another "
                "transformer with at least 3 layers")

    @property
    def public_rows(self) -> int:
        return self.rows + self.of.public_rows

    def warm(self, module: Any, data: Data) -> None:
        order = torch.randperm(len(data.y)).to(data.x.device)   # rows come as the task has them, novel by novel
        its = order[:self.of.public_rows or None]
        self.of.warm(module.net, replace(data, x=data.x[its], y=data.y[its], group=data.group[its]))
        blocks = list(blocks_of(module.net))
        tuned = [p for b in (*blocks[:self.ends], *blocks[-self.ends:]) for p in b.parameters() if p.requires_grad]
        trainable = [[name for name, p in block.named_parameters() if p.requires_grad] for block in module.withheld]
        head = [*head_weights(module.net), *self._own_head(module.net, data)]
        model = language_model(module.net)
        x: Any = data.x[order[-self.rows:]].to("cpu", next(module.parameters()).dtype)
        module.requires_grad_(False)
        on_text = model is not None and isinstance(x, LazyInputs)
        with restored_statistics(module):
            states = token_states(module.net, x) if on_text else [torch.cat(some) for some in zip(
                *(hidden_states(module.net, rows) for rows in x[:ALIKE].split(ROWS)), strict=True)]
        if len(states) != len(blocks) or len({state.shape for state in states}) > 1:
            raise BadInput(self._no_blocks())
        if not tuned:
            raise BadInput(f"net.of = {self.of._title} has no trainable weights in its first and last blocks, and "
                           "offsite tunes only those; set net.of to the transformer itself")
        alike = linear_cka(states[self.ends + 1:][:len(module.withheld)])
        module.alike = alike.tolist()
        stands = clustered(alike, self.kept) if self.choose == "clustered" else uniform(len(alike), self.kept)
        kept = sorted(set(stands))
        middle = module.emulate(stands if self.repeat else kept, evenly_inside(kept, self.inner))
        tuned += [block.get_parameter(name) for i, block in module.inner_blocks().items() for name in trainable[i]]
        if model is not None:
            model.caches = not self.repeat
        if self.distil and on_text:
            distil(module, middle, x, self.distil)
        elif self.distil:
            with restored_statistics(module):
                self._teach(module, middle, x)
        for weight in (*tuned, *head):
            weight.requires_grad_()

    def _teach(self, module: Emulated, middle: nn.Module, x: Tensor) -> None:
        """Distil: the last blocks are to get from the emulator's middle what they get from the whole one."""
        whole = module.plugged_in()
        due = torch.cat([hidden_states(whole, rows)[-self.ends] for rows in x.split(ROWS)])
        scale = due.var()   # so that one step size suits nets whose states differ in size

        def loss(some: Tensor) -> Tensor:
            return nn.functional.mse_loss(hidden_states(module.net, x[some])[-self.ends], due[some]) / scale

        descend(list(middle.requires_grad_().parameters()), loss, len(x), self.distil, batch=16, lr=0.3, momentum=0.9)
        middle.requires_grad_(False)

    def remarks(self, plan: Any) -> Iterator[str]:
        yield from frozen_base_warnings(self, self.of)
        e = plan.experiment
        metric = "perplexity" if plan.world.data.kind == "language" else "accuracy"
        yield Note(
            f"{metric} and loss refer to the clients' emulator; for the full model, see plugged_in_loss, in the lab "
            "under Method state")
        if self.kept == len(plan.world.net.withheld):
            yield Problem(f"net.kept = {self.kept} drops no block, so clients receive the full model", "keep fewer")
        if not isinstance(e.distribute, FrozenOnce):
            yield (f"the communication cost excludes the emulator, {size(frozen_bytes(plan.world))} that each client "
                   "downloads once; distribute = FrozenOnce counts it")
        if plan.ledger is not None or e.local.protected_unit:
            yield PrivacyNote(
                f"net = Offsite builds its emulator with {len(plan.world.public.y):,} public samples, which belong "
                "to no client and are not covered by epsilon")

    def headline(self) -> Headline:
        return Headline("plugged_in_loss", "Plugged-in loss",
                        "Test loss of the full model with the tuned layers plugged in.", higher_is_better=False,
                        beside=Headline("zero_shot_loss", "Before tuning"), view="plugged in")

    def figures(self, plan: Any, state: RunState) -> dict[str, float]:
        scores = _scores(plan.world, state.model)
        return {f"{name}_{what}": value for name in ("plugged_in", "zero_shot") for what, value in scores[name].items()}

    def views(self, plan: Any, state: RunState, cohort: Cohort) -> dict[str, View]:
        net, scores = plan.world.net, _scores(plan.world, state.model)
        numbers = [str(self.ends + 1 + i) for i in range(len(net.withheld))]
        return {
            "plugged in": View(
                "lines", "Test loss",
                f"on {len(plan.world.data.test_y):,} test samples; lower is better. The other plots show the "
                "emulator", tuple(LINES[name] for name in scores),
                tuple(each["loss"] for each in scores.values())),
            "similar blocks": View(
                "matrix", "Similar blocks", "similarity of the middle blocks' outputs (CKA, at most 1). The emulator "
                                            f"runs {listed(numbers[i] for i in net.order)}",
                                            tuple(f"block {n}" for n in numbers),
                tuple(map(tuple, net.alike)))}

    def phrase(self) -> str:
        chosen = {"uniform": "evenly spaced",
                  "clustered": "one per cluster by linear CKA (CRaSh, Zhang et al., 2023a)"}[self.choose]
        return (f"{self.of.phrase()}, of which clients tuned {self.ends} block{'s' * (self.ends != 1)} at each end "
                f"around a frozen emulator (offsite tuning, Xiao et al., 2023b) of {self.kept} of the "
                f"others, {chosen}" + ", repeated in place of the dropped ones" * self.repeat
                + (f", {self.inner} of them unfrozen and tuned too" if self.inner else "")
                + f", distilled in {self.distil:,} steps" * bool(self.distil)
                + f"; {self.rows:,} public samples (at most half of the training set) were set aside for the owner")


def _scores(world: World, model: Tensor) -> Scores:
    """How the three nets do on the test rows, with the tuned weights `model` [P]."""
    net = world.net
    assert isinstance(net, Emulated)   # `misfits` sees to it
    last, scores = _READ.get(net) or (None, {"zero_shot": _score(world, net.plugged_in())})
    if last is None or not torch.equal(last, model):
        tuned = net.with_weights(world.layout.views(model))
        if world.data.kind != "language":   # there a pass is slow, and the history has the emulator's loss
            scores = scores | {"emulator": _score(world, tuned)}
        scores = scores | {"plugged_in": _score(world, tuned.plugged_in())}
        _READ[net] = model.clone(), scores
    return scores


@torch.no_grad()
def _score(world: World, net: nn.Module) -> dict[str, float]:
    data, each = world.data, []
    if data.kind == "language":
        loss = mean_loss(net, data.test_x)
        return {"perplexity": math.exp(min(loss, 700)), "loss": loss}
    batches = ((data.test_x[rows].load() for rows in data.test_x.batches()) if isinstance(data.test_x, LazyInputs) else
               zip(data.test_x.split(ROWS), data.test_y.split(ROWS), strict=True))
    for x, y in batches:
        out = world.task.prediction(call(net, x), data)
        each.append(torch.stack([double(out.argmax(1) == y), double(world.task.loss(out, y))]))
    accuracy, loss = torch.cat(each, 1).mean(1).tolist()
    return {"accuracy": accuracy, "loss": loss}
