"""Keeps a site's SuperNode connected, and tells the operator whenever the state or its cause changes."""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress

from ..core.errors import BadInput
from .keys import LOOPBACK
from .programs import Program, flower_command, free_port
from .reporter import Reporter, Unreachable
from .site import Site
from .status import EVERY, Answer, wrong_clock

STUCK = 45.0   # seconds for which a reachable study may lack a started SuperNode; Flower retries at least every 20
RESTART = 10.0   # seconds between two starts


class Node:
    """A SuperNode waits out some faults by itself, and exits after others, such as a dropped TLS handshake."""

    def __init__(self, site: Site, user: str | None, environment: Mapping[str, str],
                 say: Callable[[str], object]) -> None:
        self._site, self._user, self._say, self._reporter = site, user, say, Reporter(site)
        self._environment = {**environment, **({"HTTPS_PROXY": self._reporter.proxy} if self._reporter.proxy else {})}
        self._program: Program | None = None
        self._activated, self._error = False, ""   # as the SuperNode's log says
        self._started = self._healthy = time.monotonic() - RESTART

    def stay_connected(self, ended: threading.Event) -> None:
        """Run until `ended` is set."""
        said = None
        try:
            while not ended.is_set():
                try:
                    cause = self.check()
                except (OSError, BadInput) as error:   # such as a full disk, which may pass
                    cause = f"Flower cannot be started ({error})"
                if (kind := re.sub(r"\d", "", cause)) != said:   # a clock's offset varies a little
                    self._say(f"NOT CONNECTED: {cause}" if cause else f"connected to {self._site.member.address}")
                said = kind
                ended.wait(EVERY)
        finally:
            self._stop()
            with suppress(Unreachable):
                self._reporter.send("stopped")

    def check(self) -> str:
        """Start or replace the SuperNode if need be. Returns why the site is not connected, or "" if it is."""
        self._follow_program()
        try:
            answer = self._reporter.send("connected" if self._activated else "connecting")
        except Unreachable as error:
            self._healthy = time.monotonic()   # it is not the SuperNode's fault
            return str(error)
        answer, now = answer or Answer(admitted=True, online=self._activated), time.monotonic()
        if not answer.admitted:
            self._stop()
            return f"the coordinator has not admitted this site, or has removed it; send them {self._site.public_key}"
        if not answer.ready:
            self._stop()
            self._error = ""
            return "the coordinator's Flower is restarting"
        if clock := wrong_clock(answer.ahead):
            return f"this machine's clock is {clock}"
        if answer.online or not self._activated:
            self._healthy = now
        elif now > self._healthy + STUCK:
            self._stop()
        if answer.online and self._activated:
            self._error = ""
            return ""
        if self._program is None:
            if answer.online:
                return "Flower still counts the previous connection, for up to a minute"
            if now > self._started + RESTART:
                self._start()
        return f"Flower is connecting again after: {self._error}" if self._error else "Flower is connecting"

    def _follow_program(self) -> None:
        if self._program is None:
            return
        if not self._program.running:
            lines = [line.strip() for line in self._program.output().splitlines()]
            errors = [line for line in lines if re.search("ERROR|Error|Failed", line)]
            self._error = f"{(errors or ['its SuperNode ended'])[-1]:.200} (see {self._program.log})"
            self._stop()
        elif not self._activated:
            self._activated = "SuperNode ID" in self._program.output()

    def _start(self) -> None:
        site, self._started = self._site, time.monotonic()
        files = {"key": (site.folder / "key").read_text("utf-8"), "certificate": site.member.certificate}
        command = [*flower_command("flower-supernode"), "--superlink", site.member.address, "--root-certificates",
                   "certificate", "--auth-supernode-private-key", "key", "--host", LOOPBACK, "--port", free_port()]
        self._program = Program(command, self._environment, site.folder / "supernode.log", files, self._user)

    def _stop(self) -> None:
        if self._program is not None:
            self._program.close()
        self._program, self._activated = None, False
