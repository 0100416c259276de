"""Watching a user's GPU tensors does not make the host wait in every round."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.runs.store import run_writer

BASE = fl.Experiment(task="digits", partition=fl.IID(clients=2), net="logistic")


@pytest.mark.release
def test_a_constant_tensor_is_read_a_fixed_number_of_times(gpu, tmp_path, monkeypatch):
    monkeypatch.setattr(run_writer, "CHECKPOINT_SECONDS", 1e9)   # on a slow machine, a timed checkpoint would add waits

    def extra_waits(rounds):
        waits = []
        for device in ("cpu", "cuda"):
            with gpu() as card:
                held = torch.zeros(10_000, device=device)
                e = BASE.changed(rounds=rounds, local=lambda model, loader, client, held=held: None)
                fl.run(e, tmp_path / f"{device}{rounds}", device="cuda", on_round=lambda result: None)
            waits.append(card.counts["waits"])
        return waits[1] - waits[0]

    extra_waits(1)   # the first run on a GPU also checks it
    assert extra_waits(2) == extra_waits(6) > 0


@pytest.mark.slow
@pytest.mark.parametrize("through_data", [False, True])
def test_a_change_is_found(through_data, gpu, tmp_path):
    with gpu():
        held = torch.zeros(3, device="cuda")

        def train(model, loader, client):
            (held.data if through_data else held).add_(client.round == 3)

        with pytest.warns(UserWarning, match="held.*server.state"):
            fl.run(BASE.changed(rounds=3, local=train, **{"evaluate.every": 3}), tmp_path / "run", device="cuda")
