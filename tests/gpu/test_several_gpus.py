"""Clients and runs on two GPUs.

Other processes do not see the stand-in, so each worker is imitated in this process, and uses the GPU that
CUDA_VISIBLE_DEVICES would give it. This covers placement and the transfer of tensors, but no real process on a GPU.
"""

import itertools
from concurrent.futures import Future
from types import SimpleNamespace

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.engine.workers import inside, payload, pool

from .torch_patches import OnCard

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("error:.*Results are not affected")]


@pytest.fixture
def pretended_workers(monkeypatch, tmp_path):
    class Pretended(pool.Worker):
        def _open(self):
            self.state = SimpleNamespace(**vars(inside.HERE) | {"scratch": tmp_path})

        def device(self, device):
            return f"cuda:{self.card}"

        def _submit(self, *args):
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(inside, "HERE", self.state)
                patch.setattr(inside, "_user_modules", list)
                patch.setattr(inside.warnings, "resetwarnings", list)
                (future := Future()).set_result(inside.serve(*args))
            return future

    def as_on_a_gpu(thing):   # where the class is Tensor or Parameter
        return torch.Tensor if type(thing) is OnCard and not isinstance(thing, torch.nn.Parameter) else type(thing)

    monkeypatch.setattr(payload, "type", as_on_a_gpu, raising=False)
    monkeypatch.setattr(OnCard, "__reduce_ex__", lambda self, _: (torch.nn.Parameter, (self.data, self.requires_grad)))
    monkeypatch.delenv("CUDA_VISIBLE_DEVICES", raising=False)
    monkeypatch.setattr("fedlab_widgets.runs.parallel.refuse_patches", list)   # the stand-in patches torch
    monkeypatch.setattr(pool, "Worker", Pretended)
    monkeypatch.setattr(pool, "_FREE", [])


def train(model, loader, client):
    for x, y in itertools.islice(loader, 2):
        model.zero_grad()
        torch.nn.functional.cross_entropy(model(x), y).backward()
        for p in model.parameters():
            p.data -= 0.1 * p.grad
    client.state["last"] = p.data
    return {"gpu": x.device.index}


@pytest.mark.parametrize("fields", [{"local": train}, pytest.param({"encode": fl.TopK()}, marks=pytest.mark.release),
                                    pytest.param({"net": fl.CNN()}, marks=pytest.mark.release)])
def test_two_gpus_share_the_clients(gpu, pretended_workers, some, tmp_path, fields):
    with gpu(count=2) as card:
        e, where = some(rounds=1, **fields), {"device": "cuda", "chunk": 1 if "local" in fields else 4}
        alone = fl.run(e, tmp_path / "alone", **where)
        assert card.launches_on[1] <= 10
        together = fl.run(e, tmp_path / "together", workers=2, **where)
        assert card.launches_on[1] > 50
    assert torch.equal(alone.tensor("model"), together.tensor("model"))


@pytest.mark.release
def test_two_gpus_share_the_runs(gpu, pretended_workers, some, tmp_path):
    with gpu(count=2):
        alone, together = (fl.sweep(some(local=train), {"rounds": [1]}, 2, tmp_path / f"{workers}", device="cuda",
                                    workers=workers) for workers in (None, 2))
    assert (alone.data.train_gpu.tolist(), together.data.train_gpu.tolist()) == ([0, 0], [0, 1])
    assert alone.table("loss").equals(together.table("loss"))


@pytest.mark.parametrize("visible, device, expected", [
    (None, "cuda", ["0", "1", "2", "0"]), (None, "cuda:1", ["1", "2", "1", "2"]), (None, "cuda:2", ["2"] * 4),
    ("7,GPU-ab,4", "cuda", ["7", "GPU-ab", "4", "7"]), (None, "cpu", [None] * 4)])
def test_each_worker_sees_one_gpu(gpu, monkeypatch, visible, device, expected):
    monkeypatch.setattr(pool, "_FREE", [])
    monkeypatch.setattr("joblib.externals.loky.ProcessPoolExecutor", lambda *_, env, **__: env)
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", visible or "")
    with gpu(count=3), pool.borrowed(4, torch.device(device), 0) as workers:
        assert [worker._process.get("CUDA_VISIBLE_DEVICES") for worker in workers] == expected
        assert {worker.device(torch.device(device)) for worker in workers} == {"cpu" if device == "cpu" else "cuda:0"}
