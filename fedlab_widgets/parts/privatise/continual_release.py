"""Publishing a running sum after every step: what privacy costs under continual observation, outside any training.

Each record of a stream touches one step. All that is published together costs as much as one Gaussian release of noise
multiplier z, so that mechanisms differ in their error only. Sums cost a factor of log T over publishing once; the
largest of several running sums costs about T^(1/3).

Source: Jain et al. (2023): the growth of both errors, from its abstract; the mechanisms as in `prefix`; constants ours.
"""

from __future__ import annotations

import math
from typing import Literal

import torch
from torch import Tensor

from ...core.errors import BadInput
from ...core.random import seeds
from .prefix_sum_noise import draws, nodes, sensitivities, toeplitz, up_to

Mechanism = Literal["fresh", "records", "tree", "honaker", "sqrt"]


def noise(mechanism: Mechanism, steps: int, width: int, keys: Tensor, dtype=torch.float64) -> Tensor:
    """The noise [R, steps, width] on each prefix sum, for z = 1 and records of length 1, of R repetitions, keys [R].

    "fresh": noise on every prefix, deviation sqrt(T). "records": noise on every record, deviation sqrt(t). The others
    as in `prefix`. Raises ValueError for another mechanism.
    """
    times = torch.arange(1, steps + 1)
    fresh = draws(keys, 0, times, width, dtype)
    if mechanism == "fresh":
        return math.sqrt(steps) * fresh
    if mechanism == "records":
        return fresh.cumsum(-2)
    if mechanism not in ("tree", "honaker", "sqrt"):
        raise ValueError(f"mechanism = {mechanism!r} must be one of fresh, records, tree, honaker, sqrt")
    moved = float(sensitivities(mechanism, steps, steps)[-1])
    if mechanism == "sqrt":
        from scipy.fft import next_fast_len

        n = next_fast_len(2 * steps)   # a product of spectra is a convolution around a circle that is long enough
        c = torch.fft.rfft(torch.from_numpy(toeplitz(steps)).to(keys.device, dtype), n)[:, None]
        return moved * torch.fft.irfft(c * torch.fft.rfft(fresh, n, dim=-2), n, dim=-2)[..., :steps, :]
    levels = [fresh, *(draws(keys, level, times[:steps >> level] << level, width, dtype)
                       for level in range(1, steps.bit_length()))]
    return moved * up_to(nodes(levels, mechanism == "honaker"), times.to(keys.device))


def prefix_sums(stream: Tensor, mechanism: Mechanism, noise_multiplier: float, keys: Tensor) -> Tensor:
    """Release the running sums of a stream under differential privacy (continual release).

    All T releases together cost one Gaussian mechanism with this noise multiplier, for adding or removing one record.

    Args:
        stream: Records with L2 norm at most 1, shape [T, d].
        mechanism: "fresh", "records", "tree", "honaker" or "sqrt".
        noise_multiplier: The noise multiplier of the whole release.
        keys: One random key per repetition, shape [R].

    Returns:
        The noisy running sums, shape [R, T, d].

    Raises:
        ValueError: For an unknown mechanism.

    Example:
        >>> ones = torch.ones(1000, 1, dtype=torch.float64)
        >>> keys = seeds.keys(0, "stream", 0, torch.arange(20))
        >>> error = {m: float((prefix_sums(ones, m, 1.0, keys) - ones.cumsum(0)).std())
        ...          for m in ("fresh", "tree", "sqrt")}
        >>> error["fresh"] > 3 * error["tree"] > 6 * error["sqrt"]
        True
    """
    return stream.cumsum(0) + noise_multiplier * noise(mechanism, *stream.shape, keys, stream.dtype)


def best_interval(steps: int, rho: float, deviations: float = 5.0) -> int:
    """The steps r between two releases for which r + a sqrt(T / (2 rho r)) is least: (a / 2)^(2/3) (T / (2 rho))^(1/3),
    at least 1 and at most T, with a the deviations of noise that an error should not exceed."""
    return min(steps, max(1, round((deviations / 2) ** (2 / 3) * (steps / (2 * rho)) ** (1 / 3))))


def max_sum_recomputed(top: Tensor, rho: float, keys: Tensor, interval: int | None = None) -> Tensor:
    """Release the largest of several running sums, recomputed with fresh noise every `interval` steps.

    With interval r, the floor(T / r) releases together satisfy rho-zCDP, each with noise variance (T / r) / (2 rho).
    The output is 0 before the first release and constant between releases. It is at most r steps old, and its error
    does not depend on the number of sums.

    Args:
        top: The true maximum after each step, shape [T]. One record changes it by at most 1.
        rho: The zCDP parameter of all releases together.
        keys: One random key per repetition, shape [R].
        interval: Steps between releases; by default `best_interval`.

    Returns:
        The released values, shape [R, T].

    Example:
        >>> top = torch.arange(1, 101, dtype=torch.float64)
        >>> max_sum_recomputed(top, 1.0, seeds.keys(0, "stream", 0, torch.arange(3))).shape
        torch.Size([3, 100])
    """
    steps = len(top)
    r = best_interval(steps, rho) if interval is None else interval
    at = torch.arange(r, steps + 1, r)
    deviation = math.sqrt(len(at) / (2 * rho))
    said = top[at - 1] + deviation * seeds.normals(keys, len(at), top.dtype)
    held = torch.cat([said.new_zeros(len(said), 1), said], dim=1)
    return held[:, torch.arange(1, steps + 1) // r]


def max_sum_by_trees(stream: Tensor, rho: float, keys: Tensor) -> Tensor:
    """Release the largest of d running sums, each made private by the binary tree mechanism.

    A record may contribute to all d sums and then has norm sqrt(d), so each tree's noise is scaled by sqrt(d).

    Args:
        stream: Records in {0, 1}^d, shape [T, d].
        rho: The zCDP parameter of all releases together.
        keys: One random key per repetition, shape [R].

    Returns:
        The released values, shape [R, T].

    Example:
        >>> stream = torch.ones(100, 4, dtype=torch.float64)
        >>> max_sum_by_trees(stream, 1.0, seeds.keys(0, "stream", 0, torch.arange(3))).shape
        torch.Size([3, 100])
    """
    z = math.sqrt(stream.shape[1] / (2 * rho))   # rho-zCDP is a Gaussian of multiplier 1 / sqrt(2 rho)
    return prefix_sums(stream, "tree", z, keys).amax(-1)


def max_sum_selected(stream: Tensor, rho: float, keys: Tensor, interval: int | None = None) -> Tensor:
    """Release which of d running sums is the largest, selected anew every `interval` steps (SumSelect).

    Each of the m releases is an exponential mechanism, which picks j with probability proportional to exp(sum_j / b).
    Replacing a record moves every sum by at most 1, so the log-probability ratios span at most 2 / b. A mechanism of
    that bounded range is (2 / b)^2 / 8-zCDP (Cesar and Rogers, 2021), and b = sqrt(m / (2 rho)) makes all m together
    rho-zCDP. The selected sum is in expectation within `interval + b log d` of the largest.

    Args:
        stream: Records in [0, 1]^d, shape [T, d].
        rho: The zCDP parameter of all releases together, for replacing one record.
        keys: One random key per repetition, shape [R].
        interval: Steps between releases; by default `best_interval`.

    Returns:
        The selected index after each step, shape [R, T]. It is 0 before the first release.

    Raises:
        BadInput: If a record is outside [0, 1], or `rho` or `interval` is out of range.

    Example:
        >>> max_sum_selected(torch.eye(3)[[2] * 1000], 1.0, seeds.keys(0, "stream", 0, torch.arange(2)))[:, -1]
        tensor([2, 2])
    """
    if stream.dim() != 2 or not stream.numel() or not ((stream >= 0) & (stream <= 1)).all():
        raise BadInput(f"stream of shape {list(stream.shape)} must have shape [T, d] and values in [0, 1]; clip it")
    steps, d = stream.shape
    if not rho > 0 or not (interval is None or 1 <= interval <= steps):
        raise BadInput(f"rho = {rho} must be positive, and interval = {interval} must be None or from 1 to {steps}")
    r = interval or best_interval(steps, rho, 1 + math.log(d))
    sums = stream.cumsum(0, dtype=torch.float64)[r - 1::r]
    gumbel = -(-seeds.uniforms(keys, sums.numel(), sums.dtype).to(sums).log()).log().view(-1, *sums.shape)
    selected = (sums + math.sqrt(len(sums) / (2 * rho)) * gumbel).argmax(-1)
    return torch.nn.functional.pad(selected, (1, 0))[:, torch.arange(1, steps + 1) // r]
