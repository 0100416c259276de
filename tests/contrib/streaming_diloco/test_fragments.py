"""Streaming DiLoCo finds the blocks of nested models, and saved experiments keep their fragments."""

import json

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contrib.streaming_diloco.fragments import fragment_tensors, layer_names
from fedlab_widgets.core.layout import Layout


def named(**children):
    return nn.ModuleDict(children)


def linear():
    return nn.Linear(2, 2)


def block():
    return named(attention=linear(), mlp=nn.Sequential(linear(), nn.GELU(), linear()))


def backbone(count=2):
    return named(embed=named(word=linear(), place=linear()), layers=nn.ModuleList(block() for _ in range(count)))


def layers(module, nested=True):
    return " ".join(dict.fromkeys(layer_names(Layout.of(module).names, nested)))


@pytest.mark.parametrize("module, expected", [
    (named(body=backbone(), head=linear()), "body.embed body.layers.0 body.layers.1 head"),
    (nn.Sequential(backbone(), linear()), "0.embed 0.layers.0 0.layers.1 1"),
    (named(gpt2=backbone(), head=linear()), "gpt2.embed gpt2.layers.0 gpt2.layers.1 head"),
    (named(net=named(block1=block(), block2=block(), out=linear())), "net.block1 net.block2 net.out"),
    (named(net=nn.Sequential(linear(), nn.ReLU(), linear())), "net.0 net.2"),
    (named(encoder=named(first=linear(), last=linear()), head=linear()), "encoder.first encoder.last head"),
    (named(body=backbone(1), head=linear()), "body.embed body.layers.0 head"),
    (named(layer1=nn.Sequential(block(), block()), layer2=nn.Sequential(block())), "layer1.0 layer1.1 layer2.0"),
    (named(net=nn.ModuleList(named(experts=nn.ModuleList([block(), block()])) for _ in range(2))), "net.0 net.1"),
    (named(net=nn.Transformer(4, 2, 2, 1, 4, batch_first=True)),
     "net.encoder.layers.0 net.encoder.layers.1 net.encoder.norm net.decoder.layers.0 net.decoder.norm"),
    (linear(), "weight bias")])
def test_layers_of_nested_modules(module, expected):
    assert layers(module) == expected


@pytest.mark.slow
@pytest.mark.parametrize("kind, stacks", [
    ("gpt2", ["transformer.h"]), ("llama", ["model.layers"]), ("bert", ["bert.encoder.layer"]),
    ("t5", ["encoder.block", "decoder.block"])])
def test_every_block_of_a_transformers_model_is_one_layer(kind, stacks):
    hf = pytest.importorskip("transformers")
    config = hf.AutoConfig.for_model(kind, num_hidden_layers=4, **({"num_decoder_layers": 4} if kind == "t5" else {}))
    loader = {"bert": hf.AutoModelForMaskedLM, "t5": hf.AutoModelForSeq2SeqLM}.get(kind, hf.AutoModelForCausalLM)
    with torch.device("meta"):
        layout = Layout.of(named(model=loader.from_config(config)))
    blocks = {f"model.{stack}.{i}" for stack in stacks for i in range(4)}
    layer = dict(zip(layout.names, layer_names(layout.names), strict=True))
    assert blocks <= set(layer.values())
    found = [blocks & {layer[name] for name in names} for names in fragment_tensors(layout, 2, True)]
    assert len(found[0]) == len(found[1]) == len(blocks) // 2 and not found[0] & found[1]


def test_a_saved_experiment_keeps_its_top_level_layers():
    saved = json.loads(fl.recipe("streaming-diloco").to_json())
    assert saved["local"].pop("nested") is True
    assert fl.Experiment.from_json(json.dumps(saved)).local.nested is False
    assert layers(named(body=backbone(), head=linear()), nested=False) == "body head"
