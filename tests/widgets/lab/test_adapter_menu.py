"""The Method menu starts an adapter only on a pretrained model."""

import pytest

import fedlab_widgets as fl

pytestmark = pytest.mark.slow


def test_an_adapter_on_an_untrained_model_offers_to_pretrain_it(screen):
    name, model = "fedins", fl.MLP(hidden=(12,))
    s = screen(fl.Experiment(task=fl.Digits(), net=model, rounds=1))
    s.set(method=name)
    assert s.notice["kind"] == "conflict"
    assert s.press("Cancel").net == model
    s.set(method=name)
    assert s.press(s.notice["actions"][0]).net.of == fl.WarmStart(of=model)
    assert s.start().status == "finished"
    assert s.set(method="fedavg").net == fl.WarmStart(of=model)
    s.set(method=name)
    assert s.notice["kind"] != "conflict"


def test_an_adapter_for_transformers_offers_a_pretrained_one(screen):
    s = screen(fl.Experiment(rounds=1))
    s.set(method="prompt-tuning")
    assert s.press(s.notice["actions"][0]).net.of.takes_adapters
    assert s.notice["kind"] != "conflict"
