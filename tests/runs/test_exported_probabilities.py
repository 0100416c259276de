"""An export gives the model's probabilities, whatever form its outputs have."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.runs.export.new_rows import predict

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]


@pytest.mark.parametrize(
    ("outputs", "last", "loss"),
    [(2, nn.Identity(), None), (2, nn.LogSoftmax(1), nn.NLLLoss()), (1, nn.Sigmoid(), nn.BCELoss())],
    ids=["logits", "logarithms", "sigmoid"],
)
def test_probabilities(outputs, last, loss, tmp_path):
    torch.manual_seed(0)
    x = torch.randn(60, 3)
    task, net = fl.from_arrays(x, x[:, 0] > 0, loss=loss), nn.Sequential(nn.Linear(3, outputs), last)
    run = fl.run(fl.Experiment(task=task, net=net, partition=fl.IID(clients=2), rounds=1), tmp_path / "run")
    logits = nn.functional.pad(run.model()[0](x), (2 - outputs, 0))
    found = predict(x.numpy(), run.save_model(tmp_path / "model"), probabilities=True)
    torch.testing.assert_close(torch.from_numpy(found).float(), logits.softmax(1))
