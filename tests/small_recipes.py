"""The recipes' methods on settings that train faster than the standard ones."""

from fedlab_widgets.experiments.editing import replace
from fedlab_widgets.experiments.experiment import Experiment
from fedlab_widgets.experiments.methods.recipes import is_method
from fedlab_widgets.experiments.recipes import BOOK

_SKEWED = {"task": "fl.digits", "partition": {"part": "fl.dirichlet", "clients": 20, "alpha": 0.1, "min_rows": 10}}
_TWO_EPOCHS = {"local.epochs": 2, "local.batch": 16}
_ATTACKED = {"task": "fl.digits", "partition": {"part": "fl.dirichlet", "clients": 10, "alpha": 0.3}, **_TWO_EPOCHS}
_UNEQUAL_DEVICES = {
    "task": "fl.digits",
    "local.batch": 16,
    "local.clip": 1.0,
    "partition": {"part": "fl.dirichlet", "clients": 12, "alpha": 0.3, "min_rows": 10},
}
_SMALL_BATCHES = {"local.epochs": 2, "local.batch": 8}

# The recipes on a standard setting, and how their small one differs from the default experiment's.
SMALLER = {
    **{
        name: {}
        for name in "fedprox scaffold feddyn fednova moon fedavgm fedadam fedyogi fedadagrad krum multi-krum "
        "trimmed-mean geometric-median centred-clipping norm-clipping foolsgold qsgd signsgd-ef "
        "powersgd random-mask drive".split()
    },
    "bulyan": {"partition.clients": 20},
    "fltrust": {"partition": "fl.iid"},
    "signsgd-majority": {"local.steps": 1, "local.batch": 512},
    "flag": {"attack": "fl.gaussian_noise"},
    "fedpaq": {"schedule.sampler": {"part": "fl.uniform_sampler", "m": 5}, "local.steps": 10},
    **dict.fromkeys(("fedlc", "fedntd", "feddf"), _SKEWED | {"local.lr": 0.3}),
    **dict.fromkeys(
        "fedsam fedexp fedper ditto apfl fine-tuning fedproto per-fedavg pfedme fedbabu fedrod fedala "
        "lg-fedavg".split(),
        _SKEWED | _TWO_EPOCHS,
    ),
    "fedrep": _SKEWED | {"local.batch": 16},
    **dict.fromkeys(("heterofl", "fedrolex"), _UNEQUAL_DEVICES | {"local.lr": 0.2, "net.hidden": (64, 64)}),
    "fjord": _UNEQUAL_DEVICES | {"local.lr": 0.5, "net.hidden": (64, 64)},
    "mixture-of-supernets": _UNEQUAL_DEVICES | {"local.lr": 0.5, "net.of.hidden": (64, 64)},
    **dict.fromkeys(("alie", "inner-product", "mimic"), _ATTACKED),
    **dict.fromkeys(("min-max", "min-sum"), _ATTACKED | {"aggregate": "fl.median"}),
    **{name: {} for name in ("boosting", "free-rider", "backdoor")},
    **dict.fromkeys(
        ("dp-fedavg", "dp-fedavg-adaptive"),
        _SMALL_BATCHES | {"partition.clients": 1000, "schedule.sampler": {"part": "fl.poisson_sampler", "q": 0.1}},
    ),
    "local-dp": _SMALL_BATCHES | {"net": "fl.logistic", "partition": {"part": "fl.iid", "clients": 300}},
    "distributed-dp": _SMALL_BATCHES | {"partition.clients": 200},
    **dict.fromkeys(
        "parity-penalty reweighing fairfed pid-steered fedfb fedminmax fair-thresholds".split(),
        {"partition.clients": 2, "partition.skew": 0.92, "local.steps": 50, "local.batch": 128, "rounds": 60},
    ),
}
# The recipes that keep their dataset, and their changes.
CHANGED = {
    "crash": {"net.inner": 0},
    "fedka": {
        "local": {
            "part": "fl.sgd",
            "lr": 0.05,
            "epochs": 5,
            "batch": 16,
            "correct": [{"part": "fl.match_features", "mu": 0.3}],
        }
    },
    "fedd2s": {
        "local": "fl.feature_distillation",
        "distribute": "fl.local_layers",
        "net": {
            "part": "fl.different_nets",
            "nets": [{"part": "fl.mlp", "hidden": (128, 64, 32)}, {"part": "fl.mlp", "hidden": (64, 32)}],
        },
    },
    "fedbn": {"partition": {"part": "fl.rotated", "turns": 4, "of": {"part": "fl.iid", "clients": 8}}},
}


def small_recipe(name):
    recipe = BOOK[name].experiment
    if name not in SMALLER:
        return replace(recipe, CHANGED.get(name, {}))
    kept = ()
    if not is_method(name):
        kept = ("attack",)
    elif recipe.is_private:
        kept = ("privatise", "encode", "aggregate")
    small = Experiment(name=name, method=recipe.method, **{slot: getattr(recipe, slot) for slot in kept})
    return replace(small, {"partition": small.partition} | SMALLER[name])


def light_recipe(name):
    """The recipe itself, unless it is on a standard setting."""
    return small_recipe(name) if name in SMALLER else BOOK[name].experiment
