"""Offsite tuning and CRaSh on text tasks, with tiny models of transformers."""

import math
from importlib.util import find_spec

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contrib.offsite.emulator import blocks_of
from fedlab_widgets.contrib.offsite.emulator_on_text import block_inputs
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.parts.net.generation import generated
from tests.tiny_language import tiny_model, tiny_texts

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not find_spec("peft"), reason="needs the extra llm")]
TEXTS = tiny_texts(30)
CRASH = {"choose": "clustered", "repeat": True}


@pytest.fixture(scope="module")
def models(tmp_path_factory):
    return {kind: tiny_model(tmp_path_factory.mktemp(kind), kind, layers=5) for kind in ("gpt2", "llama", "bert")}


def plan_of(path, lora=False, labels=None, **net):
    model = fl.HuggingFace(path=path)
    return toy.plan_of(fl.Experiment(
        task=fl.from_texts(TEXTS, labels, tokenizer=path, validation=0), partition=fl.IID(clients=2), rounds=2,
        net=fl.Offsite(of=fl.LoRA(of=model) if lora else model, kept=2, rows=8, **net), distribute=fl.FrozenOnce(),
        local=fl.AdamW(lr=0.01, steps=2, batch=None), evaluate=fl.Evaluation(every=2)))


def perplexity(model, samples):
    x, y = samples.load()
    return math.exp(torch.nn.functional.cross_entropy(model(x, use_cache=False).logits.transpose(1, 2), y).item())


@pytest.mark.parametrize("kind, how", [("gpt2", CRASH), ("llama", {"distil": 2})], ids=str)
def test_perplexities_are_those_of_transformers_with_the_blocks_swapped_by_hand(models, kind, how):
    from transformers import AutoModelForCausalLM

    plan = plan_of(models[kind], **how)
    state, test = toy.run(plan, 1)[0], plan.world.data.test_x
    ours, tuned = readings(plan.experiment, measure(plan, state), 1).metrics, plan.world.module(state.model)
    model = AutoModelForCausalLM.from_pretrained(models[kind])
    assert ours["zero_shot_perplexity"] == pytest.approx(perplexity(model, test), rel=1e-5)
    blocks = blocks_of(model)
    for end in (0, -1):
        blocks[end].load_state_dict(blocks_of(tuned.net)[end].state_dict())
    assert ours["plugged_in_perplexity"] == pytest.approx(perplexity(model, test), rel=1e-5)
    assert ours["plugged_in_perplexity"] < ours["zero_shot_perplexity"]
    if how is CRASH:
        blocks[1], blocks[2], blocks[3] = [blocks[1 + i] for i in tuned.order]
        assert ours["perplexity"] == pytest.approx(perplexity(model, test), rel=1e-5)


@pytest.mark.parametrize("kind, how", [("gpt2", CRASH), ("llama", CRASH), ("llama", {})], ids=str)
def test_an_emulator_generates_as_it_does_without_a_cache(models, kind, how):
    net = plan_of(models[kind], **how).world.net
    tokenizer = net.net.tokenizer
    ids = tokenizer("the cat sat")["input_ids"]
    for _ in range(4):
        ids.append(int(net(torch.tensor([ids]))[0, -1, :len(tokenizer)].argmax()))
    assert generated(net, "the cat sat", 4, 0) == tokenizer.decode(ids, skip_special_tokens=True)


def test_distilling_brings_the_emulator_nearer(models):
    def error(steps):
        world = plan_of(models["gpt2"], distil=steps).world
        ours, due = (block_inputs(net, *world.data.test_x.load(), len(blocks_of(net)))[-1]
                     for net in (world.net.net, world.net.plugged_in()))
        return (ours - due).square().mean().item()

    assert error(15) < 0.99 * error(0)


@pytest.mark.parametrize("kind, lora", [("bert", False), ("gpt2", True)])
def test_a_classifiers_head_is_tuned_with_the_ends(models, kind, lora):
    plan = plan_of(models[kind], lora, [int("cat" in text) for text in TEXTS], distil=1)
    state = toy.run(plan, 1)[0]
    assert any("classifier" in name or "score" in name for name in plan.world.layout.names)
    x, y = plan.world.data.test_x.load()
    loss = torch.nn.functional.cross_entropy(plan.world.module(state.model).plugged_in()(x), y)
    assert plan.experiment.net.figures(plan, state)["plugged_in_loss"] == pytest.approx(loss.item(), rel=1e-5)
