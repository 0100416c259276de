"""The form hides the fields that have no effect, and no choice in it leads to their refusal."""

import random

import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.no_effect import ineffective
from fedlab_widgets.widgets.state.settings.choices import Choice
from fedlab_widgets.widgets.state.settings.client_roles import client_count

from .driving import form_of

START = fl.Experiment(task=fl.TwoGaussians(rows=400), partition=fl.IID(clients=6))
TYPED = {
    "local.lr_decay": 0.5,
    "local.lr_end": 0.3,
    "local.lr_every": 2,
    "local.keep_momentum": True,
    "aggregate.cap": 7,
    "server.beta2": 0.9,
    "schedule.slow_factor": 9.0,
    "schedule.staleness": 0.7,
    "evaluate.min_delta": 0.1,
    "evaluate.adapt_lr": 0.2,
}
SWITCHES = {
    "local": ["sgd", "adam", "private_sgd"],
    "local.schedule": ["constant", "step", "exponential", "cosine"],
    "local.momentum": [0.0, 0.9],
    "aggregate": ["mean", "median"],
    "aggregate.weights": ["capped", "uniform"],
    "server": ["adaptive", "server_sgd"],
    "server.rule": ["adam", "adagrad"],
    "schedule": ["synchronous", "buffered_async"],
    "schedule.sampler": ["uniform_sampler", "by_size", "all_clients"],
    "schedule.slow": [0.0, 0.5],
    "schedule.unseen": [0.0, 0.3],
    "evaluate.patience": [None, 3],
    "attack": ["sign_flip", "label_flip"],
    "partition.clients": [2, 6, 12],
}


def visible(form):
    def widgets(box):
        return {box}.union(*map(widgets, getattr(box, "children", ())))

    fields = form.fields()
    shown = set().union(*(widgets(section.inside) for section in form.sections.values()))
    return {field.path: field for field in fields if field.control in shown and not field.control.disabled}


def enter(field, value):
    field.control.value = value if isinstance(value, str) else field.kind.write(value)


def refusals(form):
    return [
        problem.paths[0] for problem in ineffective(form.settings.experiment, client_count(form.settings.experiment))
    ]


def test_a_field_follows_its_switch_and_its_value_returns():
    form = form_of(START)
    assert not TYPED.keys() & visible(form).keys()
    enter(form.field("local.schedule"), "exponential")
    enter(visible(form)["local.lr_decay"], 0.5)
    enter(form.field("local.schedule"), "constant")
    assert "local.lr_decay" not in visible(form) and form.settings.experiment.local.lr_decay == START.local.lr_decay
    enter(form.field("local.schedule"), "step")
    assert "local.lr_decay" in visible(form) and form.settings.experiment.local.lr_decay == 0.5


def test_a_value_that_was_typed_in_vain_is_shown_and_refused():
    form = form_of(START.changed(local__lr_decay=0.5))
    assert "local.lr_decay" in visible(form) and refusals(form) == ["local.lr_decay"]
    form.settings.load(START)
    enter(form.field("schedule.sampler"), "uniform_sampler")
    assert form.settings.experiment.schedule.sampler.m == 6
    enter(form.field("schedule.sampler.m"), 7)
    assert [problem.paths for problem in form.settings.verdict.problems] == [("schedule.sampler.m",)]


def test_the_way_back_from_another_schedule_keeps_the_federation():
    form = form_of(START.changed(local=fl.PrivateSGD()))
    for schedule in ("buffered_async", "synchronous"):
        enter(form.field("schedule"), schedule)
    assert form.settings.experiment.distribute == START.distribute


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 6))])
def test_no_walk_through_the_choices_ends_in_a_refusal(seed):
    form, rng, steps = form_of(START), random.Random(seed), []
    for _ in range(40):
        fields = visible(form)
        for path in sorted(TYPED.keys() & fields.keys()):
            enter(fields[path], TYPED[path])
        path = rng.choice([*sorted(SWITCHES.keys() & fields.keys()), "method"])
        value = rng.choice(SWITCHES.get(path, ["fedavg", "fedprox", "fedadam", "fedbuff", "centralised"]))
        steps.append((path, value))
        if path == "method":
            form.settings.make([Choice(path, value)])
        else:
            enter(fields[path], value)
        assert refusals(form) == [], steps
