"""A new head trains, pretrained statistics stay fixed, and weights that load by name are not stored."""

import copy
import json
import shutil

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of
from fedlab_widgets.core import tensor_file
from fedlab_widgets.engine.plan import prepare
from fedlab_widgets.experiments.wishes.wish import interpret
from fedlab_widgets.runs.store.run_folder import INITIAL
from fedlab_widgets.stored.earlier_runs import earlier_world
from fedlab_widgets.stored.revisions import Change

X = torch.randn(60, 6, generator=torch.Generator().manual_seed(0))
Y = torch.arange(60) % 3
DP_SGD = {"local": fl.PrivateSGD(noise_multiplier=1.0, steps=2, batch=8, secret_noise=False)}
CLIENT_DP = {
    "privatise": fl.CentralDP(noise_multiplier=0.1, secret_noise=False),
    "aggregate": fl.Mean(weights="uniform", denominator="expected"),
}
SIZES = {"hidden_size": 8, "num_hidden_layers": 1, "num_attention_heads": 2, "intermediate_size": 8, "num_labels": 3}


class Model(nn.Module):
    def __init__(self, batches=20):
        super().__init__()
        self.top = nn.Linear(3, 3)  # neither its place nor its shape tells that it is the head
        self.body = nn.Sequential(nn.Linear(6, 3), nn.BatchNorm1d(3), nn.Tanh(), nn.Linear(3, 3))
        for _ in range(batches):
            self.body(3 * X + 1)

    def forward(self, x):
        return self.top(self.body(x))


def setting(net, x=X, **changes):
    usual = {"partition": fl.IID(clients=2), "local": fl.SGD(steps=2), "rounds": 1}
    return fl.Experiment(task=fl.from_arrays(x, Y), net=net, **usual | changes)


def changed(before, after):
    return {name for name, value in before.state_dict().items() if not value.equal(after.state_dict()[name])}


def trained_layers(e):
    return {name[4:].rpartition(".")[0] for name in plan_of(e).world.layout.names if name.startswith("net.")}


def train(model, loader, client):
    model.train()
    optimiser = torch.optim.SGD(model.parameters(), 0.1)
    for x, y in loader:
        optimiser.zero_grad()
        nn.functional.cross_entropy(model(x), y).backward()
        optimiser.step()


class InEvalMode(nn.BatchNorm1d):
    def train(self, mode=True):
        return super().train(False)


@pytest.mark.slow
@pytest.mark.parametrize("privacy", [DP_SGD, CLIENT_DP, CLIENT_DP | {"local": train}])
def test_private_training_equals_that_with_batch_norm_in_eval_mode(privacy):
    model = Model()
    reference = copy.deepcopy(model)
    reference.body[1].__class__ = InEvalMode
    found, expected = (fl.run(setting(net, **privacy), progress=False).model() for net in (model, reference))
    torch.testing.assert_close(found.state_dict(), expected.state_dict())
    assert changed(model, found) == dict(model.named_parameters()).keys()


@pytest.mark.parametrize("batches", [0, 1])
def test_untrained_statistics_are_still_refused(batches):
    with pytest.raises(fl.BadInput, match="replace_batch_norm"):
        plan_of(setting(Model(batches), **DP_SGD))


def test_statistics_change_in_ordinary_training_and_under_fedbn():
    assert plan_of(setting(Model())).shared_buffers.width == 6
    assert plan_of(setting(Model(), method=fl.FedBN(), **CLIENT_DP)).local_buffers.width == 6


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*all clients use one mixture")
@pytest.mark.parametrize("adapter", [fl.LoRA, fl.ExactLoRA, fl.Bottleneck, fl.MixtureOfShards, fl.MultiHeadRouting])
def test_under_an_adapter_only_the_head_changes(adapter):
    model = Model()
    tuned = fl.run(setting(adapter(of=model)), progress=False).model()
    assert changed(model, tuned.net) == {"top.weight", "top.bias"}
    assert list(tuned.adapter.shapes) == ["body.0", "body.3"]


class Blocks(Model):
    def __init__(self):
        super().__init__()
        self.blocks = nn.ModuleList(nn.Linear(3, 3) for _ in range(3))

    def forward(self, x):
        x = self.body(x)
        for block in self.blocks:
            x = x + block(x)
        return self.top(x)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:net = ScaledAdapters has one source")
@pytest.mark.filterwarnings("ignore:net.kept = 1 drops no block")
@pytest.mark.filterwarnings("ignore:the communication cost excludes the emulator")
def test_the_rule_holds_where_public_samples_pass_through_the_model():
    def changed_layers(wrapper, model, **fields):
        tuned = fl.run(setting(wrapper(of=model, **fields)), progress=False).model()
        return {name.rpartition(".")[0] for name in changed(model, tuned.net)}

    assert changed_layers(fl.Offsite, Blocks(), kept=1) == {"top", "blocks.0", "blocks.2"}
    assert changed_layers(fl.Offsite, Blocks(), kept=1, head=()) == {"blocks.0", "blocks.2"}
    assert changed_layers(fl.ScaledAdapters, Model(), steps=2) == {"top"}
    assert changed_layers(fl.AdapterPool, Model().body) == set()  # each of its adapters has a head


def test_the_head_can_be_named():
    assert trained_layers(setting(fl.LoRA(of=Model(), head=("body.3", "top")))) == {"body.3", "top"}
    assert trained_layers(setting(fl.LoRA(of=Model(), head=()))) == set()
    with pytest.raises(fl.BadInput, match=r"net\.head"):
        plan_of(setting(fl.LoRA(of=Model(), head=("fc",))))


def test_an_earlier_run_keeps_its_frozen_head_and_changing_statistics():
    e = setting(fl.LoRA(of=Model()))
    assert fl.Experiment.from_json(e.to_json()) == e
    spec = json.loads(e.to_json())
    del spec["net"]["head"]
    earlier = fl.Experiment.from_json(json.dumps(spec))
    assert earlier.net.head == ()
    world = earlier_world(earlier, Change.FROZEN_BACKBONES.revision - 1, warm=True)
    assert prepare(earlier, world).shared_buffers.width == 6
    assert "head" not in fl.LoRA().model_dump()


@pytest.mark.slow
def test_all_layers_of_a_transformers_head_train():
    hf = pytest.importorskip("transformers")
    model = hf.RobertaForSequenceClassification(hf.RobertaConfig(vocab_size=20, **SIZES))
    e = setting(fl.LoRA(of=model, layers=("@attention",)), X.abs().long() + 3)
    assert trained_layers(e) == {"classifier.dense", "classifier.out_proj"}


@pytest.mark.slow
def test_only_weights_that_cannot_be_loaded_by_name_are_stored(tmp_path):
    hf = pytest.importorskip("transformers")
    backbone = tmp_path / "backbone"
    hf.ViTModel(hf.ViTConfig(image_size=4, patch_size=2, **SIZES)).save_pretrained(backbone)
    model, other = (hf.ViTForImageClassification.from_pretrained(backbone) for _ in range(2))
    model.vit.layernorm.weight.data += 1
    other.vit.embeddings.cls_token.data += 1
    run = fl.run(setting(fl.LoRA(of=model), torch.randn(60, 3, 4, 4)), out=tmp_path / "run", progress=False)
    stored = {name.partition("/")[2] for name in tensor_file.read(run.path / INITIAL)[0]}
    assert stored == {".by_name", "classifier.weight", "classifier.bias", "vit.layernorm.weight"}
    assert not changed(run.model(), run.model(net=other))
    shutil.rmtree(backbone)
    assert not changed(run.model(), run.model(net=model))
    with pytest.raises(fl.BadInput, match="cls_token"):
        run.model(net=other)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "base"),
    [
        ("LoRA on digits with a cnn", fl.CNN()),
        ("a cnn with lora on digits", fl.CNN()),
        ("lora on austen", fl.CharTransformer()),
        ("low-rank adapters", fl.MLP()),
        ("fine-tune with LoRA, warm start", fl.WarmStart()),
        ("lora, cnn, warm start, digits", fl.WarmStart(of=fl.CNN())),
        ("lora, warm start, cnn, digits", fl.WarmStart(of=fl.CNN())),
    ],
)
def test_a_request_for_lora_gets_it_with_a_note_on_an_untrained_model(text, base):
    found = interpret(text)
    assert (found.experiment.net, found.experiment.personalise) == (fl.LoRA(of=base), None)
    assert bool(found.notes) != base.takes_adapters
