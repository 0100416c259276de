"""Adapters on tiny models of transformers, against federated loops written with transformers and peft alone."""

import copy
import math
from functools import cache
from importlib.util import find_spec

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.parts.adapters.base import linear_layers
from fedlab_widgets.parts.net.language_model import LanguageModel
from tests.tiny_language import tiny_model, tiny_texts

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not find_spec("peft"), reason="needs the extra llm"),
              pytest.mark.filterwarnings("ignore:.*fan_in_fan_out")]
TEXTS = tiny_texts(24)
CLIENTS, TEST = [TEXTS[:4], TEXTS[4:11], TEXTS[11:16]], TEXTS[16:]
LR, STEPS, ROUNDS = 0.02, 2, 2


@pytest.fixture(scope="module")
def models(tmp_path_factory):
    return {kind: tiny_model(tmp_path_factory.mktemp(kind), kind) for kind in ("gpt2", "llama", "bert")}


def experiment(path, recipe, classify=False, **changes):
    """A recipe with nothing but its task and model replaced, and one batch per client."""
    client = [i for i, texts in enumerate(CLIENTS) for _ in texts] + [0] * len(TEST)
    task = fl.from_texts(TEXTS, [int("cat" in text) for text in TEXTS] if classify else None, client, tokenizer=path,
                         test=[text in TEST for text in TEXTS], validation=0)
    net = fl.recipe(recipe).net.model_copy(update={"of": fl.HuggingFace(path=path)})
    return fl.Experiment(
        task=task, net=net, partition=fl.Natural(), rounds=ROUNDS,
        local=fl.AdamW(lr=LR, steps=STEPS, batch=None, keep=False, weight_decay=0, eps=1e-4, beta2=0.999),
        evaluate=fl.Evaluation(every=100)).changed(**changes)


@cache
def trained(path, recipe, classify=False):
    """The plan, the global model and our test metrics."""
    e = experiment(path, recipe, classify)
    plan = toy.plan_of(e.changed(rounds=e.rounds + 1))   # the last round would also generate a sample
    state = toy.run(plan, e.rounds)[0]
    return plan, plan.world.module(state.model), readings(e, measure(plan, state), e.rounds).metrics


def their_loss(model, samples):
    """The loss of transformers on samples that a task has tokenised, as one padded batch."""
    x, y = samples.load()
    ids = torch.cat([x[:, :1], y.clamp(min=0)], 1)
    labels = torch.cat([torch.full_like(y[:, :1], -100), y], 1)   # a prompt would otherwise predict the first token
    return model(input_ids=ids, labels=labels).loss


def peft_loop(path, config, world, exact=False):
    """FedAvg of a peft model from our initial adapter; if `exact`, with FedEx-LoRA's update of the base weights."""
    from peft import get_peft_model
    from transformers import AutoModelForCausalLM

    model = get_peft_model(AutoModelForCausalLM.from_pretrained(path), config).eval()
    ours = world.net.exported().state_dict()
    model.load_state_dict({name: ours[name] for name, p in model.named_parameters() if p.requires_grad}, strict=False)
    if not any("lora_A" in name for name in world.layout.names):
        for name, p in model.named_parameters():
            p.requires_grad &= "lora_A" not in name
    shares = [len(texts) / sum(map(len, CLIENTS)) for texts in CLIENTS]
    for _ in range(ROUNDS):
        clients = [copy.deepcopy(model) for _ in CLIENTS]
        for i, mine in enumerate(clients):
            optimiser = torch.optim.Adam([p for p in mine.parameters() if p.requires_grad], LR, eps=1e-4)
            for _ in range(STEPS):
                optimiser.zero_grad()
                their_loss(mine, world.data.x[world.shards.offsets[i]:][:len(CLIENTS[i])]).backward()
                optimiser.step()
        with torch.no_grad():
            for name, p in model.named_parameters():
                if p.requires_grad:
                    p.copy_(sum(s * c.get_parameter(name) for s, c in zip(shares, clients, strict=True)))
            for name, layer in model.named_modules():
                if exact and hasattr(layer, "get_delta_weight"):
                    products = (c.get_submodule(name).get_delta_weight("default") for c in clients)
                    mean = sum(s * product for s, product in zip(shares, products, strict=True))
                    layer.base_layer.weight += mean - layer.get_delta_weight("default")
    return model


@pytest.mark.parametrize("kind, recipe", [("gpt2", "lora"), ("llama", "ffa-lora"), ("gpt2", "fedex-lora"),
                                          ("gpt2", "prompt-tuning"), ("llama", "prompt-tuning")])
def test_it_equals_a_peft_loop(models, kind, recipe):
    import peft

    plan, _, metrics = trained(models[kind], recipe)
    config = (peft.PromptTuningConfig(task_type="CAUSAL_LM", num_virtual_tokens=8) if recipe == "prompt-tuning" else
              peft.LoraConfig(r=2, lora_alpha=4, target_modules="all-linear", task_type="CAUSAL_LM"))
    model = peft_loop(models[kind], config, plan.world, exact=recipe == "fedex-lora")
    assert metrics["loss"] == pytest.approx(their_loss(model, plan.world.data.test_x).item(), abs=1e-5)


def reloaded(module, loader, folder, **options):
    from peft import PeftModel

    module.exported().save_pretrained(folder)
    return PeftModel.from_pretrained(loader.from_pretrained(module.net.path, **options), folder, torch_device="cpu")


@pytest.mark.parametrize("kind, recipe", [("gpt2", "fedex-lora"), ("llama", "ffa-lora"), ("gpt2", "mos"),
                                          ("llama", "mhr"), ("llama", "prompt-tuning")])
def test_peft_reproduces_our_perplexity(models, kind, recipe, tmp_path):
    from transformers import AutoModelForCausalLM

    plan, module, metrics = trained(models[kind], recipe)
    test = plan.world.data.test_x
    before, after = (math.exp(their_loss(model, test).item()) for model in (
        AutoModelForCausalLM.from_pretrained(models[kind]), reloaded(module, AutoModelForCausalLM, tmp_path)))
    assert metrics["perplexity"] == pytest.approx(after, rel=1e-5) and after < before
    assert module.net.model.get_input_embeddings().weight is plan.world.net.net.model.get_input_embeddings().weight


def test_exact_lora_resumes_and_is_saved_without_its_base(models, tmp_path):
    from peft import PeftModel
    from transformers import AutoModelForCausalLM

    e = experiment(models["gpt2"], "fedex-lora", **{"evaluate.readings": (fl.Accuracy(), fl.Writing(length=1))})
    run = fl.run(e.changed(rounds=1), out=tmp_path / "run", progress=False)
    run.resume(rounds=ROUNDS, progress=False)
    plan, _, metrics = trained(models["gpt2"], "fedex-lora")
    layers = [name for name in run.tensors().index if name.startswith("model/")]
    assert layers and all(name.startswith("model/adapter.") for name in layers)
    model = PeftModel.from_pretrained(AutoModelForCausalLM.from_pretrained(models["gpt2"]),
                                      run.save_model(tmp_path / "adapter"), torch_device="cpu")
    assert model.peft_config["default"].r == 2 + ROUNDS * 2 * 2
    theirs = math.exp(their_loss(model, plan.world.data.test_x).item())
    assert [metrics["perplexity"], theirs] == pytest.approx([run.history.perplexity.iloc[-1]] * 2, rel=1e-5)


@pytest.mark.parametrize("kind, recipe", [
    ("bert", "lora"),
    ("llama", "fedex-lora"),
    ("bert", "prompt-tuning"),
    pytest.param("bert", "mos", marks=pytest.mark.release),
])
def test_a_classifier_learns_its_head_and_peft_loads_it(models, kind, recipe, tmp_path):
    from transformers import AutoModelForSequenceClassification

    plan, module, metrics = trained(models[kind], recipe, classify=True)
    assert any("classifier" in name or "score" in name for name in plan.world.layout.names)
    model = reloaded(module, AutoModelForSequenceClassification, tmp_path,
                     pad_token_id=module.net.model.config.pad_token_id)
    x, y = plan.world.data.test_x.load()
    assert metrics["loss"] == pytest.approx(model(**x.value, labels=y).loss.item(), abs=1e-5)


def test_a_decoder_cannot_classify_with_a_prompt(models):
    with pytest.raises(fl.BadInput, match="cannot classify texts with a decoder such as gpt2; choose an encoder"):
        toy.plan_of(experiment(models["gpt2"], "prompt-tuning", classify=True))


def test_bottlenecks_equal_layers_that_are_put_into_the_model(models):
    from transformers import AutoModelForCausalLM

    plan, module, metrics = trained(models["gpt2"], "adapters")
    model, test = AutoModelForCausalLM.from_pretrained(models["gpt2"]), plan.world.data.test_x
    before = their_loss(model, test).item()
    for name, down, up in zip(module.adapter.shapes, module.adapter.down, module.adapter.up, strict=True):
        neck = torch.nn.Sequential(down, torch.nn.GELU(), up)
        model.get_submodule(name.removeprefix("model.")).register_forward_hook(lambda _, x, h, f=neck: h + f(h))
    assert metrics["loss"] == pytest.approx(their_loss(model, test).item(), abs=1e-5) and metrics["loss"] < before


@pytest.mark.parametrize("family, attention, outputs", [
    ("gpt2", 2, 2), ("llama", 4, 2), ("qwen2", 4, 2), ("gpt_neox", 2, 2), ("opt", 4, 2), ("phi", 4, 2),
    ("bert", 4, 2)])
def test_roles_find_their_layers(models, family, attention, outputs):
    import transformers as hf

    config = hf.AutoConfig.for_model(family, hidden_size=8, num_hidden_layers=1, num_attention_heads=2)
    with torch.device("meta"):
        net = LanguageModel(hf.AutoModelForCausalLM.from_config(config), "causal", models["gpt2"], 8)
    assert [len(linear_layers(net, (role,))) for role in ("@attention", "@outputs")] == [attention, outputs]


def test_layers_may_be_named_as_in_peft(models):
    world = toy.plan_of(experiment(models["llama"], "lora", **{"net.layers": ("q_proj", "v_proj")})).world
    assert world.sent.width == 2 * 2 * 2 * (16 + 16)


def test_a_prompt_and_the_longest_text_must_fit_the_model(models):
    with pytest.raises(fl.BadInput, match=r"net.length = 125 and the \d+ tokens of a sample exceed .* length of 128"):
        toy.plan_of(experiment(models["gpt2"], "prompt-tuning", **{"net.length": 125}))
