"""Methods that share weights, on clients with different architectures."""

from copy import deepcopy

import pytest
import torch
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of, run

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
SIZES = (8, 12, 16, 10, 14, 9)


def setting(norm=True, outputs=3, **changes):
    """The experiment, with its two modules and the clients' data."""
    torch.manual_seed(0)
    nets = [nn.Sequential(nn.Linear(4, 5), nn.BatchNorm1d(5) if norm else nn.Tanh(), nn.Linear(5, outputs)).double(),
            nn.Sequential(nn.Linear(4, 2), nn.Tanh(), nn.Linear(2, outputs)).double()]
    *data, test = (TensorDataset(torch.randn(n, 4).double(), torch.arange(n) % 3 if outputs > 1 else torch.randn(n, 1))
                   for n in (*SIZES, 30))
    e = fl.Experiment(task=fl.from_datasets(data, test=test, validation=0), net=nets, rounds=2, precision="float64",
                      local=fl.SGD(lr=0.3, batch=None))
    return e.changed(**changes), nets, data, test


def counting():
    class Counting(fl.Method):
        def before(self, server):
            server.send(width=server.model[0].out_features)

        def train(self, model, loader, client):
            client.state["width"] = client.received["width"]
            self.sgd(model, loader, lambda x, y: client.loss(model, x, y))

        def after(self, server, replies):
            server.state.update(own=[r.id for r in replies], all=[r.model[0].out_features for r in server.all_replies])

    return Counting()


def stepped(model, x, y):
    model = deepcopy(model).train()
    nn.functional.cross_entropy(model(x), y).backward()
    torch.optim.SGD(model.parameters(), 0.3).step()
    model.zero_grad()
    return model.eval()


@pytest.mark.parametrize("method", ["fedavg", counting])
def test_it_equals_a_plain_loop(method, tmp_path, refused):
    e, nets, data, test = setting(method=method() if callable(method) else method)
    done = fl.run(e, out=tmp_path / "run", progress=False)
    for kind, net in [*enumerate(nets)] * 2:
        states = [(len(d) / sum(SIZES[kind::2]), stepped(net, *d.tensors).state_dict()) for d in data[kind::2]]
        net.load_state_dict({name: sum(w * state[name] for w, state in states) for name in net.state_dict()})
    x, y = test.tensors
    for i in (2, 5):
        torch.testing.assert_close(done.model(i)(x), nets[i % 2].eval()(x))
    losses = [nn.functional.cross_entropy(n(x), y).item() for n in nets]
    assert done.history.loss.iloc[-1] == pytest.approx(sum(losses) / 2)
    assert done.history.bytes_up.tolist() == [3 * 8 * (53 + 10 + 19)] * 2   # with 10 running statistics
    refused(done.model, "client")
    if method == "fedavg":
        assert e.forecast().bytes_down == done.history.bytes_down.sum() == done.history.bytes_up.sum()
    else:
        assert done.state()[1] == {"own": [1, 3, 5], "all": [5, 2] * 3} and done.state(3) == {"width": 2}


@pytest.mark.parametrize("changes", [
    {"method": "scaffold"}, {"method": "fedadam", "outputs": 1}, {"method": "ditto"},
    {"encode": fl.TopK(), "attack": fl.SignFlip(malicious=(0, 3))}, {"schedule.dropout": 0.6},
    {"aggregate": "median", "attack": {"part": "inner_product", "malicious": (1, 2)}}], ids=str)
def test_each_architecture_trains_as_it_would_alone(changes):
    e, nets, _, test = setting(**changes)
    state = run(plan := plan_of(e), 2)[0]
    for kind, net in enumerate(nets):
        ids, alone = torch.tensor([kind + 2]), plan_of(e.changed(net=net, **{"schedule.clients": [*range(kind, 6, 2)]}))
        torch.testing.assert_close(*(p.world.read(p.models(s, ids)[0], test.tensors[0])
                                     for p, s in ((plan, state), (alone, run(alone, 2)[0]))))


def test_all_replies_are_the_trained_models_whichever_architecture_reads_them(tmp_path):
    class Reading(fl.Method):
        def after(self, server, replies):
            server.state["seen"] = [reply.model(torch.ones(1, 4).double()) for reply in server.all_replies]

    e, nets, data, _ = setting(method=Reading(), rounds=1)
    expected = [stepped(nets[i % 2], *d.tensors)(torch.ones(1, 4).double()) for i, d in enumerate(data)]
    for state in fl.run(e, out=tmp_path / "run", progress=False).state().values():
        torch.testing.assert_close(state["seen"], expected)


@pytest.mark.parametrize(("steps", "learns"), [(0, False), (3, True)])
def test_feddf_lets_one_architecture_learn_from_another(steps, learns):
    e = setting(method=fl.FedDF(server_steps=steps, public_samples=8))[0]
    plans = [plan_of(e.changed(attack=attack)) for attack in (None, fl.SignFlip(malicious=(0,)))]
    assert torch.equal(*(run(p, 1)[0].model[p.architectures[1].columns] for p in plans)) != learns


def test_a_run_resumes_and_branches(tmp_path, stopped, same_bits):
    e = setting(method="fedbn", server="server_momentum", rounds=3)[0]
    whole = fl.run(e, out=tmp_path / "whole", progress=False)
    assert same_bits(fl.open_run(stopped(e, tmp_path / "half", 1)).resume(progress=False).path, whole.path)
    branch = whole.branch(1, out=tmp_path / "branch", progress=False, rounds=4)
    assert branch.history.loss.tolist()[:3] == whole.history.loss.tolist()


@pytest.mark.parametrize(("changes", "path"), [
    ({"encode": "secure_aggregation"}, "encode"), ({"privatise": "central_dp"}, "privatise"),
    ({"method": "fedbuff"}, "schedule"),
    ({"method": "gossip"}, "distribute"), ({"method": "fltrust"}, "aggregate"), ({"method": "afl"}, "fairness.0"),
    ({"aggregate": fl.Krum(f=1)}, "aggregate"), ({"method": "fedbn"}, "distribute")], ids=str)
def test_what_cannot_work_within_an_architecture_is_refused(changes, path):
    assert any(p.fix and "net" in p.paths and any(each.startswith(path) for each in p.paths)
               for p in setting(norm=False)[0].problems(**changes))
