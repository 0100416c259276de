"""Asking several sites at once, of which some may be late, offline or waiting for their operator."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import Future
from typing import Any, NamedTuple, Protocol

from ..core.activity import awaiting
from ..core.federation import Connection
from ..core.types import Interrupted, Stop
from ..engine.execution.executors import PlaceLost
from ..engine.site_counts.named_tensors import Tensors
from .messages import REFUSALS, unpack

POLL, RETRY = 0.02, 2.0   # seconds
ASLEEP = 10.0   # seconds between two polls that show that this machine has slept
GRACE = 30.0    # seconds for which the start of a run waits for an offline site that it can do without
Cause = Callable[[str], str]   # why a site is not connected, or "" if it is
TROUBLES = REFUSALS | {"silent": "did not reply in time", "malformed": "sent a malformed reply"}


class Transport(Protocol):
    def submit(self, site: str, message: bytes, seconds: float) -> Future[bytes]:
        """The site's reply, which is empty if none came within so many seconds."""


class Question(NamedTuple):
    message: bytes
    receive: Callable[[dict[str, Any], Tensors], None]   # also called with a reply that is too late
    answered: Callable[[], bool]


class Roster:
    """Keeps one request per site in flight, as a SuperNode handles one at a time."""

    def __init__(self, transport: Transport, cause: Cause) -> None:
        self.transport, self.cause, self.experiment = transport, cause, ""   # the ID that operators are shown
        self.trouble: dict[str, str] = {}   # by site, a key of TROUBLES
        self.skipped: set[str] = set()     # they are still asked, but awaited only once they have replied again
        self._remaining: dict[str, float] = {}   # by site, the epsilon that its budget still allows
        self._flying: dict[str, tuple[Future[bytes], Question]] = {}

    def connection(self, site: str) -> Connection:
        if self.cause(site):
            return "offline"
        return "unapproved" if self.trouble.get(site) in ("pending", "declined") else "connected"

    def ask(self, questions: Mapping[str, Question], needed: int, deadline: float, approval: float,
            stop: Stop, optional: Collection[str] = ()) -> list[str]:
        """The sites that answered. Raises PlaceLost if they are fewer than `needed`.

        Once enough have, or one has refused, the `optional` ones are awaited only briefly while they are offline.
        """
        try:
            missing, refused = self._wait(questions, needed, deadline, approval, stop, optional)
        finally:
            awaiting({})
        if len(questions) - len(refused) < needed:   # the others were not waited for
            raise PlaceLost(f"too few sites accepted: {'; '.join(map(self.excuse, sorted(refused)))}")
        self.trouble |= dict.fromkeys(missing - self.trouble.keys(), "silent")
        self.skipped |= missing
        if len(questions) - len(missing) < needed:
            raise PlaceLost(f"too few sites replied: {'; '.join(map(self.excuse, sorted(missing)))}")
        return [site for site in questions if site not in missing]

    def _wait(self, questions: Mapping[str, Question], needed: int, deadline: float, approval: float,
              stop: Stop, optional: Collection[str]) -> tuple[set[str], set[str]]:
        """The sites that have not answered in the end, and those of them that refused."""
        now = began = time.monotonic()
        end, due, refused = began + deadline, dict.fromkeys(questions, began), set[str]()
        while True:
            before, now = now, time.monotonic()
            if now - before > ASLEEP:   # or `stop` has blocked, because the lab was paused
                began, end = began + now - before, now + deadline
            for site, question in questions.items():
                if site in self._flying and self._flying[site][0].done() and self._land(site) is question:
                    due[site] = now + RETRY
                    if self.trouble.get(site) == "pending" and now < began + approval:
                        end = now + RETRY + deadline
                    elif self.trouble.get(site, "silent") != "silent":
                        refused.add(site)
                if not (question.answered() or site in self._flying or site in refused or now < due[site]):
                    self._flying[site] = self.transport.submit(site, question.message, deadline), question
            missing = {site for site, question in questions.items() if not question.answered()}
            awaited = missing - refused
            if has_enough := len(questions) - len(missing) >= needed:
                awaited -= self.skipped
            if (has_enough or refused) and now > began + GRACE:
                awaited -= {site for site in optional if self.cause(site)}
            if now > end or not awaited or len(questions) - len(refused) < needed:
                return missing, refused
            awaiting({site: self._state(site, "is working") for site in sorted(awaited)})
            if stop():
                raise Interrupted
            end += time.monotonic() - now   # shorter pauses do not count either
            time.sleep(POLL)

    def excuse(self, site: str) -> str:
        return f"{site} {self._state(site, TROUBLES['silent'])}"

    def _state(self, site: str, silent: str) -> str:
        trouble = self.trouble.get(site, "silent")
        if trouble in ("silent", "pending") and (cause := self.cause(site)):
            return cause
        if trouble == "pending":
            return f"{TROUBLES[trouble]} of experiment {self.experiment}"
        if trouble == "budget" and site in self._remaining:
            return f"has a privacy budget that allows only DP-SGD with an epsilon of up to {self._remaining[site]:g}"
        return silent if trouble == "silent" else TROUBLES[trouble]

    def _land(self, site: str) -> Question:
        future, question = self._flying.pop(site)
        try:
            header, tensors = unpack(future.result()) if future.result() else ({"refused": "silent"}, {})
            if header.get("refused") in TROUBLES:
                self.trouble[site] = header["refused"]
                if "remaining" in header:
                    self._remaining[site] = float(header["remaining"])
            else:
                question.receive(header, tensors)
                self.trouble.pop(site, None)
                self.skipped.discard(site)
        except (ValueError, LookupError, TypeError, RuntimeError):
            self.trouble[site] = "malformed"
        return question
