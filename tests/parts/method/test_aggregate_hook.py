"""`aggregate(self, updates, weights)` as a hook of a method."""

import pytest
import torch

import fedlab_widgets as fl

pytestmark = pytest.mark.filterwarnings("error::UserWarning")
SETTING = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.Dirichlet(clients=4), rounds=2)


def blend(updates, weights, share=0.5):
    return share * updates.quantile(0.5, dim=0) + (1 - share) * weights @ updates


class Blending(fl.Method):
    share: float = 0.5

    def aggregate(self, updates, weights):
        return blend(updates, weights, self.share)


class BlendingProx(fl.FedProx):
    share: float = 0.5

    def aggregate(self, updates, weights):
        return blend(updates, weights, self.share)


@pytest.fixture(autouse=True)
def in_temporary_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def trained(experiment):
    return fl.run(experiment, workers=1).tensor("model")


@pytest.mark.slow
@pytest.mark.parametrize(("method", "parent"), [(Blending, fl.FedAvg), (BlendingProx, fl.FedProx)])
def test_hook_equals_function_after_an_edit_json_and_resume(method, parent):
    rule = fl.AggregationFunction.of(blend, share=0.9)
    expected = trained(SETTING.changed(method=parent(aggregate=rule)))
    experiment = SETTING.changed(method=method(), rounds=1).changed(**{"method.share": 0.9})
    assert experiment.method == method(share=0.9)
    assert fl.Experiment.from_json(experiment.to_json()) == experiment

    path = fl.run(experiment).path
    assert fl.open_run(path).resume(rounds=2).tensor("model").equal(expected)
    assert not expected.equal(trained(SETTING.changed(method=parent())))
    assert experiment.changed(method=fl.FedAvg()).aggregate == fl.Mean()


@pytest.mark.slow
def test_hook_is_swept():
    found = fl.sweep(SETTING, {"method": [Blending(), fl.FedAvg(aggregate=blend), fl.FedAvg()]}, seeds=1, workers=1)
    hook, function, mean = found.data.loss
    assert hook == function != mean


@pytest.mark.parametrize("method", [Blending, BlendingProx])
def test_hook_is_refused_where_a_function_is(method):
    private = SETTING.changed(privatise=fl.CentralDP(), aggregate=fl.Mean(weights="uniform", denominator="expected"))
    for setting in (private, SETTING.changed(encode=fl.SecureAggregation())):
        for given in (method(), blend):
            with pytest.raises(fl.BadInput, match="aggregat"):
                fl.run(setting.changed(method=given))
    with pytest.raises(fl.BadInput, match="aggregate"):
        SETTING.changed(method=method(), aggregate=fl.Median())


@pytest.mark.parametrize("aggregator", [fl.Mean(), fl.Median()])
def test_hook_that_would_not_run_is_refused(aggregator):
    with pytest.raises(fl.BadInput, match="Blending.aggregate"):
        trained(fl.Experiment(**dict(SETTING) | {"local": Blending(), "aggregate": aggregator}))


def test_hook_is_inherited_and_keeps_declared_weights():
    class Chosen(fl.PowerOfChoice):
        @torch.no_grad()
        def aggregate(self, updates, weights):
            return weights @ updates

    class Further(BlendingProx):
        pass

    assert SETTING.changed(method=Chosen()).aggregate == fl.MethodAggregation(weights="uniform")
    assert trained(SETTING.changed(method=Further())).equal(trained(SETTING.changed(method=BlendingProx())))


def test_random_hook_resumes_exactly():
    class Jittered(fl.Method):
        def aggregate(self, updates, weights):
            return weights @ updates + torch.randn_like(updates[0])

    experiment = SETTING.changed(method=Jittered())
    assert fl.run(experiment.changed(rounds=1)).resume(rounds=2).tensor("model").equal(trained(experiment))


def log_total(method, server):
    server.log(total=method.aggregate([1, 2], None))


@pytest.mark.slow
def test_helpers_of_that_name_are_refused_and_settings_are_not():
    class WithHelper(fl.Method):
        def aggregate(self, updates, weights):
            return sum(updates)

        @torch.no_grad()
        def after(self, server, replies):
            server.log(total=self.aggregate([1, 2], None))

    class WithIndirectHelper(fl.Method):
        def aggregate(self, updates, weights):
            return sum(updates)

        def after(self, server, replies):
            log_total(self, server)

    class WithOtherArguments(fl.Method):
        def aggregate(self, models, sizes):
            raise AssertionError

    class WithSetting(fl.Method):
        aggregate: str = "mean"

    expected = trained(SETTING)
    assert trained(SETTING.changed(method=WithSetting())).equal(expected)
    for method in (WithHelper, WithIndirectHelper, WithOtherArguments):
        with pytest.raises(fl.BadInput, match="aggregate"):
            trained(SETTING.changed(method=method()))


def test_our_names_only_the_class():
    assert fl.source(Blending()).endswith("method = Blending()\n")
