"""The base of models that one method fits from summed statistics, without gradient descent."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, ClassVar

from ...core.spec.problem import Problem
from ..distribute.broadcast import Broadcast
from ..server.apply import Apply
from .base import Net


class FittedNet(Net):
    """A model that only the server changes. A method declares that it fits one by the attribute `fits`."""

    from_setting = ()

    fitted_by: ClassVar[str]   # the name of the built-in method

    def misfits(self, e: Any) -> Iterator[str]:
        why = f"net = {self.name} is computed on the server from each round's sums, so it cannot use"
        if not isinstance(self, getattr(e.local, "fits", ())):
            yield Problem(f"{why} local = {e.local.name}", f"set local to {self.fitted_by!r}, or net to 'mlp'",
                          "local net")
        for slot, neutral in (("server", Apply()), ("distribute", Broadcast())):
            if (part := getattr(e, slot)) != neutral:
                yield Problem(f"{why} {slot} = {part.name} with these settings",
                              f"set {slot} to {neutral.name!r} with its defaults", slot, [{slot: neutral}])
        if not e.schedule.in_step:
            yield Problem(f"{why} schedule = {e.schedule.name}", "set schedule to 'lockstep'", "schedule")
        for part in filter(None, (e.personalise, *e.probe, *(f for f in e.fairness if not f.decides))):
            yield Problem(f"{why} {part.slot} = {part.name}", "remove it", part.slot)

    def example(self) -> dict[str, Any]:
        return {"local": self.fitted_by}
