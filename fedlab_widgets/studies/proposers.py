"""What proposes a trial of `fl.tune`: chance, Optuna's TPE, or a language model (Mawela et al., 2024)."""

from __future__ import annotations

import json
import math
import os
import random
from collections.abc import Callable, Mapping
from functools import partial
from importlib.util import find_spec
from typing import Any

from ..core.errors import BadInput
from ..experiments.experiment import Experiment
from ..experiments.path_aliases import our_path
from ..experiments.paths import has_path
from ..experiments.wishes.endpoint import Messages, complete
from ..experiments.wishes.language_model import is_address
from ..experiments.wishes.local_model import LocalModel

Point = tuple[int, ...]   # one index per setting, so nothing outside the search space can run
Scores = dict[Point, float]   # validation scores in the order of the trials; higher is better, and a failure is -inf
STARTUP, TIMEOUT = 3, 120.0   # trials that every proposer leaves to chance; seconds for a model's answer
DRAWS = 1000   # of the untried settings among which a local model chooses


class Space:
    """The `values` to try by dotted path, and the `labels` that stand for them in JSON."""

    def __init__(self, axes: Mapping[str, Any], e: Experiment):
        if not isinstance(axes, Mapping) or not axes:
            raise BadInput(f"space = {axes!r:.60} is not valid; give values by path, as in {{'local.lr': [0.1, 1]}}")
        self.values: dict[str, list[Any]] = {}
        self.labels: dict[str, list[Any]] = {}
        for path, axis in axes.items():
            if not isinstance(path, str) or not has_path(e, our_path(path, [e])) or path in ("rounds", "seed"):
                raise BadInput(f"space has the path {path!r}; use a setting of the experiment, except rounds or seed")
            try:
                self.labels[path] = [] if isinstance(axis, str) else json.loads(json.dumps(list(axis)))
            except TypeError:
                self.labels[path] = []
            if not self.labels[path]:
                raise BadInput(f"space[{path!r}] = {axis!r:.60} is not valid; give a list of numbers, strings or "
                               "tuples, or a dict of any values by name")
            values = axis.values() if isinstance(axis, Mapping) else axis
            self.values[path] = [tuple(value) if isinstance(value, list) else value for value in values]
        self.size, self.rng = math.prod(map(len, self.values.values())), random.Random(e.seed)

    def untried(self, scores: Scores) -> Point:
        while (point := tuple(self.rng.randrange(len(axis)) for axis in self.values.values())) in scores:
            pass
        return point

    def text(self, point: Point) -> str:
        return json.dumps({path: labels[i] for (path, labels), i in zip(self.labels.items(), point, strict=True)})


def point_of(settings: dict[str, Any], axes: dict[str, list[Any]]) -> Point | None:
    """Where the settings lie in a space's values or labels; None if outside."""
    if settings.keys() != axes.keys() or any(settings[path] not in axis for path, axis in axes.items()):
        return None
    return tuple(axis.index(settings[path]) for path, axis in axes.items())


def proposer_of(name: str, space: Space, e: Experiment) -> Callable[[Scores], str]:
    """A function from the scores so far to a proposal: unchecked text that should hold JSON with the space's labels."""
    if name == "random":
        return lambda scores: space.text(space.untried(scores))
    if name == "tpe":
        if not find_spec("optuna"):
            raise BadInput("proposer = 'tpe' needs Optuna; install it with pip install '.[tune]' in a checkout")
        return lambda scores: space.text(_tpe(space, scores))
    if is_address(name):
        return lambda scores: complete(name, _prompt(space, scores, e), TIMEOUT)
    if "/" not in name and not os.path.isdir(name):
        raise BadInput(f"proposer = {name!r:.60} must be 'random', 'tpe', or a model's folder, owner/name or URL")
    return partial(_chosen_by, LocalModel("proposer", name), space, e)


def _chosen_by(model: LocalModel, space: Space, e: Experiment, scores: Scores) -> str:
    """The model's choice among untried settings. Left to write freely, a small model mostly invents values."""
    begun = f'{{"{next(iter(space.labels))}":'
    untried = {space.text(space.untried(scores)).removeprefix(begun) for _ in range(DRAWS)}
    return model.reply(_prompt(space, scores, e), begun, 0, TIMEOUT, end="}", among=sorted(untried),
                       seed=space.rng.getrandbits(32))


def _tpe(space: Space, scores: Scores) -> Point:
    """Optuna's tree-structured Parzen estimator. Numbers are ordinal, in the order given; the rest is categorical."""
    import optuna
    from optuna.distributions import CategoricalDistribution, IntDistribution

    axes: dict[str, Any] = {path: IntDistribution(0, len(axis) - 1) if {*map(type, axis)} <= {int, float}
                            else CategoricalDistribution(range(len(axis))) for path, axis in space.labels.items()}
    sampler = optuna.samplers.TPESampler(n_startup_trials=STARTUP, seed=space.rng.getrandbits(32))
    verbosity = optuna.logging.get_verbosity()
    optuna.logging.set_verbosity(optuna.logging.WARNING)   # it announces every study
    study, points = optuna.create_study(direction="maximize", sampler=sampler), [*scores]
    optuna.logging.set_verbosity(verbosity)
    for _ in range(20):   # a repeat is answered from the scores, and costs no trial
        study.add_trials(optuna.trial.create_trial(params=dict(zip(axes, point, strict=True)), distributions=axes,
                                                   value=scores[point]) for point in points)
        points = [tuple(map(study.ask(axes).params.__getitem__, axes))]
        if points[0] not in scores:
            break
    return points[0]


def _prompt(space: Space, scores: Scores, e: Experiment) -> Messages:
    allowed = "\n".join(f"{path}: {json.dumps(labels)[1:-1]}" for path, labels in space.labels.items())
    tried = "\n".join(f"{space.text(at)} score {scores[at]:.4g}" for at in sorted(scores, key=scores.__getitem__))
    return [{"role": "system", "content": f"You tune {e.rounds} federated rounds of {e.local.name} on {e.task.name}."},
            {"role": "user", "content": f"Allowed values:\n{allowed}\nTried, from worst to best:\n{tried}\n"
                                        "Propose an untried combination with a higher score, as one JSON object."}]
