"""On a CUDA GPU, clients' modules run side by side as CUDA graphs, and equal plain PyTorch, dropout masks included."""

import gc
from dataclasses import replace

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core.activity import Activity, watching
from fedlab_widgets.core.fast import lanes
from fedlab_widgets.core.random import turns
from fedlab_widgets.core.threads import aside
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.runs.preparation import ready
from fedlab_widgets.runs.run_settings import settings

from .small_models import METHODS, SIZES, WITH_STATE, Applying, cnn, dropout_only, experiment, frozen, trained

pytestmark = [pytest.mark.cuda, pytest.mark.filterwarnings("ignore::UserWarning")]
LONGER = fl.SGD(batch=4, epochs=3)  # each batch size is called, recorded and replayed
slow, release = pytest.mark.slow, pytest.mark.release


def plain(plan, rounds):
    return trained(replace(plan, world=plan.world.as_plain("")), fl.OneByOne(plain=True), rounds)


def recorded_sizes():
    return [sorted(lane.graphs) for lane in lanes._CURRENT[0].lanes]


def assert_equals_plain(e, rounds=2, tolerance=1e-9):
    plan, executor = ready(e, None, "cuda")
    assert (executor.way, executor.chunk) == ("graphs", len(SIZES)), plan.world.obstacle
    found = trained(plan, executor, rounds)
    assert recorded_sizes()[0] and not lanes._CURRENT[0].failure
    torch.testing.assert_close(found, plain(plan, rounds), rtol=tolerance, atol=tolerance)


def in_place(model, h):
    F.dropout(h, 0.4, model.training, inplace=True)
    return F.dropout1d(h.view(-1, 3, 2), 0.2, model.training).flatten(1)


def assigning(model, h):
    if model.training:
        model.level = 0.5 * model.level + h.detach().mean()
    return h - model.level


def clamping(model, h):
    model.last.weight.data = model.last.weight.data.clamp(-0.2, 0.2)
    return h


def attending(model, h):
    return model.attend(*[h.view(-1, 3, 2)] * 3, need_weights=False)[0].flatten(1)


def embedding(model, h):
    return h + model.table((h > 0).long() * 2).flatten(1)


MODELS = {
    "needs two samples": lambda: Applying(lambda m, h: m.norm(m.norm(h).tanh()), norm=nn.BatchNorm1d(6)),
    "assigns a buffer": lambda: Applying(assigning),
    "recurrent": lambda: Applying(lambda m, h: m.rnn(h.view(-1, 3, 2))[0][:, -1], rnn=nn.LSTM(2, 6, 2, True, True)),
    "frozen": frozen,
    "functional": lambda: Applying(in_place),
    "noise": lambda: Applying(lambda m, h: F.alpha_dropout(h + torch.randn_like(h), 0.2, True)),
    "writes its weights": lambda: Applying(clamping),
    "attention": lambda: Applying(attending, attend=nn.MultiheadAttention(2, 2, 0.3, batch_first=True)),
    "padding_idx": lambda: Applying(embedding, table=nn.Embedding(3, 1, padding_idx=0)),
}


def test_batch_norm_dropout_and_unequal_clients_equal_plain_pytorch(any_gpu):
    assert_equals_plain(experiment(cnn, LONGER), rounds=1)
    assert recorded_sizes() == [[2, 4], [1, 4], [2, 4], [3]]


@slow
@pytest.mark.parametrize("name", [*[*MODELS][:3], *(pytest.param(name, marks=release) for name in [*MODELS][3:])])
def test_models_equal_plain_pytorch(any_gpu, name):
    assert_equals_plain(experiment(MODELS[name], LONGER))


SETTINGS = METHODS | WITH_STATE | {"schedule": {"local": fl.SGD(batch=4, schedule="exponential", lr_decay=0.5)}}
OFTEN = ["epochs", "steps, FedProx, label flipping", "FedBN, kept momentum", "AdamW", "schedule"]


@slow
@pytest.mark.parametrize("name", [name if name in OFTEN else pytest.param(name, marks=release) for name in SETTINGS])
def test_methods_equal_plain_pytorch(any_gpu, name):
    assert_equals_plain(experiment(cnn, **SETTINGS[name]), rounds=3)


@slow
def test_a_chain_of_known_layers_takes_lanes_only_if_it_has_more_steps_than_clients(any_gpu):
    def mlp():
        return nn.Sequential(nn.Flatten(), nn.Linear(16, 3))

    assert_equals_plain(experiment(dropout_only, LONGER))
    assert ready(experiment(dropout_only), None, "cuda")[1].way == "fused"
    assert ready(experiment(mlp, LONGER), None, "cuda")[1].way == "fused"
    assert ready(experiment(dropout_only, LONGER), fl.Stacked(way="fused"), "cuda")[1].way == "fused"
    assert ready(experiment(cnn), fl.OneByOne(), "cuda")[1].plain


@slow
def test_bfloat16_equals_plain_pytorch(any_gpu):
    assert_equals_plain(experiment(cnn, LONGER, precision="bf16-mixed"), rounds=1, tolerance=0.02)


@slow
def test_results_do_not_depend_on_the_chunk_or_the_cohort_before(any_gpu):
    sampled = fl.Synchronous(sampler=fl.PoissonSampler(q=0.6))
    plan, executor = ready(experiment(cnn, LONGER, schedule=sampled, rounds=4), None, "cuda")
    expected = plain(plan, 4)
    for each in (executor, fl.Stacked(1, "graphs")):
        torch.testing.assert_close(trained(plan, each, 4), expected, rtol=0, atol=1e-9)


def waiting(h):
    if h.is_cuda:
        torch.cuda.synchronize()  # no operator shows it, so the recording itself fails
    return h


CALLS = []


def counting(outputs, y):
    CALLS.append(len(y))
    return F.cross_entropy(outputs, y) / len(CALLS)


def applying(function):
    return {"net": lambda: Applying(lambda m, h: F.dropout(function(h), 0.1, m.training))}


OBSTACLES = {
    "failed recording": applying(waiting),
    "branch": applying(lambda h: h if h.sum() > 0 else -h),
    "mask": applying(lambda h: h * h[h > 0].sum()),
    "upload": applying(lambda h: h * torch.tensor([1.0, 2, 3, 4, 5, 6], device=h.device)),
    "numpy": applying(lambda h: h * np.random.rand()),
    "drawn on the CPU": applying(lambda h: h * float(torch.rand(()))),
    "counting loss": {"net": cnn, "task": {"loss": counting}},
    "cumulative": {"net": lambda: cnn(nn.BatchNorm2d(2, momentum=None))},
    "float16": {"net": cnn, "precision": "fp16-mixed"},
    "second pass": {"net": cnn, "local": fl.SGD(correct=fl.SharpnessAware())},
    "other training": {"net": cnn, "local": fl.PaidLabels(batch=4, checks=2)},
    "recurrent dropout": {"net": lambda: Applying(lambda m, h: m.rnn(h)[0], rnn=nn.GRU(6, 6, 2, dropout=0.5))},
}


@slow
@pytest.mark.parametrize("name", OBSTACLES)
def test_what_a_graph_cannot_repeat_runs_in_plain_pytorch_with_a_reason(any_gpu, name):
    plan, executor = ready(experiment(**OBSTACLES[name]), fl.Stacked(), "cuda")
    used = settings(plan, executor)
    assert used["path"] == "plain" and plan.world.obstacle and plan.world.obstacle in used["why"]
    assert all(values.isfinite().all() for values in trained(plan, executor).values())


@slow
def test_the_gpu_and_its_generator_work_after_a_failed_recording(any_gpu):
    e = experiment(**applying(waiting))
    torch.manual_seed(3)
    expected = torch.rand(3, device="cuda")
    torch.manual_seed(3)
    assert not ready(e, None, "cuda")[0].world.lanes
    assert torch.equal(torch.rand(3, device="cuda"), expected)
    assert_equals_plain(experiment(cnn, LONGER))


@slow
def test_a_recording_that_fails_during_a_run_changes_no_result(any_gpu):
    e = experiment(**applying(lambda h: waiting(h) if len(h) == 3 else h), local=LONGER)
    plan, executor = ready(e, None, "cuda")
    found = trained(plan, executor, 2)
    assert executor.way == "graphs" and lanes._CURRENT[0].failure
    torch.testing.assert_close(found, plain(plan, 2), rtol=0, atol=1e-9)


@slow
def test_a_loss_may_read_a_variable_that_changes_between_rounds(any_gpu):
    scale = [1.0]
    e = experiment(cnn, LONGER, task={"loss": lambda outputs, y: F.cross_entropy(outputs * scale[0], y)})
    plan, executor = ready(e, None, "cuda")
    models = []
    for its_plan, each in ((plan, executor), (replace(plan, world=plan.world.as_plain("")), fl.OneByOne(plain=True))):
        state = begin(its_plan)
        for scale[0] in (1.0, 1.0, 1.5):
            state = run_round(its_plan, state, each, never)[0]
        models.append(state.model.cpu())
    assert executor.way == "graphs"
    torch.testing.assert_close(*models, rtol=0, atol=1e-9)


@slow
def test_two_background_threads_and_this_one_share_the_lanes_and_keep_their_masks(any_gpu):
    plans = [ready(experiment(cnn, LONGER, seed=seed), None, "cuda") for seed in range(3)]
    found = {}

    def train(index):
        with watching(Activity()):
            found[index] = trained(*plans[index], 2)

    threads = [aside(train, index) for index in (1, 2)]
    train(0)
    for thread in threads:
        turns.join(thread)
    for index, (plan, _) in enumerate(plans):
        torch.testing.assert_close(found[index], plain(plan, 2), rtol=0, atol=1e-9)


def paths(events):
    return [event.settings["path"] for event in events if type(event).__name__ == "Started"]


@slow
def test_a_failure_in_the_first_round_falls_back_to_plain_pytorch(any_gpu, monkeypatch):
    def failing(*_):
        raise RuntimeError("no kernel")

    monkeypatch.setattr(fl.SGD, "train_stacked", failing)
    events = list(fl.stream(experiment(cnn, rounds=1), device="cuda"))
    assert paths(events) == ["graphs", "plain"] and events[-1].reason == "finished"


@slow
@pytest.mark.parametrize("executor, path", [(None, "graphs"), (fl.Stacked(way="fused"), "fused")])
def test_a_run_resumes_on_its_path_and_frees_its_lanes(any_gpu, tmp_path, executor, path):
    e = experiment(dropout_only, LONGER, rounds=1)
    run = fl.run(e, out=tmp_path / "run", executor=executor, device="cuda", progress=False)
    run = run.resume(rounds=2, progress=False)
    gc.collect()
    assert paths(run.events) == [path] * 2 and not lanes._CURRENT
    expected = trained(*ready(e, executor, "cuda"), 2)["0.weight"]
    torch.testing.assert_close(run.model()[0].weight.detach().cpu(), expected, rtol=0, atol=1e-12)


@slow
def test_a_step_takes_one_launch_for_each_client_and_never_waits(gpu):
    def counts(steps):
        e = experiment(cnn, fl.SGD(batch=4, steps=steps), (8,) * 10, precision="float32")
        plan, executor = ready(e, None, "cuda")
        state = run_round(plan, begin(plan), executor, never)[0]
        before = card.counts.copy()
        run_round(plan, state, executor, never)
        return card.counts - before

    with gpu() as card:
        few, more = counts(2), counts(4)
    assert more["replays"] - few["replays"] == 20
    assert more["launches"] - few["launches"] <= 20 + 2 * 8 and more["waits"] == few["waits"]
