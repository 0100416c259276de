import math
from collections.abc import Iterator
from functools import partial
from typing import Any

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.client_data import Data, load_batch
from ...core.data.model_io import map_tensors
from ...core.errors import BadInput
from ...core.spec.part import part, parts_in, slot
from ...core.spec.problem import Problem
from ...core.types import Cohort, RunState, View
from ...parts.adapters.fine_tuning import restored_statistics
from ...parts.adapters.own_head import on_cpu
from ...parts.net.base import Net
from ...parts.net.language_model import language_model
from ...parts.net.random_start import frozen_base_warnings
from ...parts.net.warm_start import WarmStart
from .adapted import Adapted

READ = 1000      # samples, at most, from which keys are found, or whose adapters are looked at for a live reading
READ_TEXTS = 64  # the same for a language model, in which every position counts
CHUNK = 2**22    # input values, at most, in one pass


@part
class AdapterPool(Net):
    """FedIns: a frozen model with a pool of small adapters, of which each sample uses those that match it.

    Maps inputs [B, *inputs] to outputs [B, K]. The model `of` is frozen. Each adapter scales and shifts the outputs of
    its hidden layers, and has its own last layer and key [F]. A sample selects the `chosen` adapters whose keys have
    the highest cosine similarity to its features [F], the input of the frozen model's last layer. They are mixed by a
    softmax of 10 times the similarity, through which the keys are trained too. Only adapters and keys are trained and
    transmitted. Initially every adapter reproduces the frozen model, and the keys are cluster centres of the warm-start
    samples. Without a warm start they come from the clients' samples, which no epsilon covers.

    The hidden layers are the linear ones that `LoRA` would adapt, and all convolutions. The last layer is the linear
    one that is called last. A language model keeps its output layer, and each position selects its own adapters.

    Raises BadInput if `chosen` exceeds `entries`, or if the model has no linear layer.
    Source: Feng et al. (2023), from its abstract and released code (github.com/chunmeifeng/FedIns: 25 entries,
    3 chosen). Differs: the paper weights the selected adapters equally, initialises keys at random and trains
    them with a loss term that pulls them towards the samples that selected them.
    """

    label = "Adapter pool (FedIns)"
    needs_rows = True

    of: slot(Net) = Field(   # type: ignore[valid-type]
        WarmStart(), description="the pretrained model, which is frozen")
    entries: int = Field(8, ge=1, le=256, description="number of adapters in the pool")
    chosen: int = Field(2, ge=1, le=256, description="number of adapters that each sample uses")

    def misfits(self, e: Any) -> Iterator[str]:
        if self.chosen > self.entries:
            yield Problem(f"net.chosen = {self.chosen} exceeds the pool size, net.entries = {self.entries}",
                          f"choose 1 to {self.entries}, or enlarge the pool", "net.chosen net.entries")
        if any(isinstance(inner, AdapterPool) for inner in parts_in(self)):
            yield Problem("net.of has an adapter pool, which cannot be inside another", "give a plain model", "net.of")

    def build(self, inputs: torch.Size, outputs: int) -> Adapted:
        return Adapted(self.of.build(inputs, outputs), self.entries, self.chosen)

    @property
    def public_rows(self) -> int:
        return self.of.public_rows

    @property
    def _fitted_to_clients(self) -> str:
        if self.public_rows:
            return ""
        return f"the adapters' initial keys, which are cluster centres of up to {READ:,} of the clients' samples"

    @property
    def frozen_base(self) -> Net:
        return self.of

    def warm(self, module: Any, data: Data) -> None:
        if (model := language_model(module.net)) and model.checkpointing:
            raise BadInput(f"net.of.gradient_checkpointing = True is not supported by net = {self._title}; set it to "
                           "False")
        self.of.warm(module.net, data)
        module.net.requires_grad_(False)
        with torch.no_grad(), restored_statistics(module.net):
            with torch.random.fork_rng(devices=[]):   # dropout must not change which samples are drawn below
                module.fit_to(*(_inputs(module, data, torch.zeros(n, dtype=torch.int64)) for n in (2, 3)))
            some = torch.randperm(len(data.x))[:READ_TEXTS if model else READ]
            chunks = [_inputs(module, data, rows) for rows in _chunks(module, data.x, some)]
            module.mean.copy_(_seen(module, chunks).mean(0))
            module.keys.copy_(centres(module.query(_seen(module, chunks)), self.entries))

    def remarks(self, plan: Any) -> Iterator[str]:
        return frozen_base_warnings(self, self.of)

    def _use(self, plan: Any, state: RunState) -> tuple[Tensor, Tensor]:
        """How the adapters share the test rows of each group [groups, entries]: means of their weights, and how many
        rows there are [groups, 1]."""
        world, data = plan.world, plan.world.data
        step = max(1, len(data.test_x) // (READ_TEXTS if language_model(world.net) else READ))
        some, keys = torch.arange(0, len(data.test_x), step), world.layout.views(state.model)["keys"]
        with torch.no_grad():
            found = [world.net.weights(load_batch(data.test_x, data.test_y, rows)[0], keys)
                     for rows in _chunks(world.net, data.test_x, some)]
        weights = torch.cat([each.reshape(len(each), -1, self.entries).mean(1) for each in found])
        rows = nn.functional.one_hot(data.test_group[::step], len(data.groups)).to(weights)
        return rows.T @ weights / rows.sum(0)[:, None].clamp(min=1), rows.sum(0)[:, None]

    def figures(self, plan: Any, state: RunState) -> dict[str, float]:
        """Return `adapter_bits`, the mutual information in bits between a sample's adapters and its group."""
        if not isinstance(plan.world.net, Adapted) or len(plan.world.data.groups) < 2:
            return {}
        use, rows = (t.cpu().double() for t in self._use(plan, state))
        share = rows / rows.sum()
        apart = torch.xlogy(use, use) - torch.xlogy(use, (share * use).sum(0))
        return {"adapter_bits": float((share * apart).sum()) / math.log(2)}

    def views(self, plan: Any, state: RunState, cohort: Cohort) -> dict[str, View]:
        if not isinstance(plan.world.net, Adapted):
            return {}
        use, _ = self._use(plan, state)
        groups = plan.world.data.groups
        common = torch.minimum(use[:, None], use[None]).sum(2)
        most = use.topk(min(3, self.entries))
        texts = [", ".join(f"{i + 1} ({100 * w:.0f} %)" for w, i in zip(*pair, strict=True))
                 for pair in zip(most.values.tolist(), most.indices.tolist(), strict=True)]
        return {"adapters in use": View("text", "Adapters in use",
                                        "the adapters that the test samples of each group use most, by index",
                                        groups, tuple(zip(groups, texts, strict=True))),
                "shared adapters": View("matrix", "Shared adapters",
                                        "overlap between the adapters that two groups of test samples use: 1 "
                                        "identical, 0 disjoint",
                                        groups, tuple(map(tuple, common.tolist())))}

    def phrase(self) -> str:
        return (f"{self.of.phrase()}, then frozen, with a pool of {self.entries} adapters that scale and shift its "
                f"hidden layers and have their own last layers, of which each sample used {self.chosen} (FedIns, "
                "Feng et al., 2023)")


def _chunks(module: Adapted, x: Any, samples: Tensor) -> tuple[Tensor, ...]:
    """Samples in passes that fit into memory. Lazily loaded ones do not tell their size."""
    is_large = language_model(module) is not None or not isinstance(x, Tensor)
    return samples.split(8 if is_large else max(1, CHUNK // x[0].numel()))


def _inputs(module: Adapted, data: Data, samples: Tensor) -> Any:
    """Training inputs as the model takes them before it has moved to the run's device."""
    has_tokens = data.integer_inputs and any(isinstance(layer, nn.Embedding) for layer in module.modules())
    return map_tensors(partial(on_cpu, dtype=torch.int64 if has_tokens else module.keys.dtype),
                       load_batch(data.x, data.y, samples)[0])


def _seen(module: Adapted, chunks: list[Any]) -> Tensor:
    return torch.cat([module.seen(x).flatten(0, -2) for x in chunks])


def centres(rows: Tensor, count: int) -> Tensor:
    """`count` directions [count, F] in the middle of clusters of rows [n, F] of length 1 (spherical k-means)."""
    found = rows[torch.randint(len(rows), (count,))] if count > len(rows) else rows[torch.randperm(len(rows))[:count]]
    for _ in range(20):
        mine = nn.functional.one_hot((rows @ found.T).argmax(1), count).to(rows)
        middle = mine.T @ rows
        found = torch.where(mine.sum(0)[:, None] > 0, nn.functional.normalize(middle, dim=1), found)
    return found
