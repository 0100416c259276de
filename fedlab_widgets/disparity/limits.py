"""The best accuracy that any federated strategy could reach under limits on global and local disparity.

Say how much the predictions may tell about a person's group, in bits: over everybody (global, I(Z; Yhat)) and inside
the clients (local, I(Z; Yhat | S)). Among all predictions for these people, whatever model they come from, some are
the most accurate. Nothing is trained: the answer follows from how many people of each group and label each client
holds, it is exact, and where limits collide it says what no method can get round:

    maximise   P(Yhat = Y)   over   t(z, y, s) = P(Yhat = 1 | group, label, client)
    subject to I(Z; Yhat) <= most_global,   I(Z; Yhat | S) <= most_local

Such predictions may know group, label and client of everybody, so that a model that generalises will stay below; and
it is a statement about the people in the table, not about others. The variant for one model sees only its predicted
labels, so it bounds randomising those, and not thresholds on the model's scores.

Source: Hamman and Dutta (2024): the program (AGLFOP), that it is convex, and the variant for one model after FACT
(Kim et al., 2020). We know the paper by its abstract, reviews and code, and quote none of its numbers. The released
code solves it from a random start, with two of the eight model-specific inequalities cancelling to nothing; here it is
a cone program whose answer is certified. The certificate, the prices and the variant for each client are ours
(`limits_solver.py`).
"""

import math
import reprlib
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

import numpy as np

from ..core.errors import BadInput
from ..readers.user_arrays import as_array
from .limits_solver import Program
from .pid import FEW_GROUPS, Disparity, decompose

if TYPE_CHECKING:
    from ..drawing.figure import Figure

STEP = 0.01      # bits that a price is for
NOTHING = 5e-3   # points of accuracy that are said to be nothing


@dataclass(frozen=True)
class Best:
    """The most accurate classifier within limits on global and local disparity, as `limits` returns it.

    Attributes:
        accuracy: Its accuracy, from 0 to 1.
        table: Its joint distribution [group, label, prediction, client], which satisfies the limits.
        gap: A certified bound on how much more accurate another classifier within the limits could be.
        global_disparity: Its global disparity in bits. If a limit is not binding, other optimal classifiers may differ.
        local_disparity: Its local disparity, likewise.
        global_price: The dual value: percentage points of accuracy per 0.01 bit of the global limit. Accuracy is
            concave in the limits, so tightening costs at least this much and relaxing gains at most this much. At a
            limit of zero it is infinite or 0.
        local_price: The same for the local limit.
        global_more: The percentage points actually gained by relaxing the global limit by 0.01 bit.
        local_more: The same for the local limit.
        scope: In words, the predictions for which the bound holds.
    """

    accuracy: float
    gap: float
    most_global: float
    most_local: float
    global_disparity: float
    local_disparity: float
    global_price: float
    local_price: float
    global_more: float
    local_more: float
    scope: str
    table: np.ndarray = field(default=None, repr=False, compare=False)

    @cached_property
    def disparity(self) -> Disparity:
        """The decomposition of the remaining disparity; see `fl.decompose`."""
        return decompose(self.table.sum(1))

    @property
    def at_most(self) -> float:
        """An upper bound on accuracy in percent, rounded up to two decimals."""
        return math.ceil(1e4 * (self.accuracy + self.gap) - 1e-6) / 100

    @property
    def sentences(self) -> tuple[str, ...]:
        """The result as text: the best accuracy, then the cost of each limit."""
        caps = [f"{_bits(most)} of {name} disparity" for name, most in
                (("global", self.most_global), ("local", self.most_local)) if most < math.inf]
        within = f"Within {' and '.join(caps)}" if caps else "Without limits"
        text = f"{within}, accuracy on these samples is at most {self.at_most:.2f}% {self.scope}."
        return (text, *(_priced(*each) for each in (
            ("global", self.most_global, self.global_price, self.global_more),
            ("local", self.most_local, self.local_price, self.local_more)) if each[1] < math.inf))


@dataclass(frozen=True)
class Frontier:
    """The best accuracy on a grid of disparity limits, as `frontier` returns it.

    `accuracy` [n, m] has one row per value of `global_limits` [n] and one column per value of `local_limits` [m], both
    in bits. No entry is more than `gap` below the optimum. The prices [n, m] and `scope` are as in `Best`.
    """

    global_limits: np.ndarray
    local_limits: np.ndarray
    accuracy: np.ndarray
    global_price: np.ndarray = field(repr=False)
    local_price: np.ndarray = field(repr=False)
    gap: float
    scope: str

    def figure(self) -> "Figure":
        """Draw the best accuracy as contours over both limits.

        Returns:
            The figure. Example: `fl.frontier(run).figure().save("frontier.pdf")`.
        """
        from .limits_figure import frontier_figure

        return frontier_figure(self)


def limits(source, most_global: float = math.inf, most_local: float = math.inf, of=None,
           each_client: bool = False) -> Best:
    """Bound the accuracy on given samples within limits on global and local disparity.

    Without `of`, the bound is that of a classifier that knows every label, so a trained model stays below it.
    Three convex programs are solved, two of them for the gain from relaxing each limit. This takes about 0.1 s for ten
    clients and 2 s for 500.

    Source: Hamman and Dutta (2024) (AGLFOP).

    Args:
        source: Counts or probabilities [group, label, client] with two labels and up to ten groups; or a run (its
            validation samples) or an `Audit`.
        most_global: The limit on global disparity in bits; infinity for none.
        most_local: The limit on local disparity, likewise.
        of: One model's predictions [group, label, prediction, client], or a run or `Audit`. The bound is then for
            randomising its predicted labels: each group's false and true positive rates stay in the parallelogram
            (0, 0), (fpr, tpr), (1, 1), (1 - fpr, 1 - tpr). `fl.FairThresholds` uses the scores, and can exceed it.
        each_client: Apply that constraint within every client, as for randomising by group and client, instead of
            over all clients together as in the paper. Neither feasible set contains the other: opposite errors at two
            clients can only be corrected per client.

    Returns:
        A `Best` with the `accuracy`, the optimal `table` and the cost of each limit.

    Raises:
        BadInput: For a malformed table, a negative or non-numeric limit, more than ten groups or more than two labels.

    Example:
        One group is all positive and the other half positive, so equal selection rates cost 0.5 x 0.5 in accuracy.

        >>> best = limits([[[0], [50]], [[25], [25]]], most_global=0)
        >>> round(best.accuracy, 6), best.gap < 1e-6
        (0.75, True)
        >>> limits([[[0], [50]], [[25], [25]]], most_global=0.1).sentences[1]
        'Tightening the global limit by 0.01 bit costs at least 0.72 accuracy points; 0.01 bit more would gain 0.69.'
    """
    p, program = _program(source, of, each_client)
    caps = [_cap("most_global", most_global), _cap("most_local", most_local)]
    t, G, L, accuracy, bound, *prices = program.solve(*caps)
    more = []
    for i, most in enumerate(caps):
        looser = caps[:i] + [most + STEP] + caps[i + 1:]
        bought = 0.0 if most == math.inf or accuracy > 1 - 1e-12 else program.solve(*looser)[3] - accuracy
        more.append(100 * max(bought, 0.0))
        if most == 0:   # accuracy rises like a square root there, or not at all
            prices[i] = math.inf if more[i] > NOTHING else 0.0
    table = np.stack([p * (1 - t), p * t], 2)
    table.flags.writeable = False
    return Best(accuracy, bound - accuracy, *caps, G, L, *map(float, prices), *more, _scope(of, each_client), table)


def frontier(source, global_limits=None, local_limits=None, of=None, each_client: bool = False, points: int = 10,
             on_row: Callable[[int, int], None] = lambda done, of: None) -> Frontier:
    """Compute the accuracy-fairness frontier: the best accuracy for every pair of disparity limits.

    On Adult, a 10 x 10 grid takes about a second on one core with 2 to 10 clients, 5 s with 100 and 30 s with 500.

    Args:
        source: As in `limits`, like `of` and `each_client`.
        global_limits: Increasing limits in bits. By default `points` values from 0 to the disparity of perfect
            predictions, denser near 0, where accuracy rises fastest.
        local_limits: Likewise.
        points: The size of the default grid along each axis.
        on_row: Called as `on_row(rows done, rows)` after each row of the grid. An exception from it stops the work.

    Returns:
        A `Frontier`, whose `figure()` draws it.

    Raises:
        BadInput: As `limits` does.

    Example:
        >>> front = frontier([[[0], [50]], [[25], [25]]], points=3)
        >>> front.accuracy.round(3).tolist()
        [[0.75, 0.75, 0.75], [0.75, 0.904, 0.904], [0.75, 0.904, 1.0]]
    """
    p, program = _program(source, of, each_client)
    if not isinstance(points, int) or not 2 <= points <= 200:
        raise BadInput(f"points = {points!r} is not allowed: expected an integer from 2 to 200")
    tops = program.disparities(np.broadcast_to([[[0.0], [1.0]]], p.shape))
    axes = [_axis(name, given, top, points) for name, given, top in
            zip(("global_limits", "local_limits"), (global_limits, local_limits), tops, strict=True)]
    found = np.zeros((4, len(axes[0]), len(axes[1])))
    for i, most_global in enumerate(axes[0]):
        for j, most_local in enumerate(axes[1]):
            found[:, i, j] = program.solve(float(most_global), float(most_local))[3:]
        on_row(i + 1, len(axes[0]))
    accuracy, bound, global_price, local_price = found
    # A looser limit allows whatever a tighter one does: where rounding says else, the better predictions are known.
    best = np.maximum.accumulate(np.maximum.accumulate(accuracy, 0), 1)
    return Frontier(*axes, best, global_price, local_price, float((bound - best).max()), _scope(of, each_client))


def _scope(of: object, each_client: bool) -> str:
    if of is None:
        return "for any classifier, even one that knows every label"
    return (f"if this model's predicted labels are randomised by group{' and client' * each_client}; thresholds on its "
            "scores can do better")


def tables(source) -> tuple[np.ndarray, np.ndarray | None]:
    """(people [group, label, client], predictions [group, label, prediction, client] or None) of a source; of a run its
    last reading. Counts are their own people."""
    if not hasattr(source, "predictions"):
        return source, None
    source = getattr(source, "labelled", source)   # of an audit, some rows may lack a true label
    if not source.predictions().truth_known:
        raise BadInput("these predictions have no true labels, so accuracy is undefined; specify an outcome column")
    told = source.predictions().favoured
    return told.sum(2), told


def _program(source, of, each_client) -> tuple[np.ndarray, Program]:
    p = _checked(tables(source)[0], "counts", "[groups, 2 labels, clients]", 3)
    if of is None:
        return p, Program(p)
    predicted = tables(of)[1]
    of = _checked(of if predicted is None else predicted, "of", "[groups, 2 labels, predictions, clients]", 4)
    if (of.shape[:2] + of.shape[3:]) != p.shape:
        raise BadInput(f"of has {list(of.shape)} cells [groups, labels, predictions, clients], and counts "
                       f"{list(p.shape)} [groups, labels, clients]; pass predictions for the same groups and clients")
    if not each_client:
        of = of.sum(3, keepdims=True)
    n, people = of.sum(2, keepdims=True), p if each_client else p.sum(2, keepdims=True)
    if ((n[:, :, 0] == 0) & (people > 0)).any():
        z, y, s = np.argwhere((n[:, :, 0] == 0) & (people > 0))[0]
        where = f", client {s}" if each_client else ""
        raise BadInput(f"of has no samples of group {z}, label {y}{where}, but counts does; the model's rates there "
                       f"are unknown: use more samples{', or each_client=False' if each_client else ''}")
    return p, Program(p, np.divide(of, n, out=np.zeros_like(of), where=n > 0))


def _checked(table, name: str, form: str, axes: int) -> np.ndarray:
    """A table of counts or probabilities as probabilities; BadInput for anything else."""
    given = table
    try:
        table = as_array(table)
    except (ValueError, TypeError):
        table = np.asarray(None)
    if table.dtype.kind not in "iuf":
        raise BadInput(f"{name} is {' '.join(reprlib.repr(given).split())}; it must be a numeric array {form}: pass "
                       "rows of equal length with missing cells set to 0, or a run, or an Audit")
    if table.ndim != axes:
        raise BadInput(f"{name} is {table.dtype} {list(table.shape)}; it must be a numeric array {form}; set missing "
                       "cells to 0")
    if table.shape[1] != 2:
        raise BadInput(f"{name} has {table.shape[1]} labels; exactly two are required; set the favourable one against "
                       "all others")
    if not 1 <= len(table) <= FEW_GROUPS:
        raise BadInput(f"{name} has {len(table)} groups; at most {FEW_GROUPS} are supported; merge some, or set one "
                       "against all others")
    wrong = np.argwhere(~((table >= 0) & (table < np.inf)))
    if len(wrong):
        at = tuple(wrong[0].tolist())
        raise BadInput(f"{name} is {table[at]} at {list(at)}; it must be finite and at least 0; correct that cell")
    total = float(table.sum(dtype=float))
    if table.dtype.kind == "f" and abs(total - 1) > 1e-6:
        raise BadInput(f"{name} sums to {total:.9g}; floats are probabilities and must sum to 1 within 1e-6; divide by "
                       "the sum, or pass integers")
    if not total:
        raise BadInput(f"{name} is empty; it must contain at least one sample")
    return table / total


def _cap(name: str, most) -> float:
    try:
        cap = float(most)
    except (TypeError, ValueError):
        cap = math.nan
    if not cap >= 0:
        raise BadInput(f"{name} = {most!r} is not allowed: expected at least 0 bits, or infinity for no limit")
    return cap


def _axis(name: str, given, top: float, points: int) -> np.ndarray:
    if given is None:
        return max(top, 1e-3) * np.linspace(0, 1, points) ** 2
    if np.ndim(given) != 1 or not np.size(given):
        raise BadInput(f"{name} = {given!r} is not allowed: expected a list of bits, such as [0, 0.01, 0.1]")
    axis = np.array([_cap(name, most) for most in given])
    if (np.diff(axis) <= 0).any():
        raise BadInput(f"{name} = {list(given)} must increase; sort it, and remove duplicates")
    return axis


def _bits(most: float) -> str:
    return f"{most:.4f} bits" if most >= 5e-5 or not most else f"{most:.2g} bits"


def _priced(name: str, most: float, price: float, more: float) -> str:
    """What a limit costs, in words."""
    if price < NOTHING and more < NOTHING:
        return f"The limit on {name} disparity costs nothing here."
    if most == 0:
        return f"Allowing 0.01 bit of {name} disparity would gain {more:.2f} accuracy points."
    share = 1.0 if most >= STEP else 0.1
    if most < STEP * share:
        return f"Allowing 0.01 bit more {name} disparity would gain {more:.2f} accuracy points."
    return (f"Tightening the {name} limit by {STEP * share:g} bit costs at least {price * share:.2f} accuracy points; "
            f"0.01 bit more would gain {more:.2f}.")
