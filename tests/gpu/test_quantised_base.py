"""A quantised base model with gradient checkpointing on the mock GPU."""

import pytest

import fedlab_widgets as fl
from tests.tiny_language import tiny_model, tiny_texts


@pytest.mark.release
@pytest.mark.parametrize("quantisation", ["int8", "nf4"])
def test_agrees_with_the_cpu(gpu, tmp_path, quantisation):
    pytest.importorskip("bitsandbytes")
    path = tiny_model(tmp_path / "model", "llama")
    model = fl.HuggingFace(path=path, quantisation=quantisation, gradient_checkpointing=True)
    e = fl.Experiment(task=fl.from_texts(tiny_texts(16), tokenizer=path), partition=fl.IID(clients=2),
                      net=fl.LoRA(of=model), local=fl.SGD(steps=2, batch=4), rounds=1)
    with gpu():
        found = fl.run(e, tmp_path / "gpu", device="cuda", progress=False)
    expected = fl.run(e, tmp_path / "cpu", device="cpu", progress=False)
    assert found.history.loss.iloc[-1] == pytest.approx(expected.history.loss.iloc[-1], rel=1e-5)
