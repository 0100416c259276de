import torch

import fedlab_widgets as fl
from fedlab_widgets.core.accounting.accountant import noise_multiplier_for


class MyGaussian(fl.Privatise):
    """DP-FedAvg: clipping bounds each client's influence, and noise then hides it.

    Server:  clipped_i = update_i * min(1, clip / |update_i|)
             noise ~ N(0, (noise_multiplier * clip)^2) in each coordinate
             w = w + (sum(clipped_i) + noise) / expected number of clients
    """

    releases_statistics = True  # fairness mitigations may share its privacy budget
    alternatives = (("noise_multiplier", "epsilon"),)  # setting one clears the other

    clip: float = 1.0
    noise_multiplier: float | None = None  # None: just enough for epsilon
    epsilon: float | None = 3.0
    delta: float | None = 1e-05

    def bound(self, updates, state):  # [clients, parameters]
        norms = updates.norm(dim=1, keepdim=True)
        return updates * (self.clip / norms).clamp(max=1)

    def noise(self, total, ledger, sensitivity, key, state):
        # `sensitivity` is the largest weight in the sum `total`: 1 for equal weights.
        deviation = ledger.noise_multiplier * self.clip * sensitivity
        return total + deviation * torch.randn_like(total), state

    def ledger(self, sampling, clients, rounds):  # the privacy accountant
        delta = self.delta or clients**-1.1
        multiplier = self.noise_multiplier
        if multiplier is None:
            assert self.epsilon is not None  # one of the two is given
            multiplier = noise_multiplier_for(sampling, self.epsilon, delta, rounds)
        return fl.Ledger(sampling, multiplier, delta)
