"""A row per client that only clients who took part have: what SCAFFOLD, error feedback and personal layers remember."""

from __future__ import annotations

import tempfile
from contextlib import suppress
from threading import Lock
from typing import Any

import torch
from torch import Tensor

from .errors import DiskProblem
from .tensor_file import LazyTensor, Stored, read_into, spans, stream

HELD = 256 * 2**20   # bytes of rows that a table holds in memory; beyond them its rows live in a file
BLOCK = 2**20        # bytes of consecutive rows that a checkpoint writes again if one of them has changed
GPU_SHARE = 8        # on a CUDA GPU, the limit is its memory divided by this


def held_bytes(device: torch.device) -> int:
    """The size up to which a table stays on a device."""
    return torch.cuda.get_device_properties(device).total_memory // GPU_SHARE if device.type == "cuda" else HELD


class SpillFile:
    """A temporary file for client state, created by the first write and deleted with this object or the process."""

    def __init__(self) -> None:
        self.file: Any = None
        self._lock = Lock()   # threads that train gather at the same time

    def read(self, offset: int, out: Tensor) -> None:
        with self._lock:
            read_into(out, self.file, offset)

    def write(self, offset: int, values: Stored) -> None:
        """Raises DiskProblem if the disk is full, where a write through a memory map would kill the process."""
        try:
            with self._lock:
                self.file = self.file or tempfile.TemporaryFile(prefix="fedlab-", buffering=0)   # noqa: SIM115
                self.file.seek(offset)
                for data in stream(values):
                    while len(data):   # one write takes 2 GB at most, and fewer when the disk is nearly full
                        data = data[self.file.write(data):]
        except OSError as error:
            raise DiskProblem.of(error, tempfile.tempdir or "the temporary folder", "this run stores client state "
                                 "there, so free up space or set the environment variable TMPDIR to a larger "
                                 "disk") from None


class ClientTable:
    """Per-client state of shape [N, D] that stores only the rows that were written. All others read as `fill` [D].

    Rows are updated in place once per round, after they were last read, so a round does not cost O(N). Memory use is
    4 bytes per registered client plus D elements per written client, of which there are at most
    min(N, rounds x clients per round). Up to 256 MB, or an eighth of a CUDA GPU's memory, are kept on the device of
    `fill`. A larger table moves to a file in the system's temporary folder, from which each round reads and writes only
    its own rows. The file is deleted with the table, or when the process ends for any reason.

    Args:
        clients: The number of clients N.
        fill: The initial state of every client, shape [D].

    Example:
        >>> table = ClientTable(clients=1_000_000, fill=torch.zeros(2))
        >>> table.scatter(torch.tensor([7]), torch.ones(1, 2))
        >>> table.gather(torch.tensor([7, 8])).tolist(), len(table.touched)
        ([[1.0, 1.0], [0.0, 0.0]], 1)
    """

    def __init__(self, clients: int, fill: Tensor):
        self.fill, self.width = fill, max(1, fill.numel() * fill.element_size())   # bytes of a row
        self.place = torch.full((clients,), -1, dtype=torch.int32)
        self.ids = torch.empty(0, dtype=torch.int64)
        # Main memory comes in pages as they are written, so that all that may ever be held is asked for at once.
        self._most = min(clients, held_bytes(fill.device) // self.width)
        first = self._most if fill.device.type == "cpu" else 0
        self._held: Tensor | None = fill.new_empty(first, *fill.shape)
        self._file: SpillFile | None = None
        self.block_size = max(1, BLOCK // self.width)   # in rows
        self.saved_blocks: dict[int, str] = {}          # the files of those that have not changed since a checkpoint

    def gather(self, ids: Tensor) -> Tensor:
        """A copy of the state of the clients `ids` [C], shape [C, D]."""
        place = self.place[ids].long()
        known = place >= 0
        if known.all() and len(ids):
            return self._read(place)
        if not known.any():
            return self.fill.expand(len(ids), *self.fill.shape).clone()
        out = self._read(place.clamp(min=0))
        _put_rows(out, (~known).nonzero()[:, 0], self.fill)
        return out

    def scatter(self, ids: Tensor, rows: Tensor) -> None:
        """Write the state `rows` [C, D] of distinct clients `ids` [C]. Raises DiskProblem if the disk is full."""
        if not len(ids):
            return
        place = self.place[ids].long()
        new = place < 0
        place[new] = torch.arange(len(self.ids), len(self.ids) + int(new.sum()))
        for block in (place // self.block_size).tolist() if self.saved_blocks else ():
            self.saved_blocks.pop(block, None)
        self._write(place, rows)
        self.place[ids] = place.to(torch.int32)
        self.ids = torch.cat([self.ids, ids[new]])

    @property
    def touched(self) -> Tensor:
        """All rows written so far, in the order of `ids`. This may be a view: do not keep it."""
        return self.stored()[:]

    def blank(self) -> ClientTable:
        """A table like this one before anything was written."""
        return ClientTable(len(self.place), self.fill)

    def stored(self) -> LazyTensor:
        """`touched` for a checkpoint, which reads a few rows at a time."""
        def read(start: int, stop: int) -> Tensor:
            return self._held[start:stop] if self._file is None else self._read(torch.arange(start, stop), "cpu")

        return LazyTensor((len(self.ids), *self.fill.shape), self.fill.dtype, read)

    def restored(self, ids: Tensor, rows: Stored) -> ClientTable:
        """A new table with the contents of a checkpoint."""
        table = self.blank()
        for span in spans(rows):
            table.scatter(ids[span], rows[span])
        return table

    def _read(self, place: Tensor, device: str | None = None) -> Tensor:
        if self._file is None:
            return self._held.index_select(0, place.to(self._held.device))   # whole rows: indexing goes by number
        out = torch.empty(len(place), *self.fill.shape, dtype=self.fill.dtype)
        for at, row in zip(place.tolist(), out, strict=True):
            self._file.read(at * self.width, row)
        return out.to(device or self.fill.device)

    def _write(self, place: Tensor, rows: Tensor) -> None:
        if self._file is None and len(self._held) <= int(place.max()) < self._most:
            with suppress(torch.OutOfMemoryError):   # then it moves to the file early
                grown = self.fill.new_empty(min(self._most, 2 * int(place.max()) + 2), *self.fill.shape)
                grown[:len(self._held)] = self._held
                self._held = grown
        if self._file is None and int(place.max()) < len(self._held):
            _put_rows(self._held, place, rows)
            return
        if self._file is None:
            file = SpillFile()
            file.write(0, self.stored())
            self._file, self._held = file, None
        for at, row in zip(place.tolist(), rows.detach().cpu().to(self.fill.dtype), strict=True):
            self._file.write(at * self.width, row)


def _put_rows(into: Tensor, place: Tensor, rows: Tensor) -> None:
    if into.is_cpu and rows.is_cpu and into.dtype == rows.dtype == torch.float32:   # NumPy copies whole rows
        into.numpy()[place.numpy()] = rows.detach().numpy()
    else:
        into[place.to(into.device)] = rows.to(into.device)
