"""Choose a table, or one per client: files of the page's machine or a path on the kernel's."""

from __future__ import annotations

import html
import re
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple
from weakref import WeakSet

import ipywidgets as w
import traitlets

from ...core.advice import advising
from ...core.data.favourable import evident_favourable
from ...core.decoding import Encoding, NotUnicode
from ...core.errors import BadInput
from ...readers.tables import client_tables
from ...readers.tables.client_tables import Source, Sources
from ...readers.tables.read_table import load_table
from ...readers.tables.table import Table
from ..kit.explain import explained
from ..kit.field_types import NOTHING
from ..state.settings.screen_advice import ON_SCREEN
from . import data_html
from .data_texts import ENCODINGS, NO_HEADER, WORDS
from .upload import Upload

if TYPE_CHECKING:
    import pandas as pd  # slow to import, and whoever has no file of their own does without


class Files(NamedTuple):
    """What was chosen: one file or several, and the `path` that `fl.from_file` takes for them.

    `undivided` are the same files with any splits as clients, for the runs of version 0.5.
    """

    sources: Source | Sources
    path: str | list[str]
    undivided: Sources | None = None
    location: Path | None = None   # of the file or folder, if it was read from the kernel's disk
    uploads: tuple[tuple[bytes, str], ...] = ()   # the content and name of each file, if it was not
    encoding: Encoding = None

    def load(self, names: list[str] | None = None, as_earlier: bool = False, **changes: Any) -> Table:
        sources = as_earlier and self.undivided or self.sources
        how = {"names": names, "numbered": True, "semicolons": as_earlier, "encoding": self.encoding} | changes
        if isinstance(sources, Sources):
            return client_tables.load_tables(sources, **how)
        return load_table(*sources, **how, is_alone=False)


def choice(name: str, layout: w.Layout | dict, **keys) -> w.Dropdown:
    """A dropdown of columns, or of values."""
    return w.Dropdown(description=name, layout=layout, style={"description_width": ""}, **keys)


def offer(control: w.Dropdown, columns, found, none: bool, called: str = "none") -> None:
    """Offer columns by their names, and none where that may be; `found` is chosen, else none or the last column.
    called: what choosing none is called."""
    control.options = [*([(called, NOTHING)] if none else []), *((str(c), c) for c in columns)]
    control.value = found if found is not None else NOTHING if none else columns[-1]


def offer_labels(control: w.Dropdown, labels: Sequence[Any]) -> None:
    """Ask for the favourable label, unless it is evident."""
    evident = evident_favourable(labels)
    offer(control, labels, None if evident is None else labels[evident], none=True, called="Choose…")


def offer_splits(control: w.Dropdown, columns: Sequence[Any]) -> None:
    """Offer a random split, and one by each column as times or IDs. A value holds the reader's argument as a pair."""
    ways = [(f"By {way}: {name}", ((f"split_by_{way.lower()}", name),)) for way in ("time", "ID") for name in columns]
    control.options = [("Random", ()), *ways]
    control.value = ()


def chosen(control: w.Dropdown):
    """The column that is chosen, or None."""
    return None if control.value == NOTHING else control.value


def chosen_groups(*controls: w.Dropdown) -> Any:
    """The sensitive column that is chosen, a list of several, or None."""
    names = [*dict.fromkeys(name for name in map(chosen, controls) if name is not None)]
    return names if len(names) > 1 else next(iter(names), None)


class Status(w.HTML):
    """One line that says what goes on or what is wrong, and does work on a thread: the page answers meanwhile."""

    def __init__(self, **keys):
        self._dismissed: WeakSet[threading.Thread] = WeakSet()
        super().__init__(**keys)
        self.thread: threading.Thread | None = None

    def clear(self) -> None:
        """Empty the line. A job that is still at work no longer writes to it, or holds up the next."""
        if self.thread is not None:
            self._dismissed.add(self.thread)
            self.thread = None
        self.say()

    @traitlets.validate("value")
    def _unless_dismissed(self, proposal) -> str:
        return self.value if threading.current_thread() in self._dismissed else proposal.value

    def say(self, *lines: str) -> None:
        text = "<br>".join(map(html.escape, lines))
        self.value = f'<div role="status">{text}</div>' if text else ""

    def problem(self, text: str) -> None:
        self.value = f'<div role="alert" class="fl-notice"><b>{html.escape(text)}</b></div>'

    @property
    def busy(self) -> bool:
        return self.thread is not None and self.thread.is_alive()

    def work(self, job: Callable[[], None], saying: str) -> None:
        """Start the job; what it raises is said here. While one is at work another is ignored."""
        if self.busy:
            return
        self.say(saying)
        self.thread = threading.Thread(target=self.guarded, args=(job,), daemon=True)
        self.thread.start()

    def guarded(self, job: Callable[[], None]) -> None:
        """Do the job; an error is said here, since on a thread nobody else would see it."""
        try:
            with advising(ON_SCREEN):
                job()
        except BadInput as error:
            self.problem(str(error))
        except Exception as error:   # noqa: BLE001
            self.problem(f"{type(error).__name__}: {error}")


class FileChooser(w.VBox):
    """A button for files and a box for a path; beneath them the first rows of what was read.

    Several files, or a folder, are one table per client. on_read(frame, name) is called with what was read, on the
    thread that read it. `table`, `frame` and `name` hold it, and `files` what it was read from.
    on_folder(path) may take a path that holds no tables, and says whether it did.
    """

    def __init__(self, on_read: Callable[[pd.DataFrame, str], None],
                 on_folder: Callable[[Path], bool] = lambda _: False):
        self.on_read, self.on_folder, self.name = on_read, on_folder, ""
        self.table: Table | None = None
        self.frame: pd.DataFrame | None = None
        self.files: Files | None = None
        self.path_when_read = ""
        self.is_behind = False   # whether an upload was chosen since the last table was read
        wide, plain = w.Layout(width="auto", min_width="0"), {"description_width": ""}
        self.upload = Upload().add_class("fl-upload")
        self.path = w.Text(description="Or a path", placeholder="/data/people.csv",
                           layout=wide, style=plain, continuous_update=False)
        self.go = w.Button(description="Load", tooltip="Load the file at this path",
                             layout=w.Layout(width="auto")).add_class("fl-small")
        self.names = w.Text(description="Column names", placeholder="age, sex, diagnosis", style=plain,
                            layout={"width": "auto", "min_width": "0"}, continuous_update=False)   # hidden on its own
        self.names.observe(self._renamed, "value")
        self._names = explained(self.names, WORDS["column names"]).add_class("fl-field")
        self._names.layout.display = "none"
        self.encoding = choice("Encoding", {"width": "auto", "min_width": "0"}, options=ENCODINGS)
        self.encoding.observe(self._decode_again, "value")
        self._encoding = explained(self.encoding, WORDS["encoding"]).add_class("fl-field")
        self._encoding.layout.display = "none"
        self._undecoded: tuple[Files, str] | None = None   # files that need an encoding, and their title
        self.status, self.preview = Status(layout=wide), w.HTML(layout=wide)
        self.upload.on_msg(lambda _, message, pieces: self.status.guarded(lambda: self._receive(message, pieces)))
        self.go.on_click(lambda _: self._typed())
        path = w.HBox([self.path, self.go], layout=wide).add_class("fl-path")
        super().__init__([explained(self.upload, WORDS["your file"]),
                          explained(path, WORDS["a path"]).add_class("fl-field"),
                          self._encoding, self._names, self.status, self.preview], layout=wide)
        self.add_class("fl-chooser")

    def read(self, source: str | Path | bytes, name: str = "") -> None:
        """Read a path or the content of a file and hand it on. Raises BadInput, and then shows what was there."""
        if isinstance(source, bytes):
            self._load(Files((source, name), name, uploads=((source, name),)), name)
        elif self.on_folder(Path(source).expanduser()):
            self.table = self.frame = self.files = None
            self.is_behind = False
            self.path_when_read, self.preview.value, self._names.layout.display = self.path.value, "", "none"
            self.status.say("")
        elif client_tables.is_several(source):
            folder = Path(source).expanduser().resolve().name
            sources, undivided = (client_tables.sources_of(source, as_earlier=then) for then in (False, True))
            self._load(Files(sources, folder, undivided, Path(source).expanduser().resolve()), name or folder)
        else:
            name, location = name or Path(source).name, Path(source).expanduser().absolute()
            self._load(Files((location, name), name, location=location), name)

    def show(self, frame: pd.DataFrame, name: str) -> None:
        """Take a table that is in memory already."""
        self._show(Table.of(frame), frame, None, name)

    def _load(self, files: Files, title: str, names: list[str] | None = None) -> None:
        if self._undecoded and self._undecoded[0] != files._replace(encoding=None):
            self._undecoded, self._encoding.layout.display = None, "none"
        try:
            table = files.load(names)
        except NotUnicode as error:
            if not self._undecoded:
                self.encoding.value = None
            self._undecoded, self._encoding.layout.display = (files._replace(encoding=None), title), None
            raise BadInput(f"{error}, or choose its Encoding") from None
        self._show(table, table.frame, files, title, named=names is not None)

    def _show(self, table: Table, frame: pd.DataFrame, files: Files | None, name: str, named: bool = False) -> None:
        self.files = None   # so that clearing the names reads nothing
        if not named:
            self.names.value = ""
        self.table, self.frame, self.files, self.name = table, frame, files, name
        self.path_when_read, self.is_behind = self.path.value, False
        headerless = not all(file.get("header", True) for file in table.files)
        self._names.layout.display = None if headerless or named else "none"
        self.preview.value = data_html.preview(frame, name)
        self.status.say(NO_HEADER if headerless and not named else "")
        self.on_read(frame, name)

    def _receive(self, message: dict[str, Any], pieces: Sequence[memoryview]) -> None:
        if self.status.thread is not None:   # or these files would be dropped while earlier ones are read
            self.status.thread.join()
        self.is_behind = True
        if files := self.upload.receive(message, pieces):
            self.status.work(lambda: self._read_files(files), f"Reading {files[0][1]} …")
        else:
            self.status.say(f"Uploading {self.upload.chosen[0][0]} …")

    def _read_files(self, files: list[tuple[bytes, str]]) -> None:
        if len(files) == 1:
            return self.read(*files[0])
        paths = [Path(name) for _, name in files]
        named = client_tables.by_client(client_tables.client_names(paths), files)
        chosen = Files(client_tables.of_files(paths, files), [name for _, name in named.values()], Sources(named),
                       uploads=tuple(files))
        return self._load(chosen, client_tables.title(named))

    def _decode_again(self, change) -> None:
        if self._undecoded and change.new:
            files, title = self._undecoded
            self.status.work(lambda: self._load(files._replace(encoding=change.new), title), f"Reading {title} …")

    def _renamed(self, change) -> None:
        if (files := self.files) and self.table is not None:
            names = [name.strip() for name in re.split("[,;\t]", change.new) if name.strip()] or None
            width = self.table.frame.shape[1] - (self.table.client is not None)
            if names is not None and len(names) != width:
                self.status.problem(f"You gave {len(names)} names for {width} columns. Separate them with commas.")
            else:
                self.status.work(lambda: self._load(files, self.name, names), f"Reading {self.name} …")

    def _typed(self) -> None:
        path = self.path.value.strip().strip("\"'")
        if path:
            self.status.work(lambda: self.read(path), f"Reading {path} …")
        else:
            self.status.problem("Enter the path of a table first, or choose a file with the button above.")
