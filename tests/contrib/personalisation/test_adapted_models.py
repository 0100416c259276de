"""FedIns adapts any model that LoRA can: it begins as that model, treats samples separately, and trains."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of
from fedlab_widgets.core.data.model_io import main_output

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]


class HeadFirst(nn.Module):
    """Its head is defined first, a layer is unused, and its axes are [T, B, W] and then [B T, W]."""

    def __init__(self):
        super().__init__()
        self.head, self.unused = nn.Linear(5, 3), nn.Linear(2, 2)
        self.by_time, self.folded, self.position = nn.Linear(4, 6), nn.Linear(6, 5), nn.Linear(1, 6)

    def forward(self, x):
        times = torch.arange(x.shape[1]).to(x)[:, None, None]
        hidden = (self.by_time(x.transpose(0, 1)) + self.position(times)).tanh()
        folded = self.folded(hidden.transpose(0, 1).flatten(0, 1))
        return self.head(folded.unflatten(0, (len(x), -1)).mean(1))


class Tokens(nn.Module):
    def __init__(self):
        super().__init__()
        self.table, self.hidden, self.head = nn.Embedding(9, 4), nn.Linear(4, 5), nn.Linear(5, 3)

    def forward(self, x):
        return self.head(self.hidden(self.table(x)).relu().mean(1))


def vit():
    hf = pytest.importorskip("transformers")
    sizes = {"hidden_size": 8, "num_hidden_layers": 1, "num_attention_heads": 2, "intermediate_size": 8}
    return hf.ViTForImageClassification(hf.ViTConfig(**sizes, image_size=8, patch_size=4, num_labels=3))


def nested():
    block = nn.Sequential(nn.Conv2d(3, 2, 3), nn.BatchNorm2d(2), nn.ReLU())
    return nn.Sequential(block, nn.Flatten(), nn.Sequential(nn.Linear(72, 3)))


MODELS = {
    "vit": (vit, lambda: torch.randn(60, 3, 8, 8), 7),
    "nested": (nested, lambda: torch.randn(60, 3, 8, 8), 1),
    "head first": (HeadFirst, lambda: torch.randn(60, 6, 4), 2),
    "tokens": (Tokens, lambda: torch.randint(9, (60, 6)), 1),
    "one layer": (lambda: nn.Linear(4, 3), lambda: torch.randn(60, 4), 0),
}


@pytest.mark.parametrize("name", MODELS)
def test_a_pool_begins_as_its_model_keeps_samples_apart_and_trains(name, tmp_path):
    torch.manual_seed(0)
    make, inputs, places = MODELS[name]
    model, x = make().eval(), inputs()
    e = fl.Experiment(
        task=fl.from_arrays(x, torch.arange(60) % 3),
        partition=fl.IID(clients=2),
        net=fl.AdapterPool(of=model, entries=3),
        local=fl.SGD(lr=0.3, steps=3),
        rounds=2,
    )
    start = plan_of(e).world.net.eval()
    torch.testing.assert_close(main_output(start(x)), main_output(model(x)))

    trained = fl.run(e, tmp_path / "run", progress=False).model().eval()
    together = main_output(trained(x[:6]))
    torch.testing.assert_close(together, torch.cat([main_output(trained(x[i : i + 1])) for i in range(6)]))
    assert not torch.allclose(together, main_output(model(x[:6])))
    scales = [weight for key, weight in trained.named_parameters() if "scales." in key]
    assert len(scales) == places and all((scale != 1).any() for scale in scales)


def test_a_guarantee_says_when_the_keys_come_from_the_clients_samples():
    def caveats(of):
        e = fl.Experiment(task=fl.Digits(), net=fl.AdapterPool(of=of), local=fl.SGD().private())
        return [caveat.text for guarantee in fl.privacy_guarantees(e) for caveat in guarantee.caveats]

    (text,) = caveats(nn.Sequential(nn.Flatten(), nn.Linear(64, 10)))
    assert "keys" in text and not caveats(fl.WarmStart())
