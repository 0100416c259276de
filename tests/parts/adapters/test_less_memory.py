"""A quantised base model, gradient checkpointing and client state on disk, against transformers and peft alone."""

import json
from importlib.util import find_spec

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.engine.build_world import forget_worlds
from fedlab_widgets.engine.execution.memory_check import tables_of
from fedlab_widgets.engine.model.model_probe import values_per_sample
from fedlab_widgets.parts.distribute.frozen_once import frozen_bytes
from tests.tiny_language import tiny_model, tiny_texts

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not find_spec("bitsandbytes"), reason="needs bitsandbytes"),
              pytest.mark.filterwarnings("ignore:.*fan_in_fan_out")]
TEXTS, IDS = tiny_texts(16), torch.arange(2, 26).view(2, 12)
BOTH = {"quantisation": "nf4", "gradient_checkpointing": True}


@pytest.fixture(scope="module")
def models(tmp_path_factory):
    return {kind: tiny_model(tmp_path_factory.mktemp(kind), kind, layers=3) for kind in ("gpt2", "llama", "bert")}


def experiment(path, adapter=fl.LoRA, classify=False, **fields):
    return fl.Experiment(
        task=fl.from_texts(TEXTS, [0, 1] * 8 if classify else None, tokenizer=path, validation=0), rounds=2,
        net=adapter(of=fl.HuggingFace(path=path, **fields)), partition=fl.IID(clients=2),
        local=fl.AdamW(lr=0.02, steps=1, batch=4, keep=True),
        evaluate=fl.Evaluation(every=2, readings=() if classify else (fl.Writing(length=1),)))


def gradients(model, logits):
    return torch.autograd.grad(logits.square().mean(), [p for p in model.parameters() if p.requires_grad])


def saved_bytes(model, x):
    """What autograd keeps for the backward pass, apart from the model's own weights."""
    saved = {}
    with torch.autograd.graph.saved_tensors_hooks(
            lambda t: saved.setdefault(t.untyped_storage().data_ptr(), t.detach()), lambda t: t):
        model(x)
    own = {p.untyped_storage().data_ptr() for p in model.parameters()}
    return sum(t.untyped_storage().nbytes() for at, t in saved.items() if at not in own)


@pytest.mark.parametrize("kind, quantisation", [("llama", "nf4"), ("gpt2", "int8")])
def test_the_export_has_the_same_outputs_and_gradients_on_the_layers_of_bitsandbytes(models, kind, quantisation,
                                                                                     tmp_path):
    from peft import PeftModel
    from transformers import AutoModelForCausalLM, BitsAndBytesConfig

    run = fl.run(experiment(models[kind], quantisation=quantisation), out=tmp_path / "run", progress=False)
    folder, ours = run.save_model(tmp_path / "adapter"), run.model()
    config = BitsAndBytesConfig(**json.loads((folder / "model.json").read_text())["quantization_config"])
    base = AutoModelForCausalLM.from_pretrained(models[kind], quantization_config=config, device_map="cpu")
    theirs = PeftModel.from_pretrained(base, folder, is_trainable=True)
    for layer in theirs.modules():   # the library's training path, without dropout
        layer.training = type(layer).__module__.startswith("bitsandbytes")
    found, expected = ours(IDS), theirs(IDS).logits
    torch.testing.assert_close((found, gradients(ours, found)), (expected, gradients(theirs, expected)),
                               atol=1e-4, rtol=1e-4)


@pytest.mark.parametrize("quantisation, stored", [("int8", 2560 + 4 * 144), ("nf4", 2560 // 2 + 4 * 2560 // 64)])
def test_quantised_weights_are_held_once_and_never_kept_as_floats(models, quantisation, stored):
    full, small = (toy.plan_of(experiment(models["llama"], quantisation=q)).world for q in ("none", quantisation))
    assert frozen_bytes(full) - frozen_bytes(small) == 3 * (4 * 2560 - stored)   # a block: 2,560 weights in 144 rows
    start, same = (world.layout.flatten(world.net, world.dtype, world.device) for world in (small, full))
    assert torch.equal(start, same)
    client = small.module(start, train=True)
    assert {p for p in client.parameters() if not p.requires_grad} <= {*small.net.parameters()}
    assert saved_bytes(client, IDS) <= saved_bytes(full.net, IDS)


@pytest.mark.parametrize("kind, classify", [("llama", False), ("bert", True)])
def test_checkpointing_keeps_fewer_activations_and_changes_no_weight(models, kind, classify):
    plain, lean = (toy.plan_of(experiment(models[kind], classify=classify, quantisation="nf4",
                                          gradient_checkpointing=on)) for on in (False, True))
    assert torch.equal(toy.run(plain, 1)[0].model, toy.run(lean, 1)[0].model)
    assert saved_bytes(lean.world.net, IDS) < saved_bytes(plain.world.net, IDS) / 4
    assert values_per_sample(lean.world) < values_per_sample(plain.world)


def test_a_functional_call_has_the_gradient_at_its_own_weights(models):
    found = []
    for on in (False, True):
        net = toy.plan_of(experiment(models["llama"], gradient_checkpointing=on)).world.net
        weights = {name: p + 0.1 for name, p in net.named_parameters() if p.requires_grad}
        found.append(gradients(net, torch.func.functional_call(net, weights, IDS)))
    torch.testing.assert_close(*found)


def test_idle_clients_on_disk_and_a_resumed_run_give_the_same_model(models, monkeypatch, tmp_path):
    plan = toy.plan_of(e := experiment(models["llama"], **BOTH))
    in_memory = toy.run(plan, 2)[0]
    monkeypatch.setattr("fedlab_widgets.core.client_table.HELD", 0)
    on_disk = toy.run(plan, 2)[0]
    assert {table._held for table in tables_of(on_disk)} == {None}
    assert torch.equal(on_disk.model, in_memory.model)
    run = fl.run(e.changed(rounds=1), out=tmp_path / "run", progress=False)
    forget_worlds()
    resumed = run.resume(rounds=2, progress=False).model()
    assert torch.equal(plan.world.layout.flatten(resumed, torch.float32, "cpu"), in_memory.model)


@pytest.mark.parametrize("adapter, field", [
    (lambda of: of, "net.quantisation"), (fl.Bottleneck, "gradient_checkpointing"),
    (lambda of: fl.Offsite(of=fl.LoRA(of=of), kept=1, rows=4, distil=1), "net.distil")])
def test_refused(models, refused, adapter, field):
    refused(lambda: toy.plan_of(experiment(models["llama"], adapter, **BOTH)), field)


def test_a_quantised_model_is_not_exported_as_a_graph(models, refused, tmp_path):
    run = fl.run(experiment(models["gpt2"], fl.Bottleneck, quantisation="nf4"), out=tmp_path / "run", progress=False)
    refused(lambda: run.save_model(tmp_path / "model"), "quantisation")
    assert not (tmp_path / "model").exists()


def test_the_defaults_leave_a_saved_spec_unchanged():
    assert not {"quantisation", "gradient_checkpointing"} & fl.HuggingFace().model_dump().keys()
    assert fl.HuggingFace(quantisation="nf4").model_dump()["quantisation"] == "nf4"
