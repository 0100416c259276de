"""The base of named datasets that are downloaded on request and then kept in a cache."""

from __future__ import annotations

import os
import sys
import tempfile
import zipfile
from abc import abstractmethod
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from html import escape
from pathlib import Path
from typing import ClassVar, Self

import numpy as np

from ....core.data.client_data import Data
from ....core.errors import BadInput, DiskProblem
from ....core.files import put_in_place, settle
from ....core.text import size
from ....readers.cache_folder import cache_folder
from ....readers.download_sources import DOWNLOADING, Progress, Unreachable
from ....readers.tables.table_limits import require_memory
from .named_dataset import NamedDataset

Prepared = dict[str, np.ndarray]


class NotDownloaded(BadInput):
    """A named dataset is needed but is not in the cache."""


class DownloadError(BadInput):
    """A named dataset could not be downloaded, or its files are not as expected."""


class Downloadable(NamedDataset):
    """A named dataset. Only `download` uses the network; everything else reads one prepared file in the cache."""

    title: ClassVar[str]
    host: ClassVar[str] = "Hugging Face"
    repository: ClassVar[str]
    download_bytes: ClassVar[int]   # approximate, so that it can be shown without a connection
    names_clients: ClassVar[bool] = False

    @abstractmethod
    def prepare(self, progress: Progress, force: bool) -> Prepared:
        """Fetch the whole dataset and convert it to arrays, which must not depend on the task's fields."""

    @abstractmethod
    def select(self, arrays: Prepared) -> Data:
        """The samples that the task's fields ask for."""

    @property
    def path(self) -> Path:
        """The prepared file. Copy it to the cache of another machine to use the dataset there offline."""
        return cache_folder() / f"{self.repository.replace('/', '--')}.npz"

    @property
    def available(self) -> bool:
        """Whether the dataset is in the cache."""
        return os.path.isfile(self.path)

    def download(self, progress: bool | Progress = True, force: bool = False) -> Self:
        """Download the dataset, unless it is in the cache.

        Args:
            progress: True prints the size first and shows a progress bar. A function is called instead with the
                stage, the work done and its total (None if unknown); an exception that it raises cancels.
            force: Download it again even if it is in the cache.

        Returns:
            The task itself.

        Raises:
            DownloadError: The server cannot be reached, or its files are not as expected.
            DiskProblem: The cache cannot be written.

        Example:
            >>> import fedlab_widgets as fl
            >>> experiment = fl.Experiment(task=fl.CIFAR10().download(), net=fl.CNN())   # doctest: +SKIP
        """
        if self.available and not force:
            return self
        if progress is True:
            print(f"Downloading {self.title}: about {size(self.download_bytes)} from {self.host} ({self.repository}).",
                  file=sys.stderr, flush=True)
        try:
            self.path.parent.mkdir(parents=True, exist_ok=True)
            # Created first, so that an unwritable cache is reported before the download.
            with tempfile.TemporaryDirectory(prefix=".part-", dir=self.path.parent) as drafts:
                with _progress_bar() if progress is True else nullcontext(progress or (lambda *_: None)) as report:
                    arrays = self.prepare(report, force)
                with (draft := Path(drafts) / self.path.name).open("wb") as file:
                    np.savez(file, **arrays)   # type: ignore[arg-type]
                    settle(file)
                put_in_place(draft, self.path)
        except Unreachable as error:
            raise DownloadError(f"{self.title} could not be downloaded from {self.host} ({error}). Check the internet "
                                f"connection and try again. Offline, copy {self.path.name} from another machine's "
                                f"cache to {self.path.parent}.") from error
        except BadInput as error:
            raise DownloadError(f"The files of {self.title} at {self.repository} are not as expected: {error} Try "
                                f"{self._call('force=True')}.") from None
        except OSError as error:
            raise DiskProblem(f"{self.title} cannot be saved to {error.filename or self.path.parent} "
                              f"({error.strerror or error}). Free some space, or set FEDLAB_CACHE and HF_HOME to "
                              "other folders.") from None
        return self

    def load(self) -> Data:
        if not self.available:
            raise NotDownloaded(f"{self.title} has not been downloaded yet (about {size(self.download_bytes)} from "
                                f"{self.host}). Press Download in the lab, call {self._call()}, or run fedlab download "
                                f"{self._title}.")
        try:
            self.check_memory(self.path.stat().st_size, "close other programs")
            with np.load(self.path, allow_pickle=False) as file:
                return self.select(dict(file))
        except BadInput:
            raise
        except (OSError, EOFError, ValueError, KeyError, zipfile.BadZipFile) as error:
            raise BadInput(f"{self.path} is damaged ({error}). Call {self._call('force=True')}.") from None

    def check_memory(self, needed: int, way_out: str) -> None:
        """Raise BadInput if that many bytes are not free."""
        require_memory(needed, f"task = {self._title}", way_out)

    def _call(self, arguments: str = "") -> str:
        return f"fl.{type(self).__name__}().download({arguments})"

    def _repr_html_(self) -> str | None:
        if self.available:
            return super()._repr_html_()
        return (f"<p><b>{escape(self.title)}</b> is not downloaded. <code>{self._call()}</code> fetches about "
                f"{size(self.download_bytes)} from {self.host}.</p>")


@contextmanager
def _progress_bar() -> Iterator[Progress]:
    from rich import progress as rich
    from rich.console import Console

    with rich.Progress(console=Console(stderr=True), transient=True) as bars:
        bar = bars.add_task(DOWNLOADING, total=None)
        yield lambda stage, done, total: bars.update(bar, description=describe(stage, done, total), completed=done,
                                                     total=total)


def describe(stage: str, done: int, total: int | None) -> str:
    """
    >>> describe("Downloading", 12_000_000, 144_000_000), describe("Preparing", 6400, None)
    ('Downloading: 12 MB of 144 MB', 'Preparing: 6,400 samples')
    """
    amounts = [size(n) if stage == DOWNLOADING else f"{n:,}" for n in (done, total) if n is not None]
    return f"{stage}: {' of '.join(amounts)}{'' if stage == DOWNLOADING else ' samples'}"
