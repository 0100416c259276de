"""Cards that torch sees and that cannot compute are said, and passed over."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import pick_device
from fedlab_widgets.engine.execution import hardware
from fedlab_widgets.runs import preparation

OLD = RuntimeError("CUDA error: no kernel image is available for execution on the device\nmore")
CASES = {"old": (OLD, "built for other GPUs than cuda:0 (GTX 1080, compute capability 6.1): install a build"),
         "full": (torch.OutOfMemoryError("CUDA out of memory"), "the memory of cuda:0 (GTX 1080) is full"),
         "taken": (RuntimeError("CUDA error: all CUDA-capable devices are busy"), "cuda:0 (GTX 1080) does not respond")}


@pytest.fixture(params=CASES)
def card(request, monkeypatch):
    """A machine with a card that fails at the first kernel, and what is to be said of it."""
    error, said = CASES[request.param]
    ones = torch.ones

    def fail(*shape, device=None, **how):
        if "cuda" in str(device):
            raise error
        return ones(*shape, device=device, **how)

    monkeypatch.setattr(torch, "ones", fail)
    monkeypatch.setattr(torch.cuda, "is_available", lambda: True)
    monkeypatch.setattr(torch.cuda, "device_count", lambda: 1)
    monkeypatch.setattr(torch.cuda, "get_device_name", lambda i: "GTX 1080")
    monkeypatch.setattr(torch.cuda, "get_device_capability", lambda i: (6, 1))
    return said


def test_auto_takes_the_processor_and_says_why(card):
    assert pick_device("auto") == torch.device("cpu") and card in hardware.trouble("cuda:0")
    plan, _ = preparation.ready(fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3)), None, None)
    assert any(note.startswith("the run is on the CPU: ") and card in note for note in plan.notes)


def test_who_names_the_card_is_told(card, refused):
    refused(lambda: pick_device("cuda:0"), "device = 'cuda:0' cannot be used", card, "or use device=cpu")


def test_a_card_that_computes_is_asked_once(monkeypatch):
    monkeypatch.setattr(hardware, "_WORKING", {"cuda:0"})
    assert hardware.trouble("cuda:0") == ""
