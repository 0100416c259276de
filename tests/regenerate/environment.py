"""Where a page or a notebook runs while its outputs are regenerated."""

import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

import pytest

from fedlab_widgets.core.spec.part import _CATALOGUE

from ..browser.opener import CHROMIUM, FLAGS, IDLE, opener
from ..browser.page import Page
from ..browser.servers import jupyterlab

COURSE = Path(__file__).parents[2] / "notebooks"


def language_of(notebook: Path) -> str:
    return "de" if notebook.parent.name == "de" else "en"


@contextmanager
def isolated(name: str) -> Iterator[pytest.MonkeyPatch]:
    """Work in an empty folder, and afterwards forget the parts that were registered."""
    from .. import conftest  # noqa: F401  (the threads and variables with which the tests check these outputs)

    print(f"  {name}", flush=True)
    with (tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as monkeypatch,
          patch.dict(_CATALOGUE, {slot: dict(parts) for slot, parts in _CATALOGUE.items()})):
        monkeypatch.chdir(folder)
        monkeypatch.setenv("FEDLAB_CACHE", str(Path(folder, ".cache")))
        for shortcut in ("FEDLAB_SHORT", "FEDLAB_ROUNDS"):
            monkeypatch.delenv(shortcut, raising=False)
        yield monkeypatch


@contextmanager
def in_jupyterlab(name: str) -> Iterator[Callable[..., Page]]:
    """Start JupyterLab and Chromium, and yield the function that opens a notebook."""
    from playwright.sync_api import sync_playwright

    if CHROMIUM is None:
        raise SystemExit("This target needs Chromium: install Debian's package chromium.")
    with (isolated(name), jupyterlab(Path.cwd()) as server, sync_playwright() as playwright,
          playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS) as chromium,
          opener(chromium, *server) as notebook):
        yield notebook
    IDLE.clear()
