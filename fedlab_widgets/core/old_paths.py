"""Module paths of earlier releases: notebooks written then still run, and get the same modules.

A second copy of a module would enter its parts in the catalogue twice, which `@part` refuses.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import ClassVar

PACKAGE = __name__.partition(".")[0]

# Old path -> today's. Where a module was divided its names are in several.
OLD = {
    "aggregate": "parts.aggregate", "attack": "parts.attack", "correct": "parts.correct",
    "distribute": "parts.distribute", "encode": "parts.encode", "evaluate": "parts.evaluate",
    "fairness": "parts.fairness", "local": "parts.local", "nets": "parts.net", "oracle": "parts.oracle",
    "partition": "parts.partition", "personalise": "parts.personalise", "privatise": "parts.privatise",
    "schedule": "parts.schedule", "server": "parts.server", "tasks": "parts.task", "topology": "parts.topology",
    "recipes": "experiments.recipes",
    "audit": "disparity.audit", "events": "core.events", "layout": "core.layout", "part": "core.part core.errors",
    "plan": "engine.plan", "ranking": "core.ranking", "run": "runs.run", "seeds": "core.seeds",
    "session": "runs.session runs.run core.threads", "shards": "core.client_data", "slots": "parts.slots",
    "spec": "experiments.experiment", "store": "runs.run_folder", "sweep": "runs.sweep",
    "types": "core.types core.world", "wire": "engine.wire core.payload_bytes", "world": "engine.build_world",
    "directions": "parts.local.random_directions", "prefixes": "parts.heavy_hitters.prefixes",
    "export": "drawing.figure", "figures": "runs.figures.run_figures drawing.theme",
    "figure_bytes": "runs.figures.accuracy_per_megabyte", "figure_gain": "runs.figures.client_gains",
    "figure_limits": "disparity.limits_figure", "figure_views": "drawing.view_figure",
    "aggregate.overlap": "parts.aggregate.mask_overlap", "aggregate.reward": "parts.aggregate.reputation_scores",
    "aggregate.variances": "parts.aggregate.weight_variances",
    "evaluate.backdoor": "runs.attack_success", "evaluate.canonical": "disparity.examples",
    "evaluate.decomposition": "parts.evaluate.decomposition runs.predictions", "evaluate.limits": "disparity.limits",
    "evaluate.pid": "disparity.pid", "evaluate.private_tables": "disparity.private_tables",
    "local.adaptive_sync": "parts.bandits.adaptive_sync", "local.bandit_noise": "parts.bandits.noise",
    "local.bandit_rounds": "parts.bandits.rounds",
    "privatise.continual": "parts.privatise.continual_release", "privatise.participation": "runs.participation",
    "privatise.prefix": "parts.privatise.prefix_sum_noise", "privatise.tree_view": "parts.privatise.noise_tree_view",
    "schedule.clock": "parts.schedule.virtual_clock", "tasks.readers": "parts.task.readers",
    "widgets.sweep_panel": "widgets.sweep.sweep_panel",
}


def todays(name: str) -> str | None:
    """Today's paths of what was imported as `name`; None where the name is today's.

    >>> todays("fedlab_widgets.nets"), todays("fedlab_widgets.nets.cnn"), todays("fedlab_widgets.core.types")
    ('parts.net', 'parts.net.cnn', None)
    """
    path = name.removeprefix(f"{PACKAGE}.")
    parent, _, child = path.rpartition(".")
    if path in OLD:
        return OLD[path]
    if parent in OLD:
        return f"{OLD[parent]}.{child}"
    # `from fedlab_widgets.evaluate import pid` asks the package, by its name of today, for the module.
    found = next((OLD.get(f"{old}.{child}") for old, new in OLD.items() if new == parent), None)
    return found if found and path not in found.split() else None


def module_at(paths: str) -> ModuleType:
    """The first of these modules, with the names of the others, which have since moved on from it."""
    module, *others = (import_module(f"{PACKAGE}.{path}") for path in paths.split())
    for other in others:
        for name, value in vars(other).items():
            if not name.startswith("__") and not hasattr(module, name):
                setattr(module, name, value)
    return module


class OldPaths(MetaPathFinder, Loader):
    """Finds today's modules under their old paths."""

    kept: ClassVar[dict[str, ModuleSpec | None]] = {}

    def find_spec(self, name: str, path: Sequence[str] | None = None,
                  target: ModuleType | None = None) -> ModuleSpec | None:
        paths = todays(name) if name.startswith(f"{PACKAGE}.") else None
        return ModuleSpec(name, self) if paths else None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        module = module_at(todays(spec.name) or "")
        self.kept[spec.name] = module.__spec__   # Python is about to write the old one over it
        return module

    def exec_module(self, module: ModuleType) -> None:
        if module.__spec__ is not None:
            module.__spec__ = self.kept.pop(module.__spec__.name)


def keep(package: ModuleType) -> None:
    """Let old paths be imported from now on."""
    for name in OLD:
        if callable(vars(package).get(name)):   # importing the module `run` must not replace the function `run`
            sys.modules[f"{PACKAGE}.{name}"] = module_at(OLD[name])
    sys.meta_path.insert(0, OldPaths())   # before the finder of files, which would load a second copy
