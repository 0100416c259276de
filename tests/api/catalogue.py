"""The text of the method catalogue, from the recipes, their stored measurements and the notes on further studies.

`experiments/demonstrations/` defines each row's setting and baselines, and `studies/leaderboards/baselines.py` those of
the leaderboards. After a change to a method's code, run `python -m tests.regenerate recipes --only NAME --again`.
"""

from __future__ import annotations

import re
import tomllib
from collections import Counter
from collections.abc import Iterator
from functools import cache
from statistics import mode
from typing import NamedTuple

import fedlab_widgets as fl
from fedlab_widgets.core.text import listed
from fedlab_widgets.experiments import labels
from fedlab_widgets.experiments.demonstrations.book import demonstration_of
from fedlab_widgets.experiments.demonstrations.papers import paper_of
from fedlab_widgets.experiments.demonstrations.record import Demonstration, fingerprint
from fedlab_widgets.experiments.recipes import BOOK, GROUPS
from fedlab_widgets.studies.leaderboards.baselines import baselines, stored_results
from fedlab_widgets.studies.leaderboards.problems import CHALLENGES
from tests.entries import demonstrations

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
# The beginnings of sentences in the leaderboards' captions that the guide covers.
EXPLAINED = ("A run's score is", "The rows are numbered", "A row is on the frontier", "Two rows are tied",
             "Each method is tuned")
BASELINE = re.compile(r"(\*[^*]+\*) \(([^()]+)\)$")   # its label and figure, at the end of a verdict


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
    return ", ".join(filter(None, [type(demonstration.experiment.task).__name__, demonstration.label]))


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


def distinct(group: list[Demonstration], store: Store) -> Iterator[tuple[Demonstration, str]]:
    """The demonstrations with their labels. One whose figures another of its recipe has too only adds its label."""
    def figures(each: Demonstration) -> set[tuple[str, str, int]]:
        return {(training(run), name, len(seeds(each, store))) for run in each.runs for name in each.metric_names}

    for name in dict.fromkeys(each.name for each in group):
        same_recipe = [each for each in group if each.name == name]
        fullest = max(same_recipe, key=lambda each: len(figures(each)))
        covered = [each for each in same_recipe if figures(each) <= figures(fullest)]
        for each in same_recipe:
            if each is fullest:
                yield each, next(filter(None, (one.label for one in covered)), "")
            elif each not in covered:
                yield each, each.label


def shared_baselines(cells: list[list[str]]) -> dict[str, str]:
    """The most frequent figure of each baseline, by its label, if several rows of verdicts have it."""
    counts = Counter(pair for cell in cells for verdict in cell for pair in BASELINE.findall(verdict))
    shared: dict[str, str] = {}
    for (label, figure), count in counts.most_common():
        if count > 1:
            shared.setdefault(label, figure)
    return shared


def seed_count(count: int) -> str:
    return f"{count} seed{'s' * (count > 1)}"


def group_table(shown: list[Demonstration], store: Store) -> Iterator[str]:
    """A line with what most rows share, and a table whose rows add only what differs."""
    group, variants = zip(*distinct(shown, store), strict=True)
    settings = [(type(each.experiment.task).__name__, seed_count(len(seeds(each, store)))) for each in group]
    verdicts = [against(each, store) for each in group]
    usual_setting, usual = mode(settings), mode(each.metric_names[0] for each in group)
    shared = shared_baselines([cell for cell, own in zip(verdicts, settings, strict=True) if own == usual_setting])
    further_metrics = Counter(name for each in group for name in each.metric_names[1:])
    columns = [name for name, count in further_metrics.items() if count > len(group) / 2 and name != usual]

    records = []
    for each, variant, own_setting, cell in zip(group, variants, settings, verdicts, strict=True):
        (own, *others), (metric, *further) = rows(each, store), each.metric_names
        result = own.text(metric)
        results = [result if metric == usual else f"{METRICS[metric].label}: {result}"]
        pairs = {name: f"{own.text(name, False)} ({others[0].text(name, False)})" for name in further}
        results += [f"{METRICS[name].label}: {pair}" for name, pair in pairs.items() if name not in columns]
        differences = [value for value, common in zip(own_setting, usual_setting, strict=True) if value != common]
        records.append({
            "Recipe": link(own.label), "Other setting": ", ".join(filter(None, [*differences, variant])),
            METRICS[usual].label: "<br>".join(results),
            "Against": "<br>".join(BASELINE.sub(lambda to: to[1] if shared.get(to[1]) == to[2] else to[0], verdict)
                                   for verdict in cell),
        } | {METRICS[name].label: pairs.get(name, "") for name in columns})
    line = f"Setting: {', '.join(usual_setting)}."
    if shared:
        line += f" Baseline{'s' * (len(shared) > 1)}: {listed(f'{name} ({text})' for name, text in shared.items())}."
    yield line
    yield table(records)


def leaderboard_links(shown: list[Demonstration]) -> Iterator[str]:
    """For each leaderboard, the recipes whose own setting it has, with more seeds than their demonstrations."""
    for problem in CHALLENGES:
        if names := dict.fromkeys(each.name for each in shown if leaderboard_with(each.experiment) == problem):
            recipes = listed(link(f"`{name}`") for name in names)
            yield f"The [leaderboard](#{problem}-leaderboard) has the result{'s' * (len(names) > 1)} of {recipes}."


def description(name: str) -> Iterator[str]:
    """A recipe's label, paper, summary and differences, with a link in place of what another entry says."""
    recipe, label, summary = BOOK[name], labels.method_label(name), labels.method_description(name)
    first = next(key for key, other in BOOK.items()
                 if (other.source, other.differences) == (recipe.source, recipe.differences))
    has_differences = recipe.differences != "None known."
    if base := re.match(r"Not a published algorithm\. As in ([\w-]+):", recipe.differences):
        yield f"**{label}.** {summary} Our combination, with the differences of {link(f'`{base[1]}`')}."
    elif recipe.source == "baseline":
        yield f"**{label}.** {summary}"
    elif has_differences and first != name:
        yield f"**{label}.** {summary} Paper and differences: see {link(f'`{first}`')}."
    else:
        paper = linked(recipe.source, "reference/bibliography.md")
        yield f"**{label}**, {paper}. {summary}" if paper.startswith("[") else f"**{label}.** {summary} Paper: {paper}."
        if has_differences:
            yield f"*Differences:* {recipe.differences}"


def entry(name: str, results: list[Result]) -> Iterator[str]:
    yield f"### `{name}`"
    yield from description(name)
    for result in results:
        if result.title or name not in result.recipes:
            continue
        yield result.markdown() if name == result.recipes[0] else f"See also {link(f'`{result.recipes[0]}`')}."


def ranking(record: dict[str, str]) -> dict[str, str]:
    """A leaderboard's row without its tuning, but with the mark for a value at the edge of the grid."""
    kept = {column: value for column, value in record.items() if column not in ("Tuned", "Trials")}
    return kept | {"Method": record["Method"] + "†" * record["Trials"].endswith("†")}


def leaderboards() -> Iterator[str]:
    boards = {problem: fl.leaderboard(problem) for problem in CHALLENGES}
    captions = {problem: re.split(r"(?<=\.) ", board.caption) for problem, board in boards.items()}
    first, *others = captions.values()
    common = [sentence for sentence in first if all(sentence in other for other in others)]
    yield "## Leaderboards"
    yield " ".join(sentence for sentence in common if not sentence.startswith(EXPLAINED))
    yield ("The guide explains [scores](leaderboards.md#how-methods-are-scored-and-tuned), "
           "[ties](leaderboards.md#how-to-read-the-result) and "
           "[the frontier](leaderboards.md#trade-offs). Tables with a frontier are numbered by falling cost, not by "
           "merit. `fl.leaderboard(problem).table()` also lists each method's tuned values and number of trials.")
    for problem, board in boards.items():
        yield f"### {problem.capitalize()} leaderboard"
        yield f"![{problem.capitalize()} leaderboard](assets/methods/{problem}.png)"
        yield table([ranking(record) for record in board.table(formatted=True).to_dict("records")])
        yield " ".join(sentence for sentence in captions[problem]
                       if sentence not in common and not sentence.startswith(EXPLAINED))


def groups(chosen: set[str]) -> Iterator[str]:
    results, store = read_results(), load()
    for tag, when in GROUPS.items():
        names = [name for name in BOOK if BOOK[name].tag == tag and name in chosen]
        if not names:
            continue
        yield f"## {labels.method_group_label(tag)}"
        if chosen == SPECIALISED:   # the catalogue says this in its index of problems
            yield f"Use {'these recipes' if len(names) > 1 else 'this recipe'} {when}."
        indexed = [demonstration_of(BOOK[name]) for name in names if paper_of(name)]
        others = [each for each in demonstrations() if each.name in names and each not in indexed]
        if unranked := [each for each in others if not leaderboard_with(each.experiment)]:
            yield from group_table(unranked, store)
        yield from leaderboard_links(others)
        if indexed:
            yield (f"The [index of papers](../gallery/README.md) has the result{'s' * (len(indexed) > 1)} of "
                   f"{listed(link(f'`{each.name}`') for each in indexed)}.")
        for result in results:
            if result.title and set(result.recipes) & set(names) and result.recipes[0] not in names:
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
