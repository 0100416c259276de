"""Where a model's unfairness comes from: the global and the local disparity, split into three parts.

A federated model can treat groups alike over everybody and still not at any one client, or the other way
round. Measure both, G = I(Z; Yhat) over everybody and L = I(Z; Yhat | S) inside the clients, in bits: zero
means that predictions tell nothing about the group. They share one part and have one part each:

    unique      in G and in L: what predictions reveal about the group and the client does not
    redundant   in G only: what both the predictions and the client reveal about it
    masked      in L only: what predictions reveal only to someone who knows the client

                  G = unique + redundant          L = unique + masked

The parts do not tell which way the clients' gaps point. Opposite gaps are masked disparity. But the same gap at every
client is unique only while clients have similar group mixes: once the client reveals the group well enough, that gap
counts as redundant plus masked.

Tables are [Z, Yhat, S] throughout: Z groups, Yhat (Y in code) predictions, S clients; B is a batch of tables.

Source: Hamman and Dutta (2024): the three parts and their names; they rest on the unique information of
Bertschinger et al. (2014). We know the paper by its abstract, reviews and code, and quote none of its numbers. Ours,
derived here: the closed form for two groups, the certificate (`pid_solver.py`), how the small-sample bias is shared
among the parts, what the bands shuffle, and what chance reaches.
"""

import math
from dataclasses import dataclass, field, replace
from functools import cached_property

import numpy as np

from ..readers.user_arrays import as_array
from .persons import PersonTable
from .pid_solver import ATOMS, UNSURE, atoms_any, atoms_binary, parts_from

__all__ = ["Band", "Disparity", "atoms_binary", "band", "chance", "decompose"]

MOST_GROUPS = 50
FEW_GROUPS = 10   # with more than two predicted classes, whose solver is slow
FEW = 100  # people in a table, up to which `_chance` is exact; beyond, its formula is within some percent
SHUFFLES = ("client", "everybody", "people")
CONE_CELLS = 20_000  # cells a band may send through the cone, all draws together: seconds, not minutes
AT_ONCE = 100_000    # cells of the shuffled tables that are solved together: a step of a progress bar
LONG = 1000          # cells beyond which people are dealt draw by draw, all clients at once


class Strata(tuple):
    """Count tables [Z, Yhat, S], one for each true label that a fairness criterion conditions on.

    The functions here take it in place of one table. Every value is then conditional on the label: the mean over the
    tables, weighted by their sizes. This is exact for the unique part too, whose minimisation separates by label.
    """


@dataclass(frozen=True)
class Disparity:
    """Global and local disparity and their components in bits, as `decompose` returns them.

    The six values are plug-in estimates, which treat the table's frequencies as probabilities. `client_unique` is
    Uni(Z:S|Yhat), the information about the group that only the client reveals. `gap` bounds the solver's error in each
    component; it is 0.0 for up to two groups, where a closed form is used.

    `corrected`, `band` and `interval` are computed on first access; the last two take a while. All are None if
    `decompose` was given probabilities, because the sample size is then unknown.
    """

    unique: float
    redundant: float
    masked: float
    client_unique: float
    global_disparity: float
    local_disparity: float
    gap: float = 0.0
    counts: np.ndarray | Strata | None = field(default=None, repr=False, compare=False)
    persons: PersonTable | None = field(default=None, repr=False, compare=False)

    @cached_property
    def corrected(self) -> "Disparity | None":
        """The same values, corrected for small-sample bias."""
        if isinstance(self.counts, Strata):
            return _mean([decompose(table).corrected for table in self.counts], self.counts)
        return None if self.counts is None else _corrected(self)

    @cached_property
    def band(self) -> dict[str, tuple[float, float]] | None:
        """The 95% null range of each value, {name: (low, high)}. For the parts it is the one that all reports use."""
        if self.counts is None:
            return None
        bands = last(_bands(self.counts, 200, 0, 0.95, self.persons))
        sums = {"global_disparity": "everybody", "local_disparity": "client", "client_unique": "people"}
        found = furthest(bands.get)
        found.update({name: bands[shuffle][name] for name, shuffle in sums.items()})
        return found

    @cached_property
    def interval(self) -> dict[str, tuple[float, float]] | None:
        """The 95% confidence interval of each part, {name: (low, high)}; NaN if clients are too small for one."""
        from .intervals import confidence_intervals  # it imports this module

        return None if self.counts is None else confidence_intervals(self, self.band)


class Band(dict):
    """Null ranges {component: (low, high)} in bits, which contain the fraction `level` of `draws` permutations."""

    def __init__(self, limits, draws, level):
        super().__init__(limits)
        self.draws, self.level = draws, level


def decompose(counts) -> Disparity:   # without the type, editors hang while they infer it from the solver
    """Decompose a model's group disparity into unique, redundant and masked components, in bits.

    With group Z, prediction Yhat and client S, the global disparity is G = I(Z; Yhat) and the local disparity is
    L = I(Z; Yhat | S). The unique disparity is min I_Q(Z; Yhat | S) over all Q with the same (Z, Yhat) and (Z, S)
    marginals
    as the table. Then redundant = G - unique, masked = L - unique, and client_unique = I(Z; S) - redundant. Two groups
    have a closed form (microseconds); three to ten need an exponential cone program (milliseconds to a second).

    Source: Hamman and Dutta (2024) for the definitions. The closed form, the certificate behind `gap`, the bias
    correction and the null ranges are specific to this package.

    Args:
        counts: A list, array or tensor [group, prediction, client]. Integers are counts; floats are probabilities and
            must sum to 1. Empty groups, predictions and clients have no effect.

    Returns:
        A `Disparity`.

    Raises:
        ValueError: If `counts` is not such a table, is empty, or has over 50 groups (ten with three or more classes).

    Example:
        Two clients are unfair in opposite directions, so the disparity cancels globally:

        >>> found = decompose([[[40, 10], [10, 40]], [[10, 40], [40, 10]]])
        >>> round(found.global_disparity, 3), round(found.local_disparity, 3), round(found.masked, 3)
        (0.0, 0.278, 0.278)
        >>> round(found.corrected.masked, 3), found.masked > found.band["masked"][1]
        (0.271, True)

        Probabilities for a model that predicts the group itself, with one group per client:

        >>> decompose([[[0.5, 0.0], [0.0, 0.0]], [[0.0, 0.0], [0.0, 0.5]]]).redundant
        1.0
    """
    if isinstance(counts, Strata):
        return replace(_mean([decompose(table) for table in counts], counts), counts=counts)
    counts = _checked(counts)
    atoms, gap = atoms_any((counts / counts.sum())[None])
    atoms, gap = {name: float(bits[0]) for name, bits in atoms.items()}, float(gap[0])
    if counts.dtype.kind == "f":
        return Disparity(**atoms, gap=gap)
    return Disparity(**atoms, gap=gap, counts=counts)


def _mean(each: list, strata: Strata) -> Disparity:
    sizes = [table.sum() for table in strata]
    return Disparity(*(float(np.average([getattr(one, name) for one in each], weights=sizes))
                       for name in (*ATOMS, "gap")))


def band(counts, draws=200, seed=0, level=0.95, shuffle="client"):
    """What fair predictions would show by chance: the range of each part over shuffled tables, in bits.

    counts: integers [Z, Yhat, S]. Each draw deals the groups out anew, keeping how many people of each group
    and of each prediction a client has: an exact draw (multivariate hypergeometric) from "predictions are
    independent of the group inside each client". The middle `level` of the draws makes the band. Compare it
    with plug-in values, which have the same bias: a part not above its band is not to be told from chance.

    Mind `redundant` and `global_disparity`: fair clients with different groups and different predictions do
    have both, so that these two bands hold real disparity too. To ask whether those are more than chance,
    take shuffle="everybody", which deals the groups out over all clients ("nothing tells the group"), or
    shuffle="people", which keeps who got which prediction and deals the people, with their group and their
    prediction, to the clients ("the client has nothing to do with it"). `chance` says which is used where.

    Three or more groups: each draw solves a cone, so that large tables get fewer than `draws`, down to 20;
    the result's `draws` says how many. With so few, the limits are about the least and the most drawn.

    >>> fair = band([[[40, 20], [10, 30]], [[20, 40], [5, 60]]])
    >>> fair.draws, fair["masked"][1] < 0.05
    (200, True)

    Returns a `Band`, {atom: (lo, hi)} with `draws` and `level`. Raises ValueError on a bad table or argument.
    Source: none; the permutation test is standard, the choice of what is shuffled ours.
    """
    return limits(last(solved(_permuted(counts, draws, seed, level, shuffle))), level)


def _permuted(counts, draws, seed, level, shuffle, persons=None):
    """The tables [draws, Z, Y, S] of a band, one batch for each stratum."""
    strata = counts if isinstance(counts, Strata) else [_checked(counts)]
    n = sum(table.sum() for table in strata)
    if strata[0].dtype.kind == "f":
        raise ValueError("counts contains floats, but a null range depends on the sample size; pass integers")
    if n >= 10**9:
        raise ValueError(f"counts sums to {n}; a null range requires fewer than 10**9 samples; use a subsample")
    draws, rng = drawn(draws, level, shuffle, strata[0].shape), np.random.default_rng(seed)
    return persons.permuted(shuffle, draws, rng) if persons else [dealt(table, shuffle, draws, rng) for table in strata]


def solved(strata, done=0, of=1):
    """{atom: [B]} of count tables [B, Z, Y, S], one batch for each stratum; yields the share done `of` such calls."""
    sizes = np.array([tables.sum((1, 2, 3)) for tables in strata])
    draws, at_once = len(strata[0]), max(1, AT_ONCE // strata[0][0].size)
    found = {name: np.zeros(draws) for name in ATOMS}
    for start in range(0, draws, at_once):
        some = slice(start, start + at_once)
        for tables, size in zip(strata, sizes[:, some], strict=True):
            for name, bits in atoms_any(tables[some] / size[:, None, None, None])[0].items():
                found[name][some] += size / sizes[:, some].sum(0) * bits
        yield (done + min(1.0, some.stop / draws)) / of
    return found


def last(steps):
    """What a generator returns, once it has gone through all its steps."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            return end.value


def chance(counts, draws=200, seed=0, level=0.95, persons=None):
    """What chance alone explains of the unique, the redundant and the masked part: a `Band` of these three, in bits.

    counts, draws, seed and level as in `band`. Its upper end is what chance reaches; it is the one that the record of
    a run, the live board, the methods text and the fairness panel hold a part against. A part can arise by chance in
    two ways, and the one that reaches further is taken:

    - predictions that do not follow the group: groups are shuffled inside each client for unique and masked, over
      everybody for redundant (fair clients that differ really have some). There the global disparity is the reference,
      as all of it is redundant where the clients' group mixes differ, which that shuffle undoes;
    - clients that do not matter, for redundant and masked: people, with group and prediction, are dealt to the clients
      anew. Where predictions follow the group everywhere alike, small samples alone make some of the disparity look
      redundant and masked, which shuffled groups do not show. Such a deal leaves the global disparity as it is and
      makes nearly all of it unique, so that unique is not held against it.

    With the `PersonTable` of the counts, whole persons are shuffled; by default each sample is a person.

    >>> reached = chance([[[40, 20], [10, 30]], [[20, 40], [5, 60]]])
    >>> reached["unique"] == band([[[40, 20], [10, 30]], [[20, 40], [5, 60]]])["unique"], sorted(reached)
    (True, ['masked', 'redundant', 'unique'])

    Raises ValueError as `band` does. Source: none; ours.
    """
    return last(chance_in_steps(counts, draws, seed, level, persons))


def chance_in_steps(counts, draws=200, seed=0, level=0.95, persons=None):
    """`chance` for a progress bar: yields the share that is done, 0 to 1, and returns the `Band`."""
    bands = yield from _bands(counts, draws, seed, level, persons)
    return furthest(bands.get)


def _bands(counts, draws, seed, level, persons):
    """The band of each of the `SHUFFLES`, in steps. That of "everybody" holds only for the global disparity."""
    bands = {}
    for done, shuffle in enumerate(SHUFFLES):
        strata = _permuted(counts, draws, seed, level, shuffle, persons)
        if shuffle == "everybody":
            strata = [tables.sum(3, keepdims=True) for tables in strata]
        bands[shuffle] = limits((yield from solved(strata, done, len(SHUFFLES))), level)
    return bands


def drawn(draws, level, shuffle, shape):
    """How many tables of a shape [Z, Y, S] a band draws; ValueError for arguments that it does not take."""
    if draws < 1:
        raise ValueError(f"draws is {draws}; it must be at least 1, and 200 is usual")
    if not 0 < level < 1:
        raise ValueError(f"level is {level}; it must lie between 0 and 1, and 0.95 is usual")
    if shuffle not in SHUFFLES:
        raise ValueError(f'shuffle is {shuffle!r}; choose "client", "everybody" or "people"')
    return draws if shape[0] <= 2 else min(draws, max(20, CONE_CELLS // math.prod(shape)))


def dealt(counts, shuffle, draws, rng):
    """Tables [draws, Z, Y, S] of the people of `counts` [Z, Y, S], dealt anew in one of the ways of `band`."""
    Z, Y, S = counts.shape
    crowd = counts.reshape({"client": (Z, Y, S), "everybody": (Z, Y * S, 1), "people": (Z * Y, S, 1)}[shuffle])
    return shuffled(crowd, draws, rng).reshape(draws, Z, Y, S)


def limits(atoms, level):
    """The `Band` of the values {atom: [draws]} of shuffled tables."""
    edges, draws = [(1 - level) / 2, (1 + level) / 2], len(atoms["unique"])
    method = "weibull" if draws * (1 - level) < 9 else "linear"   # the default is too narrow if few draws lie outside
    return Band({name: tuple(map(float, np.quantile(bits, edges, method=method))) for name, bits in atoms.items()},
                draws, level)


def furthest(band):
    """`chance` from the bands that band(shuffle) draws."""
    inside, over_all, people = map(band, SHUFFLES)
    further = {name: max(one, people[name], key=lambda ends: ends[1])
               for name, one in (("redundant", over_all["global_disparity"]), ("masked", inside["masked"]))}
    ends = {"redundant": further["redundant"], "unique": inside["unique"], "masked": further["masked"]}
    # A part that is zero but for the solver's rounding must not exceed its range.
    return Band({name: (low, max(high, UNSURE)) for name, (low, high) in ends.items()}, inside.draws, inside.level)


def _corrected(plug):
    """The values of `decompose` less what small samples add to them, as a `Disparity`.

    A client of n people looks unfair by chance, by about (groups - 1)(predictions - 1) / (2 n ln 2) bits
    (Miller and Madow): many small clients make a large L, nearly all of it masked. What is done:

    - G, I(Z; S) and, client by client, L lose what independence would show on average (`_chance`), down to 0;
      where L then falls below G - I(Z; S), as in no distribution, it is raised to it;
    - unique keeps its plug-in value, held between the bounds that every distribution obeys,
      max(0, G - I(Z; S)) and min(G, L), taken at the corrected values. Small clients that differ by chance
      make unique look redundant; the first bound undoes that;
    - the rest follows by subtraction: parts are at least 0, G = unique + redundant and L = unique + masked.

    What is not done: between its bounds unique keeps its bias, for which there is no formula (it has kinks);
    and chance is measured for fair predictions, so that strong unfairness is corrected only roughly.
    """
    counts, n = plug.counts, plug.counts.sum((0, 1))
    whole = plug.global_disparity - _chance(counts.sum(2)[None])[0]
    inside = plug.local_disparity - n @ _chance(np.moveaxis(counts, 2, 0)) / n.sum()
    mix = plug.client_unique + plug.redundant - _chance(counts.sum(1)[None])[0]
    whole, mix = max(whole, 0.0), max(mix, 0.0)
    parts = parts_from(whole, max(inside, whole - mix, 0.0), mix, plug.unique)
    return Disparity(**{name: float(bits) for name, bits in parts.items()}, gap=plug.gap)


def _chance(tables):
    """What independent rows and columns would show on average, given their sums: [T, R, C] -> bits [T].

    Tables of up to FEW people: exactly, from the hypergeometric distribution of each cell (Vinh et al., 2010); Miller
    and Madow's formula finds only two thirds of it at five people. Larger ones: by that formula, counting the rows and
    columns that hold somebody.
    """
    n, row, col = tables.sum((1, 2)), tables.sum(2), tables.sum(1)
    freedom = ((row > 0).sum(1) - 1) * ((col > 0).sum(1) - 1)
    bits = np.where(n > 0, freedom, 0) / (2 * np.log(2) * np.maximum(n, 1))
    few = (n > 0) & (n <= FEW)
    if few.any():
        n, row, col = n[few, None, None, None], row[few][:, :, None, None], col[few][:, None, :, None]
        k = np.arange(1, max(1, np.minimum(row, col).max()) + 1)
        cells = k, row - k, col - k, n - row - col + k
        possible = np.minimum.reduce(np.broadcast_arrays(*cells)) >= 0
        log_fact = np.concatenate([[0.0], np.log(np.arange(1, FEW + 1)).cumsum()])
        log_p = log_fact[row] + log_fact[col] + log_fact[n - row] + log_fact[n - col] - log_fact[n]
        log_p = log_p - sum(log_fact[np.clip(cell, 0, FEW)] for cell in cells)
        told = k / n * np.log2(k * n / np.maximum(row * col, 1))
        bits[few] = (np.exp(np.where(possible, log_p, -np.inf)) * told).sum((1, 2, 3))
    return bits


def shuffled(counts, draws, rng):
    """Tables [draws, Z, Y, S] with each client's sums of `counts` [Z, Y, S], groups dealt out at random."""
    Z, Y, S = counts.shape
    if Y > LONG and S == 1:
        return np.stack([_dealt_out(counts[:, :, 0], rng) for _ in range(draws)])[..., None]
    left = np.repeat(counts.sum(0)[None], draws, 0)  # people whose group is not dealt yet
    dealt = np.empty((draws, Z, Y, S), dtype=np.int64)
    for z in range(Z - 1):
        want, rest = np.repeat(counts[z].sum(0)[None], draws, 0), left.sum(1)
        for y in range(Y - 1):
            rest = rest - left[:, y]
            dealt[:, z, y] = rng.hypergeometric(left[:, y], rest, want)
            want = want - dealt[:, z, y]
        dealt[:, z, Y - 1] = want
        left = left - dealt[:, z]
    dealt[:, Z - 1] = left
    return dealt


def _dealt_out(counts, rng):
    """One table [Z, Y] with the sums of `counts`: as `shuffled`, but over all cells in one call."""
    left, dealt = counts.sum(0), np.empty_like(counts)
    for z, people in enumerate(counts.sum(1)):
        dealt[z] = rng.multivariate_hypergeometric(left, people, method="marginals")
        left = left - dealt[z]
    return dealt


def _checked(counts):
    """counts as a read-only int64 table, or as a float64 one that sums to 1; ValueError for anything else."""
    try:
        table = as_array(counts)
    except (ValueError, TypeError) as error:
        way = "it must be a table [groups, predictions, clients]; set missing cells to 0"
        reason = str(error).split(".")[0]
        raise ValueError(f"counts is not an array ({reason}); {way}") from None
    fault = _fault(table)
    if fault:
        raise ValueError(f"counts {fault}")
    table = table.astype(float if table.dtype.kind == "f" else np.int64)
    table.flags.writeable = False
    return table


def most_groups(classes: int) -> int:
    """The largest number of groups whose disparity is decomposed."""
    return MOST_GROUPS if classes <= 2 else FEW_GROUPS


def _fault(table):
    """What is wrong with an array as `counts`, what is allowed, the way out; None if nothing is wrong."""
    if table.dtype.kind not in "iuf":
        return f"has dtype {table.dtype}; it must hold integers or floats; convert it with numpy's astype"
    if table.ndim != 3:
        return f"has {table.ndim} axes; it must have three, [groups, predictions, clients]; reshape it"
    if len(table) > (most := most_groups(table.shape[1])):
        return f"has {len(table)} groups; at most {most} are supported; merge some, or set one against all"
    wrong = np.argwhere(~((table >= 0) & (table < np.inf)))
    if len(wrong):
        z, y, s = wrong[0]
        return f"is {table[z, y, s]} at [{z}, {y}, {s}]; it must be finite and at least 0; correct that cell"
    total = float(table.sum(dtype=float))
    if table.dtype.kind == "f" and abs(total - 1) > 1e-6:
        rule = "floats are probabilities and must sum to 1 within 1e-6"
        return f"sums to {total:.9g}; {rule}; divide by the sum, or pass integers"
    if table.dtype.kind != "f" and not 0 < total < 2**53:
        return f"sums to {total:.0f}; it must contain 1 to 2**53 samples; leave out empty rounds"
    return None
