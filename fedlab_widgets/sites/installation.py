"""Installing Flower in an environment of its own, and at a site under an account that cannot read the data."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys

from ..core.errors import BadInput
from .programs import FLOWER_VERSION, OWN_FLOWER, SHARED_FLOWER

ACCOUNT = "fedlab-flower"
# sudo clears the environment, and pip needs these behind a proxy or with a mirror.
FOR_PIP = ("HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy", "PIP_INDEX_URL", "PIP_CERT", "SSL_CERT_FILE")


def prepared_account() -> str | None:
    """The account that `fedlab site setup` has made, if any."""
    try:
        import pwd  # not on Windows

        return pwd.getpwnam(ACCOUNT).pw_name
    except (ImportError, KeyError):
        return None


def _system_python() -> str:
    """One that Flower supports. On Ubuntu 22.04 and RHEL 9, `python3` is older even after a newer one is installed."""
    names = (f"python3.{minor}" for minor in range(11, 15))
    return next(filter(None, (shutil.which(name, path="/usr/local/bin:/usr/bin") for name in names)), "python3")


def commands(coordinator: bool) -> list[str]:
    """The shell commands, which may be repeated. A site's need root, and a Python that every account can read."""
    if os.name != "posix" or not (coordinator or sys.platform == "linux"):
        raise BadInput("this setup needs Linux or WSL; on macOS, create Flower's account in the system settings, and "
                       "pass it as --flower-user")
    python, folder = (sys.executable, OWN_FLOWER) if coordinator else (_system_python(), SHARED_FLOWER)
    install = [shlex.join([python, "-I", "-m", "venv", str(folder)]),
               shlex.join([str(folder / "bin" / "pip"), "install", "-q", f"flwr=={FLOWER_VERSION}.*"])]
    if coordinator:
        return install
    operator = os.environ.get("SUDO_UID", os.getuid()) if os.getuid() == 0 else os.getuid()
    rule, file = f"#{int(operator)} ALL=({ACCOUNT}) NOPASSWD: ALL", f"/etc/sudoers.d/{ACCOUNT}-{int(operator)}"
    return ["umask 022", *install, f"getent passwd {ACCOUNT} || useradd --system --shell /bin/false {ACCOUNT}",
            f"echo {shlex.quote(rule)} > {file}   # your user ID may start programs as that account",
            f"chmod 440 {file}"]


def run(coordinator: bool) -> None:
    """Run the `commands`. Raises BadInput if one fails."""
    kept = [f"--preserve-env={name}" for name in FOR_PIP if name in os.environ]
    shell = ["sh", "-ec", "\n".join(commands(coordinator))]
    try:
        subprocess.run(shell if coordinator else ["sudo", *kept, *shell], check=True, cwd="/")
    except (OSError, subprocess.CalledProcessError):
        raise BadInput("the setup failed; it needs Python 3.11+ with venv (apt install python3.11-venv), and at "
                       "a site sudo. An administrator can also run the commands above") from None
