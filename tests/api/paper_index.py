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
from .scores import METRICS, rows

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
    source = paper.source and linked(paper.source, "../docs/reference/bibliography.md")
    lines = [f"**{paper.name}**", source]
    if paper.notebook:
        lines.append(f"[Notebook]({paper.notebook})" + "†" * paper.is_core_only)
        claim, result = paper.claim, paper.result
    else:
        demonstration = demonstration_of(BOOK[paper.recipe])
        claim, result = demonstration.claim, measured(demonstration, store)
    if paper.recipe:
        lines.append(f"Lab: [`{paper.recipe}`]({entry(paper.recipe)})")
    return {"Paper": "<br>".join(filter(None, lines)), "Claim": claim, "Result": result}


def entry(recipe: str) -> str:
    page = "recipes.md" if recipe in SPECIALISED else "../docs/methods.md"
    return f"{page}#{recipe}"


def measured(demonstration: Demonstration, store: Store) -> str:
    """The setting, and the first metric beside that of the strongest rival."""
    (own, rival, *_), metric = rows(demonstration, store), demonstration.metric_names[0]
    figures = f"{own.text(metric)}, against {rival.text(metric)} for *{rival.label}*"
    return f"{setting(demonstration)}. {METRICS[metric].label}: {figures}."
