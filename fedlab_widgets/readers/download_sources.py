"""Fetching the raw files of named datasets from the Hugging Face Hub and from OpenML."""

from __future__ import annotations

import errno
import hashlib
import io
import shutil
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, wait
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pandas as pd

# Called with the stage, the work done and its total (None if unknown). An exception that it raises cancels the work.
Progress = Callable[[str, int, int | None], None]
DOWNLOADING, PREPARING = "Downloading", "Preparing"   # counted in bytes and in samples
POLL = 0.1       # seconds between progress reports
STALLED = 300    # seconds without a new byte after which a download is given up
PATIENCE = 10    # seconds for one reply of a busy Hub
BUSY = (408, 429, 500, 502, 503, 504)   # the HTTP statuses that huggingface_hub retries


class Unreachable(OSError):
    """The server did not deliver the files."""


def retried[T](request: Callable[[], T]) -> T:
    """The result of a call of huggingface_hub. If the Hub is busy, it is repeated once the client's backoff succeeds.

    The client does not retry the first request of most calls. Without a connection, this still fails at once.
    """
    from huggingface_hub.utils import http_backoff

    try:
        return request()
    except Exception as error:
        response = getattr(error, "response", None) or getattr(error.__cause__, "response", None)
        if response is None or response.status_code not in BUSY:
            raise
    refused = response.request
    http_backoff(refused.method, str(refused.url), headers=refused.headers, follow_redirects=False, timeout=PATIENCE)
    return request()


def from_hub(repository: str, files: Sequence[str], progress: Progress, force: bool) -> list[Path]:
    """Local paths of files of a dataset repository. Those in huggingface_hub's cache need no connection."""
    import huggingface_hub as hub

    cached = {} if force else _cached_files(repository, files)
    missing = [name for name in files if name not in cached]
    urls = [hub.hf_hub_url(repository, name, repo_type="dataset") for name in missing]
    about = _in_background(lambda: [retried(partial(hub.get_hf_file_metadata, url)) for url in urls],
                           lambda: 0, None, progress) if missing else []
    done, total = 0, sum(file.size or 0 for file in about)
    for name, file in zip(missing, about, strict=True):
        cached[name] = _hub_file(repository, name, file, force, done, total, progress)
        done += file.size or 0
    return [Path(cached[name]) for name in files]


def _cached_files(repository: str, files: Sequence[str]) -> dict[str, str]:
    """The paths of those files that huggingface_hub's cache has, by name."""
    import huggingface_hub as hub

    found = {name: hub.try_to_load_from_cache(repository, name, repo_type="dataset") for name in files}
    return {name: path for name, path in found.items() if isinstance(path, str)}


def _hub_file(repository: str, name: str, about: Any, force: bool, before: int, total: int, progress: Progress) -> str:
    import huggingface_hub as hub
    from tqdm import tqdm

    received, abandoned = 0, threading.Event()

    class Counter(tqdm):
        def __init__(self, *args: Any, **options: Any) -> None:
            super().__init__(*args, **options | {"file": io.StringIO(), "disable": False})

        def update(self, n: float | None = 1) -> None:
            nonlocal received
            if abandoned.is_set():
                raise InterruptedError("cancelled")
            super().update(n)
            received = max(received, min(int(self.n), about.size or int(self.n)))   # Xet transfers use two bars

    download = partial(hub.hf_hub_download, repository, name, repo_type="dataset", force_download=force,
                       tqdm_class=Counter)
    try:
        path = _in_background(lambda: retried(download), lambda: before + received, total or None, progress)
    finally:
        abandoned.set()
    if len(about.etag or "") == 64:   # the SHA-256 of a large file
        with open(path, "rb") as file:
            intact = hashlib.file_digest(file, "sha256").hexdigest() == about.etag
        if not intact:
            Path(path).resolve().unlink()
            raise Unreachable(f"{name} arrived with a wrong checksum")
    return path


def from_openml(data_id: int, folder: Path, progress: Progress, force: bool) -> pd.DataFrame:
    """All columns of an OpenML dataset. scikit-learn verifies its checksum and keeps the raw file in `folder`."""
    from sklearn.datasets import fetch_openml

    def received() -> int:   # fetch_openml reports no progress
        with suppress(OSError):
            return sum(file.stat().st_size for file in folder.rglob("*.gz"))
        return 0

    if force:
        shutil.rmtree(folder, ignore_errors=True)
    return _in_background(lambda: fetch_openml(data_id=data_id, data_home=str(folder), as_frame=True,
                                               parser="pandas").frame, received, None, progress)


def _in_background[T](fetch: Callable[[], T], received: Callable[[], int], total: int | None, progress: Progress) -> T:
    """Run `fetch` in a thread and report from this one, so that cancelling never waits for the network."""
    result: Future[T] = Future()

    def work() -> None:
        try:
            result.set_result(fetch())
        except Exception as error:
            result.set_exception(error)

    done, changed = received(), time.monotonic()
    progress(DOWNLOADING, done, total)
    threading.Thread(target=work, daemon=True, name="fedlab-download").start()
    while True:
        finished = wait([result], POLL).done
        if (now := received()) > done:
            done, changed = now, time.monotonic()
        progress(DOWNLOADING, done, total)
        if finished:
            break
        if time.monotonic() - changed > STALLED:
            raise Unreachable(f"no data for {STALLED} seconds")
    error = result.exception()
    if error is None:
        return result.result()
    if isinstance(error, OSError) and error.errno and (error.filename or error.errno == errno.ENOSPC):
        raise error   # the local disk, not the server
    # The libraries raise the types of whichever HTTP client they use.
    status = getattr(getattr(error, "response", None), "status_code", None)
    reason = f"HTTP status {status}" if status else str(error).strip().partition("\n")[0][:200].rstrip(".")
    raise Unreachable(reason or type(error).__name__) from error
