"""What the stored measurements say of a demonstration: in the catalogue, in the index of papers and in the lab."""

from __future__ import annotations

import json
import math

from fedlab_widgets.experiments.demonstrations import results
from fedlab_widgets.experiments.demonstrations.book import demonstration_of
from fedlab_widgets.experiments.demonstrations.record import Demonstration, fingerprint
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.runs.comparison.rule import Effect

from .measurements import Store, load
from .scores import METRICS, Row, effect, rows, seeds

CLOSE = 4  # tolerances: two points, or 4% of a value
# Attacks and partitions are conditions, which neither win nor lose.
CONDITIONS = {BOOK["alie"].tag, BOOK["pid-iid"].tag}
WORDS = {
    "beats": "beats",
    "trails": "trails",
    "equals": "equals",
    "close": "is close to",
    "undecided": "undecided against",
    "untested": "untested against",
    "above": "above",
    "below": "below",
}


def is_close(found: Effect) -> bool:
    """Whether the whole interval is small, so that it rules out a large gain or loss even without a verdict."""
    return max(abs(found.low), abs(found.high)) <= CLOSE * found.tolerance


def verdict(demonstration: Demonstration, found: Effect) -> str:
    """A key of `WORDS`."""
    if math.isnan(found.margin):
        return "untested"
    if found.direction and BOOK[demonstration.name].tag in CONDITIONS:
        return "above" if found.direction > 0 else "below"
    if found.verdict == "undecided":
        return "close" if is_close(found) else "undecided"
    return {"better": "beats", "worse": "trails", "equal": "equals"}[found.verdict]


def against(demonstration: Demonstration, store: Store) -> list[str]:
    """The verdict against each rival, with its figure. A trivial predictor that is beaten is left out."""
    (own, *others), metric = rows(demonstration, store), demonstration.metric_names[0]
    effects = [(other, effect(demonstration, own, other)) for other in others if metric in other.values]
    return [
        f"{WORDS[verdict(demonstration, found)]} *{other.label}* ({other.text(metric)})"
        for other, found in effects
        if other.experiment or found.verdict != "better"
    ]


def figures(demonstration: Demonstration, own: Row, rival: Row) -> list[tuple[str, str, str]]:
    """For each metric its label, and the means of a run and its rival."""
    return [
        (METRICS[name].label, own.text(name, False), rival.text(name, False)) for name in demonstration.metric_names
    ]


def result(demonstration: Demonstration, store: Store) -> results.Result:
    own, rival, *_ = rows(demonstration, store)
    seconds = sum(store[fingerprint(row.experiment)]["1"]["cpu_seconds"] for row in (own, rival))
    found = effect(demonstration, own, rival)
    return results.Result(
        len(seeds(demonstration, store)),
        verdict(demonstration, found),
        figures(demonstration, own, rival),
        round(seconds),
    )


def results_text() -> str:
    """The contents of the package's `results.json`, with one line for each recipe."""
    store, lines = load(), []
    for demonstration in map(demonstration_of, BOOK.values()):
        stored = json.dumps(result(demonstration, store)._asdict(), ensure_ascii=False)
        lines.append(f'"{results.key_of(demonstration)}": {stored}')
    return "{\n" + ",\n".join(lines) + "\n}\n"
