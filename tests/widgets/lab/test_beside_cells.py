"""In a real kernel, a lab's own code and the cells that run beside it keep their random numbers."""

import pytest

START = """
import asyncio, random, time
import numpy as np, torch
import fedlab_widgets as fl

def train(model, loader, client):
    optimiser = torch.optim.SGD(model.parameters(), 0.1)
    for x, y in loader:
        time.sleep(0.002)
        optimiser.zero_grad()
        torch.nn.functional.cross_entropy(model(x * np.random.rand() + random.random()), y).backward()
        optimiser.step()

def draws():
    np.random.seed(1), random.seed(1)
    time.sleep(0.05)
    return np.random.rand(), random.random()

def jitter(predictions, y):
    return np.random.rand()

x = np.random.default_rng(0).normal(size=(200, 3)).astype("float32")
task = fl.from_arrays(x, (x[:, 0] > 0).astype(int), metrics=["accuracy", jitter])
e = fl.Experiment(task=task, net=fl.Logistic(), partition=fl.IID(clients=3), local=train, rounds=30)
expected = draws()
lab = fl.Lab(e, {out!r})
lab.start()
"""
END = """
alone = fl.run(e, {out!r} + "/alone")
assert lab.run.history["jitter"].tolist() == alone.history["jitter"].tolist()
torch.testing.assert_close(lab.run.model().state_dict(), alone.model().state_dict(), rtol=0, atol=0)
"""
WAITS = ["await lab.wait()", "while lab.busy: time.sleep(0.01)", "while lab.run is None: time.sleep(0.01)"]


@pytest.mark.slow
@pytest.mark.parametrize("wait", [WAITS[0], *(pytest.param(wait, marks=pytest.mark.release) for wait in WAITS[1:])])
def test_seeded_cells_and_a_training_function_do_not_disturb_each_other(executed, tmp_path, wait):
    beside = ["await asyncio.sleep(0.05); assert draws() == expected", "assert draws() == expected"] * 5
    last = f"assert lab.busy; np.random.seed(1)\n{wait}\nassert np.random.rand() == expected[0]"
    executed(START.format(out=str(tmp_path)), *beside, last, END.format(out=str(tmp_path)))
