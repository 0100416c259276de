"""Checks for lesson 18, convergence and server optimisers."""

from __future__ import annotations

from collections.abc import Callable

import torch

from ..expect import close, expect, explanation, in_short
from ..try_code import Unwritten


def distance_bound(answer: Callable) -> str | None:
    """`distance_bound(t, e0, lr, steps, mu, L, zeta)`, with the finite or the infinite geometric series."""
    for case in [(3, 2.0, 0.1, 4, 0.5, 3.0, 1.5), (40, 5.0, 0.05, 7, 2.0, 9.0, 0.7), (6, 3.0, 0.2, 1, 1.5, 4.0, 2.0)]:
        t, e0, lr, steps, mu, smoothness, zeta = case
        q = 1 - lr * mu
        drift = lr**2 * smoothness * zeta * steps * (steps - 1) / 2
        decay = q ** (steps * t)
        floor = drift / (1 - q**steps)
        if close(answer(*case), decay * e0 + floor):
            continue
        mistakes = {
            "it leaves out the drift b, which every round adds": decay * e0,
            "it adds the drift only once, but every round adds it": decay * e0 + drift,
            "this bound holds but grows without limit; later rounds contract earlier drift": decay * e0 + t * drift,
            "a round contracts by q ** steps, not by q": q**t * e0 + drift * (1 - q**t) / (1 - q),
            "the ratio of the series is q ** steps, not q": q**t * e0 + drift / (1 - q),
        }
        if wrong := expect(answer, case, decay * e0 + (1 - decay) * floor, "the recursion gives", mistakes):
            return wrong
    return None


def server_step(answer: Callable) -> str | None:
    """`server_step(w, update, m, v, lr, beta1, beta2, eps)`, one step of FedAdam."""
    random = torch.Generator().manual_seed(0)
    for lr, beta1, beta2, eps in [(0.5, 0.6, 0.8, 0.1), (0.02, 0.9, 0.99, 0.001)]:
        w, update, m = torch.randn(3, 4, generator=random)
        v = torch.rand(4, generator=random)
        found = answer(w.clone(), update.clone(), m.clone(), v.clone(), lr, beta1, beta2, eps)
        if not (isinstance(found, tuple | list) and len(found) == 3 and all(map(torch.is_tensor, found))):
            return "return three tensors: the new w, m and v"
        if close(found[0], w + update) and close(found[1], m):
            raise Unwritten("`server_step` still takes FedAvg's step; change it and run both cells again")
        new_m = beta1 * m + (1 - beta1) * update
        new_v = beta2 * v + (1 - beta2) * update**2
        if not close(found[1], new_m):
            return "the second result must be the new m: the old one and the update, weighted by beta1 and 1 - beta1"
        if not close(found[2], new_v):
            return "the third result must be the new v, which averages the squared update with the weight 1 - beta2"
        step = lr * new_m / (new_v.sqrt() + eps)
        corrected = lr * new_m / (1 - beta1) / ((new_v / (1 - beta2)).sqrt() + eps)
        mistakes = {
            "the update already points downhill, so add the step": w - step,
            "divide by the square root of v": w + lr * new_m / (new_v + eps),
            "add eps outside the square root": w + lr * new_m / (new_v + eps).sqrt(),
            "use the new m and v in the step": w + lr * m / (v.sqrt() + eps),
            "FedAdam has no bias correction": w + corrected,
        }
        if not close(found[0], w + step):
            why = explanation(found[0], mistakes) or "compare your step with the FedAdam formula"
            return f"the moments are right, but w is {in_short(found[0])} instead of {in_short(w + step)}: {why}"
    return None
