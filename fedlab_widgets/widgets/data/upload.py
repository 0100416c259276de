"""The button that sends files from the page to the kernel, in pieces; see `static/upload.js`."""

from __future__ import annotations

from collections.abc import Sequence
from io import BytesIO
from typing import Any

import anywidget
import traitlets

from ...core.errors import BadInput
from ...readers.tables.unpack_table import ENDINGS
from ..kit.explain import files

MOST_MB = 200  # of all files together, which the page, the server and the kernel each hold in memory


class Upload(anywidget.AnyWidget):
    """Its owner passes its messages to `receive`. `chosen` has the name and size of each file that was chosen last."""

    _esm = files("upload.js")
    description = traitlets.Unicode(f"Choose a file or several (up to {MOST_MB} MB)").tag(sync=True)
    accept = traitlets.Unicode(",".join(ENDINGS)).tag(sync=True)
    most_bytes = traitlets.Int(MOST_MB * 10**6).tag(sync=True)
    chosen: Sequence[tuple[str, int]] = ()

    def receive(self, message: dict[str, Any], pieces: Sequence[memoryview]) -> list[tuple[bytes, str]]:
        """The content and name of each file, once the last piece is there. Raises BadInput if they are too large."""
        if "files" in message:
            self.chosen, self._content = message["files"], BytesIO()
        total = sum(size for _, size in self.chosen)
        if total > self.most_bytes:
            raise BadInput(f"{total / 1e6:,.1f} MB exceed the limit of {MOST_MB} MB. Type a path, and press Load.")
        self._content.writelines(pieces)
        if self._content.tell() < total:
            return []
        with self._content as content:  # closing it frees the memory
            content.seek(0)
            return [(content.read(size), name) for name, size in self.chosen]
