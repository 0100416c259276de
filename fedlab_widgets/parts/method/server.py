"""The server as a `Method` sees it. Whatever passes between it and a client is copied and counted."""

from __future__ import annotations

import inspect
import operator
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import fields, replace
from functools import cached_property
from itertools import count
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn

from ...core.data.client_data import load_batch
from ...core.data.model_io import call, map_tensors
from ...core.errors import BadInput
from ...core.events import RoundEnded
from ...core.net_kinds import net_of
from ...core.plain_path import objective, scores
from ...core.round_state import Round, Write
from ...core.types import Cohort, PartState, RunState, Stop, payload_bytes
from ...core.user_code.client_state import SERVER_STATE, Packet, decode, encode
from ...core.user_code.module_settings import changed_setting, settings_of
from ...core.user_code.user_errors import located
from ...core.user_code.user_objects import user_defines
from ..local.client import UNPROTECTED, Client, Inbox, Values, checked_weights, client_of, has_batches
from ..local.client_batches import ClientBatches, ClientLoader, LabelBatches
from .hook_call import HookCall
from .private_training import refuse
from .replies import ClientReply, Connection, packed, record, refuse_central_dp
from .task_loss import using_task

if TYPE_CHECKING:
    from ...engine.plan import Plan


class MethodServer:
    """The first argument of a `Method`'s hooks `before`, `aggregate` and `after`.

    Attributes:
        round: The current round, from 1.
        rounds: The planned number of rounds.
        population: The number of clients that can take part in the run.
        device: The device of the models.
        state: A dict that is kept between rounds and saved in checkpoints. It may hold what `client.state` may.
        sums: In `aggregate` and `after`, the sums over clients of the values that `Method.summed` declares.
        all_replies: In `after`, the replies of all architectures. With `net=[a, b]` the hooks run once for each
            architecture, and everything else, including `replies` and their weights, concerns that one.
    """

    all_replies: Sequence[ClientReply] = ()

    def __init__(self, method: Any, round: Round, weights: Tensor, sums: Mapping[str, Tensor] | None = None):
        world = self._world = round.plan.world
        self._method, self._round, self._weights, self._before = method, round, weights, sums is None
        self.round, self.rounds, self.population = round.cohort.round, world.rounds, len(world.eligible)
        self.device = world.device
        self.state = Values.state("server", decode(round.state.memory["local"].shared[SERVER_STATE], world.device))
        self.sums = Values("server.sums", "declare it in `summed`, and read it in `after`", sums)
        self._sampled = [i for i in round.cohort.ids.tolist() if has_batches(method, world, i)]
        self._chosen, self._calls = [*self._sampled], count()
        self._outbox: dict[int | None, dict[str, Packet]] = {}
        writes = [*(write for chunk in round.results for write in chunk.writes), *round.writes]
        self._states = {i: write.rows[at] if isinstance(write.rows, Tensor) else write.rows   # a table, if it is large
                        for write in writes if (write.place, write.name) == ("local", "state")
                        for at, i in enumerate(write.ids.tolist())}
        self._call = HookCall(method, self.round, self.rounds)
        self._call.used = round.scratch.setdefault(("local", ""), {}).setdefault("used", set())   # in all hooks
        self._asked, self._connected = set[int](), dict[int, Client]()
        self._downloads: list[tuple[Tensor, set[int]]] = []   # each version of the model, and who has received it

    @cached_property
    def model(self) -> Any:   # editors should accept the attributes of the user's module
        """The global model, in eval mode. Change it in place, or assign another.

        In `aggregate` it starts as the clients' weighted mean, and in `after` it is the round's result.
        """
        return self._world.module(self._weights, share_frozen=False)

    @cached_property
    def previous(self) -> nn.Module:
        """A copy of the global model as it was before this round's aggregation."""
        return self._world.module(self._round.state.model)

    @cached_property
    def public(self) -> tuple[Any, Tensor]:
        """The inputs and targets that a setting named `public_samples` takes from the training data for the server."""
        if (data := self._world.common) is None:
            raise BadInput("server.public is empty; give the method a setting such as `public_samples: int = 200`")
        return load_batch(data.x, data.y, torch.arange(len(data.y)))

    @cached_property
    def samples(self) -> Tensor:
        """The number of training samples of every client, by ID."""
        refuse_central_dp(self._round, "server.samples")
        return self._world.shards.train.clone()

    @cached_property
    def labels(self) -> Iterable[Tensor]:
        """In vertical FL, the targets: each iteration is one epoch, in the batches of the connected clients."""
        if not self._world.data.client_columns:
            raise BadInput("server.labels needs partition=fl.ByColumns(); otherwise clients hold the labels")
        key = self._world.keys(f"connect {self._before}", self.round, 0)
        return LabelBatches(self._world, 0, key, self._method.batch, None, self._round.stop)

    @cached_property
    def blank(self) -> Any:
        """A batch of one input that is all zeros."""
        return map_tensors(torch.zeros_like, self._world.trial_batch(1)[0])

    @property
    def clients(self) -> list[int]:
        """The IDs of this round's clients that have a batch to train on. In `before`, assign those to keep."""
        refuse_central_dp(self._round, "server.clients")
        return self._chosen

    @clients.setter
    def clients(self, ids: Iterable[int]) -> None:
        refuse_central_dp(self._round, "server.clients")
        self._only_before("server.clients can be assigned")
        self._chosen = self._valid(ids, "server.clients")
        if outside := {*self._chosen} - {*self._round.cohort.ids.tolist()}:
            raise BadInput(f"server.clients contains client {min(outside)}, which the schedule has not sampled in this "
                           "round; choose among server.clients, or use schedule.sampler=fl.AllClients()")

    def send(self, /, to: int | Iterable[int] | None = None, **values: Any) -> None:
        """In `before`: send copies of values, which clients find in `client.received` when they train.

        Args:
            to: One client's ID or several; by default all. Only clients that train in this round receive anything.
            **values: Tensors, arrays, numbers, strings, or lists and dicts of them.

        Example:
            `server.send(lr=0.1 / server.round)`
        """
        self._only_before("server.send can be called")
        if personalise := self._round.plan.experiment.personalise:
            raise BadInput(f"server.send cannot be used with personalise = {personalise._title}, whose clients train "
                           "without the server; set personalise to none, and use the hook `personal`")
        packets = packed(values)
        for i in [None] if to is None else self._valid(to, "server.send: to"):
            self._outbox.setdefault(i, {}).update(packets)

    def ask(self, function: Callable[..., Any], clients: Iterable[int] | None = None, *, download: bool = True,
            **values: Any) -> list[Any]:
        """Run `function(model, loader, client)` on clients, in the run's executor, and collect what it returns.

        Args:
            function: It gets a copy of `server.model` in eval mode, and may change `client.state`.
            clients: Any clients' IDs; by default `server.clients`.
            download: Whether the function needs the model. If not, it gets None and no download is counted.
            **values: What it finds in `client.received`.

        Returns:
            The answers, in the order of `clients`; None for a client without a batch to train on.

        Example:
            `counts = server.ask(lambda model, loader, client: client.samples, download=False)`
        """
        round, method, name = self._round, self._method, getattr(function, "__name__", "function").strip("<>")
        self._check_function(function, "server.ask")
        wanted = self._valid(self.clients if clients is None else clients, "server.ask: clients")
        ids, packets = sorted(i for i in wanted if has_batches(method, self._world, i)), packed(values)
        purpose = f"ask {self._before} {next(self._calls)}"

        def answer(plan: Plan, state: RunState, stop: Stop, chunk: Cohort) -> list[tuple[Packet, Tensor]]:
            world, found = replace(plan.world, shared_random=True), []
            for i, key in enumerate(world.keys(purpose, chunk.round, chunk.ids)):
                one = chunk[i:i + 1]
                with located(one.round, one.ids), world.seeded(purpose, one.round, int(one.ids)), torch.enable_grad():
                    client = client_of(world, one, state.memory["local"].of(one.ids), "has no effect here; return it")
                    start = plan.start_models(state, one.ids)[0]
                    model = net_of(world.module(start, share_frozen=False), client.id) if download else None
                    loader = ClientLoader(ClientBatches(world, client.id, key, method.batch, plan.tamper(one), stop))
                    with HookCall(method, one.round, world.rounds), using_task(world):
                        result = Packet.of(function(model, loader, client), f"the result of {name}")
                    found.append((result, encode(client.state)))
            return found

        if not ids:
            return [None] * len(wanted)
        state = replace(round.state, model=self._download(ids)) if download else round.state
        assert round.on_clients is not None
        chunks = round.on_clients(answer, state, self._cohort(ids, packets))
        answers, states = zip(*(pair for chunk in chunks for pair in chunk), strict=True)
        self._states |= zip(ids, states, strict=True)
        self._asked.update(ids)
        self._call.used |= {"lr", "epochs"}   # the function may have read them, in another process
        record(round, "down", [packets] * len(ids), ids)
        record(round, "up", [{name: packet} for packet in answers], ids)
        opened = {i: packet.opened(self.device, copy=False) for i, packet in zip(ids, answers, strict=True)}
        return [opened.get(i) for i in wanted]

    def connect(self, function: Callable[..., Iterator[Any]], client: int, *, holds: nn.Module | None = None,
                **values: Any) -> Connection:
        """Start a conversation with a client, for methods that exchange messages at every step, such as split learning.

        Args:
            function: A generator `function(model, loader, client)`. It calls `client.send`, and waits with `yield`.
                It runs in this process. The loaders of clients with equally many samples shuffle alike.
            client: The client's ID.
            holds: A submodule of `server.model` that in truth lives on this client. The function gets it, to train in
                place, instead of a download of the model.
            **values: What the function first finds in `client.received`.

        Returns:
            An iterator over the client's replies, with a method `send` for the answers.

        Example:
            `for reply in (link := server.connect(self.client_side, 0)): link.send(gradient=backward(reply.outputs))`
        """
        plan, world = self._round.plan, self._world
        self._check_function(function, "server.connect")
        if not inspect.isgeneratorfunction(function):
            raise BadInput("server.connect needs a function that waits for the server with `yield`; for a single "
                           "answer use server.ask")
        [i] = self._valid([client], "server.connect: client")
        one, state = self._cohort([i], {}), self._round.state
        side = self._connected[i] = client_of(world, one, state.memory["local"].of(one.ids), "")
        if holds is None:
            weights = plan.start_models(replace(state, model=self._download([i])), one.ids)[0]
            holds = net_of(world.module(weights, train=True, share_frozen=False), i)
        key = world.keys(f"connect {self._before}", self.round, 0)
        batches = ClientBatches(world, i, key, self._method.batch, plan.tamper(one), self._round.stop)
        link = Connection(self, side, function(holds, ClientLoader(batches), side))
        link.send(**values)
        return link

    def predict(self, model: nn.Module, x: Any) -> Tensor:
        """Call a model on inputs from `public`, whatever the structure of its inputs and outputs.

        Args:
            model: A module that takes the task's inputs.
            x: The inputs of a batch.

        Returns:
            The prediction; for classification, the scores [B, classes].

        Example:
            `server.predict(reply.model, server.public[0][:128])`
        """
        return scores(self._world, call(model, map_tensors(torch.clone, x)))   # a model may change its inputs in place

    def log(self, /, **metrics: float | Tensor) -> None:
        """Add columns to this round's row of the history. The lab plots them live.

        Args:
            **metrics: Numbers by name. `train_loss` replaces the clients' mean, if the server computes the loss.

        Example:
            `server.log(mean_steps=sum(reply.steps for reply in replies) / len(replies))`
        """
        standard = {"clip", "loss", "accuracy", self._world.task.primary(self._world.data)[0]}
        for name, value in metrics.items():
            if name != "train_loss" and name in {*standard, *(field.name for field in fields(RoundEnded))}:
                raise BadInput(f"server.log({name}=...) would replace a standard column; choose another name")
            try:
                self._round.metrics[name] = float(value.detach() if isinstance(value, Tensor) else value)
            except (TypeError, ValueError, RuntimeError):
                raise BadInput(f"server.log: {name} = {value!r:.60} is not a single number") from None

    def loss(self, model: Callable[..., Any], x: Any, y: Tensor) -> Tensor:
        """Compute the task's training loss.

        Args:
            model: A module or function that returns the task's outputs.
            x: Its inputs.
            y: The targets.

        Returns:
            The loss, a scalar.

        Example:
            `server.loss(server.model.top, reply.activations, reply.labels)`
        """
        return objective(self._world, model, x, y)[0]   # type: ignore[arg-type]

    def train_mode(self) -> Any:
        """Put `server.model` into the mode in which clients train, where frozen layers may stay in eval mode.

        Returns:
            `server.model`. Example: `self.sgd(server.train_mode(), batches, loss)`.
        """
        for layer, original in zip(self.model.modules(), self._world.net.modules(), strict=True):
            layer.training = original.training
        return self.model

    def _only_before(self, action: str) -> None:
        if not self._before:
            raise BadInput(f"{action} only in `before`; keep the value in server.state until the next round")

    def _valid(self, ids: Any, field: str) -> list[int]:
        ids = ids.tolist() if hasattr(ids, "tolist") else ids
        found = [*ids] if isinstance(ids, Iterable) and not isinstance(ids, str) else [ids]
        for i in found:
            if isinstance(i, bool) or not hasattr(i, "__index__") or int(i) not in self._world.eligible:
                raise BadInput(f"{field} = {i!r:.40} is not a client of this run; use the IDs in server.clients")
        if len({*map(int, found)}) < len(found):
            raise BadInput(f"{field} = {found!r:.60} names a client twice; list each once")
        return [*map(operator.index, found)]

    def _check_function(self, function: Any, caller: str) -> None:
        if privatise := self._round.plan.experiment.privatise:
            raise BadInput(f"the answer to {caller} {UNPROTECTED.format(privatise._title)}")
        if self._method._private:
            refuse(f"the answer to {caller}")
        if not callable(function):
            raise BadInput(f"{caller} needs a function (model, loader, client), not {function!r:.60}")
        used = inspect.getclosurevars(function).nonlocals if inspect.isfunction(function) else {}
        for name, value in used.items():
            if isinstance(value, (Tensor, nn.Module, MethodServer, ClientReply)):
                raise BadInput(f"the function of {caller} uses the server's variable {name}, which would not be "
                               "counted; pass the value as a keyword, and read it from client.received")

    def _client_state(self, i: int) -> Tensor | None:
        """A client's state if this round has changed it. Ends any connection to that client."""
        if client := self._connected.pop(i, None):
            with located(self.round, torch.tensor([i])):
                self._states[i] = encode(client.state)
            self._asked.add(i)
        state = self._states.get(i)
        return state if state is None or isinstance(state, Tensor) else state.gather(torch.tensor([i]))[0]

    def _cohort(self, ids: list[int], packets: Mapping[str, Packet]) -> Cohort:
        some = torch.tensor(ids)
        return replace(self._round.plan.cohort_of(self._round.state, some), round=self.round,
                       inputs={i: Inbox(packets, self._client_state(i)) for i in ids})

    def _current(self) -> Tensor:
        if "model" not in vars(self):
            return self._weights
        if not isinstance(self.model, nn.Module):
            raise BadInput(f"server.model was set to a {type(self.model).__name__}; assign a module, or call "
                           "server.model.load_state_dict")
        return checked_weights(self._world, self.model, type(self._method).__name__)

    def _download(self, ids: Iterable[int]) -> Tensor:
        """The current weights, noting that these clients have received them."""
        weights = self._current()
        if not (self._downloads and torch.equal(self._downloads[-1][0], self._world.sent.take(weights))):
            self._downloads.append((self._world.sent.take(weights), set()))
        self._downloads[-1][1].update(ids)
        return weights

    def _run(self, hook: str, fix: str, *arguments: Any) -> None:
        """Call a hook. Raises BadInput if something that it has done would be lost."""
        method, world, title = self._method, self._world, f"{type(self._method).__name__}.{hook}"
        with world.seeded(hook, self.round, 0), torch.enable_grad(), using_task(world), self._call:
            returned = getattr(method, hook)(self, *arguments)
        if returned is not None:
            raise BadInput(f"{title} returned a {type(returned).__name__}, which would be ignored; {fix}")
        if not (isinstance(vars(self).get("model"), nn.Module) and user_defines(method, hook)):
            return
        if name := changed_setting(settings_of(world.net), self.model):
            self._current()   # names the parameter, if the architecture has changed
            raise BadInput(f"{title} changed {name} of server.model, but only its weights outlast the hook. For "
                           "clients, make the change in `train`; otherwise undo it before returning")

    def _finish(self) -> tuple[Tensor, Cohort]:
        """Store what the hook has changed. Returns the weights, and the cohort with its messages."""
        round, world, cohort = self._round, self._world, self._round.cohort
        training: list[int] = []
        if self._before:
            if self._chosen != self._sampled:
                self.clients = self._chosen   # the list may have been changed in place
                cohort = cohort.narrowed(torch.tensor(self._chosen, dtype=torch.int64))
            training = cohort.ids.tolist()
            inputs = {i: Inbox(self._outbox.get(None, {}) | self._outbox.get(i, {}), self._client_state(i))
                      for i in training}
            dropouts = [self._outbox.get(None, {})] * (cohort.invited - len(cohort))
            record(round, "down", [*(inbox.packets for inbox in inputs.values()), *dropouts],
                   [*inputs, *(i for i in cohort.sampled.tolist() if i not in inputs)])
            cohort = replace(cohort, inputs=inputs)
        for i in sorted({*self._asked, *self._connected} - {*training}):   # the others' state passes through `train`
            state = self._client_state(i)
            assert state is not None
            round.writes.append(Write("local", "state", torch.tensor([i]), state[None]))
        weights = self._download(training) if self._downloads else self._current()
        if self._downloads:   # the engine counts the download of clients that train
            size = payload_bytes(world.sent.width + round.plan.shared_buffers.width, world.dtype)
            copies = Counter(i for _, ids in self._downloads for i in ids) - Counter(training)
            record(round, "down", [{"model": Packet(None, {}, size * n)} for n in copies.values()], [*copies])
        round.update("local", PartState(shared={SERVER_STATE: encode(self.state, "server.state")}))
        return weights, cohort
