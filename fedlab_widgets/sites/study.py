"""The coordinator's view of a study: invitations, keys, the task and the executor."""

from __future__ import annotations

import atexit
import json
import os
import re
import shutil
import socket
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import Any, Self

from ..core.errors import BadInput
from ..core.files import write_whole
from ..engine.execution.executors import Executor
from ..parts.task.arrays import earlier_read_as
from ..parts.task.base import Task
from ..parts.task.site_tables import SITE_NAME
from ..readers.samples.own_hashes import PUBLIC_KEY
from ..readers.tables.declared_schema import Schema, SiteTable
from . import keys, tasks
from .executor import OnSites, Patience
from .keys import LOOPBACK
from .link import CERTIFICATE, KEY, Link
from .programs import Program, flower, free_port, listens, require_flower
from .proxy import Proxy, caddy_configuration
from .site import ADDRESS, Invitation, Site, Study, read, write
from .status import StatusServer

Files = Mapping[str, str | Path]
_OPEN: dict[object, Sites] = {}   # so that running a cell again replaces its study


class Sites:
    """A study on real sites, which Flower connects. Make one with `Sites.local`, `Sites.create` or `Sites.open`.

    Its processes run until `close`, the end of a `with` block, or the end of this process.

    Example:
        >>> import fedlab_widgets as fl
        >>> schema = fl.Schema(outcome="ill", labels=["no", "yes"], numbers=["age", "weight"])
        >>> with fl.Sites.local({"a": "a.csv", "b": "b.csv"}, schema) as study:  # doctest: +SKIP
        ...     run = fl.run(fl.Experiment(task=study.task, rounds=5), executor=study.executor())
    """

    def __init__(self, folder: Path, listen: str | None, proxy: bool = True) -> None:
        self.folder, self._study = folder, read(Study, folder / "study.json", "make a study with fl.Sites.create")
        host, port = _address(self._study.address)
        listen = listen or (LOOPBACK if host in (LOOPBACK, "localhost") else "0.0.0.0")
        self._proxy: Proxy | None = None
        self._task: Task | None = None
        self._absent: list[str] = []   # when that task was made
        caddy = shutil.which("caddy")
        if proxy and not caddy:
            raise BadInput("a study needs the proxy Caddy, which hides Flower's unprotected control routes; install it "
                           "with apt install caddy, or from conda-forge")
        try:
            socket.create_server((listen, port)).close()
        except OSError as error:
            raise BadInput(f"the study cannot listen at {listen}:{port} ({error.strerror}); close it wherever else it "
                           "is open, or choose another port") from None
        require_flower()
        with ExitStack() as stack:
            inner = free_port() if proxy else port
            self._link = Link(folder, inner, stack)
            self._reports = StatusServer(folder, self._study.sha256, self._link)
            stack.callback(self._reports.close)
            if proxy:
                settings = caddy_configuration(f"{listen}:{port}", inner, self._reports.port, folder / CERTIFICATE,
                                               folder / KEY)
                write_whole(folder / "caddy.json", [json.dumps(settings, indent=2).encode()])
                self._proxy = stack.enter_context(closing(Proxy(str(caddy), folder)))
                self._proxy.watch(partial(listens, listen, port))
            self._stack = stack.pop_all()
        _OPEN[folder] = self
        atexit.register(self.close)

    @classmethod
    def create(cls, folder: str | Path, address: str, schema: Schema, *, listen: str | None = None,
               invite: Sequence[str] = ()) -> Self:
        """Start a study that sites on other machines can join. Repeating the call opens it again.

        Args:
            folder: Where the study keeps its certificate, its private key and the admitted sites.
            address: The "host:port" at which the sites reach this machine.
            schema: The columns of their tables.
            listen: The IPv4 address of the interface to listen on. By default all, unless the host is this machine's
                loopback address.
            invite: The names of sites. Each gets the file `<name>.invitation.json` in the folder, as from `invite`.

        Returns:
            The running study.
        """
        _require_schema(schema)
        names = [*map(_checked, [invite] if isinstance(invite, str) else invite)]
        folder = _released(folder)
        if not (folder / "study.json").exists():
            _write_study(folder, address, schema)
        study = read(Study, folder / "study.json", "choose a new folder")
        if (study.address, study.table.agreed) != (address, schema.agreed):
            raise BadInput(f"folder = {str(folder)!r} holds a study with another address or schema; open it with "
                           "fl.Sites.open, or choose a new folder")
        write(study.model_copy(update={"table": schema}), folder / "study.json")   # its metrics may have changed
        opened = cls(folder, listen)
        for name in names:
            opened.invite(name)
        return opened

    @classmethod
    def open(cls, folder: str | Path, *, listen: str | None = None) -> Self:
        """Start an existing study again, for example in a restarted notebook. Its sites reconnect by themselves.

        Args:
            folder: As in `create`, like `listen`.

        Returns:
            The running study.
        """
        return cls(_released(folder), listen)

    @classmethod
    def local(cls, files: Files, schema: Schema, folder: str | Path | None = None, *,
              model: str | Path | None = None) -> Self:
        """Rehearse a study on this machine, with a worker and a SuperNode for each site, over TLS on loopback.

        The sites approve every experiment, and Flower can read their files. The proxy is used if Caddy is installed.

        Args:
            files: Each site's name and table.
            schema: The columns of the tables.
            folder: Keeps the sites' state, so that runs can resume after the same call in a restarted notebook. By
                default it is temporary, and the rehearsal replaces the previous temporary one.
            model: The file of an `fl.ModelFile`, which every site installs.

        Returns:
            The running study, once all sites are connected.
        """
        _tables(files, schema)
        environment = os.environ | {"FEDLAB_FLOWER": str(flower("flwr").parents[1]), "no_proxy": LOOPBACK}
        with ExitStack() as stack:
            if temporary := folder is None:
                folder = Path(stack.enter_context(tempfile.TemporaryDirectory()), "rehearsal")
                if "temporary" in _OPEN:
                    _OPEN["temporary"].close()
            home = _released(folder or "")
            if (home / "study.json").exists() and not (home / "sites").is_dir():
                raise BadInput(f"folder = {str(home)!r} holds a real study; choose a new folder")
            facts = _write_study(home, f"{LOOPBACK}:{free_port()}", schema)
            for key in home.glob("*.pub"):
                key.unlink()
            for name, file in files.items():
                invitation = write(Invitation(**dict(facts), name=name), home / f"{name}.invitation.json")
                site = Site.join(invitation, Path(file), home / "sites" / name, str, models=[model] if model else [])
                write_whole(home / f"{name}.pub", [keys.public_key(site.public_key)[0]])
            study = cls(home, LOOPBACK, proxy=bool(shutil.which("caddy")))
            stack.push(study._stack)
            serve = [sys.executable, "-m", "fedlab_widgets", "site", "serve", "--approve-all", "--flower-user=",
                     "--folder"]
            sites = {name: stack.enter_context(closing(Program([*serve, home / "sites" / name], environment,
                                                               home / f"site {name}.log"))) for name in files}
            for name, program in sites.items():
                stack.callback(program.close, wait=False)   # so that they end side by side
                program.wait_until(partial(study._is_connected, name))
            study._stack = stack.pop_all()
        if temporary:
            _OPEN["temporary"] = study
        return study

    @staticmethod
    def simulated(files: Files, schema: Schema) -> Task:
        """Make the task that simulates a study in this process, with the same splits and scales. It needs no Flower.

        Args:
            files: As in `local`, like `schema`. A site's folder in place of its file gives that site's own split, which
                is secret if the site has a privacy budget.

        Returns:
            A task with one client per site. Set its `noisy_counts` to preview the noise on evaluations.
        """
        task = tasks.simulated(_tables(files, schema), schema)
        if schema.id is None:
            earlier_read_as(task, lambda: tasks.simulated(_tables(files, schema, split_key=None), schema).sha256)
        return task

    def invite(self, name: str) -> Path:
        """Write the file with which a site joins: the address, certificate and schema. It holds no secret.

        Args:
            name: The site's name.

        Returns:
            The path of the file.
        """
        return write(Invitation(**dict(self._study), name=_checked(name)), self.folder / f"{name}.invitation.json")

    def admit(self, name: str, key: str | Path) -> None:
        """Let a site connect.

        Args:
            name: The name under which it was invited.
            key: The public key that `fedlab site join` printed, or its file.
        """
        file, (text, owner) = self.folder / f"{_checked(name)}.pub", keys.public_key(key)
        if not (self.folder / f"{name}.invitation.json").exists():
            raise BadInput(f"name = {name!r} was not invited; use the name that was given to study.invite")
        if owner not in ("", name):
            raise BadInput(f"the key is that of the site {owner!r:.50}, not of {name!r}; check the name and the key")
        holder = next((other.stem for other in self.folder.glob("*.pub") if other.read_bytes() == text), None)
        if holder == name:
            return
        if holder or file.exists():
            raise BadInput(f"the site {holder or name} already has this {'key' if holder else 'name'}; check the key, "
                           f"or call study.remove({holder or name!r}) first")
        write_whole(file, [text])
        try:
            self._link.register(name, file)
        except RuntimeError:
            file.unlink()   # or a second call would seem to work
            raise
        self._task = None

    def remove(self, name: str) -> None:
        """Revoke a site's key.

        Args:
            name: The site's name.
        """
        if name not in self.connected:
            raise BadInput(f"name = {name!r} is not an admitted site; choose one of {[*self.connected]}")
        (self.folder / f"{name}.pub").unlink()
        tasks.summary_file(self.folder, name).unlink(missing_ok=True)
        self._link.unregister(name)
        self._task = None

    @property
    def connected(self) -> dict[str, bool]:
        """Whether each admitted site is connected. A lost machine is noticed within half a minute."""
        return {name: self._is_connected(name) for name in sorted(key.stem for key in self.folder.glob("*.pub"))}

    @property
    def status(self) -> dict[str, str]:
        """The state of each admitted site in words, with the cause if it is not connected. `print(study)` shows it."""
        return {name: self._cause(name) or "is connected" for name in self.connected}

    def _is_connected(self, name: str) -> bool:
        return not self._cause(name)

    def _cause(self, name: str) -> str:
        if self._proxy and self._proxy.trouble:
            return f"cannot connect, as {self._proxy.trouble}"
        return self._reports.cause(name)

    @property
    def task(self) -> Task:
        """The task for an `Experiment`. On first use, it waits up to two minutes for each admitted site's counts.

        For an absent site, it uses the counts that the study last received. Without any, it leaves the site out, until
        that connects. It warns of a column that is far from its declared scale, or from that of the other sites.
        """
        if not self.connected:
            raise BadInput("the study has no sites; call study.invite and study.admit first")
        if self._task is None or any(map(self._is_connected, self._absent)):
            self._task = tasks.described(self._link, [*self.connected], self._study, self.folder.name, self._cause,
                                         self.folder)
            self._absent = [name for name in self.connected if name not in self._link.online]
        return self._task

    def executor(self, deadline: float = 600, minimum: int | None = None, approval: float = 600) -> Executor:
        """Make the `executor` for `fl.run`, `Run.resume` and `fl.Lab`.

        Args:
            deadline: The seconds to wait for a site. One that misses it is left out until it replies again.
            minimum: How many sites must accept a run before any trains, and then stay available; by default all.
                Otherwise the run fails, and can resume.
            approval: The seconds to wait for the sites' operators to approve an experiment.

        Returns:
            An executor for experiments on `task`.
        """
        patience = Patience(deadline=deadline, minimum=minimum, approval=approval)
        return OnSites(self._link, self._study.sha256, patience, self._cause)

    def close(self) -> None:
        """Stop every process that the study started."""
        self._stack.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()

    def __repr__(self) -> str:
        states = "".join(f"\n  {name} {state}" for name, state in self.status.items())
        return (f"<Sites at {self._study.address}, fingerprint {self._study.sha256}, "
                f"{sum(self.connected.values())} of {len(self.connected)} connected>{states}")


def _released(folder: str | Path) -> Path:
    path = Path(folder).expanduser().resolve()
    if path in _OPEN:
        _OPEN.pop(path).close()
    return path


def _address(address: str) -> tuple[str, int]:
    found = re.fullmatch(ADDRESS, str(address))
    if not found or not 0 < int(found[2]) < 2**16:
        raise BadInput(f"address = {address!r:.80} must be a host name or IPv4 address with a port, such as "
                       "'study.example.org:8443'")
    return found[1], int(found[2])


def _checked(name: str) -> str:
    if not isinstance(name, str) or not re.fullmatch(SITE_NAME, name):
        raise BadInput(f"name = {name!r:.60} is not a valid site name; use up to 40 letters, digits and _ . -")
    return name


def _require_schema(schema: Schema) -> None:
    if not isinstance(schema, Schema):
        raise BadInput(f"schema = {schema!r:.60} is not a schema; use fl.Schema(outcome=..., labels=..., numbers=...)")


def _write_study(folder: Path, address: str, schema: Schema) -> Study:
    host = _address(address)[0]
    if not (folder / "study.json").exists():
        if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
            raise BadInput(f"folder = {str(folder)!r} holds other files; choose a new folder")
        folder.mkdir(parents=True, exist_ok=True)
        folder.chmod(0o700)
        write_whole(folder / ".gitignore", [b"*\n"])
        for name, text in zip((KEY, CERTIFICATE), keys.certificate(host), strict=True):
            write_whole(folder / name, [text.encode()])
    study = Study(address=address, certificate=(folder / CERTIFICATE).read_text("utf-8"), table=schema)
    write(study, folder / "study.json")
    return study


def _tables(files: Files, schema: Schema, split_key: str | None = PUBLIC_KEY) -> dict[str, SiteTable]:
    _require_schema(schema)
    if not (isinstance(files, Mapping) and files and all(isinstance(f, (str, Path)) for f in files.values())):
        raise BadInput(f"files = {files!r:.60} must map each site's name to its file, as in {{'north': 'north.csv'}}")
    tables = {}
    for name in sorted(map(_checked, files)):
        try:
            if Path(files[name], "site.json").is_file():
                member = Site(Path(files[name])).member
                tables[name] = SiteTable(member.data, schema, split_key=member.split_key)
            else:
                tables[name] = SiteTable(files[name], schema, split_key=split_key)
        except BadInput as error:
            raise BadInput(f"site {name}: {error}") from None
    return tables
