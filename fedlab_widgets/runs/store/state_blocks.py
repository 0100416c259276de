"""Large client state in a checkpoint: one safetensors file for each block of a table, named after its digest.

A checkpoint writes only the blocks that have changed, and then lists all of them in its header. A block never changes,
and is deleted only when no checkpoint lists it. So the checkpoint's rename still commits everything at once.
"""

from __future__ import annotations

import math
import os
import re
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from functools import lru_cache
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

from ...core import tensor_file
from ...core.client_table import ClientTable
from ...core.errors import BadInput
from ...core.files import patiently, write_whole
from ...core.tensor_file import DTYPES, KINDS, LazyTensor

FOLDER = "clients"
SMALL = 2**23  # bytes of a table that stays in the checkpoint's own file
NAME = re.compile(r"[0-9a-f]{32}\.safetensors(\.part)?")
Listing = dict[str, Any]  # of one table: its shape and dtype, the clients in a block, and each block's file


def is_large(table: ClientTable) -> bool:
    """Whether a table is stored in blocks."""
    rows = table.stored()
    return math.prod(rows.shape) * rows.dtype.itemsize > SMALL


def store(run: Path, table: ClientTable) -> Listing:
    """Write those blocks of a table that a run's folder lacks, durably. Raises OSError."""
    present, size, rows = names(run), table.block_size, table.stored()
    blocks = range(math.ceil(len(table.ids) / size))
    for block in blocks:
        if table.saved_blocks.get(block) not in present:
            content = {"rows": table.gather(table.ids[block * size : (block + 1) * size]).cpu()}
            name = f"{tensor_file.digest(content)}.safetensors"
            write(run, name, tensor_file.pieces(content, {}))
            table.saved_blocks[block] = name
    files = [table.saved_blocks[block] for block in blocks]
    return {"shape": [*rows.shape], "dtype": KINDS[rows.dtype], "block_size": size, "files": files}


def write(run: Path, name: str, content: Iterable[bytes | memoryview]) -> None:
    """Add a block's file. Raises OSError."""
    if (run / FOLDER).is_symlink():  # the run may come from someone else
        raise NotADirectoryError(0, f"{FOLDER} in it is a link; replace that by a copy of the folder")
    (run / FOLDER).mkdir(exist_ok=True)
    write_whole(run / FOLDER / name, content)


def names(run: Path) -> set[str]:
    """The files of all blocks in a run's folder, with any that were left half written."""
    return {*filter(NAME.fullmatch, os.listdir(run / FOLDER))} if (run / FOLDER).is_dir() else set()


def delete_others(run: Path, used: Collection[str]) -> None:
    """Delete the blocks that are not `used`. While they are read, or if that fails, they are left to the next call."""
    if not (run / FOLDER).is_symlink():
        with suppress(OSError), locked(run, exclusive=True):
            for name in names(run) - {*used}:
                (run / FOLDER / name).unlink()


@contextmanager
def locked(run: Path, exclusive: bool = False) -> Iterator[None]:
    """Keep the blocks from being deleted. If `exclusive`, raise BlockingIOError while someone else does."""
    with ExitStack() as stack:
        if sys.platform != "win32":
            import fcntl

            try:
                stack.callback(os.close, folder := os.open(run / FOLDER, os.O_RDONLY | os.O_DIRECTORY))
                fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB if exclusive else fcntl.LOCK_SH)
            except BlockingIOError:
                raise
            except OSError:  # there are no blocks, or the file system has no such locks
                pass
        yield


def tensor(run: Path, listing: Mapping[str, Any]) -> LazyTensor:
    """The rows of a table. Reading them raises BadInput if a block is missing or damaged."""
    shape, size, files = torch.Size(listing["shape"]), listing["block_size"], listing["files"]

    @lru_cache(maxsize=1)
    def block(number: int) -> Tensor:
        rows = _verified(run, files[number])
        # Byte strings are padded only to the longest of their block.
        return rows if rows.shape[1:] == shape[1:] else torch.nn.functional.pad(rows, (0, shape[-1] - rows.shape[-1]))

    def read(start: int, stop: int) -> Tensor:
        numbers = range(start // size, math.ceil(stop / size))
        return torch.cat([block(n)[max(start - n * size, 0) : stop - n * size] for n in numbers])

    return LazyTensor(shape, DTYPES[listing["dtype"]], read)


def _verified(run: Path, name: str) -> Tensor:
    if not NAME.fullmatch(name):
        raise ValueError(f"{name!r:.60} is not the name of a block")
    try:
        with patiently(lambda: (run / FOLDER / name).open("rb")) as file:
            rows = tensor_file.loaded(tensor_file.index(file)[0]["rows"])
        if not name.startswith(tensor_file.digest({"rows": rows})):
            raise ValueError("its checksum is wrong")
    except (OSError, ValueError, LookupError, TypeError) as error:
        raise BadInput(
            f"the client state in {run / FOLDER / name} cannot be read ({getattr(error, 'strerror', error)}); restore "
            f"the folder {FOLDER} from a copy"
        ) from None
    return rows
