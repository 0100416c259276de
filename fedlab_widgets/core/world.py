"""What never changes during a run: the data, who holds them, and the net."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Literal
from weakref import WeakKeyDictionary

import torch
from torch import Tensor, nn

from . import mixed_precision, plain_path
from .data.client_data import Data, Shards
from .data.lazy_inputs import LazyInputs
from .errors import BadInput
from .failing_views import reshape_failing_views
from .fast.chain import Chain
from .fast.client_masks import masks_of_samples
from .fast.layers import channels_last, needs_channels_first
from .fast.tracing import Traced, trace
from .layout import Coordinates, Layout, converted_all, named_tensors, shallow_copy
from .net_kinds import NetKinds
from .random import noise, rng, secret, seeds
from .types import Beside
from .user_code.model_head import head_of
from .user_code.module_copy import copy_module, first_changed
from .user_code.user_objects import implements

if TYPE_CHECKING:
    from ..parts.fairness.base import Fairness
    from ..parts.fairness.releases import Release
    from ..parts.network.traffic import Traffic
    from ..parts.task.base import Task
    from .fast.weighted import Weighted

TRIAL_BATCH = 4
# The fields of a world that hold a fast path, or None. Each is valid for one model, and the explicit forward and
# backward passes also for one loss. `stacks`, `stacking` and `lanes` only say how clients are batched.
EXPLICIT_PASSES = ("chain", "traced", "weighted_passes", "evaluation_paths")
FAST_PATHS = (*EXPLICIT_PASSES, "channels_last")


@dataclass(frozen=True)
class World:
    """Everything that is constant during a run: the task, each client's data, the model and its parameter layout."""

    task: Task
    net: nn.Module
    data: Data             # rows by client …
    public: Data           # … and those from which a net may learn before the first round: nobody's, or the same
    shards: Shards
    layout: Layout
    sent: Coordinates          # the columns that travel: all but the layers a personalised method keeps at home
    seed: int
    rounds: int
    dtype: torch.dtype
    device: torch.device
    stacks: bool = True    # whether the net runs under vmap; if not, clients are run one by one
    chain: Chain | None = None   # the model as an explicit pass, if it has one …
    why: str = ""                # … and why it has none
    mixed: bool = False          # whether products of training are in `half` (torch.autocast); all else is in dtype
    fairness: tuple[Fairness, ...] = ()   # what else counts for clients besides the task's loss
    eligible: Sequence[int] = ()          # the ids that may ever take part, ascending: they are counted, not all
    traffic: Traffic | None = None        # of the network, as expected; None where nothing takes time
    common: Data | None = None            # rows that every client has, where the training asks for some
    plain: bool = False                   # whether everything runs in plain PyTorch; `why` gives the reason
    shared_random: bool = False           # whether to seed `numpy.random` and `random`, and so not run in parallel
    min_batch: int = 1                    # smaller batches are skipped, because the model cannot train on them
    logit_shape: tuple[int, ...] = ()     # of the outputs, where two classes share a single logit
    foreground: bool = False              # whether the main thread drives the run, so that no cell runs beside it
    notices: tuple[str, ...] = ()         # what the trial batch showed that the user should know
    buffers: dict[str, Tensor] | None = None   # the current buffers of the client that is training, once they change
    traced: Traced | None = None          # on the plain path: explicit passes that replace the module's, and autograd
    channels_last: nn.Module | None = None   # on the plain path: `net`, if it may run in that memory format
    reshapes_views: bool = False          # whether it then needs `reshape` in place of `view`
    trains_all_statistics: bool = False   # pretrained running statistics too, as in some stored runs
    half: torch.dtype = torch.bfloat16
    # Under DP-SGD, clients on the plain path may still be stacked.
    stacking: Literal["", "by default", "on request"] = ""
    lanes: bool = False                   # whether clients' modules run side by side, as CUDA graphs
    obstacle: str = ""                    # why there is neither of these
    private_by: str = ""                  # the name of the run's privacy mechanism, if it has one
    max_chunk: int | None = None          # the clients of a round or of a core, or as many as have room for their steps
    # If the data change over rounds: their current phase, and all of them before any change.
    phase: int | None = None
    original: tuple[Data, Shards] | None = None
    releases: tuple[Release, ...] = ()    # the fairness statistics that are noised or masked
    privacy_unit: str = ""                # what their noise protects: "sample" or "client"
    weighted_passes: Weighted | None = None   # on the plain path: for optimisers that apply class weights
    pooled_panel: Tensor | None = None    # in centralised training: the evaluation clients among those that were pooled
    planned_rounds: Tensor | None = None   # [N]: how often each client is sampled, if its noise depends on that
    protects_persons: bool = False        # whether DP-SGD treats the samples of an ID as one
    noise_shares: int = 1                 # each client adds 1 / so many of the variance of DP-SGD's noise
    release_noise: Mapping[str, float] = field(default_factory=dict)   # under DP-SGD, by part: see `final_deviations`
    asks_for_secrecy: bool = False        # see `has_secret_noise`
    evaluation_paths: dict[str, Any] | None = None   # if only training is plain: the fields of `for_evaluation`

    def __post_init__(self) -> None:
        # Users' parts may change the model or loss by `replace`, without `with_net` or `with_task`.
        if self.traced and not (self.traced.net is self.net and self.traced.task is type(self.task)):
            object.__setattr__(self, "traced", None)
        if self.channels_last is not self.net:
            object.__setattr__(self, "channels_last", None)
        if self.evaluation_paths and not (self.evaluation_paths["net"] is self.net and self.device.type == "cpu"):
            object.__setattr__(self, "evaluation_paths", None)

    @property
    def clients(self) -> int:
        return self.shards.clients

    @property
    def protected_counts(self) -> Tensor:
        """How many of the units that DP-SGD protects each client trains on, [N]: samples or persons."""
        return self.shards.persons.counts if self.protects_persons else self.shards.train

    def contributors(self, ids: Tensor) -> int:
        """How many of these clients add their share of noise to a sum. One without samples has the weight zero."""
        return int((self.protected_counts[ids] > 0).sum())

    def lacks_noise(self, ids: Tensor) -> bool:
        """Whether the clients share the noise, and a sum over these must not be opened or used."""
        return self.noise_shares > 1 and self.contributors(ids) < self.noise_shares

    @property
    def has_secret_noise(self) -> bool:
        """Whether privacy noise comes from the operating system, and not from the seed."""
        return self.asks_for_secrecy or self.task.at_sites

    def keys(self, purpose: str, round: int, ids: Tensor | int) -> Tensor:
        """Random keys [C] for the clients `ids` in a round. They are the same on every machine and in every chunk."""
        return seeds.keys(self.seed, purpose, round, ids)

    def private_keys(self, purpose: str, round: int, ids: Tensor | int) -> Tensor:
        """Like `keys`, for what a privacy guarantee needs hidden. Under secret noise, every call gives new keys."""
        keys = self.keys(purpose, round, ids)
        return secret.keys(keys) if self.asks_for_secrecy else keys

    @contextmanager
    def _drawing_noise(self, by_user_code: bool = False) -> Iterator[None]:
        """The context of a privacy mechanism's draws, in which these are secret if the run's noise is."""
        with ExitStack() as stack:
            if self.asks_for_secrecy:
                stack.enter_context(noise.in_secret())
            if self.asks_for_secrecy and by_user_code:
                stack.enter_context(secret.generators(self.device))
            yield

    def seeded(self, purpose: str, round: int, index: int) -> AbstractContextManager[rng.Scope]:
        """A context in which the model and the dataset draw reproducible random numbers."""
        return rng.seeded(seed_of(self.keys(purpose, round, index)), self.device, self.shared_random)

    def trial_batch(self, size: int | None = None) -> tuple[Any, Any]:
        """Inputs and targets of `size` samples of the largest client, repeated if it has fewer."""
        client = int(self.shards.train.argmax())
        indices = self.shards.offsets[client] + torch.arange(size or self.trial_size) % max(self.shards.largest, 1)
        return self.for_trial().shards.batch(indices.to(self.device))

    def for_trial(self) -> World:
        """This world, or on real sites one with constant samples, since a trial needs only their form."""
        if not self.task.at_sites:
            return self
        shards, count = self.shards, int(self.shards.rows.sum())
        x = torch.ones(1, *shards.x.shape[1:], dtype=self.dtype).expand(count, -1)
        y, group = (values.new_zeros(1).expand(count) for values in (shards.y, shards.group))
        return replace(self, shards=replace(shards, x=x, y=y, group=group))

    @property
    def trial_size(self) -> int:
        """With drop_last a model may rely on its batch size, and a task of large samples may ask for fewer."""
        return self.task.batching.fixed_size or self.task.batching.trial_size or TRIAL_BATCH

    autocast = mixed_precision.autocast
    backward = mixed_precision.backward

    def as_plain(self, why: str) -> World:
        """The same world without any fast path."""
        return self._without(FAST_PATHS, plain=True, stacks=False, stacking="", lanes=False, obstacle=why,
                             why=self.why if self.plain else why)

    def with_plain_training(self, why: str) -> World:
        """Like `as_plain`, but `for_evaluation` still has the fast paths."""
        if self.unoptimised:
            return self.as_plain(why)
        paths = {name: getattr(self, name) for name in ("net", "plain", *FAST_PATHS)}
        return replace(self.as_plain(why), evaluation_paths=paths)

    def for_evaluation(self) -> World:
        """The world with the fast paths of its model, whether or not training can use them."""
        return replace(self, **self.evaluation_paths) if self.evaluation_paths else self

    def with_net(self, net: nn.Module, layout: Layout | None = None) -> World:
        """Derive the world of another model, such as a submodel or an auxiliary one.

        Args:
            net: The model. Its clients are batched as in this world, so it may be run under vmap.
            layout: The layout of its flat weights; by default, its trainable parameters.

        Returns:
            A world without this model's fast paths. All else is kept, including `sent`.

        Example:
            `world.with_net(world.net[:2]).read(w, x)` returns the features after two layers with weights w.
        """
        return self._without(FAST_PATHS, net=net, layout=Layout.of(net) if layout is None else layout)

    def with_task(self, task: Task, *, same_loss: bool = False) -> World:
        """Derive the world in which the model minimises another task's loss on the same data.

        Args:
            task: The task whose `loss` is used.
            same_loss: Whether that equals the current loss, so that all fast paths stay valid.

        Returns:
            A world without the fast paths that would compute a wrong loss.

        Example:
            `world.with_task(task).gradient(w, x, y, share)` differentiates `task.loss`.
        """
        if same_loss:
            return replace(self, task=task, traced=self.traced and replace(self.traced, task=type(task)))
        return self._without(EXPLICIT_PASSES, task=task)

    def _without(self, paths: Sequence[str], **changes: Any) -> World:
        cleared: dict[str, Any] = dict.fromkeys(paths)
        return replace(self, **cleared, **changes)

    def fused(self, *, always: bool = False) -> World:
        """Give a derived world explicit passes again, if it trains a Sequential by cross-entropy.

        Args:
            always: Do so even if the run trains its clients one by one.

        Returns:
            A world that computes the same up to rounding. The model's hooks are not called.

        Example:
            `world.with_net(branch).fused()` trains one branch of a model.
        """
        if self.mixed or not (self.stacks or always):
            return self
        if not (self.task.by_cross_entropy and type(self.net) is nn.Sequential and isinstance(self.shards.x, Tensor)):
            return self
        if self.net not in _CHAINS:
            _CHAINS[self.net] = trace(self.net, self.layout, self.shards.x[:1])
        chain = _CHAINS[self.net]
        return self if chain is None or chain.dropouts else replace(self, chain=chain)

    def vectorised(self) -> World:
        """Batch a model that is known to support vmap, even if the run trains its clients one by one.

        Returns:
            A world that uses vmap, except on the plain path.

        Example:
            `world.with_net(head).vectorised()` trains the server's copies of a small head together.
        """
        return replace(self, stacks=True)

    @property
    def unoptimised(self) -> bool:
        """Whether the module runs exactly as it was written."""
        has_passes = self.traced or self.stacking or self.lanes or self.weighted_passes or self.evaluation_paths
        return self.plain and self.channels_last is None and not has_passes

    @property
    def layers(self) -> Chain | None:
        """The model as an explicit pass that computes the task's loss, also on the plain path."""
        return self.traced.layers if self.traced else self.chain

    @property
    def plain_passes(self) -> Traced | None:
        """The traced layers of a model on the plain path, whose loss may need class weights."""
        return self.weighted_passes.traced if self.weighted_passes else self.traced

    def by_plain_passes(self) -> World:
        """The world whose gradients are those of `plain_passes`, for code that supplies masks and class weights."""
        assert self.plain_passes is not None
        return replace(self, plain=False, chain=self.plain_passes.layers, traced=None, weighted_passes=None)

    @property
    def separates_samples(self) -> bool:
        """Whether the loading, the model and the loss are known to treat the samples of a batch independently."""
        return self.layers is not None and isinstance(self.shards.x, Tensor)

    @property
    def is_mlp(self) -> bool:
        """Whether the model runs as linear layers, with or without dropout."""
        return self.layers is not None and not self.layers.convolves

    @property
    def head(self) -> frozenset[str]:
        """The names of the tensors of the model's last layer on the way to its prediction."""
        return head_of(self)

    def tuned(self, model: nn.Module) -> nn.Module:
        """A copy made by `module`, converted in place to the fastest verified memory format."""
        for weight in () if self.channels_last is None else model.parameters():
            if weight.requires_grad:   # frozen weights may be shared with other copies
                weight.data = channels_last(weight.data)
        if self.channels_last is not None and self.reshapes_views:
            reshape_failing_views(model)
        return model

    def module(self, w: Tensor, train: bool = False, share_frozen: bool = True) -> nn.Module:
        """A new copy of the model with the parameters and buffers w [P], in eval mode unless `train`."""
        like, values = named_tensors(self.net), self.layout.state(w) | (self.buffers or {})
        model = copy_module(self.net, converted_all(values, like), share_frozen)
        if not train:
            model.eval()
        return model

    def flattened(self, model: nn.Module) -> Tensor:
        """The flat model [P] of a trained copy. Raises BadInput for a changed buffer that it has no place for."""
        placed, after = set(self.layout.buffer_names), dict(model.named_buffers())
        constant = {name: buffer for name, buffer in self.net.named_buffers()
                    if not (name in placed or name.endswith("num_batches_tracked"))}
        saved = self.net.state_dict() if constant else {}
        if name := first_changed({name: buffer for name, buffer in constant.items() if name in saved}, after):
            raise BadInput(f"the buffer {name} changed during local training, but not on the trial batch, so it would "
                           "be reset every round; keep a frozen layer in eval mode, or register a buffer that need "
                           "not last with persistent=False")
        return self.layout.flatten(model, self.dtype, self.device)

    def losses(self, outputs: Tensor, y: Tensor) -> Tensor:
        """The loss of each sample [C, B], from the outputs of `forward` and the targets [C, B, ...]."""
        if not self.plain:
            return self.task.loss(outputs, y)
        return torch.stack([plain_path.sample_losses(self, *pair) for pair in zip(outputs, y, strict=True)])

    def sample_weights(self, share: Tensor, indices: Tensor, told: Tensor) -> Tensor:
        """share [..., C, B] times the weights that the fairness parts give to the samples `indices`."""
        return self.weights_for(share, self.shards.y[indices], self.shards.group[indices], told)

    def weights_for(self, share: Tensor, y: Tensor, group: Tensor, told: Tensor) -> Tensor:
        """The same for samples with the labels `y` and the groups `group`."""
        for f, message in zip(self.fairness, told.split([f.tells(self) for f in self.fairness], dim=1), strict=True):
            if implements(f, "rows"):
                share = share * f.rows(self, y, group.clamp(min=0), message).where(group >= 0, 1)
        return share

    def of_kind(self, kind: int) -> tuple[World, slice | Tensor]:
        """For heterogeneous models: the world of the clients with model `kind`, and its coordinates in the flat [P]."""
        if not isinstance(self.net, NetKinds):
            return self, slice(None)
        net, prefix = self.net.nets[kind], f"nets.{kind}."
        own = [buffer for buffer in self.layout.buffers if buffer.name.startswith(prefix)]
        layout = Layout.of(net, tuple(b.name[len(prefix):] for b in own if b.name not in self.layout.server_buffers))
        first = self.layout.offsets[self.layout.names.index(f"nets.{kind}.{layout.names[0]}")]
        one = replace(self.with_net(net, layout).fused(always=not self.plain), sent=Coordinates((), layout.total))
        if own:   # they follow the parameters of all models
            spans = [(first, layout.buffers[0].offset), *((b.offset, b.shape.numel()) for b in own)]
            return one, torch.cat([torch.arange(at, at + size, device=self.device) for at, size in spans])
        return one, slice(first, first + layout.total)

    def forward(self, w: Tensor, x: Tensor) -> Tensor:
        """The outputs [C, B, K] of C models with weights w [C, P], each on its own batch x [C, B, ...]."""
        if self.plain:
            return torch.stack([plain_path.forward(self, row, x[i]) for i, row in enumerate(w)])
        if self.chain is None or self.chain.convolves:   # see `needs_channels_first`: callers may differentiate this
            return self.map_batched(self._one, self.layout.views(w), x)
        return self.chain.outputs(self.layout.views(w), x)

    def read(self, w: Tensor, x: Tensor) -> Tensor:
        """The outputs [B, K] of one model with weights w [P] on a batch x [B, ...], for evaluation."""
        if isinstance(self.net, NetKinds):
            one, columns = self.of_kind(int(w[:len(self.net.nets)].argmax()))
            return one.read(w[columns], x)
        if self.traced and isinstance(x, Tensor):
            return self.traced.layers.forward(self.layout.views(w.detach()), x)
        if self.plain:
            return plain_path.forward(self, w.detach(), x.load()[0] if isinstance(x, LazyInputs) else x)
        if self.chain is not None:
            return self.chain.forward(self.layout.views(w), x)
        tensors = {name: channels_last(t) for name, t in self.layout.views(w).items()}
        return torch.func.functional_call(_mine(self.net, train=False), tensors, (channels_last(x),))

    def map_batched(self, function: Callable[..., Tensor], *arguments: Any) -> Tensor:
        """Map a function that calls the model over a leading dimension: by vmap if the run allows it, else in a loop.

        Args:
            function: Takes one slice of each argument, and returns a tensor.
            *arguments: Tensors [C, ...]. All but the last may be named tensors, as from `layout.views`.

        Returns:
            The stacked results [C, ...].

        Example:
            `world.map_batched(lambda own, batch: batch @ own["weight"].T, world.layout.views(w), x)`
        """
        if self.stacks:
            return torch.vmap(function)(*arguments)
        return torch.stack([function(*(_at(each, i) for each in arguments)) for i in range(len(arguments[-1]))])

    def _one(self, tensors: dict[str, Tensor], x: Tensor) -> Tensor:
        return torch.func.functional_call(_mine(self.net), tensors, (x,))

    def gradient(self, w: Tensor, x: Tensor, y: Tensor, share: Tensor,
                 beside: Beside | None = None, masks: Sequence[Tensor] = ()) -> tuple[Tensor, Tensor]:
        """The gradient [C, P] and mean loss [C] of each client at its own weights w [C, P].

        x [C, B, ...] and y [C, B] are the batches, and share [C, B] is each sample's weight in its client's mean. With
        `beside`, the penalties of fairness parts are included in the gradient but not in the returned loss. An
        explicit pass draws its dropout `masks` unless they are given.
        """
        if self.plain and not self.traced:
            rows, each = zip(*(plain_path.gradient(self, w[i], x[i], y[i], share[i], its)
                               for i, its in enumerate(beside or [None] * len(w))), strict=True)
            return torch.stack(rows), torch.stack(each)
        if (chain := self.layers) is not None:
            penalty = None if beside is None else partial(self.penalty, y, share, beside)
            g, own = torch.zeros_like(w), chain.tensors(self.layout.views(w.detach() if self.plain else w))
            gradient = chain.gradient(own, x, y, share, masks or masks_of_samples(chain, share), penalty)
            gradient.add_to(chain.tensors(self.layout.views(g)))
            return g, gradient.losses
        found, losses = self.gradients(w, x, y, share, beside)
        return self.layout.rows(found), losses

    @property
    def reads_tokens(self) -> bool:
        """Whether the inputs are tokens that the model embeds."""
        return any(isinstance(module, nn.Embedding) for module in self.net.modules())

    def penalty(self, y: Tensor, share: Tensor, beside: Beside, outputs: Tensor) -> Tensor:
        """The penalty [C] that fairness parts add to each client's mean loss, given its outputs [C, B, K]."""
        told = beside.told.split([f.tells(self) for f in self.fairness], dim=1)
        return sum((f.penalty(self, outputs, y, beside.group.clamp(min=0), share * (beside.group >= 0), its)
                    for f, its in zip(self.fairness, told, strict=True) if implements(f, "penalty")),
                   outputs.new_zeros(()))

    def gradients(self, w: Tensor, x: Tensor, y: Tensor, share: Tensor,
                  beside: Beside | None = None) -> tuple[dict[str, Tensor], Tensor]:
        """Like `gradient`, but by autograd and as named tensors [C, *shape], without flattening them to [C, P]."""
        if self.plain:
            flat, losses = self.gradient(w, x, y, share, beside)
            return self.layout.views(flat), losses
        if not self.stacks and len(w) > 1:
            pieces = zip(*(t.split(1) for t in (w, x, y, share)), beside or [None] * len(w), strict=True)
            each = [self.gradients(*some) for some in pieces]
            return {n: torch.cat([g[n] for g, _ in each]) for n in self.layout.names}, torch.cat([l for _, l in each])
        # Tensors of their own, not slices of one row: autograd would fill a whole [C, P] with zeros for each slice.
        tensors = self.layout.views(w if self.stacks else w[0])
        if not self.stacks and not any(map(needs_channels_first, tensors.values())):
            tensors, x = {name: channels_last(t) for name, t in tensors.items()}, channels_last(x[0])[None]
        tensors = {name: t.detach().requires_grad_() for name, t in tensors.items()}
        with mixed_precision.autocast(self):
            outputs = self.map_batched(self._one, tensors, x) if self.stacks else self._one(tensors, x[0])[None]
        outputs = outputs.to(self.dtype)
        losses = (self.task.loss(outputs, y) * share).sum(1)
        whole = losses if beside is None else losses + self.penalty(y, share, beside, outputs)
        found = mixed_precision.gradients(self, whole.sum(), tuple(tensors.values()))
        rows = (g.detach() if self.stacks else g.detach()[None] for g in found)   # torch 2.5 makes zeros that learn
        return dict(zip(tensors, rows, strict=True)), losses.detach()


@dataclass(frozen=True)
class PersonalWorld(World):
    """A world for evaluating ready modules of any architecture. A row of weights holds only its module's position."""

    modules: Sequence[nn.Module] = ()

    def module(self, w: Tensor, train: bool = False, share_frozen: bool = True) -> nn.Module:
        return self.modules[int(w)]

    def read(self, w: Tensor, x: Tensor) -> Tensor:
        return plain_path.forward(self, w, x.load()[0] if isinstance(x, LazyInputs) else x)


def seed_of(key: Tensor) -> int:
    """A seed for torch's generator from a key."""
    return int(key) % 2**32


def _at(batched: Any, i: int) -> Any:
    return {name: tensor[i] for name, tensor in batched.items()} if isinstance(batched, dict) else batched[i]


_NETS = threading.local()
_CHAINS: WeakKeyDictionary[nn.Module, Chain | None] = WeakKeyDictionary()


def _mine(net: nn.Module, train: bool = True) -> nn.Module:
    """This thread's copy of a net: a functional call puts its weights into the module while it runs, and a copy made
    by another thread at that moment would hold them."""
    copies = _NETS.__dict__.setdefault("train" if train else "eval", WeakKeyDictionary())
    if net not in copies:
        copies[net] = shallow_copy(net)
        if not train:
            copies[net].eval()
    return copies[net]
