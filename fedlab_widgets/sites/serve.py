"""A running site: the worker in this process, and a SuperNode beside it under another account."""

from __future__ import annotations

import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from multiprocessing.connection import Connection
from pathlib import Path

from ..core.errors import BadInput
from .keys import LOOPBACK
from .messages import MAX_BYTES
from .node import Node
from .programs import RelaySocket, as_user, flower, flower_environment, require_flower
from .reporter import Reporter, Unreachable, web_proxy
from .site import Site, not_served
from .worker import Worker


def isolation(site: Site, user: str | None, agrees: Callable[[str], bool] | None = None,
              approve_all: bool = False) -> str:
    """Say whether Flower can read the data. Raises BadInput unless the account `user` prevents it.

    If the operator `agrees`, the table's permissions are restricted first. Only a rehearsal needs no account: its
    coordinator is on this machine, and it approves all experiments.
    """
    data = Path(site.member.data)
    if not user:
        if approve_all and site.member.address.startswith(f"{LOOPBACK}:"):
            return f"This is a rehearsal: Flower runs under your account, and can read {data}."
        raise BadInput(f"Flower has no account of its own, so any app that the coordinator's machine sends could read "
                       f"{data}; run fedlab site setup and then fedlab site serve, or name an account in --flower-user")

    def may(flag: str, path: Path) -> bool:
        try:
            return not subprocess.run([*as_user(user), "test", flag, path], capture_output=True, cwd="/").returncode
        except FileNotFoundError:
            return False

    if not may("-x", program := flower("python3")):
        raise BadInput(f"--flower-user {user} cannot run {program}; create the account, allow sudo -u {user} without a "
                       "password, and install Flower and its Python where that account can read them")
    if agrees and may("-r", data) and agrees(f"{user} can read {data}. Restrict it to its owner (chmod go-rwx)?"):
        with suppress(PermissionError):   # refused below
            data.chmod(data.stat().st_mode & 0o700)
    for flag, verb, path in (("-r", "read", data), ("-w", "change", data), ("-O", "unlock", data),
                             ("-x", "open", site.folder), ("-w", "change", Path(__file__).parent)):
        if may(flag, path):
            raise BadInput(f"--flower-user {user} can {verb} {path}; use an unprivileged account that does not own it, "
                           "and restrict it with chmod go-rwx")
    said = f"Flower runs as {user}, which cannot read {data} or {site.folder}. Copies elsewhere are not checked."
    if "@" in web_proxy(site.member.address):
        said += " WARNING: Flower, and any app that it is sent, can read the password in your proxy's address."
    return said


@contextmanager
def serving(site: Site, user: str | None, say: Callable[[str], object], approve_all: bool) -> Iterator[None]:
    """Answer the study's requests until the block ends."""
    with ExitStack() as stack:
        stack.enter_context(not_served(site.folder))
        try:
            require_flower(user)
        except BadInput:
            with suppress(Unreachable):
                Reporter(site).send("unsupported Flower")
            raise
        environment, worker, ended = flower_environment(), Worker(site, say, approve_all), threading.Event()
        pool = stack.enter_context(ThreadPoolExecutor(1))   # one request at a time, and the last is completed

        def answer(relay: Connection) -> None:
            reply = pool.submit(worker, relay.recv_bytes(MAX_BYTES))
            pool.submit(worker.export)   # the coordinator may stop the run after any round
            relay.send_bytes(reply.result())

        socket = stack.enter_context(closing(RelaySocket(answer)))
        environment |= socket.environment | {"FLWR_SUPEREXEC_TASK_POLL_INTERVAL": "0.1"}   # else 1 s for each message
        node = Node(site, user, environment, worker.log)
        thread = threading.Thread(target=node.stay_connected, args=(ended,), daemon=True)
        thread.start()
        stack.callback(thread.join)
        stack.callback(ended.set)
        yield
