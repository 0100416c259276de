"""The tab "Audit predictions": somebody's predictions, read as the lab reads its own; nothing is trained."""

from __future__ import annotations

import html
from dataclasses import replace
from pathlib import Path

import ipywidgets as w
import numpy as np

from ...core.data.favourable import NO, YES, evident_favourable
from ...core.errors import BadInput
from ...core.identifiers import matcher
from ...core.random import turns
from ...disparity.audit import Audit, audit
from ...disparity.reading_html import finding
from ...disparity.rows_to_audit import rows_to_audit
from ...readers.report import as_sentence
from ...readers.shipped import read_adult
from ..data import guess_columns
from ..data.data_html import LOOK
from ..data.data_texts import HERE, WORDS
from ..data.file_chooser import FileChooser, Status, choice, chosen, offer, offer_labels
from ..disparity.slice_finder import SliceFinder
from ..disparity.what_if import WhatIf
from ..kit.closing import close_all
from ..kit.explain import explained
from ..kit.field_types import NOTHING
from ..kit.style import Names
from .group_picker import Groups
from .save_audit import Summary, pictures

ROLES = {   # what a control is called, and the word its "?" says
    "outcome": ("True label", "true label"), "prediction": ("Prediction", "prediction"),
    "group": ("Sensitive attribute", "sensitive attribute"), "client": ("Client column", "client column of "
                                                                                            "predictions"),
    "id": ("ID column", "ID column of predictions"), "favourable": ("Favourable label", "favourable label")}
SAID = "<p>The predictions are in <b>{prediction}</b>; the true labels are in <b>{outcome}</b>.</p>"
ABOUT = "Audit the predictions of any model for group fairness. Nothing is trained."
ALONE = "Without true labels, only selection rates are compared, not accuracy or error rates."
FADED = "<style>.fl-audit-outdated{opacity:.4}</style>"
SLOW = "Computing the null range, which takes a moment with three or more groups …"
EXAMPLE = ("Example: 2,000 test samples of Adult (1994 US census), with predictions from a logistic regression on the "
           "training set. The five sites are synthetic: sites 1 and 2 have mostly women. Press Run the audit.")


class AuditTab(w.VBox):
    """Choose a table of predictions, say which column is what, read it; save a summary of it.

    `audit` is the last one and `panel` its `WhatIf`. Rows with a gap in one of the columns are left out, and counted.
    out: the folder for summaries (`./runs/audits`).
    """

    def __init__(self, out: str | Path | None = None):
        self.audit: Audit | None = None
        self.panel: WhatIf | None = None
        self._quiet, self._mutex = False, turns.Lock()
        wide = w.Layout(width="auto", min_width="0")
        self.chooser = FileChooser(self._offer)
        self.example = w.Button(description="Try an example", icon="flask", layout=w.Layout(width="auto"),
                                tooltip="Create a small table of predictions from the Adult dataset")
        self.example.on_click(lambda _: self.chooser.status.work(self.try_example, "Creating an example …"))
        self.controls = {role: choice(called, wide) for role, (called, _) in ROLES.items() if role != "group"}
        self.groups = Groups(ROLES["group"][0], wide)
        self.controls["group"] = self.groups.columns[0]
        self.said = w.HTML(layout=wide)   # the two roles in words: swapped, they acquit whoever decides
        for role in ("outcome", "prediction"):
            self.controls[role].observe(self._values, "value")
        self.button = w.Button(description="Run the audit", icon="balance-scale", button_style="primary",
                               tooltip="Compare the predictions between groups",
                               layout=w.Layout(width="auto"))
        self.button.on_click(lambda _: self.status.work(self.read, "Auditing …"))
        self.status = Status(layout=w.Layout(flex="1 1 0", min_width="0"))
        self.result = w.VBox(layout=w.Layout(width="100%", margin="12px 0 0"))
        self.summary = Summary(out)
        for control in {*self.controls.values(), *self.groups.columns, *self.groups.ranges}:
            control.observe(lambda _: self._fade(True), "value")
        rows = [self.groups if role == "group" else explained(self.controls[role], WORDS[word]).add_class(
            "fl-field") for role, (_, word) in ROLES.items()]
        press = w.HBox([explained(self.button, WORDS["audit"]), self.status],
                       layout=w.Layout(align_items="center", grid_gap="12px"))
        self.below = w.VBox([*rows, self.said, press], layout=w.Layout(width="auto", display="none"))
        about = w.HTML(f"{LOOK}{FADED}<p>{ABOUT} <b>{HERE}</b></p>", layout=wide)
        example = explained(self.example, WORDS["the example"])
        form = w.VBox([about, example, self.chooser, self.below, Names()], layout=wide)
        form.add_class("fl-form").add_class("fl-your-file")
        super().__init__([form, self.result], layout=w.Layout(width="100%"))

    def read(self) -> None:
        """What the button does. Raises BadInput where the columns cannot be read so."""
        with self._mutex:
            table, name = self.chooser.table, self.chooser.name
            roles = {role: chosen(c) for role, c in self.controls.items()}
        if table is None:
            raise BadInput("no table is loaded; choose a file, or try the example")
        good, person = roles.pop("favourable"), roles.pop("id")
        if roles["prediction"] is None:
            raise BadInput("no prediction column is selected; choose it above")
        roles["group"], bins = self.groups.chosen()
        groups = roles["group"] if isinstance(roles["group"], list) else [roles["group"]]
        classes = [roles["outcome"], roles["prediction"], *(group for group in groups if group not in (bins or ()))]
        used, roles["client"], said = rows_to_audit(table.with_identifiers(classes, roles["client"]), **roles)
        _must_be_labels(table.frame[roles["prediction"]])
        if good is None:
            raise BadInput("no favourable label is selected; choose above which label is good to get")
        told = audit(used, **roles, id=person, bins=bins, favourable=good, source=name)
        alone = "" if told.labelled.truth_known else ALONE
        told = replace(told, notes=tuple(filter(None, (said, *table.notes, *told.notes, alone))))
        if len(told.groups) > 2:
            self.status.say(SLOW)
        panel = WhatIf.of(told)
        with self._mutex:
            self._clear()
            self.audit, self.panel = told, panel
            self.summary.show(told, name)
            found = w.HTML(finding(told._with_error_rates(panel.reading))).add_class("fl-finding")
            self.result.children = (found, self.summary, panel, SliceFinder(told.slices_in_steps), *pictures(told))
            self._fade(False)
        self.status.say(" ".join(map(as_sentence, told.notes)))

    def _fade(self, outdated: bool) -> None:
        """A result of other choices stays readable, but cannot be saved."""
        (self.result.add_class if outdated else self.result.remove_class)("fl-audit-outdated")
        self.summary.disable(outdated)
        if outdated:   # an earlier refusal no longer applies either
            self.status.say("" if self.audit is None else "The choices have changed. Run the audit again.")

    def try_example(self) -> None:
        """A table of predictions from data that come with the lab: about two seconds of work."""
        self.chooser.show(example(), "example")
        self.controls["favourable"].value = ">50K"
        self.chooser.status.say(EXAMPLE)

    def _offer(self, frame, name: str) -> None:
        """Offer the columns of a new table, with guesses of what they are."""
        with self._mutex:
            self._quiet, taken = True, []
            offer_labels(self.controls["favourable"], ())
            offer(self.controls["id"], frame.columns, None, none=True)
            for role in ("prediction", "outcome", "group", "client"):
                found = guess_columns.guess(frame, role, tuple(taken))
                if role == "group":
                    self.groups.offer(frame, found)
                elif role == "client":
                    offer(self.controls[role], frame.columns, self.chooser.table.client or found, none=True)
                else:   # without a prediction by its name, what looks like an outcome may be the decision
                    truth, decision = role == "outcome", self.controls["prediction"].value
                    if truth and (decision == NOTHING or found and not _alike(self.chooser.table, found, decision)):
                        found = None
                    offer(self.controls[role], frame.columns, found, none=truth or found is None,
                          called="none" if truth else "choose a column")
                taken.append(self.controls[role].value)
            self._quiet = False
            self._values()
            self.below.layout.display = None
            self._clear()
            self.status.say("")

    def _clear(self) -> None:
        old, self.result.children, self.panel, self.audit = self.result.children, (), None, None
        close_all(old, keep=self.summary)

    def _values(self, _=None) -> None:
        """Offer the answers that there are as the favourable one."""
        with self._mutex:
            if self._quiet or self.chooser.frame is None:
                return
            table, box, before = self.chooser.table, self.controls["favourable"], self.controls["favourable"].value
            named = {role: chosen(self.controls[role]) for role in ("outcome", "prediction")}
            self.said.value = SAID.format(**{role: html.escape(str(name)) for role, name in named.items()}) \
                if None not in named.values() else ""
            values: list = []
            for name in (name for name in named.values() if name is not None):
                find, own = matcher(map(str, values)), guess_columns.outcomes(table, name)
                if None in (evident_favourable(values), evident_favourable(own)):   # else both say no and yes
                    values += [value for value in own if find(value) is None]
            offer_labels(box, values)
            if before in values:
                box.value = before


def _alike(table, one, other) -> bool:
    """Whether two columns may hold the same answers; yes and no count whichever way they are written."""
    first, second = ({"yes" if word in YES else "no" if word in NO else word for word in
                      (str(value).strip(" .").lower() for value in guess_columns.outcomes(table, name))}
                     for name in (one, other))
    return first <= second or second <= first


def _must_be_labels(column) -> None:
    """Scores would count as so many answers that are not the favourable one. Raises BadInput for them."""
    held = column.dropna().unique().tolist()
    if len(held) > guess_columns.MOST_LABELS or any(isinstance(v, float) and v != round(v) for v in held):
        raise BadInput(f"prediction = {column.name!r} contains {held[0]!r} and other values, {len(held):,} in all, "
                       "which look like scores; choose a column of predicted labels, written like the true labels "
                       "(apply a threshold to the scores first)")


def example(rows: int = 2000, seed: int = 0):
    """Adult test rows [income, predicted income, sex, site] (pandas): a logistic regression of 5,000 training rows
    predicts, and five sites are made up by seed, the first two with mostly women."""
    import pandas as pd
    from sklearn.linear_model import LogisticRegression  # slow to import

    table, draw = read_adult("sex"), np.random.default_rng(seed)
    train, test = (draw.permutation(np.flatnonzero(mask))[:n] for mask, n in ((~table.test, 5000), (table.test, rows)))
    model = LogisticRegression(max_iter=200).fit(table.x[train], table.y[train])
    woman = table.groups["sex"][test] == 0
    site = np.where(draw.random(rows) < np.where(woman, 0.8, 0.2), draw.integers(1, 3, rows), draw.integers(3, 6, rows))
    names = np.array(table.labels)
    return pd.DataFrame({"income": names[table.y[test]], "predicted income": names[model.predict(table.x[test])],
                         "sex": np.where(woman, "Female", "Male"), "site": [f"site {s}" for s in site]})
