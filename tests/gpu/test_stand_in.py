"""The stand-in behaves like a GPU where other tests rely on it, and leaves torch as it found it."""

from concurrent.futures import ThreadPoolExecutor

import pytest
import torch
from torch import nn
from torch.utils.data import DataLoader, TensorDataset

import fedlab_widgets as fl

pytestmark = pytest.mark.slow   # the first test to enter the stand-in imports torch's compiler


def test_a_run_uses_the_gpu_and_later_runs_do_not(gpu, some, tmp_path):
    def run(name, **options):
        return fl.run(some(), out=tmp_path / name, progress=False, **options)

    before = run("before")
    with gpu() as card:
        during = run("during", device="cuda")
    launches = card.counts["launches"]
    after = run("after")
    assert launches > 0 and card.counts["launches"] == launches
    assert not torch.cuda.is_available() and torch.accelerator.current_accelerator(check_available=True) is None
    assert torch.equal(after.tensor("model"), before.tensor("model"))
    torch.testing.assert_close(during.tensor("model"), before.tensor("model"))


def test_two_gpus_have_their_own_memory_and_do_not_mix(gpu):
    with gpu(count=2, memory=1000) as card:
        first, second = torch.ones(200, device="cuda"), torch.ones(100, device="cuda:1", requires_grad=True)
        assert [torch.cuda.mem_get_info(i)[0] for i in range(2)] == [200, 600]
        with pytest.raises(torch.OutOfMemoryError):
            first.clone()
        for other in (second, torch.ones(100)):
            with pytest.raises(RuntimeError, match="same device"):
                first[:100] + other
        with pytest.raises(RuntimeError, match="ordinal"):
            torch.ones(1, device="cuda:2")
        (second[:5] * first[:5].to("cuda:1")).sum().backward()
        assert second.grad.device == torch.device("cuda:1") and card.launches_on[1]
        with torch.cuda.device(1):
            assert torch.ones(1, device="cuda").device.index == 1


@pytest.mark.parametrize("kind", ["cuda", "mps"])
def test_new_threads_train_on_the_gpu(gpu, kind):
    def gradient():
        weight = torch.tensor([3.0], device=kind, requires_grad=True)
        weight.square().sum().backward()
        return weight.grad

    with gpu(kind=kind), ThreadPoolExecutor(1) as pool:
        found = pool.submit(gradient).result()
    assert found.device == torch.device(kind, 0) and found.item() == 6


@pytest.mark.parametrize("dtype", [torch.float16, torch.bfloat16])
def test_autocast_and_the_gradient_scaler(gpu, dtype):
    with gpu():
        model = nn.Sequential(nn.Conv1d(2, 4, 1), nn.BatchNorm1d(4), nn.Dropout(), nn.Linear(3, 3), nn.LSTM(3, 5))
        model.cuda()
        optimiser, scaler = torch.optim.SGD(model.parameters(), lr=1), torch.amp.GradScaler(init_scale=4)
        for factor, scale in ((1, 4), (torch.inf, 2)):
            before = model[0].weight.clone()
            with torch.autocast("cuda", dtype):
                logits = model(torch.randn(6, 2, 3, device="cuda"))[0][:, 0]
                loss = nn.functional.cross_entropy(logits, torch.arange(6).cuda() % 5) + logits.softmax(1)[0, 0]
                assert (torch.ones(2, 2) @ torch.ones(2, 2)).dtype == torch.float32
            scaler.scale(loss * factor).backward()
            scaler.step(optimiser)
            scaler.update()
            assert (logits.dtype, loss.dtype, model[0].weight.grad.dtype) == (dtype, torch.float32, torch.float32)
            assert scaler.get_scale() == scale and torch.equal(model[0].weight, before) == (factor != 1)


@pytest.mark.parametrize("kind", ["cuda", "mps"])
def test_shapes_that_change_in_place(gpu, kind):
    with gpu(kind=kind):
        matrix = torch.arange(6.0, device=kind).view(2, 3).clone()
        assert (torch.ones(2, device=kind) @ matrix).tolist() == [3, 5, 7]
        assert matrix.t_().unsqueeze_(0).shape == (1, 3, 2) and matrix.device.type == kind


def test_pinned_memory(gpu):
    with gpu() as card:
        plain = torch.arange(4.0)
        pinned = plain.pin_memory()
        assert pinned[1:].is_pinned() and torch.empty(2, pin_memory=True).is_pinned() and not plain.is_pinned()
        moved = pinned.to("cuda", non_blocking=True)
        assert card.counts == {"uploads": 1, "bytes_up": 16}
        with pytest.raises(RuntimeError):
            moved.pin_memory()
        assert next(iter(DataLoader(TensorDataset(plain), 2, pin_memory=True)))[0].is_pinned()


@pytest.mark.parametrize("kind", ["cuda", "mps"])
def test_generators_belong_to_a_device(gpu, kind):
    def draw(seed):
        return torch.randn(4, device=kind, generator=torch.Generator(device=kind).manual_seed(seed)).tolist()

    with gpu(kind=kind) as card:
        states = torch.get_rng_state(), card.generator.get_state()
        assert draw(1) == draw(1) != draw(1 + 2**32)
        assert torch.equal(card.generator.get_state(), states[1])
        nn.functional.dropout(torch.ones(4, device=kind))
        assert torch.equal(torch.get_rng_state(), states[0]) and not torch.equal(card.generator.get_state(), states[1])
        assert isinstance(torch.default_generator, torch.Generator)
        for device, other in ((kind, "cpu"), ("cpu", kind)):
            with pytest.raises(RuntimeError, match="generator"):
                torch.rand(1, device=device, generator=torch.Generator(other))


def test_an_apple_gpu_refuses_float64(gpu):
    with gpu(kind="mps"):
        assert torch.backends.mps.is_available() and not torch.cuda.is_available()
        x = torch.ones(2, device="mps")
        for make in (x.double, lambda: x.sum(dtype=torch.float64), lambda: torch.ones(2).double().to("mps")):
            with pytest.raises(TypeError, match="float64"):
                make()
        assert x.cpu().double().sum() == 2
