from typing import Any, ClassVar

import numpy as np
import torch
from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from . import row_math
from .base import Aggregate


@part
class FedMGDA(Aggregate):
    """Find a common descent direction for all clients by multi-objective optimisation (FedMGDA+).

    Maps updates [C, D] to [D]. The updates are rescaled to their mean norm and averaged with the weights w that
    minimise the norm of the result, subject to `sum(w) = 1` and `|w_k - p_k| <= epsilon`, where p_k is client k's
    fraction of the training samples. With epsilon = 1 the result has a positive inner product with every update, or is
    zero if no such direction exists. With epsilon = 0 it is the weighted mean of the rescaled updates. Memory: C × D
    values.

    Raises BadInput if epsilon is outside [0, 1].

    Source: Hu et al. (2022b), checked against a third-party implementation. Differs: the paper has a separate server
    learning rate; here the mean norm sets the scale.
    """

    label = "FedMGDA+"
    tag = "averages"
    fair_between = "clients"
    heeds_lengths = True
    equal_weights: ClassVar[bool] = False

    epsilon: float = Field(0.3, ge=0, le=1,
                           description="maximum deviation of a client's weight from its fraction of the samples")

    def weigh(self, sizes: Tensor) -> Tensor:
        return sizes.to(torch.float64)

    def finish(self, total: Any, weights: Tensor, expected: float) -> Tensor:
        x = row_math.gathered(total)
        if not (weights.sum() > 0 and x.isfinite().all()):   # nobody counts, or training has failed
            return 0 * x.sum(0)
        shares, lengths = weights / weights.sum(), row_math.norms(x).cpu()
        scale = torch.where(lengths > 0, 1 / lengths, 0)
        found = shortest((row_math.products(x).cpu() * scale.outer(scale)).numpy(), shares.numpy(), self.epsilon)
        return (torch.from_numpy(found) * scale * (shares @ lengths)).to(x) @ x

    def phrase(self) -> str:
        return ("the server rescaled them to a common norm and took their minimum-norm average, with weights within "
                f"{self.epsilon:g} of the clients' sample fractions (after FedMGDA+, Hu et al., 2022b)")


def shortest(gram: np.ndarray, shares: np.ndarray, epsilon: float) -> np.ndarray:
    """The weights w [C] with sum 1, each at most epsilon from its share and none below 0, that make w gram w least.
    Who has no share gets no weight.

    Weights between their bounds go to the best place for all of them together; one that meets a bound on the way stays
    there, until the slopes say that it should leave.

    >>> shortest(np.eye(2), np.array([0.875, 0.125]), 0.25).round(9).tolist()
    [0.625, 0.375]
    """
    low, high, w = (shares - epsilon).clip(0), (shares + epsilon).clip(max=1) * (shares > 0), shares.copy()
    free = low < high
    for _ in range(10 * len(w)):
        n = int(free.sum())
        sides = np.block([[gram[np.ix_(free, free)], np.ones((n, 1))], [np.ones((1, n)), np.zeros((1, 1))]])
        way = np.zeros_like(w)
        way[free] = np.linalg.lstsq(sides, np.append(-(gram @ w)[free], 0), rcond=None)[0][:n]
        ahead = np.where(way > 0, high - w, low - w)
        room = np.divide(ahead, way, out=np.full_like(w, np.inf), where=way != 0)
        first = room.argmin()
        w = (w + min(1, room[first]) * way).clip(low, high)
        if room[first] < 1:
            free[first] = False
            continue
        slope = gram @ w
        up, down = np.where(w < high, slope, np.inf).argmin(), np.where(w > low, slope, -np.inf).argmax()
        if not slope[down] - slope[up] > 1e-12:
            break
        free[[up, down]] = True
    return w
