import math

import torch

from ...core.spec.part import part
from ...core.types import Tables
from .base import Evaluate

ACROSS_CLIENTS = ("mean_client", "worst_client", "best_client")
CLIENT_GAINS = ("gain_mean", "gain_worst", "gain_best", "gain_share")


@part
class Accuracy(Evaluate):
    """Accuracy and loss on the test set and on each client's validation samples.

    Records `accuracy` (0 to 1) and `loss` (nats per sample) on the test set. `mean_client` (unweighted), `worst_client`
    and `best_client` cover the honest evaluation clients that have validation samples, and `attacker_accuracy` is the
    mean of the malicious ones. If all are malicious, none is left out. With groups, `worst_group` is the lowest
    accuracy of any group, on the samples of the gaps.

    Personalised methods are evaluated with each client's personalised model. With a `personalise` part, it also records
    the gain over the global model on each client's validation samples (`gain_mean`, `gain_worst`, `gain_best`), the
    fraction of clients that gain (`gain_share`), and the global model's test accuracy (`shared_accuracy`).

    A task with other metrics gets one column for each, and its per-client, per-group and gain values use the primary
    metric. Metrics are NaN if there are no samples.

    Raises nothing. Source: textbook.
    """

    label = "Accuracy and loss"

    def read(self, tables):
        if tables.scores is not None:
            return tables.scores
        right = tables.counts.diagonal(dim1=-2, dim2=-1).sum((-1, -2)).double()
        rows = tables.counts.sum((1, 2, 3))
        malicious = torch.zeros(len(rows), dtype=torch.bool) if tables.malicious is None else tables.malicious
        judged = (rows > 0) & ~malicious
        each = (right / rows)[judged]
        n = int(tables.test_counts.sum())
        figures = [float(f(each)) if len(each) else math.nan for f in (torch.mean, torch.min, torch.max)]
        gains = {}
        if tables.shared is not None:
            gained = ((right - tables.shared) / rows)[judged]
            gains = {f"gain_{name}": float(f(gained)) if len(gained) else math.nan for name, f in (
                ("mean", torch.mean), ("worst", torch.min), ("best", torch.max), ("share", _above))}
            gains["shared_accuracy"] = tables.shared_test
        attackers = {"attacker_accuracy": float((right / rows)[malicious].nanmean())} if malicious.any() else {}
        return {"accuracy": float(tables.test_counts.diagonal(dim1=-2, dim2=-1).sum()) / n if n else math.nan,
                "loss": tables.test_loss / n if n else math.nan,
                **dict(zip(ACROSS_CLIENTS, figures, strict=True)),
                **gains, **attackers, **_worst_group(tables)}


def _worst_group(tables: Tables) -> dict[str, float]:
    if len(tables.groups) < 2:
        return {}
    table = tables.counts.sum(0) if tables.group_counts is None else tables.group_counts
    sizes, correct = table.sum((1, 2)), table.diagonal(dim1=-2, dim2=-1).sum(-1).double()
    return {"worst_group": min((correct / sizes)[sizes > 0].tolist(), default=math.nan)}


def _above(gained):
    return (gained > 0).double().mean()
