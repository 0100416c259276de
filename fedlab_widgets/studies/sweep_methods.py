"""Methods as a sweep axis: a recipe's algorithm on the data, model and training settings of another experiment."""

from __future__ import annotations

import difflib
import inspect
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from ..core.errors import BadInput
from ..core.imports import PARTS
from ..core.spec.part import Part, Spec, parts_in
from ..core.spec.part import slot as slot_type
from ..core.user_code.user_objects import UserObject, runs_user_code
from ..experiments.experiment import Experiment, Unchecked
from ..experiments.labels import method_label, part_label
from ..experiments.paths import differences, paths_of, value_at
from ..parts.aggregate.mean import Mean
from ..parts.local.adam import Adam
from ..parts.local.adamw import AdamW
from ..parts.local.base import Local
from ..parts.local.private_sgd import PrivateSGD
from ..parts.local.sgd import SGD
from ..parts.partition.iid import IID

if TYPE_CHECKING:
    from ..experiments.recipes import Recipe

METHOD = "method"
DEFAULT = Experiment()
ALGORITHM = ("schedule", "distribute", "fairness", "local", "personalise", "encode", "network", "privatise",
             "aggregate", "server")
# Models that any method can train. Any other model in a recipe, such as a supermask, is part of its method.
ARCHITECTURES = ("logistic", "mlp", "cnn", "lenet", "resnet18", "char_lstm", "char_transformer", "austen_transformer")
# The same for local training: any other is a method, of which only these settings carry over to SGD.
OPTIMISERS = (SGD, Adam, AdamW, PrivateSGD)
HYPERPARAMETERS = ("lr", "epochs", "steps", "batch", "momentum", "weight_decay")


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
        raise BadInput(f"method = {text!r} is a dataset, partition or attack scenario rather than a method; use "
                       "task, partition or attack as the axis")
    return name


def is_method(name: str) -> bool:
    """Whether a recipe defines an algorithm, as opposed to a scenario for FedAvg."""
    return name in _book() and _book()[name].tag != "attacks" and (name == DEFAULT.name or bool(_defined_by(name)))


def changed(experiment: Experiment, changes: Mapping[str, Any], earlier: bool = False,
            own: Mapping[str, Any] | None = None) -> Experiment:
    """`Experiment.changed`, where the key "method" names a recipe whose algorithm replaces the experiment's.

    What `as_fedavg` keeps stays, so that methods are compared under equal conditions. The other changes are applied
    afterwards, except for settings that the method lacks. `earlier` gives the experiment of version 0.5, by which a
    stored sweep is recognised. `own` holds the user's changes to the recipe, on an axis that has such rows.

    >>> import fedlab_widgets as fl
    >>> e = changed(fl.recipe("scaffold").changed(**{"local.lr": 0.03}), {"method": "FedProx", "rounds": 5})
    >>> e.name, e.local.correct, e.local.lr, e.aggregate == fl.Mean(), e.rounds
    ('fedprox', (Proximal(mu=0.01),), 0.03, True, 5)
    """
    others = {path: value for path, value in changes.items() if path != METHOD}
    if METHOD not in changes:
        return experiment.changed(**others)
    name, given = recipe_named(changes[METHOD]), experiment
    if not (earlier and name == experiment.name):
        varied = others if own is None else ()
        base = _without_recipe(experiment) if earlier else without_method(experiment, varied)
        fitted = _fitted(base, name)
        if not earlier and type(fitted.get("local")) is AdamW and type(base.local) in (Adam, AdamW, PrivateSGD):
            del fitted["local"]   # it was tuned for the recipe's own model, and replaces only plain SGD
        fitted = _tuned(experiment, fitted) if name == experiment.name else fitted
        experiment = base._changed({"name": name, **fitted}, Unchecked)
        if earlier and name in ("fedper", "fedrep"):
            experiment = experiment.changed(**{"distribute.layers": ("3.*",)})
    experiment = experiment._changed({**(own or {})}, Unchecked)
    if given.partition.splits_columns and experiment.local.needs_columns:
        net = {} if "net" in (own or {}) else {"net": given.net}
        experiment = experiment._changed({"partition": given.partition, **net}, Unchecked)
    if _pools_data(name):
        others = {path: value for path, value in others.items() if path.partition(".")[0] != "partition"}
    return experiment.changed(**{path: value for path, value in others.items() if _has(experiment, path)
                                 or any(path.startswith(f"{other}.") for other in others)})


def lacking(cells: Mapping[Any, Experiment], path: str, e: Experiment) -> list[Any]:
    """The keys of the cells that have no such setting. Raises BadInput if all lack it, unless they pool the data."""
    found = [key for key, cell in cells.items() if not _has(cell, path)]
    if len(found) == len(cells) and not (path.startswith("partition.") and _has(e, path)):
        near = difflib.get_close_matches(path, {f"{at}.{name}" for cell in cells.values()
                                                for at, part in paths_of(cell) for name, _ in part}, 1)
        raise BadInput(f"{path} is not a setting of any method in the sweep; "
                       + (f"did you mean {near[0]}?" if near else "remove it"))
    return found


def inheriting(value: Any, optimiser: Part, recipe: bool = False) -> Part:
    """Local training with the optimiser's hyperparameters, except for those that the user or its class has chosen.

    What a `recipe` passes was chosen for the recipe's own data, so it gives way, as it does in recipes that use SGD.

    >>> inheriting(SGD(batch=8), SGD(lr=0.3, batch=16)) == SGD(lr=0.3, batch=8), inheriting(Adam, SGD(lr=0.3)).lr
    (True, 0.001)
    """
    local = _Local(local=value).local
    if isinstance(local, UserObject):   # a function's other hyperparameters are in its code
        return local.model_copy(update={"batch": dict(local).get("batch") or dict(optimiser)["batch"]})
    declared = {name for cls in type(local).__mro__ if not cls.__module__.startswith(f"{PARTS}.")
                for name in inspect.get_annotations(cls)}
    # Equal defaults show that a field means the same: Adam's learning rate does not suit SGD.
    usual = SGD.model_fields | {"lr": type(optimiser).model_fields["lr"]}
    free = {name for name, field in type(local).model_fields.items() if name in HYPERPARAMETERS
            and field.default == usual[name].default} - declared - (set() if recipe else local.model_fields_set)
    if "epochs" not in free or local.model_fields_set & {"steps"} or dict(optimiser)["steps"] and "steps" not in free:
        free -= {"epochs", "steps"}   # alternatives
    return type(local)(**dict(local) | {name: value for name, value in optimiser if name in free})


class _Local(Spec):
    """Turns a class, name or function into a part, as an experiment does."""

    local: slot_type(Local)   # type: ignore[valid-type]


def _defined_by(name: str) -> dict[str, Any]:
    """The settings that make a recipe the method it is, by path."""
    recipe = _book()[name].experiment
    one_step = getattr(recipe.local, "steps", None) == 1   # FedSGD and its relatives are defined by their local work
    shared = ("schedule.",) if one_step else ("schedule.", "local.")
    found = {path: value for slot in ALGORITHM
             for path, value in differences(getattr(DEFAULT, slot), getattr(recipe, slot), slot)
             if path == "local.correct" or not path.startswith(shared)}
    if recipe.net.name not in ARCHITECTURES:
        found["net"] = recipe.net
    return found | ({"partition": recipe.partition} if _pools_data(name) else {})


def _pools_data(name: str) -> bool:
    return _book()[name].experiment.stated_clients == 1


def as_fedavg(e: Experiment, private: bool = True) -> Experiment:
    """The experiment with FedAvg as its method.

    Data, model, attack, rounds, network, client sampling and the optimiser's hyperparameters stay.

    Args:
        e: The experiment. The recipe that it is named after is taken out whole, privacy and model included.
        private: Whether differential privacy and secure aggregation stay.

    >>> import fedlab_widgets as fl
    >>> plain = as_fedavg(fl.Experiment(aggregate=fl.Median(), local=fl.HeadThenBody(lr=0.3)))
    >>> plain.aggregate == fl.Mean(), plain.local == fl.SGD(lr=0.3)
    (True, True)
    """
    return without_method(e, private=private).changed()


def without_method(e: Experiment, varied: Iterable[str] = (), private: bool = True) -> Experiment:
    """`as_fedavg`, even where FedAvg cannot run. A part stays if only it has one of the `varied` paths."""
    # The first test spares a lab on the default experiment the import of all recipes.
    decided = _defined_by(e.name) if e.name != DEFAULT.name and is_method(e.name) else {}
    back = {slot: getattr(DEFAULT, slot) for slot in ALGORITHM if slot != "network"}
    if type(e.schedule) is type(DEFAULT.schedule):
        del back["schedule"]
    back["local"] = optimiser_of(e, OPTIMISERS if private else OPTIMISERS[:-1])
    if e.partition.splits_columns:
        back["partition"] = IID()
    if private and e.encode.sums:
        del back["encode"]
    if private and e.privatise is not None and "privatise" not in decided:
        del back["privatise"]
        if e.privatise.central:   # its noise needs a bound on each client's weight
            bounded = Mean(weights="uniform", denominator="expected")
            back["aggregate"] = e.aggregate if type(e.aggregate) is Mean else bounded
            decided = {path: value for path, value in decided.items() if not path.startswith("aggregate")}
    for path, value in decided.items():
        if path == "net":
            back[path] = _unwrapped(e) if type(e.net) is type(value) else e.net
        elif path != "local" and _has(e, path) or type(e.local) is type(value) and not _inherits(value):
            back[path] = value_at(DEFAULT, path)
    for path in varied:
        slot, _, rest = path.partition(".")
        if rest and slot in back and slot not in decided and _has(e, path) and not _has(back[slot], rest):
            back[slot] = getattr(e, slot)
    return e._changed(back, Unchecked)


def _inherits(local: Any) -> bool:
    """Whether a recipe's local training shares its hyperparameters with the other rows."""
    from ..parts.method.base import Method  # not at `import fedlab_widgets`

    return isinstance(local, Method)


def optimiser_of(e: Experiment, optimisers: tuple[type[Part], ...] = OPTIMISERS) -> Part:
    """The plain optimiser that is closest to the experiment's local training."""
    fields = dict(e.local)
    if cls := next((cls for cls in type(e.local).__mro__ if cls in optimisers), None):
        return cls(**{name: fields[name] for name in cls.model_fields if name != "correct"})
    if isinstance(e.local, UserObject):   # a function's hyperparameters are in its code
        fields = {"batch": fields.get("batch") or getattr(e.task, "batch_size", None) or DEFAULT.local.batch}
    with suppress(BadInput):   # fields of the same name may mean something else
        return SGD(**{name: fields[name] for name in HYPERPARAMETERS if name in fields})
    return SGD()


def _tuned(e: Experiment, fitted: dict[str, Any]) -> dict[str, Any]:
    """The settings of the recipe that the experiment is named after, with the user's model and tuning of its parts."""
    def classes(value: Any) -> list[type]:
        parts = [part for part in (value if isinstance(value, tuple) else [value]) if isinstance(part, Part)]
        return [type(inner) for part in parts for inner in (part, *parts_in(part))]

    tuned = {path: value_at(e, path) for path, value in fitted.items()
             if path != "partition" and _has(e, path) and classes(value_at(e, path)) == classes(value)}
    return {path: value for path, value in (fitted | tuned).items() if path != "net.of"} | {"net": e.net}


def _without_recipe(e: Experiment) -> Experiment:
    """Version 0.5 took out only what the recipe that the experiment is named after decides."""
    decided = _defined_by(e.name) if is_method(e.name) else {}
    back = {path: value_at(DEFAULT, path) for path in decided if _has(e, path)}
    if "net" in back:
        back["net"] = e.net if e.net.name in ARCHITECTURES else _unwrapped(e)
    return e.changed(**back)


def _unwrapped(e: Experiment) -> Any:
    """The model inside a method's wrapper, or the default model if the method brought its own."""
    return getattr(e.net, "of", DEFAULT.net)


def notices(e: Experiment, axes: Collection[str], cells: Collection[Experiment], own: bool = False) -> Iterator[str]:
    """Which of the user's choices no row of the method axis runs, and which unusual ones all of them run."""
    recipe, plain, base = _book().get(e.name), without_method(e), without_method(e, varied=() if own else axes)
    if any(e.partition.splits_columns and not cell.partition.splits_columns for cell in cells):
        yield "horizontal methods need whole samples, so their rows split or pool the samples instead of the columns"
    for slot in (slot for slot in ALGORITHM if slot not in axes):
        chosen = getattr(e, slot)
        parts = [part for path, part in paths_of(e) if path.partition(".")[0] == slot]
        named = f"{slot} = {', '.join(map(part_label, parts))}"
        if chosen == getattr(base, slot) and (chosen != getattr(plain, slot) or runs_user_code(*parts)):
            yield f"{named} stays in the rows of the method axis, so they are not the published methods alone"
        elif chosen not in (getattr(each, slot) for each in (base, *cells, recipe.experiment if recipe else DEFAULT)):
            yield (f"each row of the method axis runs its own method, so none has your {named}; to compare with "
                   "it, add your experiment as a row")


def _fitted(base: Experiment, name: str) -> dict[str, Any]:
    """A method's settings for this experiment. Its mean's weights do not replace an aggregator that an axis varies."""
    found = {path: value for path, value in _defined_by(name).items()
             if _has(base, path) or not path.startswith("aggregate.")}
    if absent := next((path for path in found if not _has(base, path)), None):
        slot = absent.partition(".")[0]
        raise BadInput(f"{method_label(name)} sets {absent}, which {slot} = {getattr(base, slot).name} does not have; "
                       f"start from {slot} = {getattr(DEFAULT, slot).name}")
    if _inherits(found.get("local")):
        found["local"] = inheriting(found["local"], base.local, recipe=True)
    if "net" in found and "of" in type(found["net"]).model_fields:
        found["net.of"] = base.net
    return found


def _has(e: Any, path: str) -> bool:
    try:
        value_at(e, path)
    except (AttributeError, IndexError):
        return False
    return True


def _key(text: str) -> str:
    return re.sub(r"[\s_,-]+", "", text.lower())


def _book() -> dict[str, Recipe]:
    from ..experiments.recipes import BOOK  # imports every part, which `import fedlab_widgets` must not do

    return BOOK
