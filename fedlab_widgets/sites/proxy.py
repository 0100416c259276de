"""The only port that sites reach. Flower's own port also starts runs, without a login, so it stays on loopback."""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from .keys import LOOPBACK
from .programs import Program
from .status import MAX_REPORT, ROUTE

RESTART = 2.0   # seconds between two checks
FLEET = """activate-node deactivate-node send-node-heartbeat pull-messages push-messages get-run get-fab push-object
    pull-object confirm-message-received""".split()


class Proxy:
    """Runs Caddy with the `caddy.json` of a study's folder, and starts it again whenever it ends."""

    def __init__(self, caddy: str, folder: Path) -> None:
        self._command, self._log = [caddy, "run", "--config", folder / "caddy.json"], folder / "caddy.log"
        self._program, self._closed = Program(self._command, {}, self._log), threading.Event()
        self._watcher: threading.Thread | None = None
        self.trouble = ""

    def watch(self, listens: Callable[[], bool]) -> None:
        """Wait until its port is open, and keep it so."""
        self._program.wait_until(listens)
        self._watcher = threading.Thread(target=self._keep_running, args=(listens,), daemon=True)
        self._watcher.start()

    def _keep_running(self, listens: Callable[[], bool]) -> None:
        while not self._closed.wait(RESTART):
            if self._program.running:
                self.trouble = ""
                continue
            self.trouble = f"the coordinator's Caddy has ended, and is restarting (see {self._log})"
            with suppress(RuntimeError, OSError):
                self._program.close()
                self._program = Program(self._command, {}, self._log)
                self._program.wait_until(listens)

    def close(self) -> None:
        self._closed.set()
        if self._watcher:
            self._watcher.join()
        self._program.close()


def caddy_configuration(listen: str, superlink: int, status: int, certificate: Path, key: Path) -> dict[str, Any]:
    """Caddy's JSON: TLS at `listen`, and 403 for all but a site's status and the routes of its SuperNode."""
    route = {"name": "fleet", "pattern": f"^/v1/fleet/({'|'.join(FLEET)})$"}
    forward = {
        "match": [{"method": ["POST"], "path_regexp": route}],
        "handle": [
            {"handler": "request_body", "max_size": 2**25},   # Flower sends arrays in smaller chunks
            # Caddy matches the normalised path, and would forward the original.
            {"handler": "rewrite", "uri": "/v1/fleet/{http.regexp.fleet.1}?"},
            {"handler": "reverse_proxy", "upstreams": [{"dial": f"{LOOPBACK}:{superlink}"}],
             "transport": {"protocol": "http", "tls": {"root_ca_pem_files": [str(certificate)]},
                           "keep_alive": {"idle_timeout": "4s"}}}]}   # the SuperLink closes after 5 s
    reports = {
        "match": [{"method": ["POST"], "path": [ROUTE]}],
        "handle": [{"handler": "request_body", "max_size": MAX_REPORT},
                   {"handler": "reverse_proxy", "upstreams": [{"dial": f"{LOOPBACK}:{status}"}],
                    "transport": {"protocol": "http", "max_conns_per_host": 16}}]}   # each is a thread of the notebook
    server = {"listen": [listen], "protocols": ["h1"], "automatic_https": {"disable": True},
              "tls_connection_policies": [{"certificate_selection": {"any_tag": ["study"]}}],
              "routes": [forward, reports, {"handle": [{"handler": "static_response", "status_code": 403}]}]}
    files = [{"certificate": str(certificate), "key": str(key), "tags": ["study"]}]
    return {"admin": {"disabled": True, "config": {"persist": False}},
            "apps": {"tls": {"certificates": {"load_files": files}},
                     "http": {"grace_period": "1s", "servers": {"fleet": server}}}}
