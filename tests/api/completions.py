"""The names that `fl.<Tab>` offers, collected from the README, the lessons, the tutorials and the guides."""

import re
from pathlib import Path

import fedlab_widgets as fl
from fedlab_widgets.core.spec import index

ROOT = Path(__file__).parents[2]
FILE = index.FILE.with_name("completions.txt")
# These list everything, or are about extending the package and its research code.
NO_GUIDES = {"api", "architecture", "contributing", "methods", "special-methods", "upgrading", "writing-a-part"}


def names_in(path):
    return set(re.findall(r"\bfl\.(\w+)", path.read_text(encoding="utf-8")))


def text():
    course = ROOT / "notebooks"
    guides = [page for page in course.glob("docs/*.md") if page.stem not in NO_GUIDES]
    pages = [ROOT / "README.md", *course.glob("*.ipynb"), *course.glob("tutorials/*.ipynb"), *guides]
    used = {name for page in pages for name in names_in(page)} & {*fl.__all__}
    methods = [*index.METHODS]
    local = [entry for entry in index.SLOTS["local"].values() if not index.family_of(entry.module)]
    methods += [entry.class_name for entry in local if issubclass(entry.load(), fl.Method)]
    slots = fl.Experiment.model_fields.keys() & index.SLOTS.keys()
    return "\n".join(sorted({*used, *methods, *slots})) + "\n"
