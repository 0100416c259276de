"""Finds the fields of a part that can be changed without any effect or warning."""

from contextlib import suppress
from functools import cache
from typing import Literal, get_args, get_origin

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contracts.runs import whole
from fedlab_widgets.core.events import Warned
from fedlab_widgets.experiments.no_effect import ineffective

# The toy experiment is too short or too uniform for some fields. These values and settings let them show.
FEW = {"partition": fl.IID(clients=4)}
UNEQUAL = {"partition": fl.Quantity(clients=5, min_rows=8),
           "schedule": fl.Synchronous(sampler=fl.PoissonSampler(q=0.5))}
MANY_CLASSES, HIDDEN = {"task": toy.Excerpt(of=fl.Digits())}, {"net": fl.MLP(hidden=(4, 4))}
VALUES = {"drift": {"every": 1}, "reputation": {"patience": 0, "beta": 0.99}, "poisson_sampler": {"q": 0.6},
          "come_and_go": {"join": 2, "leave": 1, "period": 3}, "synchronous": {"sampler": fl.UniformSampler(m=2)},
          "krum": {"f": 3, "select": 2}, "aggregator_tree": {"capacity": 3},
          "election": {"size": 4, "quotas": 0.0, "bias": 0.9},
          "modest": {"sample": 5, "enough": 0.8, "there": fl.PoissonSampler(q=0.7)}, "adaptive_sampling": {"size": 3},
          "offsite": {"of": fl.CharTransformer(width=4, layers=7, heads=1), "kept": 2},
          "soft_mask": {"cut": 0.999}}
SETTINGS = {"mean": UNEQUAL, "contrastive": HIDDEN, "feature_distillation": HIDDEN, "drive": MANY_CLASSES,
            "extrapolation": MANY_CLASSES | {"partition": fl.Shards(clients=5)},
            "domain_adversarial": {"partition": fl.IID(clients=10)},
            "pseudo_label": {"partition": fl.HiddenLabels(labelled=0.5, of=fl.IID(clients=2))},
            "replay": {"partition": fl.ClassIncremental(every=1, of=fl.IID(clients=2))},
            "drift_reset": {"partition": fl.Drift(every=3, strength=1, of=fl.IID(clients=2)), "rounds": 4},
            **dict.fromkeys(("drift", "fedntd", "class_incremental", "labels_per_client", "noisy_labels"),
                            MANY_CLASSES),
            **{name: {"rounds": 4} for name in ("anchor_sampling", "sybil_wall", "ordered_dropout")},
            **{name: {"rounds": 12}
               for name in ("buffered_async", "fixed_tick", "modest", "election", "adaptive_sampling")},
            "come_and_go": {"rounds": 4}, "krum": MANY_CLASSES, "deep_to_shallow": HIDDEN}
# Fields that a run reads, but that only other data or a later call can show.
NOT_SHOWN = {
    "control_variate": {"weighted"},   # it only permits unequal weights
    "hidden_labels": {"allow_supervised"},   # it only permits other methods
    "steer": {"unique"},   # the toy model has no unique disparity
    "gradient_inversion": {"steps", "lr", "smooth"},   # a linear first layer is inverted without a search
    "flow_net": {"route", "top", "top_below", "router_steps", "pooled"},   # there is one expert
    "flag": {"turns"},   # it converges in one
    "prefix_extension": {"validation"},   # pruning begins after the shared rounds
    "seeded_steps": {"skip"},   # no step changes the loss so much
    "streaming": {"strided", "nested"},   # there is one layer per fragment
    "token_vote": {"temperature"},   # so few votes release no token
    "synthetic_table": {"public_schema", "standardised"},   # they concern tables that are read from a file
    "tree_ensemble": {"max_trees"},   # a limit: a run that needs more is refused
    "aggregator_tree": {"nodes"},   # likewise
    "modest": {"ping"},   # with goodbye, so few clients all know who has left
    "scaled_adapters": {"shared"},   # there is one layer
    "lenet": {"pad"},   # images of 8 x 8 are always padded
}


def choices(annotation):
    if get_origin(annotation) is Literal:
        return [*get_args(annotation)]
    if annotation is bool:
        return [False, True]
    return [value for inner in get_args(annotation) for value in choices(inner)]


def variants(part, name):
    """The part with other valid values of a numeric, boolean or enumerated field."""
    value = getattr(part, name)
    values = choices(type(part).model_fields[name].annotation)
    if type(value) is int:
        values = [1, 2, value // 2, value + 1, value * 2, 0, 6]
    elif type(value) is float:
        values = [value / 100, 0.5, value * 100, 0.9, 0.3, 5.0]
    elif value is None and not values:
        values = [0.01, 1, 2, 5]
    cleared = {other: None for names in part.alternatives if name in names for other in names}
    for other in dict.fromkeys(values):
        if other != value:
            with suppress(fl.BadInput):
                yield type(part)(**dict(part) | cleared | {name: other})


@cache
def outcome(part):
    """The results of a short run with its warnings and ineffective settings, or None if it cannot run."""
    case = toy.Case(part)
    few = FEW if part.slot in ("local", "net") and "partition" not in toy.beside(part) else {}
    try:
        plan = case.plan(**{"rounds": 2} | few | SETTINGS.get(part.name, {}))
        events, states = whole(plan)
    except fl.BadInput:
        return None
    results = [event.fixed() for event in events[1:] if not isinstance(event, Warned)]
    refused = ineffective(plan.experiment, plan.world.clients)
    return repr((results, states[-1].model.double().sum().item())), (*plan.notes, *refused)


def is_silent(part, name):
    """Whether some value of the field runs, and none changes the results or adds a warning."""
    ran = False
    if any(f".{name} " in note for note in outcome(part)[1]):
        return False
    for found in filter(None, map(outcome, variants(part, name))):
        if found != outcome(part):
            said_unused = any(f".{name} = " in note and note.paths[-1].endswith(part.only_with[name][0])
                              for note in found[1] if name in part.only_with and getattr(note, "paths", ()))
            assert not said_unused or found[0] == outcome(part)[0], f"{name} of {part!r} does have an effect"
            return False
        ran = True
    return ran


def silent_fields(part):
    """The fields without effect or warning, at the part's defaults or after one switch is changed."""
    part = type(part)(**dict(part) | VALUES.get(part.name, {}))
    assert outcome(part), f"{part!r} does not run"
    # What a method takes from the setting's optimiser is tested with the rule on trials.
    inherited = part.from_setting if part.holds_setting else ()
    # On built-in data, `secret_noise=False` is the default; `test_secret_noise.py` shows what it does.
    fields = {name: field for name, field in type(part).model_fields.items()
              if name not in ("secret_noise", *inherited, *NOT_SHOWN.get(part.name, ()))}
    silent = {name: "" for name in fields if is_silent(part, name)}
    for switch, field in fields.items():
        dependent = [name for name in fields if part.only_with.get(name, [None])[0] == switch]
        modes = [*variants(part, switch)] if choices(field.annotation) or dependent else []
        for mode in filter(outcome, modes if choices(field.annotation) else modes[-1:]):
            for name in dependent if part.slot == "local" else fields.keys() - {switch}:
                if name not in silent and is_silent(mode, name):
                    silent[name] = f"{switch}={getattr(mode, switch)}"
    return silent
