"""The baselines of each leaderboard, and the file of their results.

A method's main hyperparameter is tuned, unless it moves the method along a trade-off. Then each value is an entry.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path

from pydantic import TypeAdapter

import fedlab_widgets as fl

from .entries import Entry, Row

FILE = Path(__file__).with_name("results.json")
Results = dict[str, dict[str, Row]]   # by problem and name


def stored_results() -> Results:
    return TypeAdapter(Results).validate_json(FILE.read_bytes())


@cache
def baselines(problem: str) -> dict[str, Entry]:
    """The entries of a problem by name."""
    return {"skew": _skew, "personalisation": _personalisation, "attacks": _attacks, "bytes": _bytes,
            "privacy": _privacy, "fairness": _fairness}[problem]()


def _skew() -> dict[str, Entry]:
    return {
        "FedAvg": Entry(),
        "FedAvg, averaged weights": Entry(fl.WeightAveraging(), {"server.last": (5, 10, 20)}),
        "FedProx": Entry(fl.FedProx(), {"method.mu": (0.01, 0.1, 1.0)}),
        "SCAFFOLD": Entry(fl.SCAFFOLD(), {"server.lr": (0.5, 1.0, 1.5)}),   # at 2, rounding moves the result
        "FedDyn": Entry(fl.FedDyn(), {"method.alpha": (0.01, 0.1, 1.0)}),
        "MOON": Entry(fl.MOON(), {"method.mu": (0.01, 0.1, 1.0)}),
        "FedSAM": Entry(fl.FedSAM(), {"method.rho": (0.02, 0.1, 0.5)}),
        "FedLC": Entry(fl.FedLC(), {"method.tau": (0.01, 0.1, 1.0)}),   # from 0.1, absent classes are masked
        "FedAvgM": Entry(fl.FedAvgM(), {"method.beta": (0.5, 0.7, 0.9)}),
        "FedAdam": Entry(fl.FedAdam(), {"method.lr": (0.003, 0.01, 0.03)}),
        "FedAdagrad": Entry(fl.FedAdagrad(), {"method.lr": (0.01, 0.03, 0.1)}),
        "FedExP": Entry(fl.FedExP(), {"method.eps": (0.001, 0.1, 1.0)}),
    }


def _personalisation() -> dict[str, Entry]:
    return {
        "FedAvg": Entry(),
        "FedDyn": _skew()["FedDyn"],   # the best global method of that leaderboard
        "Local training only": Entry(fl.LocalOnly()),
        "Fine-tuning": Entry(fl.FineTune(), {"personalise.scale": (0.1, 0.3, 1.0)}),
        "Ditto": Entry(fl.Ditto(), {"method.mu": (0.1, 1.0, 3.0)}),
        "APFL": Entry(fl.APFL(), {"method.alpha": (0.25, 0.5, 0.75)}),
        "FedPer": Entry(fl.FedPer()),
        "FedRep": Entry(fl.FedRep(head_epochs=1)),
        "FedRoD": Entry(fl.FedRoD()),
        "LG-FedAvg": Entry(fl.LGFedAvg()),
    }


def _attacks() -> dict[str, Entry]:
    """Defences are told the true number of attackers, as in their papers."""
    return {
        "Mean": Entry(),
        "Median": Entry(fl.Median()),
        "Trimmed mean": Entry(fl.TrimmedMean(f=2)),
        "Krum": Entry(fl.Krum(f=2)),
        "Multi-Krum": Entry(fl.Krum(f=2, select=6), {"aggregate.select": (3, 6, 8)}),
        "Geometric median": Entry(fl.GeometricMedian()),
        "Centred clipping": Entry(fl.CentredClipping(), {"aggregate.tau": (0.3, 1.0, 3.0)}),
        "Norm clipping": Entry(fl.NormClipping()),
        "Bucketing + median": Entry(fl.Bucketing()),
        "Neighbour mixing + median": Entry(fl.NearestNeighbourMixing(f=2)),
    }


def _bytes() -> dict[str, Entry]:
    return {
        "Uncompressed": Entry(),
        "Float16": Entry(fl.Float16()),
        "QSGD, 16 levels": Entry(fl.Quantise(levels=16)),
        "Signs with error feedback": Entry(fl.Sign()),
        "DRIVE": Entry(fl.DRIVE()),
        "PowerSGD, rank 1": Entry(fl.LowRank(rank=1)),
        **{f"Top {100 * share:g}%": Entry(fl.TopK(fraction=share)) for share in (0.1, 0.01, 0.001)},
        "Top 1%, no error feedback": Entry(fl.TopK(fraction=0.01, feedback=False)),
        **{f"Random {100 * share:g}%": Entry(fl.RandomMask(fraction=share)) for share in (0.1, 0.01)},
    }


def _privacy() -> dict[str, Entry]:
    return {
        "No privacy": Entry(changes={"privatise": None}),
        **{f"DP-FedAvg, ε = {epsilon:g}": Entry(changes={"privatise": fl.CentralDP(epsilon=epsilon)})
           for epsilon in (0.5, 1, 2, 8)},
        "Adaptive clipping, ε = 2": Entry(changes={"privatise": fl.AdaptiveClip(epsilon=2)}),
        **{f"Local DP, ε = {epsilon:g}": Entry(changes={"privatise": fl.LocalDP(epsilon=epsilon)})
           for epsilon in (8, 50)},
    }


def _fairness() -> dict[str, Entry]:
    return {
        "No mitigation": Entry(),
        "Reweighing": Entry(fl.Reweigh()),
        "FairFed": Entry(fl.FairFed()),
        **{f"FedFB, step {step:g}": Entry(fl.FedFB(step=step)) for step in (0.3, 1)},
        "FedFB on rates": Entry(fl.FedFB(signal="rate")),
        **{f"Parity prices, bound {bound:g}": Entry(fl.ParityPrices(bound=bound)) for bound in (0.5, 1)},
        **{f"PID steering, weight {weight:g}": Entry(fl.Steer(unique=weight, redundant=weight, masked=0))
           for weight in (3, 10)},
        **{f"Parity penalty, weight {weight:g}": Entry(fl.ParityPenalty(weight=weight)) for weight in (2, 10, 50)},
        **{f"Group thresholds, strength {strength:g}": Entry(fl.FairThresholds(strength=strength))
           for strength in (0.5, 1)},
        "Pooled data, group thresholds": Entry(fl.Algorithm(**fl.Centralised().parts, fairness=fl.FairThresholds())),
    }
