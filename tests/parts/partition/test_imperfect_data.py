"""Noisy, hidden and changing labels: the data that clients get, and their baselines against plain PyTorch."""

import copy
import math
from functools import cache

import numpy as np
import pytest
import torch
from torch.nn.functional import cross_entropy
from torch.utils.data import Dataset

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import cpu_world
from fedlab_widgets.engine.plan import prepare
from fedlab_widgets.parts.partition.changing import in_round
from fedlab_widgets.runs.report.federation_history import FederationHistory

from ...gpu.stand_in import Card
from ..method.test_method import CLIENTS, digits, experiment, net, same

pytestmark = pytest.mark.slow
OF, FULL = fl.Indices(indices=CLIENTS), {"batch": None, "lr": 0.5}
each_setting = pytest.mark.parametrize("partition, method", [
    pytest.param(fl.ClassIncremental(tasks=3, every=1, of=OF), fl.Replay(exemplars=3), id="tasks"),
    pytest.param(fl.Drift(kind="features", every=2, of=fl.HiddenLabels(labelled=0.5, of=fl.NoisyLabels(of=OF))),
                 fl.PseudoLabel(threshold=0.1), id="nested"),
    pytest.param(fl.NoisyLabels(of=OF), fl.GCE(), id="noise", marks=pytest.mark.release),
    pytest.param(fl.Drift(every=1, lag=1, of=OF), fl.DriftReset(threshold=1e-3), id="drift",
                 marks=pytest.mark.release)])


@pytest.fixture
def go(tmp_path):
    folders = (tmp_path / str(i) for i in range(100))
    return lambda e, **options: fl.run(e, out=next(folders), progress=False, **options)


def world_in(e, round=1):
    return in_round(prepare(e, cpu_world(e)), round).world


def on_digits(partition, round=1, **changes):
    return world_in(fl.Experiment(task=fl.Digits(), partition=partition, **changes), round)


def training(shards, client, name="source"):
    return getattr(shards, name)[shards.offsets[client]:shards.offsets[client] + shards.train[client]]


def averaged(rounds, samples, loss=lambda model, x, y, *_: cross_entropy(model(x), y), before=lambda *_: None):
    """FedAvg with one full-batch step, where `samples(round, client)` gives (x, y)."""
    model = net()
    for round in range(1, rounds + 1):
        before(model, round)
        data = {i: samples(round, i) for i in range(4)}
        total = sum(len(y) * loss(model, x, y, round, i) for i, (x, y) in data.items() if len(y))
        model.zero_grad()
        (total / sum(len(y) for _, y in data.values())).backward()
        torch.optim.SGD(model.parameters(), FULL["lr"]).step()
    return model


def of_task(round, client):
    x, y = (values[CLIENTS[client]] for values in digits())
    return x[y // 5 == (round > 2)], y[y // 5 == (round > 2)]


def held(e):
    shards_in = cache(lambda round: world_in(e, round).shards)
    return lambda round, client: [training(shards_in(round), client, name) for name in "xy"]


@pytest.mark.parametrize("kind, shifts", [("symmetric", {*range(1, 10)}), ("pair", {1})])
def test_noise_has_each_clients_rate_and_spares_evaluation(kind, shifts):
    of = fl.IID(clients=3)
    clean, noisy = on_digits(of), on_digits(fl.NoisyLabels(rates=(0, 0.3, 1), kind=kind, of=of))
    moved = [(training(noisy.shards, i, "y") - training(clean.shards, i, "y")) % 10 for i in range(3)]
    assert [float((each > 0).double().mean()) for each in moved] == [0, pytest.approx(0.3, abs=0.07), 1]
    assert {*moved[2].tolist()} == shifts
    validation = clean.shards.held_out(torch.arange(3))[0]
    assert torch.equal(clean.shards.y[validation], noisy.shards.y[validation])
    assert torch.equal(clean.data.test_y, noisy.data.test_y) and torch.equal(clean.shards.x, noisy.shards.x)


def test_a_method_with_public_samples_meets_the_same_noise():
    partition = fl.NoisyLabels(noisy_share=0.3)
    plain, other = (on_digits(partition, local=local).shards for local in (fl.SGD(), fl.FedDF()))
    assert len(plain.owners()[0][plain.y != plain.true_y].unique()) == 3
    labels = [{int(i): int(y) for i, y, trains in zip(each.source, each.y, each.owners()[1], strict=True) if trains}
              for each in (plain, other)]
    assert len(both := labels[0].keys() & labels[1].keys()) > 500 and all(labels[0][i] == labels[1][i] for i in both)


@pytest.mark.parametrize("of", [fl.IID(), fl.Dirichlet(clients=40, alpha=0.05), fl.Reuse(clients=25), fl.Rotated()])
def test_hidden_labels_divide_each_clients_training_samples(of):
    whole, split = on_digits(of).shards, on_digits(fl.HiddenLabels(of=of, allow_supervised=True)).shards
    for i, size in enumerate(whole.train.tolist()):
        known, hidden = training(split, i).tolist(), training(split.unlabelled, i).tolist()
        assert sorted(known + hidden) == sorted(training(whole, i).tolist())
        assert len(known) == min(size, max(1, round(0.1 * size)))
    assert torch.equal(*(each.x[each.held_out(torch.arange(whole.clients))[0]] for each in (whole, split)))


@pytest.mark.parametrize("executor", [None, fl.OneByOne(plain=True)])
def test_fedavg_trains_on_the_current_task_alone(go, executor):
    e = experiment(fl.SGD(**FULL), partition=fl.ClassIncremental(every=2, of=OF), rounds=5)
    same(go(e, executor=executor), averaged(5, of_task))


@pytest.mark.filterwarnings("ignore:the run ends after . of its . tasks")
def test_forgetting_is_the_drop_from_the_best_end_of_a_task(go):
    e = experiment(fl.SGD(lr=0.3, epochs=2), partition=fl.ClassIncremental(tasks=3, every=2, of=OF))
    x, y = (values[160:] for values in digits())
    runs = [go(e.changed(rounds=rounds)) for rounds in (2, 4, 6)]
    a = np.array([[(run.model()(x).argmax(1) == y)[y * 3 // 10 == task].double().mean() for task in range(3)]
                  for run in runs])
    history = runs[-1].history.set_index("round")
    assert math.isnan(history.forgetting[2]) and history.forgetting[4] == pytest.approx(a[0, 0] - a[1, 0])
    assert 0.1 < history.forgetting[6] == pytest.approx((a[:2, 0].max() - a[2, 0] + a[1, 1] - a[2, 1]) / 2)
    assert history.seen_accuracy[4] == pytest.approx(a[1, :2].mean())
    assert history.task_2_accuracy[6] == pytest.approx(a[2, 2])
    with pytest.warns(UserWarning, match="forgetting is not recorded"):
        assert go(e.changed(**{"rounds": 6, "evaluate.every": 4})).history.forgetting.isna().all()


def test_the_stage_shows_the_classes_of_each_task(go):
    run = go(e := experiment(fl.SGD(), partition=fl.ClassIncremental(every=2, of=OF), rounds=4))
    history = FederationHistory(e)
    for event in run.events:
        history.hear(event)
    for round in range(1, 5):
        counts = [of_task(round, i)[1].bincount(minlength=10).tolist() for i in range(4)]
        assert [*map(list, history.at(round)[0].labels[1])] == counts


def test_rotation_accumulates_and_lags():
    partition = fl.Drift(kind="rotation", strength=1, every=2, lag=1)
    first, later = on_digits(partition), on_digits(partition, 5)
    for client, turns in ((0, 2), (1, 1), (2, 2)):
        torch.testing.assert_close(training(later.shards, client, "x"),
                                   training(first.shards, client, "x").rot90(turns, (-2, -1)))
    torch.testing.assert_close(later.data.test_x, first.data.test_x.rot90(2, (-2, -1)))


def test_each_label_drift_permutes_its_share_of_the_classes_everywhere():
    worlds = [on_digits(fl.Drift(strength=0.4, every=1), round) for round in (1, 2, 3)]
    labels = [torch.cat([world.shards.y, world.data.test_y]).tolist() for world in worlds]
    for before, after in zip(labels, labels[1:], strict=False):
        pairs = {*zip(before, after, strict=True)}
        assert len(pairs) == len({*after}) == 10 and sum(a != b for a, b in pairs) == 4


def test_feature_drift_moves_all_samples_alike():
    first, later = (on_digits(fl.Drift(kind="features", every=1), round) for round in (1, 5))
    moves = torch.cat([later.shards.x - first.shards.x, later.data.test_x - first.data.test_x])
    assert moves.std(0).max() < 1e-5 and float(moves[0].std()) == pytest.approx(0.5 * 4**0.5, rel=0.3)


def test_gce_equals_a_plain_loop(go):
    e = experiment(fl.GCE(q=0.6, **FULL), partition=fl.NoisyLabels(of=OF))
    same(go(e), averaged(3, held(e), lambda model, x, y, *_: (
        (1 - model(x).softmax(1)[range(len(y)), y] ** 0.6) / 0.6).mean()))


def test_pseudo_labelling_equals_a_plain_loop(go):
    e = experiment(fl.PseudoLabel(threshold=0.14, input_dropout=0, lr=0.5, batch=100),
                   partition=fl.HiddenLabels(labelled=0.3, of=OF))
    kept, labelled = [], world_in(e).shards

    def loss(model, x, y, round, client):
        logits = model(digits()[0][sorted({*CLIENTS[client]} - {*training(labelled, client).tolist()})])
        kept.extend(sure := logits.softmax(1).amax(1) >= 0.14)
        return cross_entropy(model(x), y) - logits.log_softmax(1).amax(1)[sure].sum() / len(logits)

    same(go(e), averaged(3, held(e), loss))
    assert any(kept) and not all(kept)


@pytest.mark.filterwarnings("ignore:.*the outer variable stored in train changed")
def test_replay_equals_a_plain_loop(go):
    class Reporting(fl.Replay):
        def train(self, model, loader, client):
            super().train(model, loader, client)
            stored[client.id] = copy.deepcopy(client.state[0])

    def loss(model, x, y, round, client):
        old_x, old_y = stored[client] if round > 2 else (x, y)
        return (cross_entropy(model(x), y) + cross_entropy(model(old_x), old_y)) / 2

    stored = {}
    run = go(experiment(Reporting(exemplars=1, **FULL), partition=fl.ClassIncremental(every=2, of=OF), rounds=4),
             workers=1)
    assert all(len(x) == 1 and (of_task(1, i)[0] == x).all(1).any() for i, (x, _) in stored.items())
    same(run, averaged(4, of_task, loss))


def test_a_drift_resets_the_last_layer(go):
    def before(model, round):
        if round == 7:
            model.head.weight.data.zero_(), model.head.bias.data.zero_()

    e = experiment(fl.DriftReset(threshold=0.05, **FULL), partition=fl.Drift(strength=1, every=6, of=OF), rounds=8)
    same(run := go(e), averaged(8, held(e), before=before))
    assert run.history.drift_detected.tolist() == [0] * 6 + [1, 0]
    x, y = digits()[0][160:], world_in(e, 8).data.test_y
    assert run.history.loss.iloc[-1] == pytest.approx(cross_entropy(run.model()(x), y).item())


class Lazy(Dataset):
    def __init__(self, x, y):
        self.x, self.y = x, y

    def __len__(self):
        return len(self.y)

    def __getitem__(self, i):
        return self.x[i], int(self.y[i])


@each_setting
def test_a_lazy_dataset_gives_the_same_run(go, partition, method):
    (x, y), e = digits(), experiment(method, partition=partition, net=net(norm=True))
    lazy = e.changed(task=fl.from_datasets(Lazy(x[:160], y[:160]), test=Lazy(x[160:], y[160:]), keep_rows=True))
    assert not isinstance(cpu_world(lazy).shards.x, torch.Tensor)
    same(first := go(e), second := go(lazy))
    assert first.history.loss.tolist() == pytest.approx(second.history.loss.tolist())


@each_setting
@pytest.mark.filterwarnings("ignore:the run ends after . of its . tasks")
@pytest.mark.filterwarnings("ignore:partition = Drift has no effect before round")
def test_extending_branching_and_workers_change_nothing(go, partition, method, tmp_path):
    whole = go(e := experiment(method, partition=partition, rounds=4), workers=1)
    columns = [name for name in ("loss", "forgetting") if name in whole.history]
    for other in (go(e.changed(rounds=2)).resume(rounds=4, progress=False), go(e, workers=2),
                  whole.branch(2, out=tmp_path / "branch", progress=False)):
        same(whole, other, 0)
        assert other.history[columns].equals(whole.history[columns])


@each_setting
def test_the_mock_gpu_gives_the_same_run(go, partition, method):
    method = method.model_copy(update={"input_dropout": 0.0} if method.uses_unlabelled else {})
    e = experiment(method, partition=partition)
    with Card():
        run = go(e, device="cuda")
    same(run, go(e), 1e-9)


@pytest.mark.parametrize("local", [fl.SGD(), fl.Replay(), fl.DriftReset()])
@pytest.mark.filterwarnings("ignore:the run ends after . of its . tasks")
@pytest.mark.filterwarnings("ignore:round 2.*train ignores local")
def test_a_round_in_which_no_client_has_samples_keeps_the_model(go, local):
    early = [[i for i in own if digits()[1][i] < 5] for own in CLIENTS]
    e = experiment(local, partition=fl.ClassIncremental(every=1, of=fl.Indices(indices=early)), rounds=2)
    same(run := go(e), go(e.changed(rounds=1)))
    assert run.status == "finished"


def test_unlabelled_samples_cannot_bypass_dp_sgd():
    class Peeks(fl.Method):
        uses_unlabelled = True

        def train(self, model, loader, client):
            next(loader.unlabelled())
            return super().train(model, loader, client)

    e = experiment(fl.PrivateSGD(noise_multiplier=1.0), partition=fl.HiddenLabels(of=OF)).changed(method=Peeks())
    assert ["local.base_optimiser" in problem.paths for problem in e.problems()] == [True]


@pytest.mark.parametrize("settings", [
    {"partition": fl.HiddenLabels()}, {"partition": fl.Noisy(of=fl.HiddenLabels())},
    {"partition": fl.ClassIncremental(tasks=11)}, {"partition": fl.Drift(kind="rotation"), "task": fl.Adult()}])
def test_a_refusal_has_a_fix_that_works(settings):
    e = fl.Experiment(**{"task": fl.Digits()} | settings)
    problem, = e.problems()
    assert not e.changed(**problem.changes[0]).problems()


@pytest.mark.parametrize("partition, settings", [
    (fl.ClassIncremental(), {"local": fl.PrivateSGD(noise_multiplier=1.0)}), (fl.ClassIncremental(of=fl.Drift()), {}),
    (fl.NoisyLabels(rates=(0.1, 0.2)), {}),
    (fl.NoisyLabels(of=fl.ByColumns()), {}), (fl.HiddenLabels(of=fl.HiddenLabels()), {"local": fl.PseudoLabel()})])
def test_what_cannot_work_is_refused_before_the_run(partition, settings):
    with pytest.raises(fl.BadInput) as refused:
        on_digits(partition, **settings)
    assert any(path.startswith("partition") for path in refused.value.problems[0].paths)
