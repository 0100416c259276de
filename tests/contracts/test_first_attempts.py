"""A first custom part works without its decorator and with NumPy or float64 results, or is refused by name."""

import pickle

import cloudpickle
import numpy as np
import pytest
import torch
from torch.nn.utils import parameters_to_vector

import fedlab_widgets as fl
from fedlab_widgets.core.user_code.fingerprint import code_fingerprint

pytestmark = pytest.mark.slow
SMALL = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.Quantity(clients=4, power=2), rounds=2,
                      local=fl.SGD(steps=2))
FORMS = {"float64": lambda t: t.double() if t.is_floating_point() else t.int(), "list": torch.Tensor.tolist,
         "numpy": lambda t: np.array(t.tolist())}
MISTAKES = {"no return": lambda t: None, "wrong shape": lambda t: torch.stack([t, t])}
HOOKS = {   # path, base class, and the hook for a function `f` that gives its result another form
    "finish": ("aggregate", fl.Aggregate, lambda f: lambda self, total, *_: f(torch.cat(total).mean(0))),
    "combine": ("aggregate", fl.Aggregate, lambda f: lambda self, _, total, *a: (f(torch.cat(total).mean(0)), a[-1])),
    "weigh": ("aggregate", fl.Mean, lambda f: lambda self, sizes: f(sizes.double().sqrt())),
    "step": ("server", fl.Server, lambda f: lambda self, w, s, v, m: (f(s.model + w.sent.put(v["update"])), m)),
    "lie": ("attack", fl.SignFlip, lambda f: lambda self, updates, *_: f(updates / 2)),
    "poison": ("attack", fl.LabelFlip, lambda f: lambda self, x, y, *_: (f(x / 2), f(y))),
    "decode": ("encode", fl.Uncompressed, lambda f: lambda self, *a: f(fl.Uncompressed.decode(self, *a))),
    "bound": ("privatise", fl.CentralDP, lambda f: lambda self, updates, _: f(updates.clamp(-0.01, 0.01))),
    "assign": ("partition", fl.IID, lambda f: lambda self, data, _: f(torch.arange(len(data.y)) % self.clients)),
    "draw": ("schedule.sampler", fl.PoissonSampler, lambda f: lambda self, *_: f(torch.tensor([0, 2]))),
    "step_gradient": ("local.correct", fl.Correct, lambda f: lambda self, g, _: f(g / 2)),
}


def subclass(base, **hooks):
    return type("Mine", (base,), {"__module__": __name__, **hooks})


@pytest.fixture
def trained(tmp_path_factory):
    def train(**changes):
        if "privatise" in changes:
            changes["aggregate"] = fl.Mean(weights="uniform", denominator="expected")
        run = fl.run(SMALL.changed(**changes), out=tmp_path_factory.mktemp("first") / "run", progress=False)
        return parameters_to_vector(run.model().parameters()).detach()
    return train


@pytest.mark.parametrize("hook", HOOKS)
def test_other_forms_of_a_result_train_the_same_model(hook, trained):
    path, base, make = HOOKS[hook]
    reference = trained(**{path: subclass(base, **{hook: make(lambda t: t)})()})
    for form in FORMS.values():
        torch.testing.assert_close(trained(**{path: subclass(base, **{hook: make(form)})}), reference, rtol=0, atol=0)
    for mistake in [MISTAKES["no return"]] if hook in ("decode", "draw") else MISTAKES.values():
        with pytest.raises(fl.BadInput, match=f"Mine.{hook}"):
            trained(**{path: subclass(base, **{hook: make(mistake)})})


def weighted(rule):
    return subclass(fl.Aggregate, weigh=lambda self, sizes: sizes, equal_weights=property(lambda self: False),
                    finish=lambda self, total, weights, _: rule(torch.cat(total), weights / weights.sum()))


def test_weighted_means(trained):
    reference = trained()
    for rule in (lambda x, w: w @ x, lambda x, w: x.T.mv(w), lambda x, w: torch.tensordot(w, x, dims=1),
                 lambda x, w: torch.einsum("c,cd->d", w, x), lambda x, w: np.average(x, axis=0, weights=w),
                 lambda x, w: (w @ x.double()).float()):
        torch.testing.assert_close(trained(aggregate=weighted(rule)), reference)
    inner = weighted(lambda x, w: (w @ x).numpy())
    torch.testing.assert_close(trained(aggregate=fl.NormClipping(bound=1000, then=inner)), reference)
    assert len(fl.check_part(inner, only=["defaults", "precision", "permuted", "terms"]).kept) == 4
    running = subclass(fl.Mean, fold=lambda self, _, x, w: (w[:, None] * x).sum(0))
    torch.testing.assert_close(trained(aggregate=running), reference)


def test_errors_give_the_fix(trained):
    with pytest.raises(fl.BadInput, match=r"\.values"):
        trained(aggregate=weighted(lambda x, w: x.median(0)))
    with pytest.raises(fl.BadInput, match="Mine.*step"):
        trained(server=subclass(fl.Server))
    with pytest.raises(fl.BadInput, match="two values"):
        trained(server=subclass(fl.Server, step=lambda self, world, state, *_: state.model))
    with pytest.raises(RuntimeError, match="world.sent.put"):
        trained(server=subclass(fl.Server, step=lambda self, _, state, value, m: (state.model + value["update"], m)))


def test_clamping_the_updates_in_place_is_noticed():
    with pytest.raises(AssertionError, match="in place"):
        fl.check_part(subclass(fl.Aggregate, finish=lambda self, total, *_: total[0].clamp_(0).mean(0)), "untouched")


def test_a_class_keeps_its_fingerprint_and_its_own_calls():
    cls = subclass(fl.Aggregate, finish=lambda self, *_: "ab",
                   combine=lambda self, *a: (torch.ones(len(self.finish())), a[-1]))
    rule = pickle.loads(cloudpickle.dumps(cls()))
    assert rule.combine(None, [torch.zeros(3, 2)], None)[0].tolist() == [1, 1]
    converting = code_fingerprint(cls)
    del cls.__getattribute__
    assert code_fingerprint(cls) == converting


def test_a_subclass_is_not_mistaken_for_its_parent():
    for slot, shelf in fl.catalogue().items():
        cls = subclass(next(c for c in shelf.values() if not any(f.is_required() for f in c.model_fields.values())))
        assert cls.model_construct().name == "mine" and fl.catalogue(slot)["mine"] is cls
    cls = subclass(fl.Median)
    experiment = SMALL.changed(aggregate=cls).changed(rounds=3)
    assert type(fl.Experiment.from_json(experiment.to_json()).aggregate) is cls


def test_an_undecorated_class_in_a_sweep_and_the_lab(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    calls = tmp_path / "calls"

    def finish(self, total, weights, expected):
        calls.touch()
        return weights @ torch.cat(total) / weights.sum()

    found = fl.sweep(SMALL, {"aggregate": [fl.Median, subclass(fl.Median, finish=finish)]}, seeds=1, progress=False)
    assert calls.exists() and "mine" in found.table().to_string().lower()
    found = fl.sweep(SMALL, {"method": ["fedavg", subclass(fl.Aggregate, finish=finish)]}, seeds=1, progress=False)
    assert "mine" in found.table().to_string().lower()
    cls = subclass(fl.Median, finish=finish)
    lab = fl.Lab(SMALL.changed(aggregate=cls))
    assert type(lab.experiment.aggregate) is cls
    lab.close()
