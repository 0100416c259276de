"""Exact match and ROUGE: by hand, and on what `transformers` itself generates."""

import math
from importlib.util import find_spec

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.parts.evaluate import text_metrics
from tests.tiny_language import tiny_model, tiny_texts

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:.*also training samples"),
              pytest.mark.skipif(not find_spec("torchmetrics") or not find_spec("peft"), reason="needs text-metrics")]
METRICS = ["exact_match", "rouge_1", "rouge_2", "rouge_l"]
PAIRS = [{"prompt": text, "completion": "the cat sat"} for text in tiny_texts(20)]


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    return tiny_model(tmp_path_factory.mktemp("model"), "llama", chat=True)


def experiment(path, texts, test, metrics=fl.TextMetrics(length=8), **changes):
    return fl.Experiment(task=fl.from_texts(texts, tokenizer=path, test=test), net=fl.HuggingFace(path=path),
                         partition=fl.IID(clients=2), local=fl.AdamW(lr=0.02, steps=10, batch=4, keep=True), rounds=2,
                         evaluate=fl.Evaluation(readings=(fl.Accuracy(), metrics))).changed(**changes)


def compared(monkeypatch, e):
    """The texts that the initial model writes, and their references."""
    monkeypatch.setattr(text_metrics, "text_scores", lambda *texts: texts)
    plan = toy.plan_of(e)
    return e.evaluate.readings[1].figures(plan, begin(plan))


@pytest.mark.parametrize("written, references, expected", [
    ([" The cat sat\n"], ["The cat sat"], [1, 1, 1, 1]),
    (["sat, the Cat"], ["the cat sat"], [0, 1, 1 / 2, 2 / 3]),
    (["", "a b"], ["A", "a b"], [0.5] * 4),
    (["-5"], ["5"], [0, 1, 0, 1]),
    (["кот спит"], ["кот ест"], [0, 0.5, 0, 0.5]),
    (["猫が寝る"], ["猫が走る"], [0, 3 / 4, 1 / 3, 3 / 4]),
    ([], [], [math.nan] * 4)])
def test_scores_by_hand(written, references, expected):
    assert text_metrics.text_scores(written, references) == pytest.approx(
        dict(zip(METRICS, expected, strict=True)), nan_ok=True)


def test_the_last_response_is_generated_as_transformers_generates_it(path, monkeypatch):
    from transformers import AutoModelForCausalLM, AutoTokenizer

    chats = [[{"role": role, "content": text} for role, text in zip(
        ("user", "assistant", "user", "assistant"), ("a cat", "sat", question, "the dog ran"), strict=True)]
        for question in tiny_texts(3, seed=1)]
    written, references = compared(monkeypatch, experiment(path, [{"messages": c} for c in chats * 2],
                                                           [False] * 3 + [True] * 3))
    model, tokenizer = AutoModelForCausalLM.from_pretrained(path), AutoTokenizer.from_pretrained(path)
    assert [text.strip() for text in references] == ["the dog ran"] * 3
    for chat, ours in zip(chats, written, strict=True):
        ids = torch.tensor([tokenizer.apply_chat_template(chat[:3], add_generation_prompt=True)["input_ids"]])
        theirs = model.generate(ids, max_new_tokens=8, do_sample=False, pad_token_id=0,
                                suppress_tokens=list(range(len(tokenizer), 320)))
        assert ours == tokenizer.decode(theirs[0, ids.shape[1]:], skip_special_tokens=True)


@pytest.mark.parametrize("length, reference", [(1, " on"), (50, " on a mat")])
def test_plain_text_is_continued_from_its_middle(path, monkeypatch, length, reference):
    e = experiment(path, tiny_texts(8), [" the cat sat on a mat"] * 3, fl.TextMetrics(samples=2, length=length))
    assert compared(monkeypatch, e)[1] == [reference] * 2


@pytest.mark.parametrize("changes", [{}, {"distribute": fl.LocalLayers()}])
def test_a_model_that_learns_the_response_scores_one(path, tmp_path, changes):
    run = fl.run(experiment(path, PAIRS, 0.2, rounds=3, **changes), out=tmp_path / "run", progress=False)
    assert run.history[METRICS].iloc[-1].tolist() == [1] * 4
    assert run.privacy_report()["generated text"].section == "simulation"


@pytest.mark.release
def test_an_ordinary_sweep_compares_adapters(path, tmp_path):
    found = fl.sweep(experiment(path, PAIRS, 0.2, rounds=1), {"method": ["fedavg", "lora", "prompt-tuning"]}, seeds=1,
                     out=tmp_path / "sweep", progress=False, workers=1)
    assert found.data.rouge_l.between(0, 1).all() and found.data.exact_match.notna().all()
    assert found.data.rouge_l.nunique() > 1


def test_other_models_and_a_missing_library_are_refused(path, monkeypatch):
    digits = fl.Experiment(task=fl.Digits(), evaluate=fl.Evaluation(readings=(fl.TextMetrics(),)))
    with pytest.raises(fl.BadInput, match="TextMetrics"):
        toy.plan_of(digits)
    monkeypatch.setattr(text_metrics, "find_spec", lambda name: None)
    with pytest.raises(fl.BadInput, match=r"\[text-metrics\]"):
        toy.plan_of(experiment(path, PAIRS, 0.2))
