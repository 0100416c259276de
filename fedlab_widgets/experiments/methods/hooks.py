"""The hooks of `fl.Method`, as a subclass of a named method sees them. `subclasses.py` runs them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar

from torch import Tensor, nn

from ...core.errors import BadInput
from ...core.spec.part import Spec

if TYPE_CHECKING:
    from ...parts.local.client import Client
    from ...parts.local.client_batches import ClientLoader
    from ...parts.method.replies import ClientReply
    from ...parts.method.server import MethodServer

RUNNING = "_running"   # the attribute that holds the `fl.Method` which calls the hooks


class Hooks(Spec):
    """The defaults that `super()` reaches."""

    sends_messages: ClassVar[bool]
    reads_replies: ClassVar[bool]
    reads_samples: ClassVar[bool]
    has_own_steps: ClassVar[bool]
    has_global_model: ClassVar[bool]
    post_processes: ClassVar[bool]

    def before(self, server: MethodServer) -> Any:
        """On the server, before clients train. See `fl.Method.before`."""

    def train(self, model: Any, loader: ClientLoader, client: Client) -> Any:
        """On each client: by default `sgd` on the task's loss. See `fl.Method.train`."""
        return self.sgd(model, loader, partial(client.loss, model))

    def after(self, server: MethodServer, replies: Sequence[ClientReply]) -> Any:
        """On the server, after this method's own aggregation. See `fl.Method.after`."""

    def personal(self, model: Any, loader: ClientLoader, client: Client) -> nn.Module:
        """Return the module that is evaluated for a client. See `fl.Method.personal`."""
        return model

    def transmitted(self, model: nn.Module, head: frozenset[str]) -> Iterable[str]:
        """Name the tensors that are transmitted. See `fl.Method.transmitted`."""
        return model.state_dict()

    def summed(self, model: nn.Module) -> Mapping[str, Sequence[int]]:
        """Declare the values that clients add to the update. See `fl.Method.summed`."""
        return {}

    def sgd(self, parameters: nn.Module | Iterable[Tensor], loader: Iterable[Any],
            loss: Callable[[Any, Any], Tensor] | None = None, epochs: int | None = None, **options: Any) -> Tensor:
        """In a hook, minimise a loss with the setting's optimiser and this method's corrections, as `fl.Method.sgd`."""
        return getattr(self, RUNNING).sgd(parameters, loader, loss, epochs, **options)

    if not TYPE_CHECKING:   # editors would accept any attribute
        def __getattr__(self, name):
            if name in ("lr", "epochs", "batch") and RUNNING in vars(self):
                return getattr(vars(self)[RUNNING], name)
            return super().__getattr__(name)

        def __setattr__(self, name, value):
            if RUNNING in vars(self):
                raise BadInput(f"{type(self).__name__} sets self.{name}, which would last only until the hook returns; "
                               "keep values in server.state or client.state")
            super().__setattr__(name, value)
