"""What the lab shows of a language model."""

import asyncio

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded, Started
from fedlab_widgets.runs.report.upload_share import against_full_tuning

from ...tiny_language import tiny_model, tiny_texts


@pytest.mark.parametrize("model, sent, expected", [
    (1000, 1000, "Upload is 100% of full fine-tuning's 6 kB."), (1000, 25, "Upload is 2.5% of"),
    (10**9, 16, "Upload is 0.0000016% of")])
def test_the_upload_is_compared_with_sending_the_model_on_every_trip(model, sent, expected):
    start = Started(0, 2, 0.0, 1, 1, [], [], settings={"model_bytes": model})
    first, second = (RoundEnded(r, r, 3 * r, 0.1, 3 * sent, 0, None, None, None) for r in (1, 2))
    found = against_full_tuning([start, first, second, start, second])   # a resumed run may repeat a round
    assert found.replace("6.00", "6").startswith(expected)
    assert against_full_tuning([start]) == against_full_tuning([Started(0, 2, 0.0, 1, 1, [], []), first]) == ""


@pytest.mark.slow
def test_the_lab_shows_perplexity_bytes_and_samples(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    model = tiny_model(tmp_path / "model")
    lab = fl.Lab(fl.Experiment(task=fl.from_texts(tiny_texts(), tokenizer=model), partition=fl.IID(clients=2), rounds=2,
                               net=fl.LoRA(of=fl.HuggingFace(path=model)), local=fl.AdamW(steps=2, batch=4)))
    lab.bar.speed.value = 0.0
    lab.start()
    run = asyncio.run(lab.wait())
    said = lab.board._status
    assert said["headlines"][0][0] == "Perplexity" and "of full fine-tuning" in said["upload"]
    assert said["headlines"][0][2].startswith("before training") and "before training" in run.methods_text()
    for shown in (lab.made.pictures.value, run._repr_html_()):
        assert "before training" in shown and "after round 2" in shown
    assert "after round 1" not in lab.made.pictures.value
    lab.close()
