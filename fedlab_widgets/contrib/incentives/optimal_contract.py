"""The best payment scheme for agents whose effort is costly and hidden, as a linear program."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from numbers import Real
from typing import Any

import numpy as np
from numpy.typing import ArrayLike

import fedlab_widgets as fl

MOST_CELLS = 5000   # of the table of probabilities
MOST_TERMS = 5_000_000   # of the incentive constraints


@dataclass(frozen=True, eq=False)
class Contract:
    """The result of `fl.optimal_contract`. E are the axes of the agents' efforts and S those of their reports.

    Attributes:
        recommendation: The probability [*E] with which the principal recommends each combination of efforts.
        payments: What each agent is paid [agents, *E, *S, states], given the recommendation, the reports and the state.
        decisions: The principal's best decision [*E, *S].
        expected_payments: The mean payment to each agent [agents].
        utility: The principal's expected utility after payments.
    """

    recommendation: np.ndarray
    payments: np.ndarray
    decisions: np.ndarray
    expected_payments: np.ndarray
    utility: float


def optimal_contract(signals: ArrayLike, costs: Sequence[Sequence[float]], utility: ArrayLike | None = None, *,
                     max_payment: float = 1.0, recommendation: ArrayLike | None = None) -> Contract:
    """Find the recommendations and payments that maximise a principal's utility when agents' efforts are hidden.

    The principal privately recommends an effort to each agent. Each agent chooses an effort, observes a signal and
    reports one. The principal decides, learns the true state, and pays. Under the returned contract no agent gains by
    another effort, a false report, or both. Source: Cacciamani et al. (2024); the linear program is reconstructed from
    its setting.

    Args:
        signals: The joint probability of all signals and the state under each combination of efforts. For n agents it
            has n axes of efforts, n axes of signals and one of states.
        costs: For each agent, the cost of each of its efforts.
        utility: The principal's utility [decisions, states]. By default 1 for guessing the state, else 0.
        max_payment: The largest payment to an agent. No payment is negative.
        recommendation: A fixed distribution over combinations of efforts, to find the cheapest way to implement it.

    Returns:
        The `Contract`.

    Raises:
        BadInput: For shapes that do not match, invalid probabilities, more than 5,000 probabilities, or a
            `recommendation` that no payments implement.

    Example:
        An effort that costs 0.03 raises the accuracy of one agent's binary signal from 50% to 80%:

        >>> guess, work = [[0.25, 0.25], [0.25, 0.25]], [[0.4, 0.1], [0.1, 0.4]]
        >>> optimal_contract([guess, work], costs=[[0, 0.03]]).payments[0, 1].round(6).tolist()
        [[0.1, 0.0], [0.0, 0.1]]
    """
    from scipy import sparse
    from scipy.optimize import linprog  # slow to import

    p, prices, u = _checked(signals, costs, utility, max_payment)
    n = len(prices)
    efforts = p.shape[:n]
    gains = p @ u.T   # [*E, *S, decisions]
    # The variables: the recommendation, then each payment times the probability of its recommendation, which makes
    # the constraints linear, then those that `_incentive_constraints` adds.
    mu = np.arange(math.prod(efforts)).reshape(efforts)
    mass = mu.size + np.arange(n * p.size).reshape(n, *p.shape)
    rows = [*_incentive_constraints(p, prices, mu, mass)]
    rows += [([paid, mu.flat[i]], [1.0, -max_payment]) for each in mass.reshape(n, mu.size, -1)
             for i, cells in enumerate(each) for paid in cells]
    columns, weights = (np.concatenate(parts) for parts in zip(*rows, strict=True))
    matrix = sparse.csr_array((weights, (np.repeat(np.arange(len(rows)), [len(row[0]) for row in rows]), columns)))
    objective, total = np.zeros((2, matrix.shape[1]))
    objective[mu], objective[mass], total[mu] = -gains.max(-1).reshape(*efforts, -1).sum(-1), p, 1
    bounds = np.array([(0, np.inf)] * len(objective))
    if recommendation is not None:
        bounds[mu.ravel()] = _distribution(recommendation, efforts).reshape(-1, 1)
    solved = linprog(objective, matrix, np.zeros(len(rows)), total[None], [1], bounds)
    if not solved.success:
        raise fl.BadInput(f"no payments up to max_payment = {max_payment:g} implement this recommendation; raise "
                          f"max_payment, or omit recommendation ({solved.message})")
    x = solved.x.clip(min=0) + 0.0
    chance = x[mu].reshape(*efforts, *[1] * (n + 1))
    payments = np.divide(x[mass], chance, out=np.zeros(mass.shape), where=chance > 1e-12).clip(max=max_payment)
    return Contract(x[mu], payments, gains.argmax(-1), (x[mass] * p).reshape(n, -1).sum(1), float(-solved.fun))


def _incentive_constraints(p: np.ndarray, costs: list[np.ndarray], mu: np.ndarray,
                           mass: np.ndarray) -> Iterator[tuple[Any, Any]]:
    """(variables, coefficients) of sums that must not be positive: obeying and reporting truthfully pays best."""
    n, free = len(costs), int(mass.max()) + 1
    for i, cost in enumerate(costs):
        chance, paid = (np.moveaxis(array, (i, n + i), (0, 1)) for array in (p, mass[i]))   # [effort, signal, ...]
        signals = range(chance.shape[1])
        for asked, chosen in product(range(len(cost)), repeat=2):
            best = free + np.array(signals)   # what the best report earns after each signal
            free += len(signals)
            for seen, said in product(signals, repeat=2):
                yield [*paid[asked, said].flat, best[seen]], [*chance[chosen, seen].flat, -1.0]
            told = np.ravel(mu.take(asked, i))
            yield ([*best, *paid[asked].flat, *told],
                   [*np.ones(len(best)), *-chance[asked].ravel(), *np.full(len(told), cost[asked] - cost[chosen])])


def _numbers(name: str, value: Any) -> np.ndarray:
    try:
        array = np.asarray(value, dtype=float)
        if array.size and np.isfinite(array).all():
            return array
    except (TypeError, ValueError):
        pass
    raise fl.BadInput(f"{name} = {value!r:.60} is not an array of finite numbers; pass nested lists of equal lengths")


def _checked(signals: Any, costs: Any, utility: Any,
             max_payment: Any) -> tuple[np.ndarray, list[np.ndarray], np.ndarray]:
    p = _numbers("signals", signals)
    prices = [_numbers("costs", each) for each in costs] if np.iterable(costs) else []
    n = len(prices)
    if not n or any(each.ndim != 1 for each in prices):
        raise fl.BadInput(f"costs = {costs!r:.60} must have one list per agent, such as [[0, 0.03]] for one agent")
    if p.ndim != 2 * n + 1 or p.shape[:n] != tuple(map(len, prices)):
        raise fl.BadInput(f"signals has shape {list(p.shape)}, but costs needs {2 * n + 1} axes: the efforts "
                          f"{[*map(len, prices)]}, then each agent's signals, then the states")
    if p.size > MOST_CELLS or p.size * sum(p.shape[i] * p.shape[n + i] for i in range(n)) > MOST_TERMS:
        raise fl.BadInput(f"signals has shape {list(p.shape)}, which is too large: the limit is {MOST_CELLS:,} "
                          "probabilities, and fewer if one agent has most of them; use fewer agents, efforts or "
                          "signals, or solve agents with separate tasks one at a time")
    sums = p.reshape(*p.shape[:n], -1).sum(-1)
    if p.min() < 0 or not np.allclose(sums, 1, atol=1e-6):
        raise fl.BadInput(f"signals has values from {p.min():g} and sums from {sums.min():g} to {sums.max():g}; give "
                          "joint probabilities of signals and state that sum to 1 for each combination of efforts")
    u = np.eye(p.shape[-1]) if utility is None else _numbers("utility", utility)
    if u.ndim != 2 or u.shape[1] != p.shape[-1]:
        raise fl.BadInput(f"utility has shape {list(u.shape)}; expected [decisions, {p.shape[-1]} states]")
    if not isinstance(max_payment, Real) or not 0 <= float(max_payment) < math.inf:
        raise fl.BadInput(f"max_payment = {max_payment!r:.40} is not allowed: expected a finite number of at least 0")
    return p, prices, u


def _distribution(recommendation: Any, efforts: tuple[int, ...]) -> np.ndarray:
    given = _numbers("recommendation", recommendation)
    if given.shape != efforts or given.min() < 0 or not np.isclose(given.sum(), 1, atol=1e-6):
        raise fl.BadInput(f"recommendation = {recommendation!r:.60} must be probabilities of shape {list(efforts)} "
                          "that sum to 1")
    return given / given.sum()
