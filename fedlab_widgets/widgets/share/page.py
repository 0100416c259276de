"""Saves runs as one HTML file: the board's script and style, and the messages that a kernel would send it."""

from __future__ import annotations

import gzip
import json
from base64 import b64encode
from collections.abc import Hashable, Sequence
from hashlib import sha256
from html import escape
from itertools import pairwise, zip_longest
from os import PathLike
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ...core.errors import BadInput
from ...core.events import Started
from ...core.language import language, translate, translate_label
from ...core.text import listed, without_folders
from ...core.user_files import write_files
from ...experiments.labels import slot_label
from ...runs.comparison.pair import share_a_duration
from ...runs.comparison.record import Record
from ...runs.notices import topic
from ...runs.privacy.privacy_guarantees import guarantee_notes
from ...runs.report.run_names import line_styles
from ...runs.report.selection import Selection
from ...runs.report.shortfalls import departures, partial_mitigations
from ...runs.report.summaries import convergence_summary, disparity_summary
from ...runs.store.replay import once
from ...runs.store.run_folder import EVENTS
from ...runs.store.stored_run import StoredRun
from ..kit.explain import files
from ..lab import board_feed
from ..lab.board import Board
from ..lab.fairness_feed import FairnessFeed
from ..lab.findings import Side
from ..lab.plotted_run import PlottedRun
from ..state.history import MAX_RUNS
from ..state.phase import Phase
from ..state.run_changes import are_comparable, data, nearest, relation
from ..state.run_names import chip_names
from .disclosure import Disclosure, option_text
from .findings import saved_findings
from .menus import Menu, is_scale, setting_menus, stated
from .rates import saved_rates

if TYPE_CHECKING:
    from ...studies.sweep_results import Sweep

MOST_RUNS = 200
MOST_MEGABYTES = 50   # of event logs; a browser holds several times as much, in one string


class _Unconnected(Board):
    """A board that is only recorded."""

    def open(self) -> None:
        """Tell no notebook about it."""


def save_runs(path: str | Path, runs: Sequence[StoredRun], titles: Sequence[str] = (), title: str = "",
              chips: Selection | None = None) -> Path:
    """Save runs and their replicates. `titles` are the user's names for them, and `title` is the page's heading.

    A few runs are chips, as in the lab, and more are chosen in menus. The page opens with the second run,
    compared with the first, and draws all chips. `chips` says instead how a lab shows the runs.
    """
    if chips:
        return _save(_checked(path, runs), runs, [], title, chips=chips)
    seeds = [(seed, name or run.about.title or run.about.label) for run, name in zip_longest(runs, titles)
             for seed in (run, *run.replicates)]
    each = [seed for seed, _ in seeds]
    path = _checked(path, each)
    if len(each) > MAX_RUNS:
        return _save(path, each, setting_menus(each, [name for _, name in seeds]), title)
    names = chip_names([(name, run.experiment, run.events) for run, name in seeds])
    names = [name if given else without_folders(name) for name, (_, given) in zip(names, seeds, strict=True)]
    styles = line_styles([run.about.colour for run in each], MAX_RUNS)
    return _save(path, each, [], title, chips=Selection(each, names, styles, each.index(runs[:2][-1]), 0, True))


def save_sweep(path: str | Path, sweep: Sweep, title: str = "") -> Path:
    """Save the runs of a sweep that have ended."""
    runs = [StoredRun(sweep.path / folder) for folder in sweep.data.get("folder", ())]
    path, labels = _checked(path, runs), [*sweep.summary().axes, slot_label("seed")]
    menus, notes = [], [*filter(None, (sweep.shared, *sweep.notes))]
    for axis, label in zip([*sweep.axes, "seed"], labels, strict=True):
        values = [sweep.label(axis, value) for value in sweep.data[axis].tolist()]
        texts = {value: option_text(axis, value, run.experiment) for value, run in zip(values, runs, strict=True)}
        menu = Menu.of(axis, translate_label(label), values, texts)
        menus.append(menu._replace(is_slider=axis != "seed" and is_scale(menu.options)))
        for value, text in texts.items():
            notes = [note.replace(str(value), text) for note in notes]
    return _save(path, runs, menus, title, notes)


def _checked(path: str | Path, runs: Sequence[StoredRun]) -> Path:
    """The path. Raises BadInput, before any record is read, if these runs cannot be saved there."""
    if not isinstance(path, (str, PathLike)) or Path(path).suffix.lower() not in (".html", ".htm"):
        raise BadInput(f'path = {path!r:.200} must be a file name that ends in .html, such as "results.html"')
    if not (path := Path(path).expanduser()).parent.is_dir():
        raise BadInput(f"path = {str(path)!r}: the folder {str(path.parent)!r} does not exist; create it first")
    megabytes = sum(log.stat().st_size for run in runs if (log := run.path / EVENTS).exists()) / 1e6
    if not 1 <= len(runs) <= MOST_RUNS or megabytes > MOST_MEGABYTES:
        raise BadInput(f"a page holds 1 to {MOST_RUNS} runs with up to {MOST_MEGABYTES} MB of event logs, but these "
                       f"are {len(runs):,} runs with {megabytes:,.0f} MB; save some of them with "
                       "fl.compare(runs).save_page(path)")
    return path


def _save(path: Path, runs: Sequence[StoredRun], menus: Sequence[Menu], title: str = "", notes: Sequence[str] = (),
          chips: Selection | None = None) -> Path:
    html = page_html(str(title or translate("Federated learning results")), page_content(runs, menus, notes, chips))
    write_files({path: html.encode(errors="replace")})
    return path


def page_content(runs: Sequence[StoredRun], menus: Sequence[Menu], notes: Sequence[str] = (),
                 chips: Selection | None = None, reference: int | None = None) -> dict[str, Any]:
    """What page.js shows: the runs with menus or else chips, and `notes` beneath the board.

    With a `reference`, the page opens with that run, and compares every other run with it.
    """
    chips = chips or Selection([], [], [])
    disclosure = Disclosure(runs)
    runs, names = disclosure.runs, [*map(disclosure.text, chips.names)]
    menus = [menu._replace(options=[*map(disclosure.text, menu.options)]) for menu in menus]
    board = _Unconnected(all_runs=chips.all_runs)
    pool: dict[str, int] = {}
    traits = {name: getattr(board, name) for name in Board.class_own_traits(sync=True)
              if name != "snapshot" and not name.startswith("_")}
    distinct = {data(run.experiment): run.experiment for run in runs}
    tasks = [next(key for key, e in distinct.items() if are_comparable(e, run.experiment)) for run in runs]
    recordings, plotted, sides = [], [], {}
    for i, run in enumerate(runs):
        recordings.append(_recordings(board, run, i + 1, pool, disclosure))
        plotted.append(shown := board.runs()[0])
        shown.name = names[i] if names else _chosen(menus, i)
        if run.rows and shown.results:
            sides[i] = Side(Record(shown.made, shown.log), shown.results)
    if any(share_a_duration(one.record, other.record) for one, other in pairwise(sides.values())):
        traits["controls"] = {"axis": "time"}
    findings = saved_findings(sides, tasks, recordings, menus, reference)
    relations = [_relations(chips, i) for i in range(len(runs))]
    references = [sorted(found, key=lambda other: other != own.get("against"))
                  for found, own in zip(findings, relations, strict=True)]
    rates = saved_rates(plotted, references)
    notes = [*notes, *_warnings(runs, names), *_privacy_notes(runs)]
    return {"traits": traits, "notes": [without_folders(disclosure.text(note)) for note in notes],
            "menus": [menu._asdict() for menu in menus if len(menu.options) > 1],
            "runs": [{"data": tasks.index(task), "settings": stated(run.experiment), "rounds": len(run.rows),
                      "status": run.status, "criteria": recordings[i], "findings": findings[i], "rates": rates[i],
                      **relations[i]} for i, (run, task) in enumerate(zip(runs, tasks, strict=True))],
            "messages": list(pool), "names": names, "styles": chips.styles, "selected": chips.selected,
            "reference": reference, "hidesCounts": disclosure.hides_counts}


def _chosen(menus: Sequence[Menu], run: int) -> str:
    """A run's name on a page with menus."""
    options = [(menu, menu.options[menu.chosen[run]]) for menu in menus if len(menu.options) > 1]
    return ", ".join(f"{menu.label}: {option}" if menu.is_slider else option for menu, option in options)


def _warnings(runs: Sequence[StoredRun], names: Sequence[str]) -> list[str]:
    """Each distinct warning, with the runs that gave it unless all did."""
    found: dict[Hashable, dict[int, str]] = {}
    for i, run in enumerate(runs):
        for sentence in (*departures(run), *partial_mitigations(run)):
            found.setdefault(topic(sentence), {})[i] = sentence
    sentences = []
    for by_run in found.values():
        who = listed([names[i] for i in by_run]) if names else f"{len(by_run):,} of the {len(runs):,} runs"
        sentence = next(iter(by_run.values()))
        sentences.append(sentence if len(by_run) == len(runs) else f"{who}: {sentence}")
    return sentences


def _privacy_notes(runs: Sequence[StoredRun]) -> list[str]:
    """What each epsilon on the page means. The board shows its value and the kinds of its caveats."""
    return [*dict.fromkeys(f"{note[0].upper()}{note[1:]}." for run in runs for note in guarantee_notes(run))]


def _relations(chips: Selection, own: int) -> dict[str, Any]:
    """How one of the chips differs from each other one, and its reference."""
    if not chips.runs:
        return {}
    run = chips.runs[own]
    found = {i: relation(other.experiment, run.experiment, other.branch_points, run.branch_points)
             for i, other in enumerate(chips.runs)
             if i != own and other.rows and are_comparable(other.experiment, run.experiment)}
    closest = nearest(found, own, [i for i in found if chips.runs[i].status != "finished"])
    against = chips.reference if own == chips.selected and chips.reference in found else closest
    return {"against": against,
            "relations": {i: each._replace(text=without_folders(each.text))._asdict() for i, each in found.items()}}


def _recordings(board: Board, run: StoredRun, number: int, pool: dict[str, int],
                disclosure: Disclosure) -> dict[str, list[int]]:
    """For each fairness criterion, the board's messages as indices into `pool`, which holds equal ones once.

    A method's own views are left out, because they may show samples or reconstructions, and so is an error's text.
    """
    e, events = run.experiment, list(once(run.events))
    start = next((event for event in events if isinstance(event, Started)), None)
    shown = disclosure.plotted(e, start) if start else PlottedRun.blank(e)
    shown.place = number
    for event in events:
        shown.hear(event)
    board.show(shown)
    shown.about = ""   # the task's spec
    shown.marks = {round: without_folders(label) for round, label in shown.marks.items()}
    privacy = shown.add_privacy(events, [row["round"] for row in run.rows])
    disclosure.round_epsilons(shown)
    phase = {"finished": Phase.DONE, "failed": Phase.FAILED}.get(run.status, Phase.STOPPED)
    found = {}
    for criterion in FairnessFeed(board).each_criterion():
        headlines = convergence_summary(e, events), disparity_summary(e, events, criterion)
        board_feed.say(board, events, phase, e.rounds, 0.0, headlines, privacy=privacy, kinds=shown.bytes_by_kind)
        found[criterion] = [pool.setdefault(_json([message, [b64encode(each).decode() for each in buffers]]), len(pool))
                            for message, buffers in board.recording()]
    return found


def _json(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"), allow_nan=False)


def page_html(title: str, content: dict[str, Any], script: str = "", style: str = "") -> str:
    """The file's text, in which `script` and `style` follow the page's own.

    Apart from the title, users' text is only in the compressed data, and the script inserts it as text.
    """
    script = f"{Board._esm}\n{files('page.js')}\n{script}"
    policy = (f"default-src 'none'; script-src 'sha256-{b64encode(sha256(script.encode()).digest()).decode()}'; "
              "style-src 'unsafe-inline'; img-src data:; base-uri 'none'; form-action 'none'")
    data = b64encode(gzip.compress(_json(content).encode(), mtime=0)).decode()
    needs = translate("This page needs JavaScript and a browser from 2023 or later.")
    return f"""<!doctype html>
<html lang="{language()}"><head><meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="{policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{escape(title)}</title><link rel="icon" href="data:,">
<style>{Board._css}\n{files('page.css')}\n{style}</style></head>
<body><main class="flp"><h1>{escape(title)}</h1><p id="needs">{needs}</p></main>
<script type="application/gzip" id="data">{data}</script>
<script type="module">{script}</script></body></html>
"""
