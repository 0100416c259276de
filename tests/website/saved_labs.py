"""The site's widgets: a lab becomes a saved page with one run for each combination of its controls' values."""

import json
import multiprocessing
import os
import re
import tempfile
import warnings
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import chdir
from functools import cache
from hashlib import sha256
from itertools import product
from operator import itemgetter
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import patch

import torch
from nbformat import NotebookNode

import fedlab_widgets as fl
from fedlab_widgets.core.language import language, numerals, translate, translate_label
from fedlab_widgets.experiments.labels import method_label
from fedlab_widgets.runs.store.stored_run import StoredRun
from fedlab_widgets.widgets.kit.explain import STATIC, files
from fedlab_widgets.widgets.lab.boundary import Boundary
from fedlab_widgets.widgets.lab.lab import Lab
from fedlab_widgets.widgets.lab.method_views import drawn_views
from fedlab_widgets.widgets.share import rates
from fedlab_widgets.widgets.share.menus import Menu
from fedlab_widgets.widgets.share.page import page_content, page_html

from .cells import run_last, statements_of

HERE = Path(__file__).parent
RUNS = HERE.parents[1] / "build" / "site-runs"  # kept, so that `mkdocs serve` trains only what an edit has changed
RATE_ROUNDS = 10  # before the last, in which the groups' rates are drawn
VIEW_ROUNDS = 10  # in which a method's own views are drawn
Values = Mapping[str, Sequence[Any]]


class Widget(NamedTuple):
    """The last of these cells shows it."""

    cells: list[NotebookNode]
    language: str = "en"


class WaitingLab(Lab):
    """A lab that keeps its arguments, and does not start by itself."""

    def __init__(self, *arguments: Any, **keywords: Any) -> None:
        super().__init__(*arguments, **keywords | {"live": False})
        self.keywords = keywords


def has_widget(cell: NotebookNode) -> bool:
    return "site" in cell.metadata or (cell.cell_type == "code" and "fl.AttackPlayground(" in cell.source)


def drawn(control: Any) -> dict[str, Any]:
    """The kind, label, value, text and unit that one of `Lab.control` shows."""
    return next(iter(control.state["controls"][key] for key in control.cells[0]))


def option_text(control: Any) -> str:
    shown = drawn(control)
    if shown["kind"] == "menu":
        return shown["text"]
    number = numerals(f"{control.value:g}".replace("inf", "∞"))
    return f"{number}%" if shown["unit"] == "%" else number


def combinations(lab: Lab, controls: Mapping[str, Any], values: Values) -> Iterator[tuple[tuple, list[str]]]:
    """Set the controls to each combination that the lab accepts, and yield it with its options' texts."""
    start = lab._state.settings.choices
    for combination in product(*values.values()):
        lab._state.settings.restore(start)
        try:
            for control, value in zip(controls.values(), combination, strict=True):
                control.value = value
        except fl.BadInput:
            continue
        if tuple(control.value for control in controls.values()) == combination:  # or one has replaced another
            yield combination, [*map(option_text, controls.values())]


@cache
def package_digest() -> str:
    sources = sorted(Path(fl.__file__).parent.rglob("*.py"))
    return sha256(b"".join(path.read_bytes() for path in sources)).hexdigest()


def trained(experiment: fl.Experiment, code: str) -> StoredRun:
    """The experiment's run. `code` defines the classes that the experiment only names."""
    folder = RUNS / sha256(f"{package_digest()} {code} {experiment.to_json()}".encode()).hexdigest()[:16]
    if not folder.exists():
        fl.run(experiment, folder, device="cpu", workers=1, progress=False)
    elif StoredRun(folder).status != "finished":
        fl.open_run(folder).resume(progress=False)
    return StoredRun(folder)


def own_pictures(run: StoredRun, views: Sequence[str] | None) -> dict[str, Any]:
    """What a saved page leaves out because it shows samples. The course's data are public."""
    pictures: dict[str, Any] = {}
    if run.views and (views is None or "disparity" in views):
        rounds = sorted({round for each in run.views.values() for round, _ in each})
        spaced = rounds[:: -(1 + (len(rounds) - 1) // VIEW_ROUNDS)][::-1]
        pictures["views"] = [[round, drawn_views(run.views, round, run.experiment.rounds)] for round in spaced]
    if views is None:
        boundary = Boundary()
        for event in run.events:
            boundary.hear(event)
        if boundary.flush():
            boundary.rewind(run.experiment.rounds)
            pictures["plane"] = {name: getattr(boundary.plane, name) for name in ("scene", "answers", "history")}
    return pictures


def reachable(drawings: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """The drawings that a reader can see. With a fixed reference, a run is drawn alone only on a phone."""
    is_compared = any(each["against"] is not None for each in drawings)
    kept = [each for each in drawings if not is_compared or each["narrow"] or each["against"] is not None]
    return sorted(kept, key=itemgetter("narrow"))  # similar drawings compress better side by side


def lab_page(lab: WaitingLab, values: Values, code: str) -> str:
    controls = {key: lab.control(key) for key in values}
    opening = tuple(control.value for control in controls.values())
    labels = [drawn(control)["label"] for control in controls.values()]
    runs, texts = {}, {}
    for combination, texts[combination] in combinations(lab, controls, values):
        runs[combination] = trained(lab.experiment, code)
    if opening not in runs:
        raise ValueError(f'the metadata "site" = {values} must include the lab\'s own values, {opening}')

    menus = []
    for i, (key, label) in enumerate(zip(values, labels, strict=True)):
        names = {combination[i]: said[i] for combination, said in texts.items()}
        if refused := [value for value in values[key] if value not in names]:
            raise ValueError(f'the lab refuses {key} = {refused} of the metadata "site"')
        chosen = [values[key].index(combination[i]) for combination in runs]
        menus.append(Menu(key, label, [names[value] for value in values[key]], chosen, not isinstance(opening[i], str)))

    with patch.object(rates, "MAX_EARLIER", RATE_ROUNDS * len(runs)):
        content = page_content([*runs.values()], menus, reference=[*runs].index(opening))
    if not menus:
        content["names"] = [translate_label(method_label(lab.experiment.name))]
    views = lab.keywords.get("views")
    content["only"] = views
    content["traits"]["inside"] = lab.keywords.get("round_picture", False)
    content["traits"]["controls"] |= {"roles": False}  # as in a lesson, which suggests no other dataset
    content["notesTitle"] = {"en": "Settings and notes", "de": "Einstellungen und Hinweise"}[language()]
    content["planeTitle"] = translate("Decision boundary")
    for recorded, run in zip(content["runs"], runs.values(), strict=True):
        recorded |= own_pictures(run, views)
        recorded["rates"] = reachable(recorded["rates"]) if views is None or "disparity" in views else []
    boundary = (STATIC / "board" / "boundary.js").read_text(encoding="utf-8").replace("export default", "return")
    script = f"const plane = (() => {{\n{boundary}}})();\n{(HERE / 'embedded.js').read_text(encoding='utf-8')}"
    style = files("board/boundary.css") + (HERE / "embedded.css").read_text(encoding="utf-8")
    return page_html(lab.keywords.get("question", ""), content, script, style)


def playground_page(widget: fl.AttackPlayground) -> str:
    traits = {name: getattr(widget, name) for name in ("_most_attackers", "honest", "attack", "attackers")}
    parts = {"STYLE": files("course/attack_playground.css"), "TRAITS": json.dumps(traits), "SCRIPT": widget._esm}
    template = (HERE / "playground.html").read_text(encoding="utf-8")
    return re.sub("|".join(parts), lambda name: parts[name[0]], template)


def page_of(widget: Widget) -> str:
    torch.set_num_threads(1)
    warnings.simplefilter("ignore", UserWarning)  # a run's warnings are among the notes of its page
    os.environ["FEDLAB_LANGUAGE"] = widget.language
    with tempfile.TemporaryDirectory() as folder, chdir(folder), patch.object(fl, "Lab", WaitingLab):
        shown, _ = run_last(widget.cells)
        if isinstance(shown, fl.AttackPlayground):
            return playground_page(shown)
        page = lab_page(shown, widget.cells[-1].metadata["site"], "\n".join(statements_of(widget.cells)))
        shown.retire()
        return page


def pages_of(widgets: Mapping[str, Widget]) -> dict[str, str]:
    """Each widget's page. Each is made in a new process, because a lesson may register parts."""
    multiprocessing.set_forkserver_preload([__name__])
    with ProcessPoolExecutor(mp_context=multiprocessing.get_context(), max_tasks_per_child=1) as pool:
        return dict(zip(widgets, pool.map(page_of, widgets.values()), strict=True))
