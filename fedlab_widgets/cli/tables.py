"""Runs and menus as tables for the terminal."""

from __future__ import annotations

import math
from collections import Counter
from itertools import zip_longest
from pathlib import Path
from textwrap import wrap

from rich.console import Console
from rich.table import Table
from rich.text import Text

from ..core.events import Started, Warned
from ..core.spec.part import catalogue
from ..core.text import size, span
from ..experiments.labels import method_description, part_description
from ..experiments.recipes import BOOK
from ..experiments.supplied import is_supplied
from ..runs.privacy.privacy_account import joint_epsilon
from ..runs.report import headline
from ..runs.report.headline_metric import ON_TEST_SET, headline_of
from ..runs.report.primary_metric import PrimaryMetric
from ..runs.report.run_metrics import guarantee
from ..runs.run import Run
from ..runs.store.lineage import described
from ..runs.store.run_list import Listed, titles
from ..runs.store.tables import COLUMNS
from ..studies.sweep_results import Sweep
from ..studies.sweep_table import as_frame, caption

STATUS = {"finished": "finished", "stopped": "was stopped", "interrupted": "was interrupted", "failed": "FAILED",
          "incomplete": "is incomplete"}
STATES = {"going on": "running", "cut off": "incomplete"}
WHERE = {"sampler": "schedule.sampler", "correct": "local.correct", "evaluate": "evaluate.readings",
         "topology": "aggregate.topology", "oracle": "local.oracle"}   # else the slot
USUAL = {"train_loss", "update_norm", "clip", "simulated", "parity_gap", "opportunity_gap", "odds_gap", "disparity_gap",
         "shared_accuracy", "worst_group", "group_gap"}   # read elsewhere, or nothing to be told
LISTED = 50  # runs of a folder that are printed
LEAST = 80   # columns of a terminal that the table of rounds needs: a figure is never cut off


def table(run: Run, console: Console) -> None:
    """A run in words and numbers: a few rounds, then what the last one means."""
    history, e = run.history, run.experiment
    console.width = max(console.width, LEAST)
    more = "" if run.status in ("finished", "failed") else f"; continue with fedlab resume {run.path}"
    console.print(f"\n{e.name} in {run.path} {STATUS[run.status]}: {len(history)} of {e.rounds} rounds{more}",
                  soft_wrap=True)
    if changes := described(run.events):
        console.print(Text(f"It is a branch: {changes}."), soft_wrap=True)
    if automatic := headline.automatic_values(run):
        console.print(Text(automatic), soft_wrap=True)
    if why := headline.early_stop(run):
        console.print(Text(f"Ended early: {why}."), soft_wrap=True)
    elif run.reason:
        console.print(run.reason, style="bold", soft_wrap=True)
    read = headline.evaluated(run)
    if len(read):
        console.print(_grid(run, read))
    for line in words(run, read):
        console.print(line, soft_wrap=True)


def _grid(run: Run, read) -> Table:
    grid = Table(box=None, header_style="bold", pad_edge=False)
    metric = PrimaryMetric.of(run.events)

    def scores(values) -> list[str]:
        return _figures(values, 3) if metric.in_percent else [*map(metric.format, values)]

    columns = {"round": [f"{r:.0f}" for r in read["round"]], f"test\n{metric.label}": scores(read[metric.name]),
               "major.\nclass" if metric.is_class_accuracy else "baseline": scores([metric.baseline] * len(read)),
               "test\nloss": _figures(read.loss, 3),
               "worst\nclient": scores(read.worst_client), "best\nclient": scores(read.best_client),
               "sent\nup": [size(b) for b in read.bytes_up], "epsilon\nso far": _figures(read.epsilon, 2),
               "global\nbits": _figures(read.global_disparity, 4), "local\nbits": _figures(read.local_disparity, 4)}
    columns = {name: cells for name, cells in columns.items() if set(cells) != {"–"}}   # what this run has not
    for name in columns:
        grid.add_column(Text(name), justify="right", no_wrap=True)
    last = len(read) - 1
    for i in [i for i in range(last + 1) if i in (0, 4, last) or i % 10 == 9][-8:]:
        grid.add_row(*(cells[i] for cells in columns.values()))
    return grid


def words(run: Run, read) -> list[str]:
    """What the last reading says, in sentences, each figure with the number of rows behind it."""
    lines = []
    if len(read):
        last = read[read["round"] <= (run.selected_round or math.inf)].iloc[-1].copy()
        last["epsilon"] = read.epsilon.iloc[-1]   # selecting a model took all rounds
        lines = _reading(run._as_reported(), last)
    history = run.history
    if len(history):
        lines.append(f"Communication: {size(history.bytes_up.sum())} up, {size(history.bytes_down.sum())} down, in "
                     f"{history.trips.iloc[-1]:,.0f} client updates and {history.seconds.sum():.1f} s of training.")
        if "simulated" in history:
            lines.append(f"Simulated time, including the network and client speeds: {span(history.simulated.sum())}.")
    if told := headline.seeds(run):
        lines.append(f"{told}; the results above are for the first seed, and all runs are in {run.path.parent}.")
    if together := joint_epsilon(run):
        lines.append(f"Privacy of the {1 + len(run.replicates)} runs together: epsilon {together:.3g}, because they "
                     "use the same clients' data.")
    for other in (r for r in run.replicates if r.status != "finished"):
        lines.append(f"{other.path} {STATUS[other.status]}{': ' + other.reason if other.reason else ''}.")
    notes = Counter(e.text for e in run.events if isinstance(e, Warned))
    return lines + [f"Note{f', in {n} rounds' if n > 1 else ''}: {text}." for text, n in notes.items()]


def _reading(run: Run, last) -> list[str]:
    start = next(e for e in run.events if isinstance(e, Started))
    lines = [*headline.made(run), headline.result(run, last)]
    metric = PrimaryMetric.of(run.events)
    tested = metric.is_class_accuracy and not math.isnan(last.accuracy)
    if tested and headline_of(run.experiment, run.events).about != ON_TEST_SET:
        lines.append(f"Accuracy on {start.test_rows:,} test samples: {100 * last.accuracy:.1f}% (majority class "
                     f"{100 * start.majority:.1f}%).")
    counts, clients = run.counts(), run.clients
    rows = "validation samples" if counts is None else f"{counts.sum():,} validation samples of {len(counts)} clients"
    own = [c for c in run.history.columns if c not in {*COLUMNS, *USUAL, metric.name} and not c.startswith("gain_")
           and not math.isnan(last[c])]
    if own:
        figures = ", ".join(f"{metric.other(c).label} {last[c]:.4g}" for c in own)
        lines.append(f"Other metrics: {figures}.")
    if not math.isnan(last.worst_client):
        low, high, middle = map(metric.format, (last.worst_client, last.best_client, last.mean_client))
        lines.append(f"On their own validation samples, clients range from {low}{_who(clients, metric, min)} to "
                     f"{high}{_who(clients, metric, max)}; the mean is {middle}.")
    if groups := headline.by_group(run):
        lines.append(groups)
    if not math.isnan(last.get("parity_gap", math.nan)):
        each = [] if counts is None else counts.sum((0, 2, 3))
        groups = ", ".join(f"{n:,} {name}" for name, n in zip(start.groups, each, strict=False)) or "the groups"
        lines.append(f"Demographic parity difference: {100 * last.parity_gap:.1f} percentage points; equal opportunity "
                     f"difference: {100 * last.opportunity_gap:.1f} points ({groups}).")
    if not math.isnan(last["unique"]):
        unique = f"unique {last['unique']:.4f}"
        lines.append(f"Disparity in bits, on the {rows} (plug-in estimates): global disparity "
                     f"{last.global_disparity:.4f} = {unique} + redundant {last.redundant:.4f}; local disparity "
                     f"{last.local_disparity:.4f} = {unique} + masked {last.masked:.4f}.")
    if not math.isnan(last.unique_hi):
        lines.append(f"Null range (95%): unique up to {last.unique_hi:.4f}, redundant up to {last.redundant_hi:.4f}, "
                     f"masked up to {last.masked_hi:.4f} bits.")
    if not math.isnan(last.epsilon) and (spent := guarantee(run)):
        lines.append(f"Privacy spent: {spent.terms} Epsilon does not cover the metrics above.")
    return lines


def _who(clients, metric, pick) -> str:
    """The worst (min) or best (max) clients, and how few rows that may rest on: " (client 7, 2 rows)"."""
    if metric.name not in clients or not clients[metric.name].notna().any():
        return ""
    clients = clients if clients.liar.all() else clients[~clients.liar]
    scores = metric.sign * clients[metric.name]
    found = clients[scores == pick(scores.dropna())]
    few, many = found.held_out.min(), found.held_out.max()
    others = f" and {len(found) - 1} more" if len(found) > 1 else ""
    span = f"{few:,}" if few == many else f"{few:,} to {many:,}"
    return f" (client {found.index[0]}{others}, {span} sample{'' if many == 1 else 's'}{' each' if others else ''})"


def run_list(runs: list[Listed], folder: Path, console: Console) -> None:
    """The runs of a folder, newest first, a line each."""
    console.width = max(console.width, LEAST)
    shown = runs[:LISTED]
    columns = {"run": titles(runs, apart=("task",))[:LISTED], "by": [run.about.by or "–" for run in shown],
               "data": [run.data for run in shown], "accuracy": _figures([run.accuracy for run in shown], 3),
               "metric": ["–" if (m := run.end.metric).in_percent else f"{m.label} {m.format(run.score)}"
                          for run in shown],
               "gap,\npoints": _figures([run.gap for run in shown], 1),
               "MB": _figures([run.end.megabytes for run in shown], 1),
               "state": [STATES.get(run.state, run.state) for run in shown],
               "folder": [run.path.relative_to(folder).as_posix() for run in shown]}
    columns = {name: cells for name, cells in columns.items() if set(cells) != {"–"}}
    grid = Table(box=None, header_style="bold", pad_edge=False)
    for name in columns:
        words = name in ("run", "by", "data", "folder")
        grid.add_column(name, justify="left" if words or name == "state" else "right", no_wrap=not words,
                        overflow="fold")
    for cells in zip(*columns.values(), strict=True):
        grid.add_row(*map(Text, cells))
    console.print(grid)
    older = len(runs) - LISTED
    more = f" {older:,} older ones are not shown; fl.list_runs has them all." if older > 0 else ""
    console.print(f"{len(runs):,} run{'s' * (len(runs) > 1)} in {folder}.{more} Details: fedlab show "
                  f"{runs[0].path}", soft_wrap=True)


def sweep_table(sweep: Sweep, metrics: list[str] | None, console: Console) -> None:
    """The formatted table and its caption. Headings wrap to fit the terminal."""
    tables = sweep._summaries(metrics or None)
    frame = as_frame(tables).drop(columns=["Marks", "Note"], errors="ignore")
    headings = zip_longest(*(wrap(title, 14, break_long_words=False) for title in frame), fillvalue="")
    text = frame.set_axis([*map(list, headings)], axis="columns").to_string(index=False, sparsify=False)
    console.print(f"\n{text}", soft_wrap=True)
    console.print(f"\n{caption(tables)}\nThe runs are in {sweep.path}", soft_wrap=True)


def listing(console: Console) -> None:
    """All recipes, then all parts by slot, a line each."""
    console.print("fedlab run RECIPE --set SLOT=PART --set SLOT.FIELD=VALUE, as in: "
                  "fedlab run scaffold --set encode=top_k --set encode.fraction=0.05\n", soft_wrap=True)
    grid = Table(box=None, show_header=False, pad_edge=False)
    grid.add_row(Text("recipes", "bold"), "")
    for name, entry in BOOK.items():
        grid.add_row(f"  {name}", f"{method_description(name)} ({entry.paper.split(',')[0]})")
    for slot, shelf in catalogue().items():
        grid.add_row(Text(WHERE.get(slot, slot), "bold"), "")
        for name, cls in shelf.items():
            grid.add_row(f"  {name}", f"{part_description(cls)} {_fields(cls)}")
    console.print(grid)


def _fields(cls) -> str:
    """The fields of a part with their defaults, as they are typed."""
    if is_supplied(cls):
        return "Created in Python."
    found = [f"{name}={_typed(f.get_default(call_default_factory=True))}" for name, f in cls.model_fields.items()]
    return f"Fields: {', '.join(found)}." if found else "No fields."


def _typed(value) -> str:
    if value is None:
        return "null"
    if isinstance(value, tuple):
        return f"[{','.join(map(_typed, value))}]"
    return getattr(value, "name", None) or (str(value).lower() if isinstance(value, bool) else str(value))


def _figures(values, digits: int) -> list[str]:
    return ["–" if v is None or math.isnan(v) else f"{v:.{digits}f}" for v in values]
