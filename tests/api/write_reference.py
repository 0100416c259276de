"""Write the method catalogue, the gallery's pages and the list of public names, below each page's introduction.

    python -m tests.regenerate reference
"""

from __future__ import annotations

import inspect
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import Part

from .catalogue import CATALOGUE, GALLERY, method_catalogue, specialised_recipes
from .paper_index import INDEX, paper_index

DOCS = Path(__file__).resolve().parents[2] / "notebooks" / "docs"
MARKER = "<!-- Generated from here on by tests/api/write_reference.py. -->"
END = "<!-- End of the generated text. -->"
# The first prefix that matches a name's module decides its topic. Parts go by slot instead.
TOPICS = {"experiments.methods": "Named methods", "experiments": "Experiments", "runs": "Runs",
          "contrib.capacity.search_space": "Runs", "contrib.clustering.client_explorer": "Runs",
          "studies": "Runs", "sites": "Runs", "course": "Widgets",
          "parts.task": "Loading data", "engine.samples.features": "Loading data",
          "parts.net": "Experiments", "engine.plan": "Extension API",
          "engine.privacy.privacy_record": "Extension API", "engine": "Executors", "disparity": "Disparity",
          "parts.privatise": "Mechanisms without a run", "contrib.incentives": "Mechanisms without a run",
          "widgets": "Widgets", "core.errors": "Experiments", "": "Extension API"}
IN_PRIVACY_REPORT = {"client_epsilons", "privacy_guarantees"}   # they keep working, but the manual has one report


def is_built_in_part(name: str) -> bool:
    value = getattr(fl, name)
    return inspect.isclass(value) and issubclass(value, Part) and value in fl.catalogue(value.slot).values()


def api_topics() -> dict[str, list[str]]:
    """The public names by topic: general topics first, then one per slot, beginning with its base class."""
    topics: dict[str, list[str]] = {title: [] for title in TOPICS.values()}
    slots = defaultdict(list)
    public = set(fl.__all__) - IN_PRIVACY_REPORT
    for name in sorted(public, key=lambda name: (name[0].isupper(), name)):
        value = getattr(fl, name)
        if inspect.isclass(value) and issubclass(value, Part):
            slots[f"Slot: {value.slot}"].append(name)
        elif inspect.isclass(value) and issubclass(value, fl.Algorithm):
            topics["Named methods"].append(name)
        else:
            module = value.__module__.removeprefix("fedlab_widgets.")
            topics[next(title for prefix, title in TOPICS.items() if module.startswith(prefix))].append(name)
    return topics | {title: sorted(slots[title], key=is_built_in_part) for title in sorted(slots)}


def api_index() -> Iterator[str]:
    for title, names in api_topics().items():
        if title.startswith("Slot: "):   # reference/parts.md lists these
            continue
        yield f"## {title}"
        yield ", ".join(f"`fl.{name}`" for name in names)


GENERATORS = {CATALOGUE: method_catalogue, GALLERY: specialised_recipes, INDEX: paper_index, "api.md": api_index}


def page_text(page: str) -> str:
    """The page with its generated text made current."""
    introduction, _, rest = (DOCS / page).read_text(encoding="utf-8").partition(MARKER)
    _, end, closing = rest.partition(END)
    return "\n\n".join([introduction + MARKER, *GENERATORS[page](), end + closing]).rstrip() + "\n"


def write_pages() -> None:
    for page in GENERATORS:
        (DOCS / page).write_text(page_text(page), encoding="utf-8")
