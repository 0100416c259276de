"""Systems made of the parts of two others, each to be trained as it stands."""

from typing import Any

from ...parts.aggregate.trimmed_mean import TrimmedMean
from ...parts.attack.sign_flip import SignFlip
from ...parts.correct.control_variate import ControlVariate
from . import asynchronous  # noqa: F401  (enters the recipes that are combined below)
from .book import BOOK, group, recipe

enter = group("two ideas at a time")


def compose(name: str, says: str, of: str, label: str, **changes: Any) -> None:
    """The recipe `of` with some fields changed, under another name."""
    enter(says=says, label=label,
          paper=f"ours: a combination of two published methods, based on the recipe {of}",
          differences=f"Not a published algorithm. As in {of}: {BOOK[of].differences}",
          **dict(recipe(of).changed(name=name, **changes)))


compose("fedfix-scaffold", "FedFix with control variates, for clients that differ in both speed and data.",
        "fedfix", label="FedFix + SCAFFOLD", **{"local.correct": (ControlVariate(),)})
compose("fedbuff-trimmed-mean", "FedBuff with a trimmed mean over each buffer, against Byzantine clients.",
        "fedbuff",
        label="FedBuff + trimmed mean",
        **{"schedule.size": 10}, aggregate=TrimmedMean(f=2), attack=SignFlip(malicious=0.1, scale=3.0),
        rounds=150)
