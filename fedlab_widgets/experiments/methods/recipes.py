"""Recipes as methods: what a recipe's name puts on another experiment, and which recipe has a given method."""

from __future__ import annotations

import difflib
import re
from functools import cache
from typing import TYPE_CHECKING, Any

from ...core.errors import BadInput
from ...core.spec.auto import AUTO, as_written
from ...core.spec.part import Part, built_in_name, parts_in
from ..automatic import usual_optimiser
from ..editing import METHOD_SLOTS
from ..experiment import Experiment
from ..labels import method_label
from ..paths import has_path, value_at
from ..supplied import is_supplied
from .algorithm import Algorithm, as_method
from .choices import keys_of, without_choices
from .swap import METHOD, separate

if TYPE_CHECKING:
    from ...parts.net.base import Net
    from ..recipes import Recipe

DEFAULT = Experiment()
DECAY, DECAY_ROUNDS = 0.9, 30   # of centralised training's learning rate; a longer run decays more slowly
DATA_AND_MODEL = ("task", "partition", "net")


def recipe_named(text: Any) -> str:
    """The recipe with this name or published spelling. Raises BadInput unless there is one and it is a method.

    >>> recipe_named("SCAFFOLD"), recipe_named("trimmed mean")
    ('scaffold', 'trimmed-mean')
    """
    known = {_key(method_label(name)): name for name in _book()} | {_key(name): name for name in _book()}
    name = known.get(_key(text)) if isinstance(text, str) else None
    if name is None:
        near = [method_label(known[key]) for key in difflib.get_close_matches(_key(str(text)), known, 1)]
        raise BadInput(f"method = {text!r:.60} is not the name of a recipe; "
                       + (f"did you mean {near[0]}?" if near else "`fedlab list` names them all"))
    if not is_method(name):
        raise BadInput(f"method = {text!r} is a dataset, partition or attack scenario rather than a method; load it "
                       f'with fl.recipe("{name}"), or use task, partition or attack as the axis of a sweep')
    return name


def is_method(name: str) -> bool:
    """Whether a recipe defines an algorithm, as opposed to a scenario for FedAvg."""
    return name in _book() and _book()[name].tag != "attacks" and bool(
        name == DEFAULT.name or _method(name).parts or defining(name))


def method_named(text: str, e: Experiment = DEFAULT) -> Algorithm:
    """The method of a recipe, for an experiment. Raises BadInput for one that its setting defines, as for DP-FedAvg."""
    name = recipe_named(text)
    if paths := defining(name):
        raise BadInput(f"method = {text!r} would change {', '.join(paths)}, which the setting decides; start from "
                       f'fl.recipe("{name}"), or set that yourself and use fl.recipe("{name}").method')
    return _tuned(e, name)


def _tuned(e: Experiment, name: str) -> Algorithm:
    """A recipe's method, with the user's arguments if the experiment has it already."""
    return as_method(without_choices(e).method) if has_recipe(e, name) else _method(name)


def recipe_with(method: Algorithm) -> str:
    """The first recipe with this method, or "". One that needs its setting counts only by its own local training."""
    return next((name for name in _book() if _method(name) == method and is_method(name)
                 and (not defining(name) or "local" in method.parts)), "")


def defining(name: str) -> dict[str, Any]:
    """The values of its setting that make a recipe what it is: its privacy, its network, and those that it declares."""
    setting = _setting(name)
    found = {slot: part for slot in ("privatise", "encode", "aggregate", "network")
             if (part := getattr(setting, slot)) != getattr(DEFAULT, slot)}
    if setting.local.protected_unit:
        found["local"] = setting.local
    return found | {path: value_at(setting, path) for path in _book()[name].defines.split()}


def is_adapter_recipe(name: str) -> bool:
    """Whether a recipe fine-tunes the experiment's model, which should therefore be pretrained."""
    return name in _book() and "net" in _book()[name].defines.split() and not _setting(name).partition.splits_columns


def untrained_base(e: Experiment) -> Net | None:
    """The model inside a recipe's adapter, if it takes no adapters. A user's class may hold any weights."""
    if "of" not in dict(e.net):
        return None
    base = _unadapted(e)
    is_suitable = base.takes_adapters or base.frozen_base or not built_in_name(base)
    return None if is_suitable or base == separate(e)[1].net else base


def is_users_own(part: Part) -> bool:
    """Whether the user supplied a part, named its files, or wrote its class to define data, a partition or a model."""
    return is_supplied(part) or bool(dict(part).get("path")) or part.slot in DATA_AND_MODEL and not built_in_name(part)


def recipe_changes(e: Experiment, name: str, whole: bool = False) -> dict[str, Any]:
    """The changes that put a recipe on an experiment: its name, its method and its `defining` values.

    With `whole`, and if it is a scenario rather than a method, a recipe brings its whole setting, unless that would
    discard a part that is the user's own.

    >>> import fedlab_widgets as fl
    >>> recipe_changes(fl.Experiment(), "fedsgd")
    {'name': 'fedsgd', 'method': FedAvg(), 'local.steps': 1, 'local.batch': None}
    """
    changes = {"name": name, METHOD: _tuned(e, name), **defining(name)}
    if (whole or not is_method(name)) and not any(map(is_users_own, parts_in(e))):
        own = _method(name).parts.keys() & {*METHOD_SLOTS}
        return {slot: part for slot, part in as_written(_setting(name)).items() if slot not in own} | changes
    if not is_method(name):
        changes["attack"] = _setting(name).attack
    if _setting(name).partition.splits_columns:
        if e.partition.splits_columns:   # the columns and their models are the user's choice
            del changes["partition"], changes["net"]
    elif "net" in changes:   # an adapter, which goes around the experiment's model
        changes["net"] = changes["net"].model_copy(update={"of": _unadapted(e)})
    if _book()[name].experiment.distribute.pools:
        changes |= centralised_decay(separate(e)[1])
        if e.partition.splits_columns:
            changes["partition"] = _setting(name).partition
    return changes


def centralised_decay(setting: Experiment) -> dict[str, Any]:
    """The changes with which the recipe "centralised" lets the default optimiser's learning rate decay.

    No average follows the steps of a single client. At a constant rate its last batch, which may hold one sample,
    would decide the result.
    """
    if setting.local != usual_optimiser(setting):
        return {}
    decay = DECAY ** (DECAY_ROUNDS / max(setting.rounds, DECAY_ROUNDS))
    return {"local.schedule": "exponential", "local.lr_decay": round(decay, 6)}


def has_centralised_decay(e: Experiment) -> bool:
    """Whether the optimiser is the default with such a decay, which other methods should not inherit."""
    constant = e.local.with_settings(schedule="constant", lr_decay=DEFAULT.local.lr_decay)
    return dict(e.local).get("schedule") == "exponential" and constant in (usual_optimiser(e), DEFAULT.local)


def has_recipe(e: Experiment, name: str) -> bool:
    """Whether an experiment has a recipe's method, with whatever arguments, and the values that define the recipe."""
    method, recipe = as_method(without_choices(e).method), _method(name)
    setting = separate(e)[1]
    is_edited = name in (e.name, method.recipe) and keys_of(method.parts) == keys_of(recipe.parts)
    return (method == recipe or is_edited) and all(has_path(setting, path) and value_at(setting, path) == value
                                                   for path, value in defining(name).items())


def without_recipe(e: Experiment, name: str) -> dict[str, Any]:
    """The changes that take a recipe's `defining` values out of an experiment."""
    paths = defining(name) if is_method(name) and not e.partition.splits_columns else {}
    changes = {path: AUTO if path in DEFAULT.automatic else value_at(DEFAULT, path) for path in paths}
    if e.distribute.pools and not e.partition.pools:   # the recipe's single client
        changes["partition"] = AUTO
    if e.distribute.pools and has_centralised_decay(e):
        changes["local"] = DEFAULT.local
    if "local.steps" in changes:
        changes["local.epochs"] = AUTO
    return changes | ({"net": _unadapted(e)} if "net" in changes else {})


def _unadapted(e: Experiment) -> Any:
    """The setting's model, without an adapter that a recipe would bring."""
    net = separate(e)[1].net
    return getattr(net, "of", net) if built_in_name(net) in adapter_names() else net


def adapter_names() -> set[str]:
    """The names of the parts that recipes put around the experiment's model."""
    return {_setting(name).net.name for name in _book() if is_adapter_recipe(name)}


def _method(name: str) -> Algorithm:
    return _split(_book()[name].experiment)[0]


def _setting(name: str) -> Experiment:
    return _split(_book()[name].experiment)[1]


@cache
def _split(e: Experiment) -> tuple[Algorithm, Experiment]:
    return as_method(e.method), separate(e)[1]


def _key(text: str) -> str:
    return re.sub(r"[\s_,-]+", "", text.lower())


def _book() -> dict[str, Recipe]:
    from ..recipes import BOOK  # imports every part, which `import fedlab_widgets` must not do

    return BOOK
