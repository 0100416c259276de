"""The coordinator's SuperLink on loopback, with the relay running in it."""

from __future__ import annotations

import json
import subprocess
import threading
import time
from concurrent.futures import Future
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, field
from itertools import count
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

from ..core.errors import BadInput
from ..engine.execution.executors import PlaceLost
from .keys import LOOPBACK
from .programs import STARTUP, Program, RelaySocket, flower, flower_environment, listens

CERTIFICATE, KEY = "certificate.pem", "key.pem"
# Flower does not notice a message that a fault has swallowed, so an unanswered one is sent again. A site answers a
# repetition from its store. The wait allows for a slow link, in bytes per second, and doubles each time.
REPEAT, SLOW_LINK = 30.0, 20_000


@dataclass
class _Request:
    site: str
    message: bytes
    seconds: float
    wait: float
    sent: float
    future: Future[bytes] = field(default_factory=Future)


class Link:
    """A `Transport`. Flower keeps its state in memory, so no update reaches the disk. `stack` ends its processes.

    Flower ends the relay if this machine sleeps for over a minute. Both are then started again, and `trouble` says so.
    """

    def __init__(self, folder: Path, port: int, stack: ExitStack) -> None:
        self._folder, self._port, self._home, self._tickets = folder, port, folder / "flower", count()
        self._lock, self._managing, self._closed = threading.Lock(), threading.RLock(), threading.Event()
        self._relay: Connection | None = None
        self._nodes: dict[str, int] = {}
        self._online: list[int] = []
        self._waiting: dict[int, _Request] = {}   # by ticket, which its repetitions share
        self.trouble = ""
        self._home.mkdir(exist_ok=True)
        (self._home / "config.toml").write_text(
            f'[superlink]\ndefault = "study"\n[superlink.study]\naddress = "{LOOPBACK}:{port}"\n'
            f"root-certificates = {json.dumps(str(folder / CERTIFICATE), ensure_ascii=False)}\n", "utf-8")
        self._programs = stack.enter_context(ExitStack())
        self._start()
        watch = threading.Thread(target=self._watch, daemon=True)
        watch.start()
        stack.callback(setattr, self, "trouble", "the study is closed")
        stack.callback(watch.join)
        stack.callback(self._closed.set)

    def _start(self) -> None:
        folder, port, self._has_revoked = self._folder, self._port, False
        socket = self._programs.enter_context(closing(RelaySocket(self._listen)))
        self._superlink = self._programs.enter_context(closing(Program(
            [flower("flower-superlink"), "--host", LOOPBACK, "--port", port, "--enable-supernode-auth",
             "--ssl-certfile", folder / CERTIFICATE, "--ssl-ca-certfile", folder / CERTIFICATE,
             "--ssl-keyfile", folder / KEY, "--disable-runtime-dependency-installation"],
            flower_environment() | socket.environment, folder / "superlink.log")))
        self._superlink.wait_until(lambda: listens(LOOPBACK, port))
        self._flwr("run", Path(__file__).with_name("relay"))
        for key in sorted(folder.glob("*.pub")):
            self.register(key.stem, key)
        self._superlink.wait_until(lambda: self._relay is not None)

    def _watch(self) -> None:
        while not self._closed.wait(1):
            with self._managing:
                if self.trouble or self._relay is None or not self._superlink.running:
                    self._restart()
            for ticket, request in self._waiting.copy().items():
                if time.monotonic() > request.sent + request.wait:
                    request.wait *= 2
                    self._send(ticket, request)

    def _restart(self) -> None:
        self.trouble = self.trouble or "the coordinator's Flower is restarting"
        with self._managing:
            self._programs.close()
            self._drop(self._relay)
            self._nodes = {}
            try:
                self._start()
                self.trouble = ""
            except (RuntimeError, OSError, BadInput, subprocess.SubprocessError):
                self.trouble = f"the coordinator's Flower does not start (see {self._superlink.log})"

    @property
    def online(self) -> list[str]:
        return [site for site, node in [*self._nodes.items()] if node in self._online]

    def register(self, site: str, key: Path) -> None:
        with self._managing:
            if self._has_revoked:   # Flower refuses a key that it has seen before, until it starts anew
                self._restart()
            elif site not in self._nodes:   # a restart may just have done it
                self._nodes[site] = int(self._flwr("supernode", "register", key)["node-id"])

    def unregister(self, site: str) -> None:
        with self._managing:
            if site in self._nodes:
                self._flwr("supernode", "unregister", self._nodes.pop(site))
                self._has_revoked = True

    def submit(self, site: str, message: bytes, seconds: float) -> Future[bytes]:
        if self._closed.is_set():
            raise PlaceLost("the study is closed; open it again")
        request = _Request(site, message, seconds, REPEAT + len(message) / SLOW_LINK, time.monotonic())
        self._waiting[ticket := next(self._tickets)] = request
        self._send(ticket, request)
        return request.future

    def _send(self, ticket: int, request: _Request) -> None:
        with self._lock, suppress(OSError):
            if (relay := self._relay) is not None and (node := self._nodes.get(request.site)) in self._online:
                request.sent = time.monotonic()
                relay.send_bytes(json.dumps([ticket, node, request.seconds]).encode())
                relay.send_bytes(request.message)
                return
        self._finish(ticket, b"")

    def _finish(self, ticket: int, reply: bytes) -> None:
        if (request := self._waiting.pop(ticket, None)) is not None:
            request.future.set_result(reply)

    def _listen(self, relay: Connection) -> None:
        self._relay = relay
        try:
            while True:
                header, body = json.loads(relay.recv_bytes()), relay.recv_bytes()
                self._online = header.get("online", self._online)
                if "ticket" in header:
                    self._finish(header["ticket"], body)
        finally:
            self._drop(relay)

    def _drop(self, relay: Connection | None) -> None:
        """Give up a relay with its requests, unless another has replaced it."""
        with self._lock:
            if relay is self._relay:
                self._relay, self._online = None, []
                for ticket in self._waiting.copy():
                    self._finish(ticket, b"")

    def _flwr(self, *words: object) -> dict[str, Any]:
        done = subprocess.run([flower("flwr"), *map(str, words), "study", "--format", "json"], capture_output=True,
                              text=True, timeout=STARTUP, cwd=self._home,
                              env=flower_environment() | {"FLWR_HOME": str(self._home)})
        with suppress(ValueError, KeyError):
            if (result := json.loads(done.stdout))["success"]:
                return result
        raise RuntimeError(f"flwr {words[0]} failed: {done.stdout} {done.stderr[-1000:]}")
