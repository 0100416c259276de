"""What all adapters share: the frozen net, the layers that they stand at, and how they are hooked in."""

from __future__ import annotations

import math
import warnings
from abc import abstractmethod
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from fnmatch import fnmatchcase
from functools import partial
from typing import Annotated, Any

import torch
from pydantic import Field
from torch import Tensor, nn
from torch.utils.hooks import RemovableHandle

from ...core.data.client_data import Data
from ...core.data.model_io import call
from ...core.errors import BadInput
from ...core.spec.problem import Problem
from ...core.types import Cohort, RunState, View
from ...core.user_code.module_copy import copy_module
from ..net.base import Net
from ..net.classifier_head import classifier_head
from ..net.language_model import LanguageModel, language_model
from ..net.quantised_base import quantised_weights
from ..net.random_start import frozen_base_warnings
from .fine_tuning import FineTuning, restored_statistics

READ = 512   # test rows, at most, of the live reading of the loss
Shapes = dict[str, tuple[int, int]]   # inputs and outputs of linear layers, by name
Layers = Annotated[tuple[str, ...], Field(
    min_length=1, description='names of the linear layers to adapt, with * as a wildcard ("*.query"), or '
                              '"@attention" or "@outputs" in any transformer')]
# Layers by their role, under the names that they have in the built-in transformer and in those of Hugging Face.
ROLES = {
    "@attention": ("*attn*.*", "*[aA]ttention*.*", "*.query", "*.key_value", "*.out"),
    # The last layer of each attention and feed-forward sublayer, and the head of the built-in transformer.
    "@outputs": ("*.out", "*.mlp.2", "head", "*.c_proj", "*.o_proj", "*.out_proj", "*.down_proj", "*.fc2", "*.fc_out",
                 "*attn.dense", "*attention.dense", "*.output.dense", "*.dense_4h_to_h", "*.out_lin", "*.lin2", "*.o",
                 "*.wo"),
}


class AtLayers(nn.Module):
    """Adds `forward(i, x, out)` to what the i-th of some layers makes, out, of its input x."""

    def __init__(self, shapes: Shapes):
        super().__init__()
        self.shapes = shapes

    def hooks(self, net: nn.Module) -> Iterator[RemovableHandle]:
        for i, name in enumerate(self.shapes):
            yield net.get_submodule(name).register_forward_hook(partial(self._add, i))

    def _add(self, i: int, _layer: nn.Module, inputs: tuple[Tensor, ...], out: Tensor) -> Tensor:
        return out + self.forward(i, inputs[0], out)

    def factors(self, i: int) -> tuple[Tensor, Tensor] | None:
        """A [rank, in] and B [out, rank] if the i-th layer gains B A x, so that peft can load it as a LoRA."""
        return None


class Tuned(nn.Module):
    """A frozen net, and an adapter that is hooked into it for each pass: `net` alone answers as it always did.
    Where peft has put its own layers into the net there is no other adapter."""

    def __init__(self, net: nn.Module, adapter: Any):
        super().__init__()
        self.net, self.adapter = net, adapter

    def forward(self, x: Tensor) -> Tensor:
        with self.hooked():
            return call(self.net, x)

    @contextmanager
    def hooked(self) -> Iterator[None]:
        """A context in which `net` itself has the adapter, as for `generate`. Do not call this module within it."""
        with ExitStack() as hooks:
            for hook in () if self.adapter is None else self.adapter.hooks(self.net):
                hooks.enter_context(hook)
            yield

    @torch.no_grad()
    def exported(self) -> nn.Module | None:
        """The equivalent peft model, which shares the frozen weights; None if peft has no such adapter."""
        net, adapter = self.net, self.adapter
        if not isinstance(net, LanguageModel):
            return None
        if adapter is None:
            return net.model
        found = {name: pair for i, name in enumerate(adapter.shapes) if (pair := adapter.factors(i))}
        if not found:
            return None
        rank = max(len(a) for a, _ in found.values())
        copy: Any = copy_module(net, share_frozen=True)
        with torch.random.fork_rng(devices=[]):
            model = peft_lora(copy, list(found), rank, rank)
        for name, (a, b) in found.items():
            layer: Any = model.get_submodule(f"base_model.{name}")
            layer.lora_A["default"].weight.copy_(nn.functional.pad(a, (0, 0, 0, rank - len(a))))
            layer.lora_B["default"].weight.copy_(nn.functional.pad(b, (0, rank - len(a))))
        return model


class Adapter(FineTuning):
    """Base class of parameter-efficient fine-tuning: freezes another model and trains a few additional weights."""

    _warms_on_any_samples = True

    def aimed_metric(self) -> str:
        return "upload_mb"

    @abstractmethod
    def adapter(self, net: nn.Module) -> nn.Module | None:
        """Return the module with the trainable weights and `hooks(net)`, or None if `prepare` delegates to peft."""

    def prepare(self, module: Tuned, data: Data) -> None:
        """Finish the setup in place, once the frozen model has its weights."""

    def build(self, inputs: torch.Size, outputs: int) -> Tuned:
        net = self.of.build(inputs, outputs)
        with torch.random.fork_rng(devices=[]):   # under any adapter a seed gives the same frozen net
            return Tuned(net.requires_grad_(False), self.adapter(net))

    @property
    def public_rows(self) -> int:
        return self.of.public_rows

    @property
    def frozen_base(self) -> Net:
        return self.of

    def warm(self, module: Any, data: Data) -> None:
        if module.adapter is not None and (model := language_model(module.net)) and model.checkpointing:
            raise BadInput(f"net.of.gradient_checkpointing = True is not supported by net = {self._title}; choose lora "
                           "or soft_prompt, or set it to False")
        quantised = quantised_weights(module.net)
        for weight in module.net.parameters():
            weight.requires_grad_(weight not in quantised)
        self.of.warm(module.net, data)
        if not all(p.requires_grad or p in quantised for p in module.net.parameters()):
            raise BadInput(f"net.of = {self.of._title} already has frozen weights, and {self._title} would freeze its "
                           "trainable ones too; choose a plain model, such as warm_start")
        head = self._own_head(module.net, data)
        module.net.requires_grad_(False)
        for weight in head:
            weight.requires_grad_()
        if head:   # which needs no adapter
            module.adapter = self.adapter(module.net)
        for name in classifier_head(module.net):
            module.net.get_submodule(name).requires_grad_()
        with restored_statistics(module.net):
            self.prepare(module, data)

    def remarks(self, plan: Any) -> Iterator[str]:
        yield from frozen_base_warnings(self, self.of)
        tuned = plan.world.net
        if isinstance(tuned, Tuned) and isinstance(tuned.adapter, AtLayers) and not _frozen(
                tuned.net, tuned.adapter.shapes):
            yield Problem(f"net = {self._title} adapts linear layers, and net.layers = {dict(self).get('layers')} "
                          "matches only the head, so nothing else is trained",
                          "match other linear layers, or name further layers to train in net.head", "net.layers")

    def views(self, plan: Any, state: RunState, cohort: Cohort) -> dict[str, View]:
        world, quantised = plan.world, quantised_weights(plan.world.net)
        frozen = sum(quantised.get(p, p.numel()) for p in world.net.parameters() if not p.requires_grad)
        counts = {"trained": world.layout.real.width, "sent": world.sent.width}
        texts = [(name, f"{n:,} ({100 * n / max(frozen, 1):.3g} %)") for name, n in counts.items()]
        return {**self.pictures(plan, state), **_losses(plan, state), "weights": View(
            "text", "Frozen and trained weights", "frozen weights never change, so clients do not send them",
            ("frozen", *counts), (("frozen", f"{frozen:,}"), *texts))}

    def pictures(self, plan: Any, state: RunState) -> dict[str, View]:
        """Return the adapter's own views."""
        return {}


@torch.no_grad()
def _losses(plan: Any, state: RunState) -> dict[str, View]:
    """The loss before tuning and now, where all use one model: on text it falls while accuracy stands still."""
    world, data = plan.world, plan.world.data
    if plan.experiment.own_models or not len(data.test_y) or not isinstance(data.test_x, Tensor):
        return {}
    x, y = (rows[::math.ceil(len(rows) / READ)] for rows in (data.test_x, data.test_y))
    losses = tuple(float(world.task.loss(torch.cat([world.read(w, some) for some in x.split(64)]), y).mean())
                   for w in (world.layout.flatten(world.net, world.dtype, world.device), state.model))
    return {"tuning": View("lines", "Effect of fine-tuning", f"the loss on {len(y):,} test samples: lower is better",
                           ("before tuning", "tuned"), losses)}


def linear_layers(net: nn.Module, patterns: tuple[str, ...]) -> Shapes:
    """The linear layers whose names match. Raises BadInput for a pattern that matches none."""
    # Attention of torch reads its layer's weights without calling it; the last layer of a language model is huge.
    skipped: list[nn.Module] = [m.out_proj for m in net.modules() if isinstance(m, nn.MultiheadAttention)]
    skipped += [model.model.get_output_embeddings()] if (model := language_model(net)) else []
    skipped += [layer for name in classifier_head(net) for layer in net.get_submodule(name).modules()]
    found: dict[str, Any] = {}
    for name, layer in net.named_modules():
        if isinstance(layer, nn.Linear) and layer.in_features and layer not in skipped:
            found[name] = layer.in_features, layer.out_features
        elif type(layer).__name__ == "Conv1D":   # GPT-2's linear layer
            found[name] = layer.nx, layer.nf
    if not found:
        raise BadInput("net.of has no linear layer to adapt; choose a model with one, such as mlp or a transformer")
    chosen = set[str]()
    for pattern in patterns:
        # As in peft, "q_proj" stands for every layer whose name ends so.
        matches = _matching(found, ROLES.get(pattern, (pattern,))) or _matching(found, (f"*.{pattern}",))
        chosen |= _frozen(net, matches) or matches
        if not matches:
            names = list(found) if len(found) < 9 else [*list(found)[:7], "…", list(found)[-1]]
            raise BadInput(f"net.layers = {pattern!r} matches no linear layer; choose from {', '.join(names)}")
    return {name: shape for name, shape in found.items() if name in chosen}


def _frozen(net: nn.Module, layers: Iterable[str]) -> set[str]:
    return {name for name in layers if not any(p.requires_grad for p in net.get_submodule(name).parameters())}


def _matching(names: Iterable[str], patterns: tuple[str, ...]) -> set[str]:
    return {name for name in names if any(fnmatchcase(name, pattern) for pattern in patterns)}


def layers_phrase(patterns: tuple[str, ...]) -> str:
    if patterns == ("@attention",):
        return "its attention layers"
    if patterns == ("@outputs",):
        return "the output layers of its attention and feed-forward sublayers"
    return "its linear layers" + ("" if patterns == ("*",) else f" {', '.join(patterns)}")


def kaiming(*shape: int, inputs: int) -> Tensor:
    """Weights as torch draws those of a linear layer with so many inputs."""
    return torch.empty(shape).uniform_(-inputs ** -0.5, inputs ** -0.5)


def with_peft(net: LanguageModel, config: Any) -> nn.Module:
    """The model of `net` with the adapter that a configuration of peft describes, and a trainable `classifier_head`."""
    from peft import get_peft_model

    if head := classifier_head(net):
        config.modules_to_save = [name.removeprefix("model.") for name in head]
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "fan_in_fan_out")   # which it sets by itself
        try:
            return get_peft_model(net.model, config).eval()
        except ImportError as error:   # before 0.22, peft refuses to work beside an old torchao, as Colab has it
            raise BadInput(f"peft cannot add the adapter ({error}); run pip install 'peft>=0.22', and restart "
                           "the kernel") from error


def peft_lora(net: LanguageModel, layers: list[str], rank: int, alpha: int) -> nn.Module:
    """The model of `net` with peft's LoRA at these layers, which are put into it in place."""
    from peft import LoraConfig

    return with_peft(net, LoraConfig(
        r=rank, lora_alpha=alpha, target_modules=[name.removeprefix("model.") for name in layers],
        task_type={"causal": "CAUSAL_LM", "classifier": "SEQ_CLS"}.get(net.kind)))


def by_client(plan: Any, state: RunState, name: str, most: int = 20) -> tuple[tuple[str, ...], Tensor]:
    """The names of the first clients of the panel, and a tensor [K, *shape] as each of them has it."""
    ids, world = plan.panel[:most], plan.world
    rows = plan.experiment.distribute.start(world, state, ids)
    return tuple(map(str, ids.tolist())), world.layout.views(rows)[name]
