"""Print how the defaults do on real data, with and without DP-SGD: `python -m tests.panel`. See `scores.py`."""

import argparse
import sys
import tempfile
import warnings
from contextlib import chdir
from itertools import product
from pathlib import Path

import pandas as pd

from .cases import groups
from .scores import PRIVACY, scores

NEAR = 0.05
HARMFUL = -0.1


def report(cases, seeds):
    """Print each case's means over the seeds and its lowest score of any run, and then a summary."""
    results = {}
    for name, seed in product(cases, seeds):
        results[name, seed] = scores(cases[name](seed))
        print(f"{name}, seed {seed}:", *(f"{value:.3f}" for value in results[name, seed].values()), file=sys.stderr)
    runs = pd.DataFrame(results).T
    by_case = runs.groupby(level=0, sort=False)
    means = by_case.mean()
    score = means["score"]
    means["score", "lowest"] = by_case.min()["score"][[*PRIVACY]].min(axis=1)
    print(means.round(3).to_string(na_rep="–"))
    print("Medians:", score.median().round(2).to_dict())
    is_near = score.default >= score.linear - NEAR
    print(f"At most {NEAR} below the linear model: {is_near.sum()} of {score.linear.count()}")
    print(f"Below {HARMFUL}:", (score[[*PRIVACY]] < HARMFUL).sum().to_dict(), flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--groups", nargs="+", choices=groups(), default=groups())
    parser.add_argument("--seeds", nargs="+", type=int, default=[1, 2, 3, 4, 5])
    parser.add_argument("--photos", type=lambda path: Path(path).resolve(), help="a folder with a subfolder per class")
    options = parser.parse_args()
    cases = groups(options.photos)
    for group in options.groups:
        print(f"\n{group}")
        with tempfile.TemporaryDirectory() as folder, chdir(folder):
            report(cases[group], options.seeds)


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    main()
