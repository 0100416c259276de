"""The CPU time of a DP-SGD round with class weights or parity prices, as a multiple of one without them.

Run it with `python -m tests.speed.private_rounds`. Each ratio should stay below 2.
"""

import numpy as np
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.cli.bench.private import round_times

from .rare_outcomes import with_positives

REPEATS = 10


def experiment(loss=None, outputs=2, dropout=False):
    task = with_positives(0.05, 16_000, loss=loss)
    hidden = [nn.Linear(task.shape[1], 64), nn.ReLU(), *[nn.Dropout(0.1)] * dropout]
    return fl.Experiment(task=task, net=nn.Sequential(*hidden, nn.Linear(64, outputs)), local=fl.PrivateSGD())


if __name__ == "__main__":
    weighted = nn.CrossEntropyLoss(torch.tensor([1.0, 19.0]))
    adult = fl.Experiment(local=fl.PrivateSGD())
    pairs = {
        "parity prices": [adult, adult.changed(fairness=fl.ParityPrices())],
        "parity prices and class weights": [experiment(), experiment(weighted).changed(fairness=fl.ParityPrices())],
        "class weights": [experiment(), experiment(weighted)],
        "pos_weight": [experiment(), experiment(nn.BCEWithLogitsLoss(pos_weight=torch.tensor([19.0])), outputs=1)],
        "class weights, with dropout": [experiment(dropout=True), experiment(weighted, dropout=True)],
    }
    for name, pair in pairs.items():
        without, with_weights = np.median(round_times(pair, REPEATS)[:, 1], axis=-1)
        print(f"{name}: {1000 * with_weights:.0f} ms, {with_weights / without:.2f} times as long")
