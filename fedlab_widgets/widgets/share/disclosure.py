"""What a shared page leaves out of a run's record: names that may be persons', and counts that secret noise hides."""

from __future__ import annotations

import ast
import math
import re
from collections.abc import Sequence
from copy import copy
from dataclasses import replace
from functools import partial

from ...core.events import Event, RoundEnded, Started, Warned
from ...core.federation import Federation
from ...core.text import without_folders
from ...experiments.experiment import Experiment
from ...experiments.supplied import is_supplied
from ...parts.task.arrays import UNTITLED
from ...readers.tables.person_columns import are_personal, are_places, is_about_persons, is_plural_of_place
from ...runs.store.stored_run import StoredRun
from ..kit.field_texts import brief
from ..lab.plotted_run import PlottedRun
from ..lab.scenes import Scenes

BY_SOURCE = ("", "client")  # the client column, where each file or frame is a client
WHOLE_NUMBER = re.compile(r"(?<![\w.-])\d+(,\d{3})*(?![\w%]|\.\d)")


class Disclosure:
    """The runs of a page, as it may show them.

    Runs on the same data reveal each other's counts, so one run with secret noise hides those of all.

    Attributes:
        runs: Copies of the runs, whose events and settings lack what is hidden.
        hides_counts: Whether the numbers of training samples are hidden.
    """

    def __init__(self, runs: Sequence[StoredRun]) -> None:
        self.hides_counts = any(run.experiment._has_secret_noise for run in runs)
        self._titles: set[str] = set()  # of tasks that are named after their clients' files
        self.runs = [self._shown(run) for run in runs]

    def plotted(self, e: Experiment, start: Started) -> PlottedRun:
        """As `PlottedRun.begun`, for one of the `runs`."""
        shown = PlottedRun.begun(e, start)
        shown.scenes = Scenes(e, partial(self._federation, has_names=bool(_names(start))))
        if self.hides_counts:
            shown.clients = [client | {"groups": []} for client in shown.clients]
        return shown

    def round_epsilons(self, shown: PlottedRun) -> None:
        """Round the curve of epsilon up to two digits. All its digits would give a client's size."""
        for number, row in shown.rows.items() if self.hides_counts else ():
            if 0 < (epsilon := row.get("epsilon", 0)) < math.inf:
                unit = 10 ** (math.floor(math.log10(epsilon)) - 1)
                shown.add({"round": number, "epsilon": unit * math.ceil(epsilon / unit)})

    def text(self, text: str) -> str:
        """A label that was made from the original settings."""
        for title in self._titles:
            text = text.replace(title, UNTITLED)
        return text

    def _federation(self, federation: Federation, has_names: bool) -> Federation:
        if not has_names:
            federation = replace(federation, names=())
        if self.hides_counts:
            federation = replace(federation, sizes=[0] * len(federation.ids), labels=None, groups=None)
        return federation

    def _shown(self, run: StoredRun) -> StoredRun:
        e, start = run.experiment, run._first_start()
        shown = copy(run)
        events = run.events
        if not _has_public_names(e, start):
            events = [*map(_without_names, events)]
            if _title_names_a_client(e, start):
                self._titles.add(dict(e.task)["title"])
                shown.experiment = e.model_copy(update={"task": e.task.model_copy(update={"title": UNTITLED})})
        shown.events = [*map(_without_counts, events)] if self.hides_counts else events
        return shown


def option_text(axis: str, label: object, e: Experiment) -> str:
    """A sweep's label for one run's value. That of the user's data spells out their fields, such as clients' names."""
    is_spelled_out = axis == "task" and is_supplied(e.task) and str(label).startswith(f"{e.task.name} ")
    return without_folders(brief(e.task) if is_spelled_out else str(label))


def _has_public_names(e: Experiment, start: Started | None) -> bool:
    """Whether the clients are known not to be persons, or are those of a published dataset."""
    if e.task.at_sites or not e.task._holds_user_data:
        return True
    clients = start.clients if start else []
    names, header = _names(start) or dict(e.task).get("clients", ()), _client_column(e)
    if is_about_persons(header):
        return False
    if are_places([header]) or are_places(names):
        return True
    if are_personal(names):
        return False
    has_several_groups = [sum(map(bool, client["groups"])) > 1 for client in clients]  # a person belongs to one
    is_folder_of_places = header in BY_SOURCE and is_plural_of_place(dict(e.task).get("title", ""))
    return is_folder_of_places or 2 * sum(has_several_groups) > len(clients)


def _names(start: Started | None) -> list[str]:
    return [client["name"] for client in start.clients if "name" in client] if start else []


def _client_column(e: Experiment) -> str:
    """The column or field that names the clients, or "" if they were given in another way."""
    arguments = e.task.reader_arguments
    if "user" in arguments:  # of interactions
        return "user"
    try:
        return str(ast.literal_eval(arguments["client"]))
    except (KeyError, ValueError):  # none, or a variable
        return dict(e.task).get("client_column", "")


def _title_names_a_client(e: Experiment, start: Started | None) -> bool:
    task = dict(e.task)
    names = {*_names(start), *task.get("clients", ())}
    return any(name[:30] in task.get("title", "") for name in names) and _client_column(e) in BY_SOURCE


def _without_names(event: Event) -> Event:
    if not isinstance(event, Started):
        return event
    clients = [{key: value for key, value in client.items() if key != "name"} for client in event.clients]
    return replace(event, clients=clients)


def _without_counts(event: Event) -> Event:
    """The event without the figures from which a client's number of samples follows."""
    if isinstance(event, Warned):
        text, mark, fix = (WHOLE_NUMBER.sub("…", each) for each in (event.text, event.mark, event.fix))
        return replace(event, text=text, mark=mark, fix=fix)
    if isinstance(event, RoundEnded) and event.geometry and event.geometry["weights"]:
        weights = [float(f"{weight:.1g}") for weight in event.geometry["weights"]]
        return replace(event, geometry=event.geometry | {"weights": weights})
    return event
