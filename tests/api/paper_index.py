"""The gallery's index of all papers, from `papers.toml` and the stored measurements."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby

from fedlab_widgets.experiments.demonstrations.book import demonstration_of
from fedlab_widgets.experiments.demonstrations.papers import Paper, papers
from fedlab_widgets.experiments.demonstrations.record import Demonstration
from fedlab_widgets.experiments.recipes import BOOK

from ..manual.bibliography import linked
from .catalogue import SPECIALISED, setting, table
from .measurements import Store, load
from .scores import METRICS, rows, seeds
from .verdicts import against, figures

INDEX = "../gallery/README.md"  # relative to the manual
FIRST_OF_OTHER_FIELDS = "Clients with different data"


def paper_index() -> Iterator[str]:
    store = load()
    yield "## Papers on federated learning"
    for topic, some in groupby(papers().values(), lambda paper: paper.topic):
        if topic == FIRST_OF_OTHER_FIELDS:
            yield "## Ideas from other fields"
        yield f"### {topic}"
        yield table([row(paper, store) for paper in some])


def row(paper: Paper, store: Store) -> dict[str, str]:
    claim, result, places = paper.claim, paper.result, []
    if paper.notebook:
        places.append(f"[Notebook]({paper.notebook})" + "†" * paper.is_core_only)
    if paper.recipe:
        page = "recipes.md" if paper.recipe in SPECIALISED else "../docs/methods.md"
        places.append(f"Lab: [`{paper.recipe}`]({page}#{paper.recipe})")
    if not paper.notebook:
        demonstration = demonstration_of(BOOK[paper.recipe])
        claim, result = demonstration.claim, f"{measured(demonstration, store)} {result}".strip()
    source = paper.source and f"<br>{linked(paper.source, '../docs/reference/bibliography.md')}"
    return {"Paper": f"**{paper.name}**{source}", "Claim": claim, "Run it": "<br>".join(places), "Result": result}


def measured(demonstration: Demonstration, store: Store) -> str:
    (own, rival, *_), metric = rows(demonstration, store), demonstration.metric_names[0]
    count = len(seeds(demonstration, store))
    sentences = [
        f"{setting(demonstration)}, {count} seed{'s' * (count > 1)}",
        f"{METRICS[metric].label}: {own.text(metric)}; {'; '.join(against(demonstration, store))}",
        *(f"{label}: {first} against {second}" for label, first, second in figures(demonstration, own, rival)[1:2]),
    ]
    return ". ".join(sentences) + "."
