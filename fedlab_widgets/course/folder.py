"""The course: notebooks that ship with the package, opened in JupyterLab."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path

from ..core.errors import BadInput
from ..core.files import write_whole
from ..readers.shipped import data_folder

_INSTALLED = Path(__file__).parents[1] / "notebooks"
_CHECKOUT = Path(__file__).parents[2] / "notebooks"
FIRST = "00_the_lab.ipynb"
# What notebooks link to. The teaching notes are left out, because they discuss the answers.
PAGES = ("README.md", "gallery/*.md", "docs/**/*.md", "docs/assets/**/*.png", "docs/assets/*.gif")
# In a copy, the page on the data's sources and licences stands beside the manual's pages.
MOVED_LINKS = {"](../../data/SOURCES.md": "](data-sources.md", "](../notebooks/docs/": "]("}
# JupyterLab fetches no news and looks for no updates: nothing here needs a network.
QUIET = ("--LabApp.news_url=None", "--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate")


def course_source() -> Path:
    """Where the notebooks of this installation are. Raises BadInput when they are missing."""
    source = next((f for f in (_INSTALLED, _CHECKOUT) if (f / FIRST).is_file()), None)
    if source is None:
        raise BadInput("the notebooks are not in this installation; reinstall fedlab-widgets")
    return source


def notebooks(source: Path) -> list[Path]:
    """The notebooks of a folder, without the copies that JupyterLab keeps beside them."""
    return [path for path in sorted(source.rglob("*.ipynb")) if path.parent.name != ".ipynb_checkpoints"]


def course_folder(wanted: Path | None = None) -> Path:
    """A folder with the notebooks that may be written: the checkout's own, else a copy in `wanted` or ./fedlab-course.

    The copy includes the manual. A file that is there already is left as it is. Raises BadInput when the notebooks are
    missing or the copy fails.
    """
    if wanted is None and not _INSTALLED.is_dir() and (_CHECKOUT / FIRST).is_file():
        _trust(_CHECKOUT)
        return _CHECKOUT
    source = course_source()
    target = Path(wanted or "fedlab-course")
    files = notebooks(source) + [page for pattern in PAGES for page in source.glob(pattern)]
    copies = {target / file.relative_to(source): file for file in files}
    copies[target / "docs/data-sources.md"] = data_folder() / "SOURCES.md"
    try:
        target.mkdir(parents=True, exist_ok=True)
        for mine, file in copies.items():
            if not mine.exists():
                mine.parent.mkdir(parents=True, exist_ok=True)
                _copy(file, mine)
    except OSError as error:
        raise BadInput(f"{target} cannot be written ({error.strerror}); choose another folder: fedlab lab "
                       "FOLDER") from None
    _trust(source)
    return target


def _trust(source: Path) -> None:
    """Sign the shipped notebooks. With one untrusted stored output, JupyterLab draws no widget after a reload.

    A signature covers content, not a path, so it holds for an unchanged copy and for nothing else in the user's folder.
    """
    try:
        import nbformat
        from jupyter_core.paths import jupyter_data_dir
        from nbformat.sign import NotebookNotary

        Path(jupyter_data_dir()).mkdir(parents=True, exist_ok=True, mode=0o700)
        notary = NotebookNotary(data_dir=jupyter_data_dir())
        with closing(notary.store):
            for file in _shipped(source):
                notary.sign(nbformat.read(file, as_version=4))
    except Exception as error:   # noqa: BLE001   the course works without signatures
        print(f"the notebooks could not be marked as trusted ({error}); if a reload hides the lab, run its cell again",
              file=sys.stderr)


def _shipped(source: Path) -> list[Path]:
    """The notebooks as released. A checkout is also a working folder, so only its committed files count."""
    def listed(*command: str) -> set[Path]:
        found = subprocess.run(["git", *command, "-z", "--name-only", "HEAD"], cwd=source, capture_output=True)
        if found.returncode:
            raise BadInput(f"{source} is neither installed nor in a Git repository")
        return {source / os.fsdecode(name) for name in found.stdout.split(b"\0")}

    if source == _INSTALLED:
        return notebooks(source)
    return sorted({*notebooks(source)} & listed("ls-tree", "-r") - listed("diff", "--relative"))


def _copy(file: Path, copy: Path) -> None:
    content = file.read_bytes()
    if file.suffix == ".md":
        for link, moved in MOVED_LINKS.items():
            content = content.replace(link.encode(), moved.encode())
    write_whole(copy, [content])   # a torn copy would be kept for ever


def open_lab(wanted: Path | None = None, browser: bool = True) -> int:
    """Run JupyterLab on the first notebook until it is closed; its exit status."""
    folder = course_folder(wanted)
    print(f"opening JupyterLab on {folder / FIRST}; stop it with Ctrl-C", file=sys.stderr)
    # By address and not as a file: then the address that is printed opens the notebook, too. -y: one Ctrl-C ends all.
    command = [sys.executable, "-m", "jupyterlab", f"--ServerApp.root_dir={folder.resolve()}",
               f"--LabApp.default_url=/lab/tree/{FIRST}", "-y", *QUIET, *([] if browser else ["--no-browser"])]
    if hasattr(os, "geteuid") and os.geteuid() == 0:
        command.append("--allow-root")   # in a container there is often nobody else
    # No flag reaches the page's settings (no news, rendered Markdown); the user's own settings still count.
    folders = os.environ.get("JUPYTER_CONFIG_PATH"), str(Path(__file__).with_name("jupyter"))
    os.environ["JUPYTER_CONFIG_PATH"] = os.pathsep.join(filter(None, folders))
    if os.name != "nt":   # JupyterLab in this very process: it gets every signal itself, and its status is ours
        os.execv(command[0], command)
    try:
        return subprocess.run(command).returncode
    except KeyboardInterrupt:
        return 0
