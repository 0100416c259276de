"""What several mechanisms of privacy share: cutting rows to a length, and what is said before a run."""

from collections.abc import Iterator
from typing import Any

from torch import Tensor

from ...core.accounting.accountant import Ledger, noise_multiplier_for, suggested_delta
from ...core.errors import BadInput
from ...core.notes import PrivacyNote
from ...core.spec.problem import Problem

NO_NOISE = "noise_multiplier = 0 adds no noise: there is no privacy, and epsilon is infinite"
OUTSIDE = PrivacyNote(
    "the losses, accuracies, per-client metrics and lists of participants that the lab records have no noise: "
    "epsilon does not cover them")


def cut(rows: Tensor, length: float | Tensor, norm: int = 2) -> Tensor:
    """rows [C, D] -> row * min(1, length / |row|), in the norm of that order."""
    return rows * (length / rows.norm(norm, dim=1, keepdim=True).clamp(min=1e-30)).clamp(max=1)


def rounded(value: float, digits: int) -> str:
    """A number to so many significant digits, without an exponent.

    >>> rounded(263.0, 2), rounded(1.14, 2), rounded(12345.0, 3)
    ('260', '1.1', '12,300')
    """
    return f"{float(f'{value:.{digits}g}'):,.15g}"


def central_ledger(part, sampling, clients: int, rounds: int) -> Ledger:
    """What a part that adds Gaussian noise to the sum tells the accountant, by its fields noise_multiplier or epsilon,
    and delta. Raises BadInput for targets that no noise can reach."""
    try:
        delta = suggested_delta(clients) if part.delta is None else part.delta
        multiplier = part.noise_multiplier
        if multiplier is None:
            multiplier = noise_multiplier_for(sampling, part.epsilon, delta, rounds)
        return Ledger(sampling, multiplier, delta)
    except ValueError as error:
        raise BadInput(f"privatise = {part._title}: {error}") from None


def weak_settings(ledger: Any, clients: int) -> Iterator[str]:
    """Warnings about a delta or a noise multiplier that makes a client-level guarantee meaningless."""
    if ledger.delta >= 1 / clients:
        yield Problem(f"privatise.delta = {ledger.delta:.3g} is not below 1 / {clients} clients: a mechanism that "
                      "publishes one client's entire data could satisfy it", f"choose a delta below {1 / clients:.2g}",
                      "privatise.delta")
    if ledger.noise_multiplier == 0:
        yield Problem(f"privatise.{NO_NOISE}", paths="privatise.noise_multiplier")


def central_notes(ledger, clients: int, width: int, expected: float, draw: float = 1.0):
    """What a reader should know of noise on the sum of rows [width], `expected` of which come a round; its deviation is
    `draw` noise multipliers."""
    yield from weak_settings(ledger, clients)
    length = draw * ledger.noise_multiplier * width**0.5 / max(expected, 1e-9)
    if length > 1:
        yield PrivacyNote(
            f"the noise on the averaged update is about {rounded(length, 2)} times the clipping norm, with "
            f"{rounded(expected, 3)} clients expected per round: it may dominate a single round; over many rounds "
            "the updates accumulate while the noise partly cancels, and more clients per round help")
    yield OUTSIDE
