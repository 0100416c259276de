"""Runs on a GPU: resuming, determinism, memory, and what happens when an optimised path fails."""

import os
from contextlib import suppress

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core import large_tensors
from fedlab_widgets.core.client_table import ClientTable
from fedlab_widgets.core.data import client_data
from fedlab_widgets.core.events import Evaluated, RoundEnded, Started, Warned
from fedlab_widgets.core.threads import full_precision
from fedlab_widgets.engine.backends import simulation
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.runs import preparation, session
from fedlab_widgets.runs.store import replay, run_writer

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
X = torch.randn(60, 6, generator=torch.Generator().manual_seed(0))
Y = (X[:, 0] > 0).long()


def small(**fields):
    return fl.Experiment(**{"task": fl.from_arrays(X, Y), "net": fl.Logistic(), "partition": fl.IID(clients=2),
                            "local": fl.SGD(steps=1), "rounds": 2,
                            "evaluate": fl.Evaluation(readings=(fl.Accuracy(),))} | fields)


def of(kind, events):
    return [event for event in events if isinstance(event, kind)]


def interrupted(path, monkeypatch, device="cuda"):
    """A run of three rounds, of which two are recorded and none is in a checkpoint."""
    def interrupt(result):
        if done and result is None:
            raise KeyboardInterrupt
        done.extend([True] if result and result.round == 2 else [])

    done = []
    monkeypatch.setattr(run_writer, "CHECKPOINT_SECONDS", 1e9)
    with suppress(KeyboardInterrupt):
        fl.run(small(rounds=3), path / "run", device=device, progress=False, stop=lambda: interrupt(None),
               on_round=interrupt)
    return fl.open_run(path / "run")


def other_rounding(name, result):
    return result.mul_(1 + 2**-12) if name in ("bmm", "baddbmm", "mm", "addmm") else result


@pytest.mark.parametrize(("name", "after", "warned_in"), [
    ("Tesla T4", None, []), ("Tesla T4", other_rounding, [1]), ("NVIDIA L4", other_rounding, [0])])
def test_resuming_keeps_the_record_and_warns_once(gpu, tmp_path, monkeypatch, name, after, warned_in):
    with gpu("Tesla T4"):
        before = interrupted(tmp_path, monkeypatch)
    known = before.events
    with gpu(name, after=after):
        run = before.resume(progress=False)
    assert run.status == "finished" and run.rows[:2] == before.rows
    assert [event.round for event in of(RoundEnded, run.events)] == [1, 2, 3]
    assert [event.round for event in of(Warned, run.events[len(known):])] == warned_in
    assert [start.settings["gpu"] for start in of(Started, run.events)] == ["Tesla T4", name]


def test_the_cpu_stays_strict_beside_a_gpu(gpu, tmp_path, monkeypatch):
    with gpu():
        run = interrupted(tmp_path, monkeypatch, "cpu")
        monkeypatch.setattr(large_tensors, "norm", lambda _: 7.0)
        with pytest.raises(replay.Mismatch):
            run.resume(progress=False, strict=False)


def test_both_tf32_flags_are_recorded(gpu):
    def flags():
        settings = next(fl.stream(small(), device="cuda")).settings
        return settings["products"], settings["convolutions"]

    with gpu():
        with full_precision():
            assert flags() == ("ieee", "ieee")
        assert flags() == ("ieee", "tf32")


def switches():
    return (torch.are_deterministic_algorithms_enabled(), torch.is_deterministic_algorithms_warn_only_enabled(),
            torch.backends.cudnn.benchmark, "CUBLAS_WORKSPACE_CONFIG" in os.environ)


@pytest.mark.parametrize(("device", "requested", "during", "recorded"), [
    ("cuda", False, (False, False, True, False), False), ("cuda", True, (True, False, False, True), True),
    ("cpu", True, (False, False, True, False), None)])
def test_determinism_holds_only_while_a_round_computes(gpu, monkeypatch, device, requested, during, recorded):
    def train(model, loader, client):
        seen.add(switches())

    seen = set()
    monkeypatch.setattr(torch.backends.cudnn, "benchmark", True)
    monkeypatch.delenv("CUBLAS_WORKSPACE_CONFIG", raising=False)
    with gpu():
        plan, executor = preparation.ready(small(local=train, deterministic=requested), fl.OneByOne(), device)
        for event in session._events(plan, executor, lambda: False):
            assert switches() == (False, False, True, False)
            assert not isinstance(event, Started) or event.settings.get("deterministic") is recorded
    assert seen == {during}


def test_the_users_own_setting_is_followed(gpu):
    torch.use_deterministic_algorithms(True)
    try:
        with gpu():
            assert list(fl.stream(small(), device="cuda"))[0].settings["deterministic"] is True
        assert torch.are_deterministic_algorithms_enabled()
    finally:
        torch.use_deterministic_algorithms(False)


def test_an_operator_without_a_deterministic_kernel_is_named(gpu):
    def refuse(name, result):
        if name == "cumsum" and torch.are_deterministic_algorithms_enabled() and result.is_floating_point():
            raise RuntimeError("cumsum_cuda_kernel does not have a deterministic implementation, but you set ...")
        return result

    class Running(nn.Linear):
        def forward(self, x):
            return super().forward(x.cumsum(1))

    with gpu(after=refuse), pytest.raises(fl.BadInput, match="cumsum_cuda_kernel.*deterministic=False"):
        list(fl.stream(small(net=Running(6, 2), deterministic=True), device="cuda"))
    assert not torch.are_deterministic_algorithms_enabled()


def test_the_setting_is_stored_only_if_it_is_on():
    assert "deterministic" not in fl.Experiment().to_json()
    assert fl.Experiment.from_json(fl.Experiment(deterministic=True).to_json()).deterministic is True


@pytest.mark.parametrize(("capability", "precision", "warnings"),
                         [((7, 5), "bf16-mixed", 1), ((8, 0), "bf16-mixed", 0), ((7, 5), "fp16-mixed", 0)])
def test_emulated_bfloat16_is_pointed_out(gpu, capability, precision, warnings):
    with gpu(capability=capability):
        notes = preparation.ready(small(precision=precision), None, "cuda")[0].notes
    assert sum("fp16-mixed" in note for note in notes) == warnings


IMAGES = torch.randint(256, (8000, 1, 16, 16), dtype=torch.uint8, generator=torch.Generator().manual_seed(0))
SIZE = 4 * IMAGES.numel()


def large(**fields):
    task = fl.from_arrays(IMAGES[:7900], torch.arange(7900) % 2, test=(IMAGES[7900:], torch.arange(100) % 2))
    return small(task=task, local=fl.SGD(steps=1, lr=1e-5), evaluate=fl.Evaluation(validation=0.01), rounds=1, **fields)


def test_one_copy_of_the_data_for_any_number_of_seeds(gpu, tmp_path):
    with gpu() as card:
        run = fl.run(large(), tmp_path / "seeds", fl.OneByOne(plain=True), "cuda", seeds=2, progress=False)
        run.model()
    assert [each.status for each in (run, *run.replicates)] == ["finished"] * 2
    assert SIZE < card.peak < 1.1 * SIZE


def test_one_copy_of_tokens_during_a_run(gpu):
    tokens = torch.arange(8000 * 64).view(8000, 64) % 5
    net = nn.Sequential(nn.Embedding(5, 1), nn.Flatten(), nn.Linear(64, 2))
    with gpu() as card:
        events = fl.stream(small(task=fl.from_arrays(tokens, torch.arange(8000) % 2), net=net), device="cuda")
        next(events)
        assert tokens.nbytes < card.used < 1.1 * tokens.nbytes


@pytest.mark.release
def test_one_copy_of_the_data_in_a_sweep(gpu, tmp_path):
    with gpu() as card:
        fl.sweep(large(), {"partition.clients": [2, 3]}, out=tmp_path / "sweep", progress=False)
    assert SIZE < card.peak < 1.1 * SIZE


@pytest.mark.parametrize("precision", ["float32", "float64"])
def test_data_uploaded_in_pieces_equal_those_on_the_cpu(gpu, monkeypatch, precision):
    monkeypatch.setattr(client_data, "UPLOAD", 42)
    experiment = fl.recipe("fedmd").changed(task=fl.from_arrays(X, Y), partition=fl.Noisy(of=fl.IID(clients=2)),
                                            precision=precision)
    here = world_of(experiment, torch.device("cpu"))
    with gpu():
        there = world_of(experiment, torch.device("cuda", 0))
        assert len(there.common.y)
        for name in ("data", "public", "common"):
            for field in ("x", "y", "group", "test_x", "test_y"):
                found, expected = (getattr(getattr(world, name), field) for world in (there, here))
                assert found.is_cuda and found.dtype == expected.dtype and torch.equal(found.cpu(), expected)


def test_data_larger_than_the_gpu(gpu):
    with gpu(memory=SIZE):
        events = list(fl.stream(large()))
        assert not large().problems() and large().forecast().memory_bytes > SIZE
        with pytest.raises(fl.BadInput, match='device="cpu"'):
            fl.stream(large(), device="cuda")
    assert events[0].settings["device"] == "cpu" and events[-1].reason == "finished"
    assert sum("cuda:0" in event.text for event in of(Warned, events)) == 1


@pytest.mark.parametrize(("memory", "taken", "stays"), [(32_000, 0, True), (28_800, 0, False), (32_000, 7000, False)])
def test_client_state_stays_on_the_gpu_in_proportion_to_its_memory(gpu, memory, taken, stays):
    with gpu(memory=memory):
        _other = torch.empty(taken, device="cuda")
        table = ClientTable(10, torch.zeros(100, device="cuda"))
        for client in range(10):
            table.scatter(torch.tensor([client]), torch.full((1, 100), float(client)))
        assert table.touched.is_cuda is stays
        assert table.gather(torch.tensor([9, 0, 4]))[:, 0].tolist() == [9, 0, 4]


def failing(monkeypatch, name, error, from_round=1):
    """Make a step of the round raise, unless it runs in plain PyTorch. Returns the paths that it was called with."""
    real, plain = getattr(simulation, name), []

    def step(plan, state, *rest):
        plain.append(plan.world.unoptimised)
        if not plain[-1] and state.round + (name != "measure") >= from_round:
            raise error
        return real(plan, state, *rest)

    monkeypatch.setattr(simulation, name, step)
    return plain


def test_a_failing_kernel_gives_the_plain_result_also_in_a_resumed_run_and_a_branch(gpu, tmp_path):
    def broken(name, result):
        if armed and name in ("bmm", "baddbmm"):
            raise RuntimeError("CUDA error: CUBLAS_STATUS_NOT_SUPPORTED")
        return result

    def arm():   # after the trial, which would find it
        armed.append(True)

    armed = []
    experiment = small(local=fl.SGD(steps=2, correct=fl.ControlVariate()), aggregate=fl.Mean(weights="uniform"))
    with gpu(after=broken):
        run = fl.run(experiment, tmp_path / "run", device="cuda", progress=False, stop=arm)
        run = run.resume(rounds=3, progress=False)
        branch = run.branch(1, out=tmp_path / "branch", progress=False)   # recomputes the round that failed
        plain = fl.run(experiment.changed(rounds=3), tmp_path / "plain", fl.OneByOne(plain=True), progress=False)
    assert [start.settings["path"] for start in of(Started, run.events)] == ["fused", "plain", "plain"]
    assert [event.round for event in of(Warned, run.events)] == [1]
    assert all(torch.equal(each.tensor("model"), plain.tensor("model")) for each in (run, branch))


def test_a_failing_evaluation_does_not_repeat_the_round(gpu, monkeypatch):
    plain = failing(monkeypatch, "measure", NotImplementedError("no kernel"))
    with gpu():
        events = list(fl.stream(small(), device="cuda"))
    assert plain == [False, True, True] and [event.trips for event in of(RoundEnded, events)] == [2, 4]
    assert {event.round for event in of(Evaluated, events)} == {1, 2}


@pytest.mark.parametrize(("device", "error", "from_round"), [
    ("cpu", RuntimeError("no"), 1), ("cuda", RuntimeError("no"), 2), ("cuda", fl.BadInput("no"), 1),
    ("cuda", KeyError("the user's"), 1), ("cuda", torch.OutOfMemoryError("no"), 1)])
def test_other_errors_are_raised_as_before(gpu, monkeypatch, device, error, from_round):
    plain = failing(monkeypatch, "train_chunk", error, from_round)
    with gpu(), pytest.raises(type(error)):
        list(fl.stream(small(), device=device))
    assert not any(plain)


def test_an_error_that_plain_pytorch_has_too_leaves_the_path_alone(gpu, tmp_path):
    def rule(updates, weights):
        if armed:
            raise RuntimeError("the user's")
        return updates.mean(0)

    armed = []
    with gpu(), pytest.raises(RuntimeError, match="the user's"):
        fl.run(small(aggregate=rule), tmp_path / "run", device="cuda", progress=False, stop=lambda: armed.append(1))
    run = fl.open_run(tmp_path / "run")
    assert run.status == "failed" and [start.settings["path"] for start in of(Started, run.events)] == ["fused"]


def test_the_summary_is_averaged_on_the_cpu(gpu, monkeypatch):
    def train(model, loader, client):
        return {"share": 0.25} if client.id else {}

    monkeypatch.setattr(large_tensors, "norm", lambda _: 1.0)
    with gpu(kind="mps"):   # it has no float64
        events = list(fl.stream(small(local=train, rounds=1), device="mps"))
    assert of(RoundEnded, events)[0].training == {"train_share": 0.25}
