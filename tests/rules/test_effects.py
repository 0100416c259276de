"""Whatever the user writes has an effect, or they are told."""

import inspect
from functools import partial

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contracts.runs import whole
from fedlab_widgets.core.events import Warned
from fedlab_widgets.parts.method.base import HOOKS
from fedlab_widgets.studies.sweep_marks import marks_of
from tests.experiments.methods.named_methods import NAMED

from ..contracts.test_contracts import SHORT, SUBJECTS
from .changed_model import check_changed_model
from .fields import silent_fields

pytestmark = pytest.mark.slow

WITH_FIELDS = {f"{slot}-{name}": SHORT.get(name) or cls() for slot, name, cls in SUBJECTS
               if slot != "task" and isinstance(cls, type) and cls.model_fields}   # tasks may need a download


def setting(**changes):
    return fl.Experiment(task=toy.table(), partition=fl.IID(clients=5), net=fl.MLP(hidden=(4,)), rounds=1,
                         local=fl.SGD(epochs=1), evaluate=fl.Evaluation(readings="accuracy")).changed(**changes)


def warned(e):
    return [event for event in whole(toy.plan_of(e))[0] if isinstance(event, Warned)]


def subclass(parent, **members):
    return type("Mine", (parent,), {"__module__": __name__, **members})


def written_defaults_count():
    for e in (setting(local=fl.SGD(lr=0.1)), fl.Experiment.from_json(setting().to_json())):
        assert not warned(e) and not e.problems()
    for changes in ({"local": fl.SGD(lr_decay=0.9)}, {"local": fl.Adam(lr_decay=0.5), "method": fl.GCE()},
                    {"evaluate.min_delta": 0.1}, {"evaluate.adapt_lr": 0.1}):
        assert len(setting(**changes).problems()) == 1, changes


def hooks_run(parent):
    called = set()

    def spy(hook):
        def call(self, *arguments):
            called.add(hook)
            return getattr(parent, hook)(self, *arguments)
        return call

    if "local" in parent().parts:   # another part does the training, so no hook could run
        assert setting().problems(method=subclass(parent, after=spy("after"))())
        return
    for hooks in (HOOKS, ["after"]):   # some parents have no place for the others
        changes = {"method": subclass(parent, **{hook: spy(hook) for hook in hooks})()}
        if setting().problems(method=parent()):   # as FedBN has without BatchNorm
            changes |= {"task": toy.images(), "net": fl.CNN(channels=1, hidden=2, batch_norm=True)}
        if not setting().problems(**changes):
            called.clear()   # the checks call some hooks too
            warned(setting(**changes))
            assert called == {*hooks}
            break
    assert called or setting().problems(method=parent(local=subclass(fl.Method)()))
    for name in parent._targets():   # a subclass may give an argument another default
        if type(default := getattr(parent(), name)) is float:
            value = default / 2 or 0.5
            assert subclass(parent, __annotations__={name: float}, **{name: value})() == parent(**{name: value})


def stray_functions_are_reported():
    assert HOOKS.keys() <= {*dir(fl.Method)} & {*dir(fl.FedAvg)}
    for name in ("aggregate_fit", "afer", "on_round_end"):
        members = {name: lambda self, server, replies: None}
        with pytest.raises(fl.BadInput, match=name):
            subclass(fl.FedAvg, **members)
        for slot, parent in (("method", fl.GCE), ("local", fl.SGD), ("aggregate", fl.Median)):
            assert [name in each for each in setting(**{slot: subclass(parent, **members)()}).problems()] == [True]
    for hook in ("after", "aggregate"):
        with pytest.raises(fl.BadInput, match=hook):
            subclass(fl.FedAvg, **{hook: lambda self: None})
    assert setting(schedule=fl.Synchronous(sampler=subclass(fl.BySize, draw=lambda *_: None)(m=2))).problems()
    assert not warned(setting(method=subclass(fl.Method, before=lambda self, server: self.choose(server),
                                              choose=lambda self, server: None)()))


def helpers_do_not_replace_hooks():
    names = {name for base in fl.Method.__mro__ if base.__module__.startswith("fedlab_widgets")
             for name, member in vars(base).items()
             if inspect.isfunction(member) and not name.startswith(("_", "model_"))}
    for name in sorted(names - {"sgd"}):
        with pytest.raises(fl.BadInput, match=name):
            subclass(fl.Method, **{name: lambda self, *, other: None})
    assert not warned(setting(method=subclass(fl.Method, validate=lambda self, model: None)()))


def own_loop(optimiser, epochs=1):
    def train(self, model, loader, client):
        stepper = optimiser(model.parameters(), self.lr)
        for _ in range(epochs * self.epochs):
            for x, y in loader:
                stepper.zero_grad()
                client.loss(model, x, y).backward()
                stepper.step()
    return train


def by_hand(epochs):
    def train(self, model, loader, client):
        for x, y in (batch for _ in range(epochs * self.epochs) for batch in loader):
            weights = [*model.parameters()]
            for weight, gradient in zip(weights, torch.autograd.grad(client.loss(model, x, y), weights), strict=True):
                weight.data -= self.lr * gradient
    return train


def sgd(times=1, **options):
    def train(self, model, loader, client):
        for _ in range(times):
            self.sgd(model, loader, partial(client.loss, model), **options)
    return train


def zero_a_weight(self, server, replies):
    next(server.model.parameters()).detach().zero_()


def departures_are_marked():
    for train, expected in [
            (sgd(), ""), (sgd(epochs=1, lr=0.1, momentum=0.0), ""), (own_loop(torch.optim.SGD), ""),
            (sgd(times=2), "epochs"), (own_loop(torch.optim.SGD, 3), "epochs"),
            (by_hand(1), ""), (by_hand(5), "epochs"),
            (sgd(lr=0.5), "lr"), (own_loop(lambda weights, lr: torch.optim.SGD(weights, 10 * lr)), "lr"),
            (sgd(momentum=0.9), "optimiser"), (own_loop(torch.optim.Adam), "optimiser")]:
        marks = [event.mark for event in warned(setting(method=subclass(fl.Method, train=train)()))]
        assert [expected in mark for mark in marks] == [True] * bool(expected), (expected, marks)
    with pytest.raises(fl.BadInput, match="local.epochs"):   # which the setting has chosen
        warned(setting(method=subclass(fl.Method, train=sgd(epochs=5))()))
    on_server = subclass(fl.Method, train=lambda *_: None, after=zero_a_weight)()
    assert len(warned(setting(method=on_server))) == 2
    declared = subclass(fl.Method, train=own_loop(torch.optim.Adam), has_own_steps=True)()
    assert not warned(cell := setting(method=declared)) and marks_of(setting(), {"method": declared}, cell)


@pytest.mark.parametrize("check", [written_defaults_count, stray_functions_are_reported, helpers_do_not_replace_hooks,
                                   departures_are_marked, check_changed_model])
def test_what_the_user_writes_has_an_effect_or_a_warning(check):
    check()


@pytest.mark.parametrize("parent", [fl.FedAvg, fl.FedPAQ, fl.FedRep, fl.SCAFFOLD, fl.FedBN])
def test_hooks_run_in_a_subclass_of_some_methods(parent):
    hooks_run(parent)


@pytest.mark.release
@pytest.mark.parametrize("parent", NAMED)
def test_hooks_run_in_a_subclass_of_every_method(parent):
    hooks_run(parent)


@pytest.mark.parametrize("cls", [fl.Mean, fl.Proximal, fl.TopK, fl.PoissonSampler, fl.ServerMomentum])
def test_the_fields_of_some_parts_matter(cls):
    assert silent_fields(cls()) == {}


@pytest.mark.release
@pytest.mark.parametrize("name", WITH_FIELDS)
def test_the_fields_of_every_part_matter(name):
    assert silent_fields(WITH_FIELDS[name]) == {}
