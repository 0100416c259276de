"""Sweeps that an earlier version began. It had other defaults and rules for methods, so the stored specs decide."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from ..core.errors import BadInput
from ..core.events import Started
from ..core.spec.sharing import in_setting
from ..experiments.editing import METHOD_SLOTS, replace
from ..experiments.experiment import Experiment
from ..experiments.methods.algorithm import DEFAULTS, SHARED_SLOTS
from ..experiments.methods.recipes import defining, has_centralised_decay, is_method
from ..experiments.methods.swap import separate
from ..experiments.paths import has_path, paths_of, value_at
from ..parts.evaluate.base import TEST
from ..parts.local.private_sgd import PrivateSGD
from ..runs.run import Run
from ..runs.store.stale import specs_below
from .revisions import Change, revision_of

EARLIER = ("0.1.", "0.2.", "0.3.", "0.4.", "0.5.", "0.6.")
FORMER_CLIP = 1.0
ONCE_UNIFORM = {"fedpaq", "per_fedavg", "pfedme"}   # by the name of the experiment or of its local training
SLOTS = (*SHARED_SLOTS, *METHOD_SLOTS, "privatise", "name")   # what those rules decided


def earlier_row(cell: Experiment, folders: Iterable[Path], tuned: Collection[str]) -> Experiment:
    """A row of a method axis as an earlier version stored it in one of these folders, or else as it is."""
    from .moved_recipes import REVISED

    for stored in earlier_specs(folders, before=Change.FULL_METHODS if cell.name in REVISED else None):
        with suppress(BadInput):
            untuned = {path: value_at(cell, path) for path in tuned if has_path(cell, path) and has_path(stored, path)}
            row = replace(cell, {slot: getattr(stored, slot) for slot in SLOTS} | untuned)
            return cell if _edited(row, cell) else row
    return cell


def with_earlier_defaults(cell: Experiment, folders: Collection[Path]) -> Experiment:
    """A combination with the defaults that its stored runs had, where these have changed since."""
    cell = _with_former_clip(_with_former_noise(cell, folders), folders)
    if dict(cell.net).get("head", ()) is None and any(
            dict(stored.net).get("head") == () for stored in earlier_specs(folders, before=Change.FROZEN_BACKBONES)):
        cell = cell.changed(**{"net.head": ()})
    pooling = {f"{path}.declared_pooling": False for path, part in paths_of(cell) if dict(part).get("declared_pooling")}
    if next(earlier_specs(folders if pooling else (), before=Change.DECLARED_POOLING), None):
        cell = cell.changed(**pooling)
    earlier = {f"{path}.{name}": value for path, part in paths_of(cell) for name, value in part.earlier_defaults.items()
               if getattr(part, name) == type(part).model_fields[name].default}
    earlier |= _former_settings(cell)
    for stored in earlier_specs(folders if earlier else (), before=Change.SETTING_WEIGHTS):
        return cell.changed(**{path: value for path, value in earlier.items()
                               if has_path(stored, path) and value_at(stored, path) == value})
    return cell


def _former_settings(cell: Experiment) -> dict[str, Any]:
    """The values that a combination had where its default depends on the method or the task."""
    from ..experiments.methods.named import FedAdagrad  # a first run need not load the named methods

    former: dict[str, Any] = {}
    follows = any(each.follows_weights for each in cell.local.corrections)
    if (follows or ONCE_UNIFORM & {cell.name, cell.local.name}) and cell.aggregate == DEFAULTS["aggregate"]:
        former["aggregate.weights"] = "uniform"
    if cell.stated_clients == 1 and has_centralised_decay(cell):
        former |= {"local.schedule": "constant", "local.lr_decay": DEFAULTS["local"].lr_decay}
    if cell.server == FedAdagrad().parts["server"]:
        former["server.lr"] = 0.1
    if cell.evaluate.prefers_validation:
        former["evaluate.monitor"] = TEST
    return former


def with_former_tests(cell: Experiment, out: Path) -> Experiment:
    """A sweep that tested personalised models at every evaluation does so for further seeds too."""
    if cell.own_models and next(earlier_specs([out], before=Change.TESTS_AT_END), None):
        return cell.changed(**{"evaluate.test_personalised": "always"})
    return cell


def _with_former_noise(cell: Experiment, folders: Collection[Path]) -> Experiment:
    """Where a mechanism has its default epsilon or its recipe's, the noise multiplier that it had in their place."""
    changes = {}
    for path, part in paths_of(cell):
        former = part.former_default
        if not former or not (stored := next(earlier_specs(folders, before=Change.TARGET_BY_DEFAULT), None)):
            continue
        from ..experiments.recipes import BOOK  # imports every part

        target, noise = f"{path}.{former.successor}", f"{path}.{former.field}"
        defaults = [type(part).model_fields[former.successor].default]
        if cell.name in BOOK and has_path(BOOK[cell.name].experiment, target):
            defaults.append(value_at(BOOK[cell.name].experiment, target))
        at_default = value_at(cell, noise) is None and value_at(cell, target) in defaults
        if at_default and has_path(stored, noise) and value_at(stored, noise) == former.value:
            changes[noise] = former.value
    return cell.changed(**changes) if changes else cell


def _with_former_clip(cell: Experiment, folders: Collection[Path]) -> Experiment:
    """Where DP-SGD has its default clip, the former default, if the stored runs have that."""
    for path, part in paths_of(cell):
        if isinstance(part, PrivateSGD) and part.clip == PrivateSGD.model_fields["clip"].default:
            stored, clip = next(earlier_specs(folders, before=Change.LARGER_CLIP), None), f"{path}.clip"
            if stored and has_path(stored, clip) and value_at(stored, clip) == FORMER_CLIP:
                return cell.changed(**{clip: FORMER_CLIP})
    return cell


def earlier_specs(folders: Iterable[Path], before: Change | None = None,
                  versions: tuple[str, ...] = EARLIER) -> Iterator[Experiment]:
    """The stored specs of these versions, and of runs that began `before` a change."""
    for spec in (spec for folder in folders for spec in specs_below(folder)):
        with suppress(BadInput):   # damage is reported when the run is opened
            run = Run(spec.parent)
            started = next((event.settings for event in run.events if isinstance(event, Started)), {})
            predates = before is not None and "revision" in started and not before.applies_to(revision_of(started))
            if started.get("fedlab_widgets", "").startswith(versions) or predates:
                yield run.experiment


def _edited(row: Experiment, cell: Experiment) -> bool:
    """Whether the user has changed a part that every version kept as it was, so that this is another sweep."""
    if is_method(cell.name) and defining(cell.name):
        return False
    pairs = [(getattr(separate(row)[1], slot), getattr(separate(cell)[1], slot))
             for slot in (*SHARED_SLOTS, "privatise") if (part := getattr(cell, slot)) and in_setting(part)]
    return any(type(then) is type(now) and then != now for then, now in pairs)
