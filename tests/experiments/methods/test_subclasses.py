"""Subclasses of named methods, with the hooks of `fl.Method`. tests/rules walks all methods and hooks."""

import cloudpickle
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import table
from fedlab_widgets.core.events import Warned


def setting(**changes):
    return fl.Experiment(task=table(), partition=fl.Quantity(clients=3), net=fl.Logistic(), rounds=3,
                         local=fl.SGD(epochs=1, batch=16, schedule="cosine", lr_end=0.5), precision="float64",
                         evaluate=fl.Evaluation(readings="accuracy")).changed(**changes)


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def shrinking(parent):
    class Shrinking(parent):
        factor: float = 1.0

        def before(self, server):
            super().before(server)
            server.send(factor=self.factor)

        def train(self, model, loader, client):
            return {"loss": super().train(model, loader, client), "rate": self.lr, **client.received}

        @torch.no_grad()
        def after(self, server, replies):
            for weight in server.model.parameters():
                weight.mul_(self.factor)

    return Shrinking


@pytest.mark.slow
@pytest.mark.parametrize("parent, arguments, rates", [
    (fl.FedAvg, {"aggregate": fl.Median()}, [0.1, 0.075, 0.05]), (fl.FedProx, {"mu": 0.7}, [0.1, 0.075, 0.05]),
    (fl.SCAFFOLD, {}, [0.1, 0.075, 0.05]), (fl.FedAdam, {"lr": 0.03}, [0.03] * 3)])
def test_hooks_that_change_nothing_give_the_parents_model(parent, arguments, rates):
    mine = shrinking(parent)(**arguments)
    run, expected = (fl.run(setting(method=method)) for method in (mine, parent(**arguments)))
    torch.testing.assert_close(run.tensor("model"), expected.tensor("model"), atol=1e-12, rtol=0)
    assert run.history.train_rate.tolist() == pytest.approx(rates)
    assert isinstance(mine, parent) and not [event for event in run.events if isinstance(event, Warned)]


def test_it_is_saved_exported_changed_and_pickled_as_the_users_class():
    cls = shrinking(fl.FedProx)
    e = setting(method=cls(mu=0.5, factor=0.9, encode=fl.Sign()))
    assert fl.Experiment.from_json(e.to_json()) == e and type(e.method) is cls
    exec(e.to_python(), names := {"Shrinking": cls})
    assert names["experiment"] == e
    other = e.changed(**{"method.mu": 0.2, "method.factor": 0.8})
    assert other == setting(method=cls(mu=0.2, factor=0.8, encode=fl.Sign()))
    assert other.local.corrections == (fl.Proximal(mu=0.2),)
    assert e.changed(local=fl.Adam(), rounds=2) == setting(local=fl.Adam(), rounds=2, method=e.method)
    assert cloudpickle.loads(cloudpickle.dumps(e)).method.factor == 0.9


@pytest.mark.slow
def test_it_resumes_exactly():
    e = setting(local=fl.SGD(epochs=1), method=shrinking(fl.SCAFFOLD)(factor=0.9))
    resumed = fl.open_run(fl.run(e.changed(rounds=1)).path).resume(rounds=3)
    assert resumed.tensor("model").equal(fl.run(e).tensor("model"))


@pytest.mark.slow
def test_a_loop_without_the_parents_correction_and_state_on_self_are_refused():
    class OwnLoop(fl.FedProx):
        def train(self, model, loader, client):
            optimiser = torch.optim.SGD(model.parameters(), self.lr)
            for x, y in loader:
                optimiser.zero_grad()
                client.loss(model, x, y).backward()
                optimiser.step()

    class Counts(fl.FedAvg):
        def before(self, server):
            self.count = server.round

    for cls, named in ((OwnLoop, "local.correct"), (Counts, "self.count")):
        with pytest.raises(fl.BadInput, match=named):
            fl.run(setting(method=cls()))


@pytest.mark.slow
def test_a_sweep_names_it_and_refuses_it_without_its_hooks():
    class Buffered(fl.FedBuff):
        def before(self, server):
            raise AssertionError

    with pytest.raises(fl.BadInput, match="Buffered"):
        fl.sweep(setting(), {"method": [fl.FedAvg(), Buffered(size=2)]}, seeds=1, workers=1)
    results = fl.sweep(setting(), {"method": [fl.FedAvg(), shrinking(fl.FedAvg)()]}, seeds=1, workers=1)
    assert results.data.method.tolist() == ["FedAvg", "Shrinking"] and not results.marks
    assert results.data.loss[1] == pytest.approx(results.data.loss[0])


def test_hooks_that_cannot_run_are_refused(tmp_path):
    class Unsaved(shrinking(fl.FedProx)):
        def __init__(self):
            super().__init__()
            self._scale = 2

    class Private(Unsaved):
        _scale: int = 1

    class ReadsSamples(fl.FedProx):
        def train(self, model, loader, client):
            return len([*loader])

    for cls, local in ((Unsaved, fl.SGD()), (Private, fl.SGD()), (ReadsSamples, fl.PrivateSGD(noise_multiplier=1.0))):
        with pytest.raises(fl.BadInput, match=cls.__name__):
            fl.run(setting(local=local, method=cls()), tmp_path / "run", progress=False)
        assert not (tmp_path / "run").exists()


def test_a_reply_can_be_made_from_the_server():
    class Replying(fl.Method):
        def before(self, server):
            for reply in (fl.ClientReply(server, 1, {}), fl.ClientReply(server=server, id=1, packets={})):
                server.state.setdefault("same", []).append(reply.samples == int(server.samples[1]))

    assert fl.run(setting(method=Replying(), rounds=1)).state()["same"] == [True, True]
