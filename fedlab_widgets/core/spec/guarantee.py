"""What a part promises about privacy."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple

from ..errors import BadInput
from .problem import Problem

UNSTATED = "as the part states"
PERSON_AT_CLIENT = "person at one client"   # the unit of persons who may be at several
FILE_SIZES = "the numbers of samples in all and at each client, and the format of the data"   # public even for a file
OTHER_CLIENT = "another client"   # the attacker who knows one share of the noise
DISTRIBUTED, SHARED = "distributed DP-SGD", "DP-SGD with shared noise"   # with and without a secure sum
TRUSTED = {"central DP": "the server", SHARED: "the server", "distributed DP": "a secure sum",
           DISTRIBUTED: "a secure sum"}
# The kinds of caveat. Run folders store these words, and tables show them.
SIDE_CHANNEL, SHARED_NOISE = "side channel", "noise shared with a branch"
FITTED, GIVEN = "preprocessing fitted on the data", "given values treated as public"
WRONG, UNCHECKED = "the recorded ε is wrong", "run of an earlier version"
SEVERAL_CLIENTS = "a person is at several clients"
EXACT_COUNTS, UNPROTECTED_FILE = "exact sample counts", "the file is not protected"
RANKED_SPLIT, REPEATED = "split of an earlier version", "round repeated with new noise"
WITHOUT_NOISE, WARM_START = "trained without noise", "initial weights from the same data"
ONLY_SHARED, NOT_THE_MODEL = "covers only what was shared", "the model is not covered"
# What `Guarantee.not_covered` can hold.
THE_MODEL, LOCAL_LAYERS, PERSONALISED_MODELS = "the model", "local layers", "personalised models"
LOCAL_THRESHOLDS, ADAPTED_MODELS = "local thresholds", "adapted models"
SEEDED = "Noise and keys follow from the run's seed: this simulates the mechanism and protects no real data."
SEEDED_MASKS = "The masks follow from the run's seed, so this only simulates the protocol."
SECRET = "The noise is secret: it comes from the operating system."


class Caveat(NamedTuple):
    """A fact that qualifies a guarantee. A run records it as a `Warned` event whose `caveat` is the kind."""

    kind: str
    text: str   # a `Problem`, if there is a fix

    @property
    def without_fix(self) -> Caveat:
        """The finding alone, for readers who cannot change the run."""
        return self._replace(text=Problem.of(self.text).text)

    @property
    def sentence(self) -> str:
        return f"Caveat ({self.kind}): {self.text.rstrip('.')}."


@dataclass(frozen=True)
class Guarantee:
    """One privacy guarantee of an experiment or run. A part yields these from `guarantees`.

    Attributes:
        mechanism: "central DP", "local DP", "distributed DP", "DP-SGD", "distributed DP-SGD", "DP-SGD with shared
            noise", "label DP", "silo-level DP", "secure aggregation", "private thresholds" or "private evaluation";
            the name of a custom part.
        unit: What is protected: "client", "person", "sample", "user", "label" or "update". Where a task's sample is
            not a record of the data, DP-SGD names it: "window of a text" or "node after propagation".
        slot: The experiment's field that provides the guarantee; filled in when the guarantees are collected.
        relation: How neighbouring datasets differ.
        covers: The outputs that the guarantee applies to.
        assumes: Who is trusted, and what is treated as public.
        delta: 0.0 for pure DP, None for protection without an epsilon.
        spent: A function from a round, 1 to `rounds`, to the epsilon after it; None for protection without one.
        rounds: The rounds that were run, or are planned; filled in likewise.
        warning: Why the epsilon that a run recorded is wrong or may be, or "".
        caveats: What qualifies the guarantee in this experiment or run; filled in likewise.
        spent_on: If epsilon covers several releases, a function from a round to their `breakdown`.
        against: If epsilon depends on who attacks, a function from a round to the `epsilon_against` each.
        seeded: Whether the noise follows from the run's seed, so that whoever guesses that can remove it.
        not_covered: What the run fits to the samples outside the guarantee: "the model", or the clients' "local
            layers", "personalised models", "local thresholds" or "adapted models"; filled in like `caveats`.

    Example:
        >>> print(Guarantee("randomised response", "label", delta=0.0, spent=lambda round: 0.5 * round, rounds=4))
        ε = 2, δ = 0 per label (randomised response)
    """

    mechanism: str
    unit: str
    slot: str = ""
    relation: str = UNSTATED
    covers: str = UNSTATED
    assumes: str = UNSTATED
    delta: float | None = None
    spent: Callable[[int], float] | None = field(default=None, repr=False, compare=False)
    rounds: int = 0
    warning: str = ""
    caveats: tuple[Caveat, ...] = field(default=(), compare=False)
    spent_on: Callable[[int], dict[str, float]] | None = field(default=None, repr=False, compare=False)
    seeded: bool = True
    against: Callable[[int], dict[str, float]] | None = field(default=None, repr=False, compare=False)
    not_covered: tuple[str, ...] = field(default=(), compare=False)

    def epsilon_after(self, round: int) -> float | None:
        """Epsilon after a round, from 0 to `rounds`: an upper bound, infinite without noise."""
        if not 0 <= round <= self.rounds:
            raise BadInput(f"round = {round} must be between 0 and {self.rounds}.")
        return None if self.spent is None else self.spent(round) if round else 0.0

    @cached_property
    def epsilon(self) -> float | None:
        """Epsilon after the last round."""
        return self.epsilon_after(self.rounds)

    @cached_property
    def by_round(self) -> tuple[float, ...]:
        """Epsilon after round 1, 2, ...; empty for protection without an epsilon."""
        return () if self.spent is None else tuple(map(self.spent, range(1, self.rounds + 1)))

    @cached_property
    def breakdown(self) -> dict[str, float]:
        """The epsilon that training and each statistic would have alone; empty if there is only training.

        Their sum exceeds `epsilon`, because the accountant composes them more tightly than by addition.
        """
        return self.spent_on(self.rounds) if self.spent_on and 0 < (self.epsilon or 0) < math.inf else {}

    @cached_property
    def epsilon_against(self) -> dict[str, float]:
        """With shared noise, the epsilon against each kind of attacker, such as "another client"; otherwise empty."""
        return self.against(self.rounds) if self.against and self.rounds else {}

    @property
    def caveat_kinds(self) -> tuple[str, ...]:
        """Each kind of caveat once."""
        return tuple(dict.fromkeys(caveat.kind for caveat in self.caveats))

    @property
    def qualification(self) -> str:
        """What follows epsilon wherever it is shown, such as "; caveat: side channel"; "" without a caveat."""
        return f"; caveat: {', '.join(self.caveat_kinds)}" if self.caveats else ""

    @property
    def randomness(self) -> str:
        """Where the noise comes from, and what follows from that, as a sentence."""
        if not self.seeded:
            return SECRET
        return SEEDED_MASKS if self.unit == "update" else SEEDED

    @property
    def terms(self) -> str:
        """Epsilon with its unit, what it covers, who is trusted and where the noise comes from, as sentences."""
        return f"{self._amount} {self.conditions}"

    @property
    def _amount(self) -> str:
        each = [f"{who}, ε = {epsilon_text(epsilon)}" for who, epsilon in self.epsilon_against.items()]
        against = f" Against {'; against '.join(each)}." if each else ""
        return f"{self}.{against}"

    @property
    def conditions(self) -> str:
        """The `terms` without epsilon, which the runs of a sweep may share."""
        scope = f"Neighbouring datasets: {self.relation}. Covers: {self.covers}. Assumes: {self.assumes}."
        return f"{scope} {self.randomness}"

    @property
    def statement(self) -> str:
        """The `terms` and the text of each caveat: all that a reader of epsilon must know."""
        return " ".join([self.terms, *(caveat.sentence for caveat in self.caveats)])

    def __str__(self) -> str:
        if self.epsilon is None:
            return f"{self.mechanism} (no ε){self.qualification}"
        amount = epsilon_text(self.epsilon)
        return f"ε = {amount}, δ = {self.delta or 0:.2g} per {self.unit} ({self.mechanism}){self.qualification}"


def with_trust(mechanism: str) -> str:
    """A mechanism's name, with whom it trusts if that is always the same.

    >>> with_trust("central DP")
    'central DP (trusts the server)'
    """
    return f"{mechanism} (trusts {TRUSTED[mechanism]})" if mechanism in TRUSTED else mechanism


def epsilon_text(epsilon: float) -> str:
    return "∞" if epsilon == math.inf else f"{epsilon:.3g}"
