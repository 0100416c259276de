"""Examples of the parts that are made from a user's objects and so have no usable defaults."""

import tempfile
from pathlib import Path

import pandas as pd
import torch
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import ROWS, table


def train(model, loader, client):
    x, y = next(iter(loader))
    loss = nn.functional.cross_entropy(model(x), y)
    loss.backward()
    torch.optim.SGD(model.parameters(), lr=0.1).step()
    return loss


def model_file():
    with tempfile.TemporaryDirectory() as folder:
        (file := Path(folder, "net.py")).write_text("from torch.nn import Linear as build")
        return fl.ModelFile.of(file)


MADE = {
    "arrays": table(),
    "datasets": fl.from_datasets(TensorDataset(table().load().x, table().load().y)),
    "interactions": fl.from_interactions(pd.DataFrame({"user": range(ROWS), "item": range(ROWS)}) % [10, 31], "user",
                                         "item"),
    "indices": fl.Partition.coerce([range(i, ROWS, 10) for i in range(10)]),
    "torch_module": fl.TorchModule.of(lambda: nn.Linear(5, 2)),
    "model_file": model_file(),
    "training_function": fl.TrainingFunction.of(train),
    "aggregation_function": fl.AggregationFunction.of(lambda updates, weights: weights @ updates),
}
