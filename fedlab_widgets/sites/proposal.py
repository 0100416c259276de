"""The text on which an operator approves an experiment."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

from ..core.spec.part import Spec
from ..core.text import listed
from ..core.version import __version__
from ..engine.privacy.planned_caveats import ranked_split
from ..experiments.experiment import Experiment
from ..experiments.paths import differences
from ..readers.tables.declared_schema import SiteTable
from ..runs.privacy.privacy_report import site_disclosures
from .costs import Costs
from .messages import experiment_id, task_of
from .site import REPEATS, Site


def proposal(site: Site, table: SiteTable, costs: Costs, done: int) -> str:
    """What a run costs after the `done` rounds, how it differs from the defaults, and what leaves."""
    e = costs.experiment
    settings = [f"  {path} = {_brief(value)}" for path, value in differences(Experiment(task=e.task), e)]
    settings += [f"  {name!r:.200} is the coordinator's code, and runs only there" for name in task_of(e).server_parts]
    lines = [f"Experiment {experiment_id(e)}, at {listed(task_of(e).clients)}. Rounds: at most {e.rounds}.",
             f"The coordinator and all sites see this ID (FedLab Widgets {__version__}).", "",
             *_cost(site, costs, done), "",
             "Settings that differ from the defaults:", *(settings or ["  none"]), ""]
    for covered, title in ((True, "This will leave, covered by epsilon:"), (False, "This will leave without noise:")):
        if items := [item for item in site_disclosures(e) if (item.covered == "yes") == covered]:
            lines += [title, *(f"  {item.kind}: {item.content}" for item in items)]
    if not task_of(e).noisy_counts:
        lines.append("Values without noise can reveal individuals, above all to a server that crafts its models.")
    return "\n".join([*lines, *(f"WARNING: {sentence}." for sentence in table.far.values())])


def _cost(site: Site, costs: Costs, done: int) -> Iterator[str]:
    ledger, budget = site.ledger, site.member.epsilon
    remaining = costs.of(*(reply for reply in costs.replies if reply[1] > done))
    if (alone := ledger.alone(*remaining)) == math.inf:
        if site.member.table.id and costs.experiment.is_private:
            yield "This run protects single rows, and the site's epsilon is per person."
        yield f"Privacy: NO guarantee. This run raises the site's epsilon from {ledger.epsilon():.3g} to infinity."
        return
    unit = "person" if site.member.table.id else "row"
    yield f"Privacy: this run costs epsilon {alone:.3g} at delta {ledger.delta:g} per {unit}."
    if site.member.split_key is None:
        yield ranked_split([site.member.name]).sentence
    if ledger.epsilon() == math.inf:
        yield "The site's total is already infinite, because it has trained without noise."
        return
    limit = f"its budget is {budget:g}" if budget else "it has no budget"
    yield f"The site's total rises from {ledger.epsilon():.3g} to {ledger.epsilon(*remaining):.3g}; {limit}."
    most = min(ledger.epsilon(*costs.of(*costs.replies) * REPEATS), budget or math.inf)
    yield f"After faults, a round may be tried up to {REPEATS} times. At worst, the total would reach {most:.3g}."


def _brief(value: Any) -> str:
    """A value with only the fields that differ from their defaults."""
    if isinstance(value, tuple):
        return f"[{', '.join(map(_brief, value))}]"
    if not isinstance(value, Spec):
        return repr(value)
    given = {name: getattr(value, name) for name, field in type(value).model_fields.items()
             if getattr(value, name) != field.default and name not in ("code_sha256", "keeps_defaults")}
    return f"{type(value).__name__}({', '.join(f'{name}={_brief(each)}' for name, each in given.items())})"
