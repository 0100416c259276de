"""Open notebooks in Chromium, on pages that are used again."""

import contextlib
import json
import shutil
import urllib.request
from pathlib import Path

from .page import Page

# The headless shell is the same engine without windows of its own to draw.
NAMES = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")
CHROMIUM = next(filter(None, map(shutil.which, NAMES)), None)
FLAGS = ["--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync"]
IDLE = []   # pages of JupyterLab that show no notebook


@contextlib.contextmanager
def opener(chromium, address: str, root: Path):
    """open(name, cells, width=1400) -> Page with all cells run; what was opened is closed, its kernels shut down.

    JupyterLab takes seconds to load, so a page that is done with one notebook shows the next.
    """
    import nbformat

    opened = []
    context = chromium.contexts[0] if chromium.contexts else chromium.new_context()

    def open_(name, cells=None, width=1400, height=1000, run=True, scale=1):
        if cells is not None:   # else the notebook is there already
            note = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(c) for c in cells])
            note.metadata["kernelspec"] = {"name": "python3", "display_name": "Python 3", "language": "python"}
            nbformat.write(note, root / f"{name}.ipynb")
        idle = [page for page in IDLE if scale == 1 and page.url.startswith(address)]
        if idle:
            IDLE.remove(idle[0])
        browser_page = (*idle, None)[0] or (
            context.new_page() if scale == 1 else chromium.new_page(device_scale_factor=scale))
        browser_page.set_viewport_size({"width": width, "height": height})
        page = Page(browser_page, f"{address}/lab/tree/{name}.ipynb?reset")
        opened.append((page, scale))
        if idle:
            page.show(f"{name}.ipynb")
        else:
            page.ready()
        if run:
            page.run_all()
        return page

    yield open_
    for page, scale in opened:
        if page.leave() and scale == 1:
            IDLE.append(page.page)
        else:
            page.page.close()
    with urllib.request.urlopen(address + "/api/sessions") as answer:
        sessions = json.load(answer)
    for session in sessions:   # kernels left over would slow the next test down
        request = urllib.request.Request(f"{address}/api/sessions/{session['id']}", method="DELETE")
        with contextlib.suppress(OSError):
            urllib.request.urlopen(request)
    assert [url for page, _ in opened for url in page.outside] == [], "a page made a request to another host"
