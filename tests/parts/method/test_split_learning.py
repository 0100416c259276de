"""SplitFed and vertical FL against plain PyTorch, their bytes, and the settings next to them."""

import ast
import copy
import inspect
import re
from functools import cache

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn.datasets import load_breast_cancer, load_digits
from sklearn.metrics import roc_auc_score
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.runs.report.summaries import convergence_summary
from fedlab_widgets.studies.sweep_methods import changed
from fedlab_widgets.widgets.kit.controls import kind_of
from fedlab_widgets.widgets.state.settings.partition_preview import Preview

from ...gpu.stand_in import Card

pytestmark = pytest.mark.slow
CLIENTS = [list(range(a, b)) for a, b in ((0, 20), (20, 65), (65, 96), (96, 160))]
COLUMNS = [[0, 7, 3], list(range(10, 20)), [29, 1]]
EXACT = {"rounds": 3, "precision": "float64", "evaluate": fl.Evaluation(validation=0)}


@cache
def digits():
    x, y = load_digits(return_X_y=True)
    return torch.tensor(x[:260] / 16).view(-1, 1, 8, 8), torch.tensor(y[:260])


@cache
def cancer():
    x, y = load_breast_cancer(return_X_y=True)
    return torch.tensor((x - x.mean(0)) / x.std(0)).float().double()[:260], torch.tensor(y[:260])


def task(x, y):
    return fl.from_arrays(x[:160].numpy(), y[:160].numpy(), test=(x[160:].numpy(), y[160:].numpy()))


def split(net, changes=(), **settings):
    return fl.Experiment(task=task(*digits()), net=net, partition=CLIENTS,
                         local=fl.SplitFed(**{"batch": None} | settings), **EXACT).changed(**dict(changes))


def vertical(changes=(), **settings):
    return fl.Experiment(task=task(*cancer()), net=fl.Joined(embedding=4), partition=fl.ByColumns(columns=COLUMNS),
                         local=fl.Vertical(**settings), **EXACT).changed(**dict(changes))


@pytest.fixture
def go(tmp_path):
    folders = (tmp_path / str(i) for i in range(100))

    def run(e, **options):
        done = fl.run(e, out=next(folders), progress=False, **options)
        assert done.status == "finished", done.reason
        return done

    return run


@pytest.fixture
def seen(monkeypatch):
    """What crosses the connections: the order of clients, the server's label batches and each client's gradients."""
    found = {"order": [], "gradients": {}, "model": []}
    connect, send = fl.MethodServer.connect, fl.Connection.send

    def connecting(server, function, client, **options):
        found["order"].append((server.round, client))
        found["model"] = found["model"] or [copy.deepcopy(server.model).train()]
        return connect(server, function, client, **options)

    def sending(link, **values):
        found["gradients"].setdefault(link._client.id, []).extend(value.clone() for value in values.values())
        send(link, **values)

    monkeypatch.setattr(fl.MethodServer, "connect", connecting)
    monkeypatch.setattr(fl.Connection, "send", sending)
    return found


def same(a, b, tolerance=1e-11):
    floats = [{name: t for name, t in each.state_dict().items() if t.is_floating_point() and name != "trained"}
              for each in (a, b)]
    torch.testing.assert_close(*floats, rtol=0, atol=tolerance)


def kinds(run):
    return [event.bytes_by_kind for event in run.events if isinstance(event, RoundEnded)][-1]


def step(model, loss, lr=0.1):
    model.zero_grad()
    loss.backward()
    torch.optim.SGD(model.parameters(), lr).step()


# --- SplitFed -------------------------------------------------------------------------------------------------------


class Tutorial(nn.Module):
    """Functional activations, BatchNorm on both sides, and an in-place operation after the cut."""

    def __init__(self):
        super().__init__()
        self.conv, self.norm = nn.Conv2d(1, 3, 3), nn.BatchNorm2d(3)
        self.block = nn.Sequential(nn.ReLU(inplace=True), nn.Linear(27, 9), nn.BatchNorm1d(9))
        self.head = nn.Linear(9, 10)

    def forward(self, x):
        pooled = F.max_pool2d(self.norm(self.conv(x)), 2)
        return self.head(torch.tanh(self.block(pooled.reshape(len(x), -1))))


class Residual(nn.Module):
    def __init__(self):
        super().__init__()
        self.first, self.inner, self.head = nn.Linear(64, 8), nn.Linear(8, 8), nn.Linear(8, 10)

    def forward(self, x):
        h = self.first(x.flatten(1))
        return self.head(h + self.inner(h.relu()))


class Backwards(nn.Module):
    def __init__(self):
        super().__init__()
        self.head, self.body = nn.Linear(8, 10), nn.Linear(64, 8)

    def forward(self, x):
        return self.head(self.body(x.flatten(1)))


def tied():
    model = nn.Sequential(nn.Flatten(), nn.Linear(64, 64), nn.Linear(64, 64), nn.Linear(64, 10))
    model[2].weight = model[1].weight
    return model


def frozen():
    return nn.Sequential(nn.Flatten(), nn.Linear(64, 8).requires_grad_(False), nn.ReLU(), nn.Linear(8, 10))


@pytest.mark.parametrize("net, cut, first, width", [
    (fl.MLP(hidden=(12, 6)), 1, ("1.",), 12),
    (Tutorial, 1, ("conv.", "norm."), 27),
    (Residual, 2, ("first.", "inner."), 8),
    (frozen, 1, (), 8),
    pytest.param(fl.CNN(channels=2), 2, ("0.", "3."), 16, marks=pytest.mark.release),
    pytest.param(fl.LeNet(), "3", ("0.",), 96, marks=pytest.mark.release),
    pytest.param(Tutorial, "head", ("conv.", "norm.", "block."), 9, marks=pytest.mark.release),
])
def test_splitfed_equals_a_plain_loop_and_counts_what_crosses(go, seen, net, cut, first, width):
    run = go(split(net, {"schedule.sampler": fl.UniformSampler(m=3)}, cut=cut, epochs=2))
    (x, y), [model] = digits(), seen["model"]
    for round in (1, 2, 3):
        ids = [i for at, i in seen["order"] if at == round]
        start = {name: t.clone() for name, t in model.state_dict().items() if name.startswith(first)}
        total, samples = dict.fromkeys(start, 0), sum(len(CLIENTS[i]) for i in ids)
        for own in (CLIENTS[i] for i in ids):
            model.load_state_dict(start, strict=False)
            for _ in range(2):
                step(model, F.cross_entropy(model(x[own]), y[own]))
            total = {name: t + len(own) / samples * model.state_dict()[name] for name, t in total.items()}
        model.load_state_dict(total, strict=False)
    same(run.model(), model)
    layers = 3 * sum(t.nbytes for t in start.values() if t.is_floating_point())
    crossed = 2 * samples * width * 8
    assert (kinds(run)["up"]["client message: activations"], kinds(run)["up"]["client message: labels"],
            kinds(run)["down"]["server message: gradients"]) == (crossed, 2 * samples * 8, crossed)
    last = run.history.iloc[-1]
    assert (last.bytes_up, last.bytes_down) == (crossed + 2 * samples * 8 + layers, crossed + layers)
    assert last.cut_mb == pytest.approx((last.bytes_up + last.bytes_down - 2 * layers) / 1e6)


@pytest.mark.parametrize("net, cut, fixed", [
    (fl.MLP(), 2, 1), (fl.MLP(), 0, 1), (fl.MLP(), "nothing", 1), (fl.MLP(), "1", 1), (fl.Logistic(), 1, None),
    (Residual, 1, 2), (Backwards, 1, None), (tied, 1, 2)])
def test_a_cut_that_is_not_well_defined_is_refused_with_one_that_is(net, cut, fixed):
    e = split(net, cut=cut)
    [problem] = e.problems()
    assert "local.cut" in problem.paths and problem.changes == (({"local.cut": fixed},) if fixed else ())
    assert not fixed or e.problems(**problem.changes[0]) == []


@pytest.mark.filterwarnings("ignore:.*the messages activations and labels")
@pytest.mark.filterwarnings("ignore:.*aggregator")
def test_the_client_side_update_passes_through_attack_codec_and_aggregator(go):
    e = split(fl.MLP(), {"rounds": 1})
    honest, attack = go(e), {"attack": fl.SignFlip(malicious=(3,), scale=50)}
    attacked, defended = go(e.changed(**attack)), go(e.changed(aggregate=fl.Median(), **attack))
    distances = [(run.model()[1].weight - honest.model()[1].weight).norm() for run in (attacked, defended)]
    assert distances[0] > 5 * distances[1] > 0
    same(attacked.model()[3], honest.model()[3])
    assert kinds(go(e.changed(encode=fl.TopK(fraction=0.1))))["up"]["update"] < kinds(honest)["up"]["update"] / 4


@pytest.mark.parametrize("changes", [{"personalise": fl.FineTune()}, {"distribute": fl.LocalLayers()},
                                     {"privatise": fl.LocalDP(epsilon=3)}])
def test_splitfed_refuses_what_needs_whole_models_or_hides_messages(changes):
    assert any([*changes][0] in problem.paths for problem in split(fl.MLP()).problems(**changes))


# --- vertical FL ----------------------------------------------------------------------------------------------------


class Recording(fl.Vertical):
    """Stores the inputs that each client's code gets."""

    def client_side(self, bottom, loader, client):
        hook = bottom.register_forward_pre_hook(lambda _, args: BATCHES.setdefault(client.id, []).append(args[0]))
        yield from super().client_side(bottom, loader, client)
        hook.remove()


BATCHES = {}


def recorded(e):
    """The events and the last model of a run, and the training samples of each step, found from client 0's inputs."""
    BATCHES.clear()
    results = list(fl.steps(e.changed(local=Recording(**dict(e.local)))))
    x = cancer()[0][:160, COLUMNS[0]]
    return results, [torch.cdist(batch, x).argmin(1) for batch in BATCHES[0]]


@pytest.fixture
def steps(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return recorded


def plain(model, x, present=(0, 1, 2)):
    return model.top(torch.cat([bottom(x[:, own]) * (i in present)
                                for i, (bottom, own) in enumerate(zip(model.bottoms, COLUMNS, strict=True))], 1))


def normed(inputs, outputs):
    return nn.Sequential(nn.Linear(inputs[0], 5), nn.BatchNorm1d(5), nn.Tanh(), nn.Linear(5, outputs))


@pytest.mark.filterwarnings("ignore:.*BATCHES")
@pytest.mark.parametrize("net", [fl.Joined(embedding=4), fl.Joined(bottom=normed, top=normed),
                                 fl.Joined(bottom=[nn.Linear(3, 2), nn.Identity(), nn.Linear(2, 5)])])
def test_vertical_training_equals_training_the_joined_model(steps, seen, net):
    results, batches = steps(vertical({"net": net}, batch=50, epochs=2))
    (x, y), [model] = cancer(), seen["model"]
    assert len(batches) == 3 * 2 * 4 and sorted(torch.cat(batches[:4]).tolist()) == list(range(160))
    for at, some in enumerate(batches):
        assert all(torch.equal(BATCHES[i][at], x[some][:, own]) for i, own in enumerate(COLUMNS))
        step(model, F.cross_entropy(plain(model, x[some]), y[some]))
    same(results[-1].model, model)
    torch.testing.assert_close(results[-1].model(x), plain(model.eval(), x))


def test_only_embeddings_and_gradients_are_sent_and_the_run_predicts_whole_samples(go):
    e, x = vertical(), cancer()[0][160:]
    run, size = go(e), 3 * 160 * 4 * 8
    assert kinds(run) == {"up": {"client message: embeddings": size}, "down": {"server message: gradients": size}}
    assert e.forecast().bytes_up == e.forecast().bytes_down == 3 * size
    predicted = fl.open_run(run.path).predict(x.numpy())
    assert predicted.tolist() == plain(run.model(), x).argmax(1).tolist()
    assert (predicted == cancer()[1][160:].numpy()).mean() == pytest.approx(run.history.accuracy.iloc[-1])


@pytest.mark.parametrize("schedule", [fl.Synchronous(clients=(0, 2)), fl.Synchronous(sampler=fl.UniformSampler(m=2)),
                                      fl.Synchronous(dropout=0.6)])
@pytest.mark.filterwarnings("ignore:.*no client")
def test_absent_clients_count_as_zeros(go, seen, schedule):
    run, (x, y), [model] = go(vertical({"schedule": schedule, "rounds": 4}, batch=None)), cancer(), seen["model"]
    for round in range(1, 5):
        if present := [i for at, i in seen["order"] if at == round]:
            step(model, F.cross_entropy(plain(model, x[:160], present), y[:160]))
    assert len(seen["order"]) < 12
    same(run.model(), model)
    torch.testing.assert_close(run.model()(x), plain(model, x, {i for _, i in seen["order"]}))


@pytest.mark.filterwarnings("ignore:.*BATCHES")
@pytest.mark.parametrize("noise", [0, 2])
def test_the_norm_attack_reads_the_gradients_that_clients_received(steps, seen, noise):
    results, batches = steps(vertical({"rounds": 1}, batch=50, noise=noise))
    y = torch.cat([cancer()[1][some[1:]] for some in batches])
    aucs = [roc_auc_score(y, torch.cat([len(g) * g[1:].norm(dim=1) for g in each]))
            for each in seen["gradients"].values()]
    assert results[0].metrics["norm_leak_auc"] == pytest.approx(max(max(auc, 1 - auc) for auc in aucs))
    if not noise:
        aucs = [roc_auc_score(y, torch.cat([F.cosine_similarity(g[1:], g[:1]) * (2 * cancer()[1][some[0]] - 1)
                                            for g, some in zip(each, batches, strict=True)]))
                for each in seen["gradients"].values()]
        assert results[0].metrics["direction_leak_auc"] == pytest.approx(max(aucs)) and max(aucs) > 0.9


def test_noise_has_the_stated_norm_hides_labels_and_claims_no_epsilon(go):
    gradients = torch.zeros(4000, 4).index_fill(0, torch.tensor([0]), 1.5)
    torch.manual_seed(0)
    assert (fl.Vertical(noise=2).noised(gradients) - gradients).square().sum(1).mean() == pytest.approx(36, rel=0.05)
    run = go(vertical(noise=30))
    assert run.history.direction_leak_auc.max() < 0.7 and run.history.epsilon.isna().all()
    assert not run.experiment.is_private


@pytest.mark.filterwarnings("ignore:.*Regression.train ignores")
def test_a_user_can_write_a_vertical_method(go):
    class Regression(fl.Method):
        needs_columns = True

        def client_side(self, model, loader, client):
            for x, y in loader:
                assert y is None and x.shape[1] == len(COLUMNS[client.id])
                client.send(x=x)
                yield

        def before(self, server):
            links = [server.connect(self.client_side, i, holds=nn.Identity()) for i in server.clients]
            for y in server.labels:
                x = torch.cat([next(link).x for link in links], 1)
                server.log(product=(y.double() @ x).sum())

    run, (x, y) = go(vertical({"local": Regression(batch=None), "net": fl.Logistic()})), cancer()
    assert run.history["product"].iloc[-1] == pytest.approx(float((y[:160].double() @ x[:160, sum(COLUMNS, [])]).sum()))
    assert kinds(run) == {"up": {"client message: x": 160 * 15 * 8}, "down": {}}


def table():
    rng = np.random.default_rng(0)
    frame = pd.DataFrame({"age": rng.normal(size=200), "job": rng.choice([*"abc"], 200), "a=b": rng.normal(size=200),
                          "town": rng.choice([*"wxyz"], 200), "sex": rng.choice([*"fm"], 200)})
    return frame.assign(paid=(frame.age > 0) & (frame.town < "z"))


def test_columns_of_a_table_are_named_and_kept_whole(go):
    e = fl.recipe("vertical").changed(task=fl.from_frame(table(), "paid", sensitive="sex"), rounds=1)
    assert go(e).model().columns == ((0, 1, 2, 3), (4, 5, 6, 7, 8))
    run = go(e.changed(**{"partition.columns": [["town", "age"], ["a=b"]]}))
    assert run.model().columns == ((5, 6, 7, 8, 0), (4,)) and len(run.predict(table())) == 200
    # The samples that all clients share are counted once.
    assert run.predictions().counts.sum() == run.clients.held_out.sum() == 32 and run.history.worst_client.isna().all()
    with pytest.raises(fl.BadInput):
        fl.ClientExplorer(e)
    preview = Preview.of(run.experiment)
    assert "town, age" in preview.client_names[0] and not preview.label_names and not preview.comparable
    federation = Preview.federation(run.experiment)
    assert (federation.labels, federation.groups, federation.columns[0]) == (None, None, ["town", "age"])


def test_images_are_cut_into_strips_and_other_targets_have_no_leak_columns(go):
    e = vertical({"task": task(*digits()), "partition": fl.ByColumns(), "net.bottom": fl.LeNet(), "rounds": 1})
    run = go(e)
    assert run.model().columns == ((0, 1, 2, 3), (4, 5, 6, 7)) and "norm_leak_auc" not in run.history
    x = cancer()[0]
    assert "norm_leak_auc" not in go(vertical({"task": task(x, x[:, :2] * 2), "rounds": 1})).history


@pytest.mark.parametrize("columns", [[[0], [30]], [[0], [-1]], [["height"]], [[0, 1], [1]], [[0], []]])
def test_invalid_columns_are_refused(columns):
    [problem] = vertical().problems(**{"partition.columns": columns})
    assert "partition.columns" in problem


@pytest.mark.parametrize("changes", [
    {"local": fl.FedLC()}, {"local": fl.SplitFed()}, {"partition": fl.IID()}, {"net": fl.MLP()},
    {"partition": fl.ByColumns(clients=31)}, {"partition": fl.Reuse(of=fl.ByColumns())}, {"attack": fl.SignFlip()},
    {"encode": fl.TopK()}, {"aggregate": fl.Median()}, {"personalise": fl.FineTune()}])
def test_a_wrong_combination_is_refused_with_a_fix_that_works(changes):
    e = vertical()
    fix = next(change for problem in e.problems(**changes) for change in problem.changes)
    assert e.problems(**changes | fix) == []


@pytest.mark.parametrize("name", ["vertical", "mine"])
def test_the_method_axis_keeps_the_columns_for_the_vertical_row(name):
    e = vertical({"name": name}, lr=0.3)
    own, pooled = (changed(e, {"method": method}) for method in ("vertical", "centralised"))
    assert (own.partition, own.net, own.local.lr) == (e.partition, e.net, 0.3)
    assert (pooled.stated_clients, pooled.problems()) == (1, [])


@pytest.mark.parametrize("part, field, text, value", [
    (fl.SplitFed, "cut", "2", 2), (fl.SplitFed, "cut", "head", "head"),
    (fl.ByColumns, "columns", "age, race; 3", [["age", "race"], [3]]), (fl.ByColumns, "columns", "0, 1", [[0, 1]])])
def test_the_form_reads_and_writes_cuts_and_columns(part, field, text, value):
    _, read, write = kind_of(part.model_fields[field].annotation)
    assert read(text) == value and write(getattr(part(**{field: value}), field)) == text


# --- both -----------------------------------------------------------------------------------------------------------

both = pytest.mark.parametrize("make", [lambda: split(Tutorial, batch=16), lambda: vertical(noise=1)],
                               ids=["splitfed", "vertical"])


@pytest.mark.parametrize("cls", [fl.SplitFed, fl.Vertical])
def test_the_methods_use_public_names_only(cls):
    nodes = list(ast.walk(ast.parse(inspect.getsource(inspect.getmodule(cls)))))
    assert not [node for node in nodes if isinstance(node, ast.ImportFrom) and node.level]
    assert not [node.attr for node in nodes if isinstance(node, ast.Attribute) and re.match("_[a-z]", node.attr)]


@both
def test_a_run_resumes_bit_for_bit(go, make):
    whole, part = go(make()), go(make().changed(rounds=1))
    same(whole.model(), part.resume(rounds=3, progress=False).model(), 0)


@pytest.mark.release
@both
def test_a_gpu_gives_the_same_model(go, make):
    e = make() if make().local.name == "splitfed" else vertical()
    expected = go(e).model()
    with Card():
        same(go(e, device="cuda").model(), expected, 1e-9)


@both
def test_the_headline_states_the_methods_own_metric(go, make):
    run = go(make())
    value = run.history[run.experiment.local.headline().note.column].iloc[-1]
    summary = convergence_summary(run.experiment, run.events)
    assert float(summary.note.split()[-1]) == pytest.approx(value, rel=0.01)


def test_tied_scores_leak_nothing():
    from fedlab_widgets.parts.method.vertical import leak_aucs

    labels = torch.tensor([0, 0, 1, 1])
    scores = torch.stack([torch.ones(4), -labels.float()], dim=1)
    assert leak_aucs([scores], labels) == {"norm_leak_auc": 0.5, "direction_leak_auc": 1.0}
