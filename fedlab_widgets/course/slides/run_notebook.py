"""Run a notebook once, in a folder that is gone afterwards."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from traitlets.config import Config

from ..stand_in import WIDGET
from .shown import shown, unfolded


def run_notebook(path: Path, prepared: Callable[[str], str] = str, setup: Callable[[Path], object] = str) -> dict:
    """The notebook with what its cells put out. Where one fails, the others run all the same.

    prepared: the code that runs in the place of a cell's own. setup: fills the folder first.
    """
    import nbformat
    from nbclient import NotebookClient  # JupyterLab brings both

    note = nbformat.read(path, as_version=4)
    written = [(cell, cell["source"], cell["outputs"]) for cell in note["cells"] if cell["cell_type"] == "code"]
    for cell, source, _ in written:
        cell["source"] = prepared(source)
    begin = nbformat.v4.new_code_cell(f"from {__package__} import widget_pictures as _pictures\n_pictures.begin()")
    end = nbformat.v4.new_code_cell("await _pictures.end()")
    note["cells"] = [begin, *note["cells"], end]
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder, ipc_config() as config:
        setup(Path(folder))
        client = NotebookClient(note, timeout=None, kernel_name="python3", allow_errors=True, config=config,
                                resources={"metadata": {"path": folder}}, on_notebook_start=_interruptible)
        asyncio.run(client.async_execute(stderr=subprocess.DEVNULL))   # the kernel's own; cells print another way
    note["cells"].remove(begin)
    if not any(output["output_type"] == "error" for output in end["outputs"]):   # else it says why a lab has no picture
        note["cells"].remove(end)
    for cell, source, stored in written:
        cell["source"] = source
        if _lacks_picture(cell):
            cell["outputs"] += [output for output in unfolded(stored) if _has_picture([output])]
    return note


def _lacks_picture(cell: dict) -> bool:
    """Whether the cell showed a widget that left no picture, such as a lab that waits for Start."""
    has_widget = any(WIDGET in output.get("data", ()) for output in cell["outputs"])
    failed = any(output["output_type"] == "error" for output in cell["outputs"])
    return has_widget and not failed and not _has_picture(cell["outputs"])


def _has_picture(outputs: list[dict]) -> bool:
    return any(one.is_picture for one in shown({"source": "", "outputs": outputs}))


@contextmanager
def ipc_config() -> Iterator[Config]:
    """Configure one kernel to use Unix sockets where possible: TCP ports can be taken before the kernel binds them."""
    with tempfile.TemporaryDirectory() as folder:
        usable = os.name == "posix" and len(os.fsencode(folder)) < 90   # socket paths are limited to about 100 bytes
        yield Config({"KernelManager": {"transport": "ipc", "ip": f"{folder}/k"}} if usable else {})


def _interruptible(**_: Any) -> None:
    """Let Ctrl-C end the notebook and its kernel: nbclient's own handler stops the kernel, and then fails."""
    with suppress(NotImplementedError):   # Windows has no such handlers
        asyncio.get_running_loop().remove_signal_handler(signal.SIGINT)
