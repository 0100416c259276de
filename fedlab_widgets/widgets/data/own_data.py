"""Data of one's own: choose a file, say which column is what, see who holds how many rows, and use it."""

from __future__ import annotations

import html
import warnings
from collections.abc import Callable
from functools import partial
from pathlib import Path

import ipywidgets as w

from ...core.errors import BadInput
from ...core.language import translate
from ...core.random import turns
from ...parts.partition.base import Partition
from ...parts.partition.natural import Natural
from ...parts.task.arrays import Arrays
from ...parts.task.frame import from_table, made_by
from ...parts.task.frame_plan import plan
from ...parts.task.frame_roles import personal_columns
from ...parts.task.interactions import from_interactions
from ...parts.task.origin import read_from
from ...readers.features import TEXT_BACKBONE
from ...stored import earlier_tables
from ..kit.explain import explained
from ..kit.field_types import NOTHING
from ..kit.style import Names
from . import data_html, guess_columns, text_table
from .data_html import LOOK
from .data_texts import HERE, WORDS
from .file_chooser import FileChooser, Status, choice, chosen, chosen_groups, offer, offer_labels, offer_splits
from .photo_folder import PhotoFolder, has_photos

OnTask = Callable[[Arrays, Partition | None], None]
KINDS = [("Classification", "classification"), ("Regression", "regression"), ("Recommendation", "recommendation"),
         ("Text classification", "texts")]
MISSING = [("Impute", "category"), ("Drop the row", "drop")]
UNCHOSEN = object()   # the target until the user has chosen; "none" is a choice, for clustering


class YourFile(w.VBox):
    """The panel for a file of one's own. on_task(task, partition) is called by "Use these data": `Natural()` where a
    column says who holds a row, else None. `plan` holds how the columns would be used, None while that is not possible.
    The target is never guessed, because a model of the wrong column trains without any error.

    >>> import pandas as pd
    >>> panel = YourFile(lambda task, partition: print(task.title, task.labels, repr(partition)))
    >>> panel.chooser.show(pd.DataFrame({"age": [20, 30, 40] * 10, "site": ["a", "b"] * 15,
    ...                                  "ok": ["no"] * 15 + ["yes"] * 15}), "people.csv")
    >>> panel.outcome.value = "ok"
    >>> panel.use()
    people.csv ('no', 'yes') Natural()
    """

    def __init__(self, on_task: OnTask):
        self.on_task, self.plan, self._quiet, self._mutex = on_task, None, False, turns.Lock()
        wide = w.Layout(width="auto", min_width="0")
        self.wide = wide
        self.uploads_in_use: list[tuple[bytes, str]] = []
        self.chooser = FileChooser(self._read, self._read_photos)
        self.chooser.path.placeholder = "A table, or a folder of photos"
        self.photos: PhotoFolder | None = None

        self.outcome, self.favourable = choice("Target", wide), choice("Favourable label", wide)
        self.sensitive, self.client = choice("Sensitive attribute", wide), choice("Client column", wide)
        self.intersect = choice("Intersect with", wide)
        self.kind = choice("Task", wide, options=KINDS)
        self.missing = choice("Missing values", wide, options=MISSING)
        self.split, self.text = choice("Test split", wide), choice("Text column", wide)
        self.model = w.Text(TEXT_BACKBONE, description="Pretrained model", layout=wide, style={"description_width": ""})
        self.keep = w.Checkbox(False, description="Keep a copy of the data in the run folder", indent=False,
                               layout=wide)
        self.leave_out: dict[object, w.Checkbox] = {}
        self._suggested: list[object] = []   # ticked at first, so unticking one includes it
        self._personal: list[object] = []   # those of them that the reader leaves out by itself, and reports
        self._boxes = w.Box(layout=wide).add_class("fl-columns")
        columns = w.Box([w.Label("Exclude"), self._boxes], layout=wide).add_class("fl-out")
        self.counts, self.status = w.HTML(layout=wide), Status(layout=wide)
        self.button = w.Button(description="Use these data", icon="check", button_style="primary",
                               tooltip="Train on this file", layout=w.Layout(width="auto", align_self="flex-start"))
        self.button.on_click(lambda _: self.status.work(self.use, "Preparing the columns …"))
        for control in (self.outcome, self.kind, self.favourable, self.sensitive, self.client, self.missing,
                        self.split, self.keep, self.text, self.model, self.intersect):
            control.observe(self._chosen, "value")
        named = {"target": self.outcome, "kind of task": self.kind, "favourable label": self.favourable,
                 "sensitive attribute": self.sensitive, "intersect with": self.intersect,
                 "client": self.client, "excluded columns": columns, "missing values": self.missing,
                 "test split": self.split, "keeping a copy": self.keep}
        rows = {name: explained(c, WORDS[name]).add_class("fl-field") for name, c in named.items()}
        self._rows = tuple(rows.values())
        self._ranking_rows = tuple(rows[name] for name in ("target", "kind of task", "client", "keeping a copy"))
        text = explained(self.text, WORDS["text column"]).add_class("fl-field")
        model = explained(self.model, WORDS["pretrained model"]).add_class("fl-field")
        self._text_rows = (*self._rows[:2], text, model, *self._rows[2:6], rows["keeping a copy"])
        self.choices = w.VBox(self._rows, layout=wide).add_class("fl-roles")
        use = explained(self.button, WORDS["using these data"])
        self.below = w.VBox([self.choices, use, self.status, self.counts],
                            layout=w.Layout(width="auto", min_width="0", display="none")).add_class("fl-below")
        super().__init__([w.HTML(f"{LOOK}<p class=fl-here>{HERE}</p>", layout=wide), self.chooser, self.below, Names()],
                         layout=wide)
        self.add_class("fl-form").add_class("fl-your-file")

    def require_file(self) -> None:
        """Raise BadInput unless the file that the user has chosen is loaded."""
        chooser = self.chooser
        if chooser.status.busy or self.status.busy:
            raise BadInput(translate("Your file is still being read. Try again when it has loaded."))
        if chooser.path.value.strip() and chooser.path.value != chooser.path_when_read:
            raise BadInput(translate("{path} is not loaded. Press Load, or clear the path.", path=chooser.path.value))
        if chooser.is_behind:
            raise BadInput(translate("{name} is not loaded. Wait for it, or load another file.",
                                     name=chooser.upload.chosen[0][0]))
        if chooser.frame is None and self.photos is None:
            raise BadInput(translate("No file is loaded. Choose a file, or another dataset."))

    def use(self) -> None:
        """What the button does. Raises BadInput where the columns cannot be used, and what on_task raises."""
        if self.photos is not None:
            self._use_photos(self.photos.task())
            return
        with self._mutex:
            if self.chooser.frame is None:
                raise BadInput("no file is loaded; choose one first")
            if question := self._question():
                raise BadInput(question)
            table, how, name, keep = self.chooser.table, self._roles(), self.chooser.name, self.keep.value
            frame, files = self.chooser.frame, self.chooser.files
            ranked = self._interactions() if self._ranks else None
            text = self.text.value if self._classifies_texts else None
        texts = None if text is None else text_table.text_task(frame, text, self.model.value.strip(), how, name, keep)
        earlier = None if table.client else partial(earlier_tables.of_frame, frame)
        if files and not files.undivided:
            earlier = partial(earlier_tables.of_file, files.sources[0])
        names = next(({"names": file["names"]} for file in table.files if file.get("names")), {})
        names |= {"encoding": files.encoding} if files and files.encoding else {}
        undivided = files and partial(files.load, names.get("names"), as_earlier=True)

        def load(**as_earlier):
            return files.load(names.get("names"), **as_earlier) if files and as_earlier else table

        task = texts or ranked or from_table(load, earlier, how, name, keep, undivided=undivided)
        if files and ranked is None and texts is None:
            task = made_by(task, f"fl.from_file({files.path!r}, ", how | names, name)
        elif files and ranked is not None:
            source = f"({files.path!r}," + f" encoding={files.encoding!r}," * bool(files.encoding)
            task = ranked.model_copy(update={"made_by": ranked.made_by.replace("(frame,", source, 1)})
        if files:
            read_from(task, files.location)
        self.uploads_in_use = [*files.uploads] if files else []
        self.on_task(task, Natural() if how["client"] is not None and task.names_clients else None)
        is_shown = html.escape(str(task.report)) in self.counts.value
        self.status.say(f"In use: {name}." if is_shown else f"In use: {name}. {task.report}")

    def _read_photos(self, path: Path) -> bool:
        if not has_photos(path):
            return False
        photos = PhotoFolder(path, self._photo_choice)
        with self._mutex:
            self.photos = self.plan = photos
            self.choices.children, self.counts.value = photos.rows, photos.about
            self.button.disabled, self.below.layout.display = False, None
            self.status.say("")
        return True

    def _photo_choice(self) -> None:
        if self.photos is not None:
            self.counts.value = self.photos.about

    def _use_photos(self, task: Arrays) -> None:
        self.uploads_in_use = []
        self.on_task(task, Natural() if task.names_clients else None)
        self.status.say(f"In use: {task.title}.")

    @property
    def _classifies_texts(self) -> bool:
        return self.kind.value == "texts"

    @property
    def _groups(self) -> object:
        return chosen_groups(self.sensitive, self.intersect)

    @property
    def _ranks(self) -> bool:
        return self.kind.value == "recommendation"

    def _interactions(self) -> Arrays:
        """The recommendation task, whose users are the clients and whose items are the target."""
        if chosen(self.client) is None:
            raise BadInput("recommendation needs a column of users; choose it as the User column")
        with warnings.catch_warnings(action="ignore"):   # the panel shows the report
            return from_interactions(self.chooser.table, chosen(self.client), self.outcome.value,
                                     name=self.chooser.name, keep_rows=self.keep.value)

    def _roles(self) -> dict:
        kind, outcome = self.kind.value, chosen(self.outcome)
        target = {"kind": kind} if kind == "regression" else {"favourable": chosen(self.favourable)}
        if kind == "classification" and outcome in self.chooser.frame and kind != guess_columns.task_kind(
                self.chooser.frame, outcome):
            target["kind"] = kind   # the user's choice overrides the reader's
        files = self.chooser.table.client   # unless it is excluded, it names the clients
        unused = [files] if files is not None and chosen(self.client) is None else []
        split = dict(self.split.value)
        taken = (chosen(self.outcome), *map(chosen, (self.sensitive, self.intersect, self.client)),
                 split.get("split_by_id"))
        ticked = [c for c, box in self.leave_out.items() if box.value and c not in self._personal]
        unticked = tuple(c for c in self._suggested if not self.leave_out[c].value and c not in taken)
        return {"outcome": chosen(self.outcome), **target, **split, **({"include": unticked} if unticked else {}),
                "sensitive": self._groups, "client": chosen(self.client), "missing": self.missing.value,
                "exclude": (*ticked, *unused)}

    def _read(self, frame, name: str) -> None:
        """Offer the columns of a new table, with guesses of the sensitive attribute and the client column."""
        with self._mutex:
            self._quiet, self.photos = True, None
            files = self.chooser.table.client
            group = guess_columns.guess(frame, "group", (files,))
            client = guess_columns.guess(frame, "client", (group,)) if files is None else files
            offer(self.sensitive, frame.columns, group, none=True)
            offer(self.intersect, frame.columns, None, none=True)
            offer(self.client, frame.columns, client, none=True)
            columns = [(str(column), column) for column in frame.columns]
            self.outcome.options = [("Choose…", UNCHOSEN), *columns, ("none", NOTHING)]
            self.outcome.value = UNCHOSEN
            self.kind.value = "classification"
            offer_splits(self.split, frame.columns)
            self._suggested = suggested = [c for c in guess_columns.to_leave_out(frame) if c != files]
            self._personal = [*personal_columns(self.chooser.table)]
            old = tuple(self.leave_out.values())
            self.leave_out = {c: w.Checkbox(c in suggested, description=str(c), indent=False, layout=self.wide)
                              for c in frame.columns if c != files}
            for box in self.leave_out.values():
                box.observe(self._chosen, "value")
            self._offer_values()
            if (user := guess_columns.user_column(frame)) is not None:
                self.client.value = user
                self.kind.value = "recommendation"
            offer(self.text, frame.columns, prose := text_table.text_column(frame), none=False)
            if prose is not None:
                self.kind.value = "texts"
            self.below.layout.display = None
            self._quiet = False
            self._follow()
            for box in old:
                box.close()

    def _chosen(self, change) -> None:
        with self._mutex:
            if self._quiet or self.chooser.frame is None:
                return
            if change.owner is self.outcome or change.old == "recommendation" and change.owner is self.kind:
                self._quiet, kind = True, self.kind.value
                self._offer_values()
                if kind in ("recommendation", "texts") or change.owner is self.kind:
                    self.kind.value = kind
                self._quiet = False
            self._follow()

    def _offer_values(self) -> None:
        values = []
        if (outcome := chosen(self.outcome)) not in (None, UNCHOSEN):
            values = guess_columns.outcomes(self.chooser.table, outcome)
            self.kind.value = guess_columns.task_kind(self.chooser.frame, outcome)
        offer_labels(self.favourable, values)

    def _follow(self) -> None:
        """The counts and warnings for what is chosen, or why it cannot be."""
        roles = {self.outcome.value, self.sensitive.value, self.intersect.value, self.client.value}
        free = [box for name, box in self.leave_out.items() if name not in roles]
        if self._boxes.children != tuple(free):
            self._boxes.children = free
        self.favourable.disabled = self.kind.value == "regression"
        self.choices.children = {"recommendation": self._ranking_rows, "texts": self._text_rows}.get(
            self.kind.value, self._rows)
        self.outcome.description, self.client.description = (
            ("Item column", "User column") if self._ranks else ("Target", "Client column"))
        self.plan = None
        self.status.guarded(self._plan)
        self.button.disabled = self.plan is None or bool(self._question())
        self.counts.value = self._counts() if self.plan is not None else ""

    def _question(self) -> str:
        """What the user must still choose, if anything."""
        if self.outcome.value is UNCHOSEN:
            return translate("Choose the target: the column to predict.")
        compares = self.kind.value in ("classification", "texts") and self._groups is not None
        if compares and len(self.favourable.options) > 2 and chosen(self.favourable) is None:
            return translate("Choose the favourable label: the class that is good to get.")
        return ""

    def _plan(self) -> None:
        if self.outcome.value is UNCHOSEN:
            self.status.say(self._question())
            return
        if self._classifies_texts:
            self.plan = text_table.described(self.chooser.frame, self.text.value, chosen(self.outcome))
        else:
            self.plan = self._interactions() if self._ranks else plan(self.chooser.table, **self._roles())
        self.status.say(self._question())

    def _counts(self) -> str:
        if self._classifies_texts:
            return f"<p>{html.escape(self.plan)}</p>"
        if self._ranks:
            return f"<p>{html.escape(str(self.plan.report))} Each user is a client.</p>"
        p, tables, notes = self.plan.layout.rows, [], []
        said = [self.plan.report.text()]
        outcome, group, client = self.outcome.label, self.plan.layout.roles.sensitive, chosen(self.client)
        by_outcome = data_html.means if p.kind == "regression" else data_html.counts
        if client is not None and group is not None and p.kind != "regression":
            tables.append(data_html.counts(p.client, p.group, str(client), str(group)))
        elif client is not None:
            tables.append(by_outcome(p.client, p.y, str(client), str(outcome)))
        if group is not None:
            tables.append(by_outcome(p.group, p.y, str(group), str(outcome)))
            notes.append(data_html.few(p.group, "group"))
        else:
            said.append("No sensitive attribute: the lab will train, but not evaluate group fairness.")
        if client is not None:
            notes.append(data_html.few(p.client, "client"))
            if len(p.client.different) < 2:
                notes.append(f"{client} has only the value {p.client.different[0]}, so there is a single client.")
        else:
            said.append("No client column: the rows are split by the partition chosen in the settings.")
        return (f"<p>{html.escape(' '.join(said))}</p><div class=fl-tables>{''.join(tables)}</div>"
                + "".join(map(data_html.note, notes)))
