"""What the run's own copying changes in a model is not reported as the user's change."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("error:.*was changed")]
SETTING = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), local=fl.SGD(steps=1), rounds=2)


class KeepsMode(nn.Sequential):
    def train(self, mode=True):
        self.phase = "training" if mode else "inference"
        return super().train(mode)


def test_only_the_users_change_warns(tmp_path):
    torch.manual_seed(0)
    model = KeepsMode(nn.Flatten(), nn.Dropout(0.5), nn.Linear(64, 10)).eval()
    fl.run(SETTING.changed(net=model), tmp_path / "untouched")

    rounds = fl.steps(SETTING.changed(net=model), tmp_path / "changed")
    model[1].p = 0.1
    with pytest.warns(UserWarning, match="1.p of your"):
        list(rounds)


@pytest.mark.release
def test_a_transformers_model_may_switch_its_mode(tmp_path):
    transformers = pytest.importorskip("transformers")
    config = transformers.ViTConfig(
        hidden_size=8,
        num_hidden_layers=1,
        num_attention_heads=1,
        intermediate_size=8,
        image_size=8,
        patch_size=4,
        num_channels=1,
        num_labels=10,
    )
    model = transformers.ViTForImageClassification(config).eval()
    run = fl.run(SETTING.changed(net=model), tmp_path / "run", on_round=lambda _: model.train())
    assert run.status == "finished"
