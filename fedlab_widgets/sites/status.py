"""How a site and its study tell each other the state of their connection.

Flower reports neither a lost connection nor its cause, so every few seconds a site posts a `Report` to the study's
port. It is signed with the site's key, and holds no text, so no data can leave in it.
"""

from __future__ import annotations

import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Literal, NamedTuple

from pydantic import BaseModel, Field

from ..core.text import span
from ..parts.task.site_tables import SITE_NAME
from .keys import LOOPBACK, is_signed
from .link import Link
from .programs import FLOWER_VERSION

ROUTE, SIGNATURE, MAX_REPORT = "/fedlab/status", "Fedlab-Signature", 1024
EVERY, SILENT = 3.0, 20.0   # seconds between reports, and without any after which a site counts as lost
AHEAD, BEHIND = 5.0, 305.0  # seconds by which Flower lets a site's clock differ
SiteState = Literal["connecting", "connected", "stopped", "unsupported Flower"]


class Report(BaseModel, extra="forbid"):
    study: str
    name: str = Field(pattern=SITE_NAME)
    state: SiteState
    clock: float = Field(ge=0, le=1e11)


class Answer(BaseModel):
    admitted: bool
    ready: bool = True     # whether the coordinator's Flower runs
    online: bool = False   # as Flower sees it
    ahead: float = Field(0.0, ge=-1e11, le=1e11)   # seconds by which the site's clock is


def wrong_clock(ahead: float) -> str:
    """How a site's clock differs from the coordinator's, and the fix; "" if Flower accepts it."""
    if -BEHIND < ahead < AHEAD:
        return ""
    return (f"{span(abs(ahead))} {'ahead of' if ahead > 0 else 'behind'} the coordinator's, which Flower refuses; "
            "synchronise both (timedatectl set-ntp true)")


class _Heard(NamedTuple):
    state: SiteState
    ahead: float
    at: float


class StatusServer:
    """Receives the reports on loopback, behind the proxy."""

    def __init__(self, folder: Path, study: str, link: Link) -> None:
        self._folder, self._study, self._link, self._heard = folder, study, link, dict[str, _Heard]()
        answer = self._answer

        class Handler(BaseHTTPRequestHandler):
            timeout = 5

            def do_POST(self) -> None:
                with suppress(OSError, ValueError):
                    size = min(max(int(self.headers.get("Content-Length", 0)), 0), MAX_REPORT)
                    body = answer(self.rfile.read(size), self.headers.get(SIGNATURE, "")).model_dump_json().encode()
                    self.send_response(200)
                    self.end_headers()
                    self.wfile.write(body)

            def log_message(self, *_: object) -> None:
                """Nothing is printed into the notebook."""

        self._server = ThreadingHTTPServer((LOOPBACK, 0), Handler)
        self.port = self._server.server_address[1]
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def _answer(self, body: bytes, signature: str) -> Answer:
        """A stranger learns nothing, not even which names exist."""
        with suppress(OSError, ValueError):
            report = Report.model_validate_json(body)
            key = (self._folder / f"{report.name}.pub").read_bytes()
            if report.study == self._study and is_signed(body, signature, key):
                self._heard[report.name] = heard = _Heard(report.state, report.clock - time.time(), time.time())
                return Answer(admitted=True, ready=not self._link.trouble, online=report.name in self._link.online,
                              ahead=heard.ahead)
        return Answer(admitted=False)

    def cause(self, site: str) -> str:
        """Why a site is not connected, as the rest of a sentence; "" if it is."""
        heard, online = self._heard.get(site), site in self._link.online
        if self._link.trouble:
            return f"cannot connect, as {self._link.trouble}"
        if heard is None:   # a rehearsal without the proxy gets no reports
            return "" if online else "has not called yet: it is not serving, or cannot reach the study's address"
        if heard.state == "stopped":
            return "was stopped by its operator"
        if heard.state == "unsupported Flower":
            return f"has an unsupported Flower, and needs {FLOWER_VERSION}"
        if (silence := time.time() - heard.at) > SILENT:
            return f"has been unreachable for {span(silence)}"
        if clock := wrong_clock(heard.ahead):
            return f"has a clock that is {clock}"
        return "" if online and heard.state == "connected" else "is connecting"

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()
