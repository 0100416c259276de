"""Build the site, serve it beneath a sub-path, and play its widgets."""

import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from playwright.sync_api import FrameLocator, Locator, Page

ROOT = Path(__file__).parents[2]
DRAWN = "() => new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))"


def build(folder: Path, only: str | None = None) -> Path:
    """`only` names the pages whose widgets are trained."""
    command = [sys.executable, "-m", "mkdocs", "build", "--strict", "-f", ROOT / ".ci/mkdocs.yml", "-d", folder]
    environment = os.environ | ({} if only is None else {"FEDLAB_SITE_WIDGETS": only})
    done = subprocess.run(command, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr[-4000:]
    return folder


class Quiet(SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        """Requests are checked in the browser."""


@contextmanager
def served(site: Path) -> Iterator[str]:
    """The address of the site, which ends in the name of its folder."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Quiet, directory=site.parent)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/{site.name}/"
        server.shutdown()


def widgets(page: Page) -> Iterator[FrameLocator]:
    """Each widget of a page, once it is drawn."""
    for frame in page.locator("iframe").all():
        frame.scroll_into_view_if_needed()
        frame.content_frame.locator(".flb[data-n], .fl-playground").first.wait_for()
        yield frame.content_frame


def controls(widget: FrameLocator) -> list[Locator]:
    return widget.locator(".flp-menus :is(input, select)").all()


def options(control: Locator) -> range:
    return range(control.evaluate("e => e.options?.length ?? Number(e.max) + 1"))


def choose(control: Locator, option: int) -> None:
    if control.get_attribute("type") == "range":
        control.fill(str(option))
    else:
        control.select_option(str(option))
    control.evaluate(DRAWN)
