"""The standard experiment with the defaults that a user gets, beside a plain PyTorch loop, on all cores.

    python tests/speed/peers/standard.py [--repeats 3] [--size 1] [--rounds 16] [mlp cnn resnet-20]

Ten of 100 clients train for one epoch in each round. The MLP has as many samples as MNIST. The CNN has a quarter of
MNIST's and ResNet-20 an eighth of CIFAR-10's, so that the whole command takes about five minutes on two cores. `--size`
multiplies all of these: `--size 0.1 --rounds 2 --repeats 1` is a quick check.

The contenders take turns, and their times include set-up and saving. The loop trains on as many samples as we do, and
predicts only the test set, whereas we also predict the clients' validation samples. It tests in every round. Its time
for testing as often as we do is that of the same run, less the other tests.
"""

import argparse
import sys
import tempfile
import time
from pathlib import Path

import torch
from compare import ratios, spread
from torch import nn
from with_loop import train_rounds
from workloads import COHORT, Block, Workload, evaluate, make_data, record

import fedlab_widgets as fl

TRAINING_SHARE = 0.8  # of a client's samples; we hold out the others by default


def mlp() -> nn.Module:
    """The 2NN of McMahan et al. (2017)."""
    return nn.Sequential(
        nn.Flatten(), nn.Linear(784, 200), nn.ReLU(), nn.Linear(200, 200), nn.ReLU(), nn.Linear(200, 10)
    )


def cnn() -> nn.Module:
    """Their CNN for MNIST."""
    first = nn.Conv2d(1, 32, 5, padding=2), nn.ReLU(), nn.MaxPool2d(2)
    second = nn.Conv2d(32, 64, 5, padding=2), nn.ReLU(), nn.MaxPool2d(2)
    return nn.Sequential(*first, *second, nn.Flatten(), nn.Linear(3136, 512), nn.ReLU(), nn.Linear(512, 10))


def resnet20() -> nn.Module:
    widths = [16] * 4 + [32] * 3 + [64] * 3
    stem = nn.Conv2d(3, 16, 3, 1, 1, bias=False), nn.BatchNorm2d(16), nn.ReLU()
    blocks = [Block(inputs, outputs, outputs // inputs) for inputs, outputs in zip(widths, widths[1:], strict=False)]
    return nn.Sequential(*stem, *blocks, nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(64, 10))


STANDARD = {
    "mlp": Workload(mlp, (1, 28, 28), samples=600, test=10_000, batch=10, lr=0.05, rounds=16),
    "cnn": Workload(cnn, (1, 28, 28), samples=150, test=2_500, batch=10, lr=0.05, rounds=16),
    "resnet-20": Workload(resnet20, (3, 32, 32), samples=62, test=1_250, batch=50, lr=0.1, rounds=16),
}


def resized(work: Workload, size: float, rounds: int) -> Workload:
    return work._replace(samples=max(round(size * work.samples), 5), test=round(size * work.test) or 1, rounds=rounds)


def time_ours(work: Workload, data: tuple, out: Path) -> tuple[float, set[int]]:
    """The seconds of a run, and the rounds that it evaluated."""
    x, y, *test = data
    start = time.perf_counter()
    experiment = fl.Experiment(
        task=fl.from_arrays(x.flatten(0, 1), y.flatten(), test=tuple(test)),
        net=work.model(),
        partition=fl.IID(clients=work.clients),
        clients_per_round=COHORT,
        local=fl.SGD(lr=work.lr, epochs=1, batch=work.batch),
        rounds=work.rounds,
    )
    rows = fl.run(experiment, out / "run", device="cpu", progress=False).rows
    return time.perf_counter() - start, {row["round"] for row in rows if row.get("accuracy") is not None}


def time_loop(work: Workload, data: tuple, out: Path, evaluated: set[int]) -> tuple[float, float]:
    """The seconds of the loop, and the same without its tests outside the rounds `evaluated`."""
    x, y, *test = data
    count = round(TRAINING_SHARE * work.samples)
    other_tests = 0.0
    start = time.perf_counter()
    model = work.model()
    for number in train_rounds(model, x[:, :count], y[:, :count], work):
        before = time.perf_counter()
        record(out, evaluate(model, *test, size=1000 if work.model is mlp else 100))
        if number not in evaluated:
            other_tests += time.perf_counter() - before
    torch.save(model.state_dict(), out / "model.pt")
    seconds = time.perf_counter() - start
    return seconds, seconds - other_tests


def measure(work: Workload) -> tuple[float, float, float, int]:
    """Our seconds, those of both loops, and our number of evaluations."""
    data = make_data(work)
    with tempfile.TemporaryDirectory() as out:
        ours, evaluated = time_ours(work, data, Path(out))
        return ours, *time_loop(work, data, Path(out), evaluated), len(evaluated)


def table_row(name: str, work: Workload, repeats: int) -> str:
    measure(resized(work, 0.01, rounds=1))  # for the lazy imports
    results = []
    for _ in range(repeats):
        results.append(measure(work))
        print(name, results[-1], file=sys.stderr, flush=True)
    ours, always, as_often, evaluations = zip(*results, strict=True)
    seconds = map(spread, (ours, always, as_often))
    cells = name, f"{evaluations[0]} of {work.rounds}", *seconds, ratios(always, ours), ratios(as_often, ours)
    return f"| {' | '.join(cells)} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("models", nargs="*", default=[*STANDARD])
    parser.add_argument("--repeats", type=int, default=3)
    parser.add_argument("--size", type=float, default=1.0)
    parser.add_argument("--rounds", type=int)
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.models if name not in STANDARD]:
        parser.error(f"{unknown[0]!r} must be one of {', '.join(STANDARD)}")
    loops = "testing every round", "testing as often"
    columns = ["Model", "Rounds evaluated", "Ours (s)", *(f"Loop {loop} (s)" for loop in loops)]
    columns += [f"Speed-up over {loop}" for loop in loops]
    print(f"| {' | '.join(columns)} |\n{'| --- ' * len(columns)}|")
    for name in arguments.models:
        work = resized(STANDARD[name], arguments.size, arguments.rounds or STANDARD[name].rounds)
        print(table_row(name, work, arguments.repeats), flush=True)


if __name__ == "__main__":
    main()
