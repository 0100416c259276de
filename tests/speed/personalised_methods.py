"""Print a column of "Personalised methods on digits" in notebooks/docs/methods.md. Settings are chosen on seed 0.

    python tests/speed/personalised_methods.py skewed|permuted [RECIPE ...]
"""

import sys
from statistics import mean, stdev

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated
from tests.small_recipes import small_recipe

RECIPES = "fedavg fine-tuning local-only per-fedavg pfedme fedbabu fedrod fedala lg-fedavg".split()
SETTINGS = {"skewed": {}, "permuted": {"partition": fl.PermutedLabels(), "local.epochs": 1, "local.batch": 32}}


def candidates(name, setting):
    """The experiments among which a method's settings are chosen."""
    sgd = small_recipe("fine-tuning").changed(personalise=None)
    baselines = {"fedavg": [sgd], "local-only": [sgd.changed(distribute=fl.LocalLayers())],
                 "fine-tuning": [sgd.changed(personalise=fl.FineTune(epochs=epochs, scale=scale))
                                 for epochs in (2, 5) for scale in (0.3, 1)]}
    if name in ("per-fedavg", "pfedme"):   # as in their papers
        baselines[name] = [small_recipe(name).changed(aggregate=fl.Mean(weights="uniform"))]
    return [e.changed(rounds=20, **SETTINGS[setting], **{"evaluate.every": 20, "local.lr": lr})
            for e in baselines.get(name) or [small_recipe(name)] for lr in (0.1, 0.3, 1.0)]


def final(e):
    metrics = {}
    try:
        for event in fl.stream(e):
            metrics |= event.metrics if isinstance(event, Evaluated) else {}
    except FloatingPointError:
        return {"mean_client": 0.0}
    return metrics


if __name__ == "__main__":
    for name in sys.argv[2:] or RECIPES:
        best = max(candidates(name, sys.argv[1]), key=lambda e: final(e)["mean_client"])
        runs = [final(best.changed(seed=seed)) for seed in (1, 2, 3)]
        for column in ("mean_client", "accuracy" if name == "fedavg" else "shared_accuracy"):
            if column in runs[0]:
                values = [100 * run[column] for run in runs]
                print(f"{name}: {column} {mean(values):.1f} ± {stdev(values):.1f}", best.local.lr, best.personalise,
                      flush=True)
