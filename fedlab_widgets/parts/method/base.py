"""A federated method as one class of plain PyTorch, mapped onto a local training and the stages of a round."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from inspect import isfunction, signature
from traceback import walk_stack
from typing import TYPE_CHECKING, Any, ClassVar

import torch
from pydantic import Field, model_validator
from torch import Tensor, nn

from ...core.errors import BadInput
from ...core.layout import named_tensors
from ...core.messages import MODEL, Message
from ...core.net_kinds import net_of, nets_in
from ...core.spec.part import OMIT_DEFAULT, part, slot
from ...core.spec.problem import Problem
from ...core.spec.sharing import in_setting, setting_of
from ...core.stages import Stage
from ...core.types import Block, Cohort, Interrupted, Memory, Space, Stop, Tamper, Trained, never
from ...core.user_code.client_state import SERVER_STATE, BytesTable, encode
from ...core.user_code.code_names import names_in_class
from ...core.user_code.module_copy import share_unchanged
from ...core.user_code.signatures import accepts
from ...core.user_code.user_errors import located
from ...core.world import World
from ..local.base import Local
from ..local.client import UNPROTECTED, Client, checked_weights, client_of, returned_metrics
from ..local.client_batches import ClientBatches, ClientLoader
from ..local.plain_loop import Train, client_by_client
from ..local.sgd import SGD
from ..no_effect import no_effect
from .replies import KINDS, ClientReply
from .server import MethodServer
from .stages import stages_of

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

HOOKS = {"before": "server", "train": "model, loader, client", "after": "server, replies",
         "personal": "model, loader, client", "transmitted": "model, head", "summed": "model"}
PLAIN = {"needs_plain": True, "heeds_fairness": False}


class Method(Local):
    """Base class of federated methods that are written in plain PyTorch. Pass an instance as `local`.

    Override any of `before`, `train`, `after` and `personal`; without them it is FedAvg. Annotated attributes are
    settings, which are validated and can be swept. A method stores nothing on `self`: use `server.state` and
    `client.state`. The trained model passes through the experiment's attack, privacy mechanism, codec and aggregator.

    Args:
        lr: The learning rate of `sgd`.
        epochs: Local epochs per round.
        batch: The loader's batch size; None for all of a client's samples.

    Example:
        >>> import fedlab_widgets as fl
        >>> class Largest(fl.Method):  # doctest: +SKIP
        ...     count: int = 2
        ...     def before(self, server):
        ...         server.clients = sorted(server.clients, key=lambda i: server.samples[i])[-self.count:]
        >>> run = fl.run(fl.Experiment(local=Largest(count=3)))  # doctest: +SKIP
    """

    heeds_fairness = True
    from_setting, holds_setting = ("lr", "epochs", "batch"), "base_optimiser"
    hook_flags: ClassVar[dict[str, dict[str, bool]]] = {"train": PLAIN, "transmitted": PLAIN, "summed": PLAIN}
    # A method may declare these, so that a privacy setting that it cannot work with is refused before the run.
    sends_messages: ClassVar[bool] = False   # whether clients send more than the update and summed values
    reads_replies: ClassVar[bool] = False    # whether `after` reads the clients' models

    lr: float = Field(0.1, gt=0, le=100, description="learning rate")
    epochs: int = Field(1, ge=1, le=1000, description="local epochs per round")
    batch: int | None = Field(32, ge=1, le=1_000_000, description="batch size; all of a client's samples when empty")
    base_optimiser: slot(Local) | None = Field(   # type: ignore[valid-type]
        None, title="optimiser", json_schema_extra=OMIT_DEFAULT,
        description="the setting's optimiser, which then decides lr, epochs and batch; plain SGD when empty")

    def before(self, server: MethodServer) -> Any:
        """On the server, before clients train: choose clients, send them values, or ask them questions."""

    def train(self, model: Any, loader: ClientLoader, client: Client) -> Any:
        """On each client: train `model`, a copy of the global model, in place. By default, SGD on the task's loss.

        Returns:
            None, the loss, or a dict of numbers, which the history shows as `train_<name>`.
        """
        return None if self.needs_columns else self.sgd(model, loader, partial(client.loss, model))

    def after(self, server: MethodServer, replies: Sequence[ClientReply]) -> Any:
        """On the server, once `server.model` is aggregated. `replies` has one entry for each client that trained."""

    def personal(self, model: Any, loader: ClientLoader, client: Client) -> nn.Module:
        """Return the module, of any architecture, that is evaluated for a client. `model` is a copy of the global one.

        It is called at every evaluation, also for clients that have never trained. Changes to `client.state` are
        discarded, so that evaluation cannot affect training.
        """
        return model

    def transmitted(self, model: nn.Module, head: frozenset[str]) -> Iterable[str]:
        """Name the tensors that are downloaded, uploaded and aggregated: by default all. `head` is as in `Client`.

        The others change only if the server changes them. With `needs_columns`, the default is none.
        """
        return () if self.needs_columns else model.state_dict()

    def summed(self, model: nn.Module) -> Mapping[str, Sequence[int]]:
        """Declare the shapes, by name, of values that `client.send` adds to the update.

        Unlike other messages they are clipped, noised, compressed, masked and poisoned with it, and the server learns
        only `server.sums`.
        """
        return {}

    def sgd(self, parameters: nn.Module | Iterable[Tensor], loader: Iterable[Any], loss: Callable[[Any, Any], Tensor],
            epochs: int | None = None, **options: Any) -> Tensor:
        """Minimise a loss with `torch.optim.SGD`.

        Args:
            parameters: A module, or the tensors to train.
            loader: A client's loader, or any list of pairs (x, y).
            loss: `loss(x, y)` returns the loss of a batch.
            epochs: Passes over the loader; by default `self.epochs`.
            **options: For the optimiser, such as `momentum`. The learning rate `lr` is `self.lr` by default.

        Returns:
            The mean of the batches' losses.

        Example:
            `self.sgd(model, loader, lambda x, y: cross_entropy(model(x), y, label_smoothing=0.1))`
        """
        weights = [*(parameters.parameters() if isinstance(parameters, nn.Module) else parameters)]
        optimiser, losses = torch.optim.SGD(weights, **{"lr": self.lr} | options), []
        for _ in range(self.epochs if epochs is None else epochs):
            for x, y in loader.pairs() if isinstance(loader, ClientLoader) else loader:
                optimiser.zero_grad()
                value = loss(x, y)
                if isinstance(loader, ClientLoader):
                    loader.backward(value, weights)
                else:
                    value.backward()
                optimiser.step()
                losses.append(value.detach())
        return torch.stack(losses).mean() if losses else torch.tensor(torch.nan)

    # The rest maps these hooks onto the engine.

    @classmethod
    def __pydantic_init_subclass__(cls, **kwargs: Any) -> None:
        super().__pydantic_init_subclass__(**kwargs)
        # On its way to a worker a class is first created empty, and that must not enter the catalogue.
        if any("cloudpickle" in frame.f_globals.get("__name__", "") for frame, _ in walk_stack(None)):
            return
        for name in cls.model_fields.keys() & {*dir(Method)}:
            raise BadInput(f"{cls.__name__} has a setting named {name!r}, which fl.Method needs for itself; rename it")
        for hook, arguments in HOOKS.items():
            if not accepts(getattr(cls, hook), 2 + arguments.count(",")):
                raise BadInput(f"{cls.__name__}.{hook} has other arguments than it is called with; write "
                               f"def {hook}(self, {arguments})")
        for flag, value in PLAIN.items() if cls.needs_columns else ():   # the fast paths read whole samples
            setattr(cls, flag, value)
        cls.__doc__ = cls.__doc__ or f"Your method {cls.__name__}."
        for name, default in (("label", cls.__name__), ("phrase", Method.phrase)):
            setattr(cls, name, vars(cls).get(name, default))
        part(cls)

    def __setattr__(self, name: str, value: Any) -> None:
        raise BadInput(f"{type(self).__name__} sets self.{name}, which would be neither saved nor reset between runs; "
                       "keep values in server.state or client.state, and declare a setting as in `mu: float = 0.1`")

    @model_validator(mode="after")
    def _positive(self) -> Method:
        """A subclass that declares one of these settings again has dropped its limits."""
        for name in ("lr", "epochs", "batch"):
            if (value := getattr(self, name)) is not None and value <= 0:
                raise ValueError(f"needs {name} above 0, not {value}")
        return self

    @model_validator(mode="after")
    def _follow_optimiser(self) -> Method:
        """Plain SGD is not stored, so that such an experiment has the same JSON however it was written."""
        if (base := self.base_optimiser) is None:
            return self
        if not (self.holds_setting and in_setting(base)):
            raise ValueError(f"cannot train with base_optimiser = {base.name}; give SGD, Adam, AdamW or PrivateSGD")
        values = {"lr": base.lr, "batch": base.batch, "epochs": base.epochs or 1}
        vars(self).update({name: value for name, value in values.items() if name in type(self).model_fields},
                          base_optimiser=None)
        if self._optimiser() != base:
            vars(self)["base_optimiser"] = base
        return self

    def _optimiser(self) -> Any:
        """The optimiser in force."""
        return setting_of(self, SGD())

    def _has(self, hook: str) -> bool:
        return getattr(type(self), hook) is not getattr(Method, hook)

    def _uses(self, *names: str) -> bool:
        """Whether the method's code mentions one of these names."""
        return not names_in_class(type(self), Method).isdisjoint(names)

    @property
    def common_rows(self) -> int:
        return getattr(self, "public_samples", 0)

    @property
    def has_personal_modules(self) -> bool:
        return self._has("personal")

    def withheld_tensors(self, world: World) -> Collection[str]:
        if not (self._has("transmitted") or self.needs_columns) or len(nets_in(world.net)) > 1:
            return ()   # different architectures share no weights anyway
        names = {*self.transmitted(world.net, world.head)}
        every = named_tensors(world.net) | world.net.state_dict(keep_vars=True)   # the latter lacks some buffers
        for name in names - every.keys():
            raise BadInput(f"{type(self).__name__}.transmitted returned {name!r:.40}, which is not in "
                           f"model.state_dict(); choose among {', '.join(every)}")
        sent = {id(every[name]) for name in names}   # a tied weight has several names
        return [name for name, tensor in named_tensors(world.net).items() if id(tensor) not in sent]

    def _shapes(self, world: World) -> dict[str, torch.Size]:
        return {name: torch.Size(shape) for name, shape in self.summed(net_of(world.net, 0)).items()}

    def gives(self, world: World) -> Space:
        return Space((Block("update", world.sent.width, shapes=world.layout.shapes_in(world.sent)),
                      *(Block(f"sum of {name}", shape.numel()) for name, shape in self._shapes(world).items())))

    def init(self, world: World) -> Memory:
        return Memory({"state": BytesTable(world.clients)}, {SERVER_STATE: torch.empty(0, dtype=torch.uint8)})

    def steps_of(self, sizes: Tensor, largest: int) -> Tensor:
        return self.epochs * -(-sizes // (self.batch or max(largest, 1)))

    @property
    def chunk_trainer(self) -> Train:
        if self.needs_plain:
            return self._train_client
        return partial(self._train_fast, SGD.train)

    @property
    def train_stacked(self) -> Train:
        return partial(self._train_fast, SGD.train_stacked)

    def _train_fast(self, train: Callable[..., Trained], world: World, start: Tensor, cohort: Cohort, mine: Memory,
                    *others: Any) -> Trained:
        """Without its own `train`, a method runs on the fast paths of `SGD`."""
        done = train(SGD(lr=self.lr, epochs=self.epochs, batch=self.batch), world, start, cohort, Memory(), *others)
        changed = [(cohort.inputs or {}).get(i, (None, None))[1] for i in cohort.ids.tolist()]
        states = [old if new is None else new.cpu() for old, new in zip(mine.own["state"].cpu(), changed, strict=True)]
        return replace(done, own={"state": nn.utils.rnn.pad_sequence(states, batch_first=True)})

    def _train_client(self, world: World, start: Tensor, one: Cohort, mine: Memory, keys: Tensor,
                      tamper: Tamper | None, stop: Stop) -> Trained:
        if len(one) > 1:
            return client_by_client(self._train_client, world, start, one, mine, keys, tamper, stop)
        client = client_of(world, one, mine, world.private_by and UNPROTECTED.format(world.private_by))
        client._summed, title = self._shapes(world), type(self).__name__
        loader = ClientLoader(batches := ClientBatches(world, client.id, keys[0], self.batch, tamper, stop))
        model = world.module(start[0], train=True, share_frozen=False)
        own = net_of(model, client.id)
        with torch.enable_grad():
            returned = self.train(own, loader, client) if len(loader) else None
        if not batches.epoch and stop():   # otherwise the loader has checked
            raise Interrupted
        loss, metrics = returned_metrics(None if returned is own else returned, start, title)
        sums = {f"sum of {name}": start.new_zeros(1, shape.numel()) for name, shape in client._summed.items()}
        for name in client._summed.keys() & client._sent.keys():
            sums[f"sum of {name}"].copy_(client._sent.pop(name).opened(world.device, copy=False).flatten())
        return Trained(checked_weights(world, model, title)[None], loss, sums, {"state": encode(client.state)[None]},
                       metrics, (client._sent,))

    def personal_modules(self, world: World, weights: Tensor, cohort: Cohort, mine: Memory) -> list[nn.Module]:
        modules, world = [], replace(world, shared_random=True)
        for i, start in enumerate(weights):
            one = cohort[i:i + 1]
            with located(one.round, one.ids), world.seeded("personal", one.round, int(one.ids)), torch.enable_grad():
                client = client_of(world, one, Memory({"state": mine.own["state"][i:i + 1]}), "has no effect here")
                key = world.keys("personal", one.round, one.ids)[0]
                loader = ClientLoader(ClientBatches(world, client.id, key, self.batch, None, never))
                model = world.module(start, train=True, share_frozen=False)
                own = net_of(model, client.id)
                module = self.personal(own, loader, client) if len(loader) else own
                if not isinstance(module, nn.Module):
                    raise BadInput(f"{type(self).__name__}.personal returned a {type(module).__name__}; return the "
                                   "module that this client predicts with")
            share_unchanged(model, world.net)
            module.zero_grad()
            modules.append((model if module is own else module).eval())
        return modules

    def stages(self, e: Experiment) -> Iterator[Stage]:
        return stages_of(self, e)

    def messages(self, e: Experiment) -> Iterator[Message]:
        if self._uses("clients"):   # only the run shows who is chosen
            yield Message(MODEL, "down", exact=False)
        if self._uses("send", "ask", "connect"):   # or what is sent, which it records by name
            yield Message("the method's messages", "down")

    def disclosures(self, sent: Collection[str]) -> Iterator[tuple[str, str]]:
        if self._uses("send", "ask", "connect") and not any(kind.startswith(KINDS["up"]) for kind in sent):
            yield "messages", f"any values that {self.label} lets clients send, which a run lists by name"
        if self._has("train"):
            yield "returned values", f"any loss or other numbers that {self.label}.train returns"

    def misfits(self, e: Experiment) -> Iterator[str]:
        if type(self) is Method:
            yield Problem("local = fl.Method() is a base class", "subclass it, or use fl.SGD()", "local")
            return
        who = f"local = {self.name}"
        if self._has("before") and not e.schedule.in_step:
            yield Problem(f"{who} acts before each round, but the clients of schedule = {e.schedule.name} start at "
                          "different times", "set schedule to 'lockstep'", "schedule local")
        needs_server = self._uses("received") or self._has("transmitted")
        if e.personalise is not None and (self.has_personal_modules or needs_server):
            yield Problem(f"{who} defines each client's model or needs the server to train, so personalise = "
                          f"{e.personalise.name} cannot apply", "set personalise to none, and use the hook `personal`",
                          "personalise local")
        if self.needs_columns and not e.partition.splits_columns:
            yield Problem(f"{who} needs clients with different columns of the same samples, but partition = "
                          f"{e.partition.name} splits the samples", "use partition=fl.ByColumns()", "partition",
                          [{"partition": "fl.by_columns"}])
        if e.privatise is not None and (self.sends_messages or self.reads_replies and e.privatise.central):
            yield Problem(f"{who} uses information from clients that privatise = {e.privatise.name} does not protect, "
                          "so its epsilon would not hold", "remove one of them", "privatise local")
        if self.reads_replies and e.encode.sums:
            yield Problem(f"{who} reads each client's model, and with encode = {e.encode.name} the server sees only "
                          "their sum", "remove one of them", "encode local")

    def moot(self, e: Experiment) -> dict[str, Any]:
        return self._unused()

    def _unused(self) -> dict[str, Any]:
        if not self._has("train") or self._uses("sgd", "super"):
            return {}
        return {name: field.default for name, field in type(self).model_fields.items()
                if name in ("lr", "epochs") and not self._uses(name)}

    def remarks(self, plan: Plan) -> Iterator[str]:
        for name, default in self._unused().items():
            if getattr(self, name) != default:
                yield no_effect(self, f"on training through {name} = {getattr(self, name)}, which its code never reads",
                                f"use self.{name} or self.sgd in `train`", {f".{name}": default})
        # Only a function that takes a hook's arguments: others may be meant for callers outside the class.
        for name, member in vars(type(self)).items():
            if (isfunction(member) and not hasattr(Method, name) and not self._uses(name)
                    and {"server", "replies", "loader"} & signature(member).parameters.keys()):
                yield f"{self.label}.{name} is never called; the hooks are {', '.join(HOOKS)}"

    def phrase(self) -> str:
        settings = [f"{name} = {value}" for name, value in self
                    if name not in self._unused() and (name != "base_optimiser" or value)]
        return f"{self.label} ({', '.join(settings)})"
