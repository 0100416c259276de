"""The text of the method catalogue, from the recipes, their stored measurements and the notes on further studies."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from functools import cache
from statistics import mode
from typing import NamedTuple

import fedlab_widgets as fl
from fedlab_widgets.core.spec.aliases import public_name
from fedlab_widgets.core.text import listed
from fedlab_widgets.experiments import labels
from fedlab_widgets.experiments.demonstrations.book import demonstration_of, demonstrations
from fedlab_widgets.experiments.demonstrations.papers import paper_of
from fedlab_widgets.experiments.demonstrations.record import Demonstration, fingerprint
from fedlab_widgets.experiments.recipes import BOOK, GROUPS
from fedlab_widgets.studies.leaderboards.baselines import baselines, stored_results
from fedlab_widgets.studies.leaderboards.problems import CHALLENGES

from ..manual.bibliography import linked
from .measurements import FILE, Store, load
from .scores import METRICS, rows, seeds
from .verdicts import against

# Each problem's groups, each named by one of its recipes, and then single recipes from other groups.
PROBLEMS = {
    "**Skew:** clients have different data": ("fedprox fedavgm fedper fedka", "fedfix-scaffold learned-links mhr"),
    "**Attacks:** some clients are malicious": (
        "krum alie", "sybilwall fedbuff-trimmed-mean fedkseed-trimmed-mean frl-reputation"),
    "**Bytes:** communication is expensive": (
        "qsgd fedkseed diloco lora", "signsgd-majority gossip-quantised fedcac-top-k fedproto"),
    "**Privacy:** updates reveal the data": ("dp-fedavg heavy-hitters", "dp-opt streaming-diloco-private"),
    "**Fairness:** a group or client is served worse": ("fairfed afl pid-iid", ""),
    "Clients or the server are slow": ("fedbuff hierarchical", "fedprox fednova"),
    "Clients cannot all train the same model": ("heterofl fedmd splitfed", "feddf-architectures"),
    "Clients hold different features": ("", "vertical"),
    "There is no server": ("gossip", "g-rank"),
    "Labels are wrong, missing or changing": ("gce", ""),
    "Clients need a reason to contribute": ("hiring-agents", "rffl"),
    "The model is not a neural classifier": ("austen dp-opt k-means federated-mf", ""),
    "You need a starting point": ("fedavg fedfix-scaffold", ""),
}
CATALOGUE, GALLERY = "methods.md", "../gallery/recipes.md"   # relative to the manual
# The gallery's page has these groups, each named by one of its recipes, and single recipes from other groups.
SPECIALISED_GROUPS = {BOOK[name].tag for name in (
    "hierarchical", "fedkseed", "diloco", "heavy-hitters", "dp-opt", "fedka", "fedfix-scaffold", "federated-mf",
    "hiring-agents")}
SPECIALISED = {name for name in BOOK if BOOK[name].tag in SPECIALISED_GROUPS} | {
    "pcb-merging", "fedamd", "fedamd-sequential", "fed-pub", "fed-pub-gcn", "functional-similarity", "fedins", "fedcac",
    "stable-rps", "bag-labels", "multiwinner", "equitable-sampling", "aranyani", "flag", "frl", "rffl", "sybilwall",
    "modest", "learned-links", "fedd2s", "offsite", "crash", "mos", "mhr", "scalearn", "mixture-of-supernets"}
# The beginnings of sentences in the leaderboards' captions that their introduction covers.
EXPLAINED = ("A run's score is", "The rows are numbered", "A row is on the frontier")


class Result(NamedTuple):
    """An entry of `method_results.toml`, which explains the fields."""

    recipes: list[str]
    text: str
    title: str = ""
    test: tuple[str, ...] = ()

    def markdown(self) -> str:
        if not self.test:
            return self.text
        separator = "\n\n" if self.title or "\n\n" in self.text else " "
        return f"{self.text}{separator}Test: {', '.join(f'`{file}`' for file in self.test)}."


def read_results() -> list[Result]:
    entries = tomllib.loads((FILE.parents[1] / "method_results.toml").read_text(encoding="utf-8"))["result"]
    return [Result(**entry) for entry in entries]


def anchor(heading: str) -> str:
    return re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-")


def link(heading: str) -> str:
    return f"[{heading}](#{anchor(heading)})"


def table(records: list[dict[str, str]]) -> str:
    """A Markdown table without its empty columns."""
    head = [column for column in records[0] if any(record[column] for record in records)]
    lines = [head, ["---"] * len(head), *([record[column] for column in head] for record in records)]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def problem_index() -> str:
    return table([{"Problem": problem,
                   "Groups": ", ".join(link(labels.method_group_label(BOOK[name].tag)) for name in groups.split()),
                   "Recipes in other groups": ", ".join(link(f"`{name}`") for name in others.split())}
                  for problem, (groups, others) in PROBLEMS.items()])


def setting(demonstration: Demonstration) -> str:
    return ", ".join(filter(None, [public_name(type(demonstration.experiment.task)), demonstration.label]))


def training(e: fl.Experiment) -> str:
    """A digest of the settings that decide the weights."""
    return fingerprint(e.changed(seed=0, evaluate=fl.Evaluation()))


@cache
def ranked() -> dict[str, tuple[str, str]]:
    """The problem and name of each leaderboard's rows, by their training. A row with several attacks has the first."""
    found = {}
    for problem, rows_by_name in stored_results().items():
        for name, row in rows_by_name.items():
            untuned = baselines(problem)[name].experiment(CHALLENGES[problem])
            found[training(untuned.changed(**next(iter(row.tuned.values()))))] = problem, name
    return found


def leaderboard_with(e: fl.Experiment) -> str:
    """The problem whose leaderboard already has the result of an experiment, or ""."""
    return ranked().get(training(e), ("", ""))[0]


def group_table(group: list[Demonstration], store: Store) -> str:
    records, usual = [], mode(each.metric_names[0] for each in group)
    for each in group:
        (own, *others), (metric, *further) = rows(each, store), each.metric_names
        label, result = METRICS[metric].label, own.text(metric)
        if problem := leaderboard_with(each.experiment):
            result = f"[on the leaderboard](#{problem}-leaderboard)"
        records.append({
            "Recipe": link(own.label), "Setting": setting(each), "Seeds": str(len(seeds(each, store))),
            METRICS[usual].label: result if metric == usual else f"{label}: {result}",
            "Against": "<br>".join(against(each, store)),
            "Also (first baseline)": "<br>".join(
                f"{METRICS[name].label}: {own.text(name, False)} ({others[0].text(name, False)})" for name in further)})
    return table(records)


def facts(name: str) -> dict[str, str]:
    """A recipe's paper and differences, with a link in place of what another entry says."""
    recipe = BOOK[name]
    if base := re.match(r"Not a published algorithm\. As in ([\w-]+):", recipe.differences):
        return {"Paper": f"none; our combination, with the differences of {link(f'`{base[1]}`')}"}
    if recipe.source == "baseline":
        return {}
    paper = {"Paper": linked(recipe.source, "reference/bibliography.md")}
    if recipe.differences == "None known.":
        return paper
    first = next(key for key, other in BOOK.items()
                 if (other.source, other.differences) == (recipe.source, recipe.differences))
    if first != name:
        return {"Paper and differences": f"see {link(f'`{first}`')}"}
    return paper | {"Differences": recipe.differences}


def entry(name: str, results: list[Result]) -> Iterator[str]:
    yield f"### `{name}`"
    yield f"**{labels.method_label(name)}.** {labels.method_description(name)}"
    if stated := facts(name):
        yield "\n".join(f"- {kind}: {fact}" for kind, fact in stated.items())
    for result in results:
        if result.title or name not in result.recipes:
            continue
        yield result.markdown() if name == result.recipes[0] else f"See also {link(f'`{result.recipes[0]}`')}."


def leaderboards() -> Iterator[str]:
    boards = {problem: fl.leaderboard(problem) for problem in CHALLENGES}
    captions = {problem: re.split(r"(?<=\.) ", board.caption) for problem, board in boards.items()}
    first, *others = captions.values()
    common = [sentence for sentence in first if all(sentence in other for other in others)]
    yield "## Leaderboards"
    yield " ".join(common)
    yield ("The guide explains [how runs are scored](leaderboards.md#how-methods-are-scored-and-tuned) and "
           "[the frontier](leaderboards.md#trade-offs). Tables with a frontier are numbered by falling cost, not by "
           "merit.")
    for problem, board in boards.items():
        yield f"### {problem.capitalize()} leaderboard"
        yield f"![The leaderboard for {problem}; the table below has its values](assets/methods/{problem}.png)"
        yield table(board.table(formatted=True).to_dict("records"))
        yield " ".join(sentence for sentence in captions[problem]
                       if sentence not in common and not sentence.startswith(EXPLAINED))


def groups(chosen: set[str]) -> Iterator[str]:
    results, store = read_results(), load()
    for tag, when in GROUPS.items():
        members = [name for name in BOOK if BOOK[name].tag == tag]
        names = [name for name in members if name in chosen]
        if not names:
            continue
        yield f"## {labels.method_group_label(tag)}"
        yield f"Use {'these recipes' if len(names) > 1 else 'this recipe'} {when}."
        indexed = [demonstration_of(BOOK[name]) for name in names if paper_of(name)]
        if others := [each for each in demonstrations() if each.name in names and each not in indexed]:
            yield group_table(others, store)
        if indexed:
            yield (f"The [index of papers](../gallery/README.md) has the result{'s' * (len(indexed) > 1)} of "
                   f"{listed(link(f'`{each.name}`') for each in indexed)}.")
        if elsewhere := [link(f"`{name}`") for name in members if name in SPECIALISED - chosen]:
            yield f"In the gallery: {', '.join(elsewhere)}."
        for result in results:
            if result.title and set(result.recipes) & set(names):
                yield f"See also {link(result.title)}."
        for name in names:
            yield from entry(name, results)
        for result in results:
            if result.title and result.recipes[0] in names:
                yield f"### {result.title}"
                yield result.markdown()


def with_links_to(other_page: str, blocks: list[str]) -> Iterator[str]:
    """Point links to headings that these blocks lack at the other page."""
    here = {anchor(block.lstrip("# ")) for block in blocks if block.startswith("#")}
    for block in blocks:
        yield re.sub(r"(?<=\]\()#([\w-]+)", lambda to: to[0] if to[1] in here else other_page + to[0], block)


def method_catalogue() -> Iterator[str]:
    return with_links_to(GALLERY, [*leaderboards(), "## Find a method by problem", problem_index(),
                                   *groups(set(BOOK) - SPECIALISED)])


def specialised_recipes() -> Iterator[str]:
    for block in with_links_to(CATALOGUE, [*groups(SPECIALISED)]):
        yield re.sub(r"\]\((?!#|\.\./|https?:)", "](../docs/", block).replace("](../gallery/", "](")
