"""Finding, starting and stopping Flower's programs and the proxy. Flower is never imported into this process."""

from __future__ import annotations

import json
import os
import re
import secrets
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from multiprocessing import AuthenticationError
from multiprocessing.connection import Connection, answer_challenge, deliver_challenge
from pathlib import Path

import psutil
from platformdirs import user_data_path

from ..core.errors import BadInput
from .keys import LOOPBACK

STARTUP = 180.0   # seconds
FLOWER_VERSION = "1.47"
# Where `fedlab site setup` installs it, for a site and for a coordinator.
SHARED_FLOWER, OWN_FLOWER = Path("/opt/fedlab-flower"), user_data_path("fedlab-widgets") / "flower"
INSTALL = ("run fedlab site setup (on the coordinator's machine with --coordinator), or name a virtual environment "
           f"with flwr=={FLOWER_VERSION}.* in FEDLAB_FLOWER")
# When a SuperNode gives up, a thread keeps its process alive, so that nobody would start another.
TO_THE_END = """import os, runpy, sys, traceback
del sys.argv[0]
try:
    runpy.run_path(sys.argv[0], run_name="__main__")
except Exception:
    traceback.print_exc()
finally:
    os._exit(1)
"""


def flower(program: str) -> Path:
    """One of Flower's programs: where FEDLAB_FLOWER says, else from the setup, this environment or PATH."""
    if os.name != "posix":
        raise BadInput("real sites need Linux or macOS; on Windows, use WSL")
    folders = [SHARED_FLOWER / "bin", OWN_FLOWER / "bin", Path(sys.executable).parent, *os.get_exec_path()]
    if named := os.environ.get("FEDLAB_FLOWER"):
        folders = [Path(named, "bin").expanduser()]
    found = shutil.which("flwr", path=os.pathsep.join(map(str, folders)))
    if not found:
        where = f"in {folders[0]}" if named else "installed"
        raise BadInput(f"real sites need Flower, which is not {where}; {INSTALL}")
    file = Path(found).resolve().with_name(program)
    return Path(sys.executable) if program == "python3" and not file.exists() else file   # as in /usr/local/bin


def flower_command(program: str) -> list[object]:
    """The command for one of Flower's programs, whose process ends when the program does."""
    return [flower("python3"), "-I", "-c", TO_THE_END, flower(program)]


def require_flower(user: str | None = None) -> None:
    """Raise BadInput unless Flower has the supported version. Its code runs only under its own account."""
    code = "from importlib.metadata import version; print(version('flwr'))"
    found = subprocess.run([*as_user(user), flower("python3"), "-I", "-c", code], capture_output=True, text=True,
                           cwd="/", timeout=STARTUP).stdout.strip()
    if not found.startswith(f"{FLOWER_VERSION}."):
        raise BadInput(f"Flower in {flower('flwr').parents[1]} has version {found or 'unknown'!r:.40}, and only "
                       f"{FLOWER_VERSION} is supported; {INSTALL}")


def flower_environment() -> dict[str, str]:
    """Nothing is inherited, because Flower runs apps that others send and the environment may hold credentials."""
    return {"PATH": f"{flower('flwr').parent}{os.pathsep}{os.defpath}", "FLWR_TELEMETRY_ENABLED": "0",
            "FLWR_DISABLE_UPDATE_CHECK": "1", "OMP_NUM_THREADS": "1"}


def as_user(user: str | None) -> list[str]:
    return ["sudo", "-n", "-u", user, "--"] if user else []


def free_port() -> int:
    with socket.create_server((LOOPBACK, 0)) as server:
        return server.getsockname()[1]


def listens(host: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((host, port)) == 0


class Program:
    """A program under `guard`, which outlives neither `close` nor this process."""

    def __init__(self, command: Sequence[object], environment: Mapping[str, str], log: Path,
                 files: Mapping[str, str] | None = None, user: str | None = None) -> None:
        python = flower("python3") if user else sys.executable   # the other account may not reach this environment
        self.log, guard = log, Path(__file__).with_name("guard.py").read_text("utf-8")
        self._children: list[psutil.Process] = []
        with log.open("ab") as out:
            self._begin = out.tell()
            self.process = subprocess.Popen([*as_user(user), python, "-I", "-c", guard], stdin=subprocess.PIPE,
                                            stdout=out, stderr=out, cwd="/", start_new_session=True, text=True)
        print(json.dumps({"command": [*map(str, command)], "environment": dict(environment), "files": files or {}}),
              file=self.process.stdin, flush=True)

    @property
    def running(self) -> bool:
        return self.process.poll() is None

    def output(self) -> str:
        """What it has written so far, without colours."""
        with self.log.open("rb") as log:
            log.seek(self._begin)
            return re.sub(r"\x1b\[[0-9;]*m", "", log.read().decode("utf-8", "replace"))

    def wait_until(self, ready: Callable[[], bool]) -> None:
        end = time.monotonic() + STARTUP
        while not ready():
            if not self.running or time.monotonic() > end:
                raise RuntimeError(f"{self.log.stem} did not start; its log ends with:\n{self.output()[-1000:]}")
            time.sleep(0.1)

    def close(self, wait: bool = True) -> None:
        assert self.process.stdin is not None
        with suppress(psutil.Error):   # Flower starts apps in sessions of their own, which would end seconds later
            self._children += psutil.Process(self.process.pid).children(recursive=True) if self.running else []
        self.process.stdin.close()
        if wait:
            self.process.wait()
            for child in self._children:
                with suppress(psutil.Error):
                    child.kill()
            psutil.wait_procs(self._children, timeout=1)


class RelaySocket:
    """A loopback socket for the relay, which proves that it has the secret in `environment`."""

    def __init__(self, serve: Callable[[Connection], None]) -> None:
        self._server, self._secret, self._serve = socket.create_server((LOOPBACK, 0)), secrets.token_hex(32), serve
        self.environment = {"FEDLAB_RELAY": f"{self._server.getsockname()[1]}:{self._secret}"}
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:   # a thread each, so that a silent caller blocks nobody
                caller = self._server.accept()[0]
                caller.setblocking(True)
                threading.Thread(target=self._greet, args=(Connection(caller.detach()),), daemon=True).start()

    def _greet(self, connection: Connection) -> None:
        with connection, suppress(OSError, EOFError, AuthenticationError):
            deliver_challenge(connection, self._secret.encode())
            answer_challenge(connection, self._secret.encode())
            self._serve(connection)

    def close(self) -> None:
        with suppress(OSError):
            self._server.shutdown(socket.SHUT_RDWR)
        self._server.close()
