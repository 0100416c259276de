"""`fedlab doctor`: what this machine has, and what to do where something is missing."""

from __future__ import annotations

import os
import platform
import shutil
from importlib.metadata import PackageNotFoundError, requires, version
from pathlib import Path

from packaging.requirements import Requirement
from rich.console import Console

from ..core.errors import BadInput
from ..engine.forecast import size

NEEDED_DISK = 200 * 10**6


def report(console: Console) -> bool:
    """Print one line a finding; True when nothing is wrong."""
    wrong = 0
    for good, what, remedy in checks():   # each as it is found: the data take a moment
        console.print(f"ok     {what}" if good else f"WRONG  {what}: {remedy}", soft_wrap=True)
        wrong += not good
    console.print(f"\n{wrong} to fix" if wrong else "\nNothing is missing", soft_wrap=True)
    return not wrong


def card():
    """The card to be tried: the first that torch sees, or Apple's. Raises BadInput where there is none."""
    import torch

    from ..engine.build_world import pick_device

    if torch.cuda.is_available():
        return pick_device("cuda:0")
    if torch.backends.mps.is_available():
        return torch.device("mps")
    raise BadInput(f"--gpu: torch {torch.__version__} finds no GPU; omit the flag, or install a build of torch for "
                   "your GPU, https://pytorch.org/get-started")


def checks():
    """(good, what was found, what to do if it is not good) for everything a run needs."""
    import torch

    yield True, f"Python {platform.python_version()} on {platform.platform()}", ""
    here = Path(__file__).parents[1]
    try:
        yield True, f"fedlab-widgets {version('fedlab-widgets')} in {here}", ""
    except PackageNotFoundError:
        yield False, f"fedlab-widgets in {here} is not installed", "pip install . in the checkout"
    colab = "COLAB_RELEASE_TAG" in os.environ   # which has a front end of its own
    for name, wanted in sorted(_wanted().items()):
        if colab and name == "jupyterlab":
            continue
        try:
            found = version(name)
            yield wanted.contains(found, prereleases=True), f"{name} {found}", f"pip install '{name}{wanted}'"
        except PackageNotFoundError:
            yield False, f"{name} is missing", f"pip install '{name}{wanted}'"
    from ..widgets.lab.front_end import findings

    yield from () if colab else findings()
    from ..core import machine
    from ..engine.execution import hardware  # late, so that a missing psutil was said before

    memory = hardware.cpu().free
    yield memory > 10**9, f"{size(memory)} of memory free", "close other programs, or use fewer clients per round"
    gpus = hardware.gpus()
    for gpu in gpus:
        why = hardware.trouble(gpu.device)
        yield not why, hardware.words(gpu), f"{why}; runs use the CPU meanwhile"
    if not gpus and shutil.which("nvidia-smi"):
        yield False, f"an NVIDIA driver is installed, but torch {torch.__version__} finds no GPU: runs use the CPU", (
            "install a CUDA build of torch, https://pytorch.org/get-started")
    elif not gpus:
        yield True, f"no CUDA GPU: runs use the CPU ({machine.processors()} cores)", ""
    free = shutil.disk_usage(Path.cwd()).free
    yield free > NEEDED_DISK, f"{size(free)} of disk free in {Path.cwd()}", "free up space, or run elsewhere with --out"
    from ..readers import shipped as readers

    for name, read in (("adult", readers.read_adult), ("mnist", readers.read_mnist), ("digits", readers.read_digits)):
        try:
            yield True, f"dataset {name}: {len(read().y):,} samples", ""
        except BadInput as error:
            yield False, f"dataset {name}: {error}", "reinstall fedlab-widgets"


def _wanted() -> dict:
    """The requirements of the installed package, without extras."""
    try:
        lines = requires("fedlab-widgets") or []
    except PackageNotFoundError:
        return {}
    found = [Requirement(line) for line in lines if "extra ==" not in line]
    return {r.name: r.specifier for r in found if not r.marker or r.marker.evaluate()}
