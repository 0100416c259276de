"""The changes that an entry of the Method menu makes. What the former entry has set in the setting leaves."""

from __future__ import annotations

from ....core.spec.auto import as_written
from ....core.spec.spec_text import non_default_fields
from ....experiments.editing import replace
from ....experiments.experiment import Experiment, Unchecked
from ....experiments.methods.algorithm import as_method
from ....experiments.methods.named import FedAvg
from ....experiments.methods.recipes import has_recipe, is_adapter_recipe, is_method, recipe_changes, without_recipe
from ....experiments.methods.swap import METHOD, separate
from ....experiments.paths import has_path, value_at
from ....experiments.recipes import BOOK
from ....experiments.supplied import supplied_in
from ...kit.field_types import begun
from .main_controls import privacy_part, target_epsilon
from .trial import Changes, unchecked
from .user_code import OWN

TERMS = ("delta", "unit", "secret_noise")  # of a guarantee, besides ε


def is_scenario(name: str) -> bool:
    """Whether an entry is a whole experiment, such as an attack, and not a method."""
    return name in BOOK and not is_method(name)


def method_changes(e: Experiment, name: str) -> Changes:
    """Replace the method with a recipe's or the user's own. What the former recipe has set in the setting leaves."""
    if name == e.name and is_method(name) and has_recipe(e, name) and not supplied_in(e.local):
        return {}  # it keeps its own numbers, but not the user's training function
    setting = separate(e)[1]
    bare = replace(setting, _without_former_recipe(e, setting), Unchecked)
    changes = {slot: as_written(bare)[slot] for slot, part in bare if part != getattr(setting, slot)}
    if name.startswith(OWN):
        changes[METHOD] = as_method(FedAvg(local=begun("local", name.removeprefix(OWN))).local)
    else:
        changes |= recipe_changes(bare, name) if name in BOOK else {METHOD: name}
    if supplied_in(bare.net) and not supplied_in(changes.get("net", bare.net)):
        del changes["net"]  # the user's model is never discarded; a method that needs another one waits
    return changes


def kept_guarantee(e: Experiment, changes: Changes) -> Changes:
    """A private method takes over the terms that the user has set, such as ε and the unit, as far as it has them."""
    mechanism = privacy_part(e)[1]
    if mechanism is None or not changes or (new := unchecked(e, changes)) is None:
        return {}
    path, successor = privacy_part(new)
    of_recipe = dict(privacy_part(BOOK[e.name].experiment)[1] or {}) if is_method(e.name) else {}
    terms = {name: value for name, value in non_default_fields(mechanism) if name in TERMS}
    if target_epsilon(new) is not None:  # even a default ε is on the screen, and so must stay
        terms["epsilon"] = None if target_epsilon(new) == target_epsilon(e) else target_epsilon(e)
    kept = {name: value for name, value in terms.items() if value not in (None, of_recipe.get(name))}
    return {f"{path}.{name}": kept[name] for name, value in successor or () if kept.get(name, value) != value}


def _without_former_recipe(e: Experiment, setting: Experiment) -> Changes:
    """Take out what a loaded recipe has set, as FedSGD sets one step. Privacy is never dropped unasked."""
    changes: Changes = {}
    if is_method(e.name) and not BOOK[e.name].experiment.is_private:
        recipe = separate(BOOK[e.name].experiment)[1]
        for path, default in without_recipe(e, e.name).items():
            if path != "encode" and has_path(setting, path) and value_at(setting, path) == value_at(recipe, path):
                changes[path] = default
    if is_adapter_recipe(e.name) and "of" in dict(setting.net):
        changes["net"] = without_recipe(e, e.name).get("net", setting.net)  # its model may be new
    return changes
