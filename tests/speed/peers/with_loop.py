"""FedAvg as a plain PyTorch loop. OMP_NUM_THREADS sets its threads."""

import torch
from workloads import COHORT, evaluate, record, timed_runs, train_epoch


def train_rounds(model, x, y, work):
    """Train the model in place, and yield each round's number after it."""
    tensors = [t for t in model.state_dict().values() if t.is_floating_point()]
    for number in range(1, work.rounds + 1):
        start, mean = [t.clone() for t in tensors], [torch.zeros_like(t) for t in tensors]
        for client in torch.randperm(work.clients)[:COHORT]:
            torch._foreach_copy_(tensors, start)
            train_epoch(model, x[client], y[client], work)
            torch._foreach_add_(mean, tensors, alpha=1 / COHORT)
        torch._foreach_copy_(tensors, mean)
        yield number


def run(name, work, data, out):
    x, y, *test = data
    model = work.model()
    for _ in train_rounds(model, x, y, work):
        record(out, metrics := evaluate(model, *test))
    torch.save(model.state_dict(), out / "model.pt")
    return metrics["accuracy"]


if __name__ == "__main__":
    timed_runs(run)
