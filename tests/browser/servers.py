"""Throw-away Jupyter servers on loopback."""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

import pytest

QUIET = {"@jupyterlab/apputils-extension:notification": {"fetchNews": "false", "checkForUpdates": False,
                                                         "doNotDisturbMode": True}}


def free_port() -> int:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return s.getsockname()[1]


@contextlib.contextmanager
def serving(home: Path, command: list[str], ready: str = "/api/status", environment: dict | None = None,
            kernel: tuple[str, ...] = (sys.executable, "-m", "ipykernel_launcher", "-f", "{connection_file}")):
    """(address, root folder) of a server without token on a free port of loopback, gone when the test is.

    command: the program, to which port and root are added; "{root}" in it is the root. `home` is its configuration;
    kernels are those of the environment that runs the tests, so that the two can differ.
    """
    root, kernels = home / "root", home / "d/kernels/python3"
    for folder in (root, kernels):
        folder.mkdir(parents=True, exist_ok=True)
    (kernels / "kernel.json").write_text(json.dumps(
        {"argv": kernel, "language": "python", "display_name": "Python 3"}))
    runtime = tempfile.mkdtemp(dir="/tmp")   # short: socket paths are limited to about 100 characters
    own = {"HOME": str(home), "JUPYTER_CONFIG_DIR": str(home), "JUPYTER_DATA_DIR": str(home / "d"),
           "IPYTHONDIR": str(home / "i"), "JUPYTER_RUNTIME_DIR": runtime,
           "JUPYTER_PREFER_ENV_PATH": "0"}   # else the kernel of a virtual environment comes before ours
    port = free_port()
    # Over TCP, another process can take a kernel's ports before the kernel binds them.
    command = [*(word.format(root=root) for word in command), "--no-browser", f"--port={port}",
               "--KernelManager.transport=ipc"]
    with (home / "server.log").open("w") as log:
        process = subprocess.Popen(command, env=os.environ | own | (environment or {}), stdout=log, stderr=log,
                                   cwd=root)
    address = f"http://127.0.0.1:{port}"
    try:
        for _ in range(1500):
            with contextlib.suppress(OSError):
                urllib.request.urlopen(address + ready, timeout=1)
                break
            time.sleep(0.2)
        else:
            pytest.fail((home / "server.log").read_text()[-2000:])
        yield address, root
    finally:
        process.terminate()
        try:
            process.wait(20)
        except subprocess.TimeoutExpired:
            process.kill()
        shutil.rmtree(runtime, ignore_errors=True)


OPEN = ["--allow-root", "--ServerApp.ip=127.0.0.1", "--ServerApp.port_retries=0", "--IdentityProvider.token=",
        "--ServerApp.disable_check_xsrf=True", "--ServerApp.root_dir={root}",
        "--KernelSpecManager.ensure_native_kernel=False"]   # a throw-away server


def jupyterlab(home: Path, python: str = sys.executable, version: int = 4, **how):
    """(address, root folder) of a JupyterLab without news or updates. python: whose environment the server is."""
    settings = home / "settings"
    settings.mkdir(parents=True, exist_ok=True)
    # The default extension manager asks a registry for updates. JupyterLab 3 has no other, and fails on the option.
    overrides, manager = QUIET, ["--LabApp.extension_manager=readonly"]
    if version == 3:
        overrides, manager = QUIET | {"@jupyterlab/extensionmanager-extension:plugin": {"enabled": False}}, []
    (settings / "overrides.json").write_text(json.dumps(overrides))
    no_build = "--ServerApp.tornado_settings={{'page_config_data': {{'buildCheck': False}}}}"
    return serving(home, [python, "-m", "jupyterlab", *OPEN, no_build, "--LabApp.expose_app_in_browser=True", *manager,
                          "--LanguageServerManager.autodetect=False", f"--LabApp.app_settings_dir={settings}"], **how)
