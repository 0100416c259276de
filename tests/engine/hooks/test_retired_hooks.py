"""A class that defines a retired hook is refused, since it would train as if it did not."""

import pytest
import torch
from pydantic import create_model

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.core.spec.retired_hooks import retired_hooks
from fedlab_widgets.runs.preparation import ready

BASES = {cls.slot: cls for name in fl._AT_ONCE if "slot" in vars(cls := getattr(fl, name))}
RETIRED = [(slot, name) for slot in sorted(BASES) for name in retired_hooks(slot)]


def weights(**fields):
    setting = {"task": fl.Digits(), "net": fl.Logistic(), "partition": fl.IID(clients=6), "local": fl.SGD(steps=2)}
    return run(ready(fl.Experiment(**setting | fields), None, "cpu")[0], 2)[0].model


def test_each_is_refused_with_its_successor_as_a_method_a_flag_or_in_a_mixin():
    for slot, name in RETIRED:
        mixin = type("Mixin", (), {name: lambda self: None})
        for bases, members in (((), {name: lambda self: None}), ((), {name: True}), ((mixin,), {})):
            with pytest.raises(fl.BadInput) as refusal:
                type("Mine", (*bases, BASES[slot]), {"__module__": __name__, **members})
            assert f"`{name}`" in str(refusal.value) and retired_hooks(slot)[name] in str(refusal.value)


def test_a_field_may_have_such_a_name():
    for slot, name in RETIRED:
        if not hasattr(BASES[slot], name):
            assert create_model("Mine", __base__=BASES[slot], **{name: (float, 0.5)}).model_fields[name].default == 0.5


def test_no_built_in_part_has_one():
    for slot, name in RETIRED:
        if (slot, name) != ("encode", "sums"):  # which only secure aggregation may set
            assert [cls for cls in fl.catalogue(slot).values() if hasattr(cls, name)] == []


def test_an_attack_with_the_former_field_is_refused():
    with pytest.raises(fl.BadInput, match="malicious"):

        class Half(fl.SignFlip):
            liars: float = 0.5


@pytest.mark.slow
def test_a_declared_participation_reaches_the_denominator():
    class Even(fl.Sampler):
        def draw(self, eligible, round, key):
            return torch.arange(0, eligible, 2)

        def participation(self, clients):
            return fl.Participation(range(clients), 0.5, exact=True)

    mean = fl.Mean(weights="uniform", denominator="expected")
    schedules = fl.Synchronous(sampler=Even()), fl.Synchronous(clients=(0, 2, 4))
    assert torch.equal(*(weights(schedule=schedule, aggregate=mean) for schedule in schedules))


@pytest.mark.slow
@pytest.mark.filterwarnings("error:Field name")
@pytest.mark.parametrize(
    "name, value", [("correct", True), ("correct", ("a", "b")), ("batch", "all"), ("batch_size", 4)]
)
def test_a_local_training_may_use_these_field_names(name, value):
    class Delegating(fl.Local):
        def gives(self, world):
            return fl.SGD(steps=2).gives(world)

        def steps_of(self, sizes, largest):
            return fl.SGD(steps=2).steps_of(sizes, largest)

        def train(self, *args):
            return fl.SGD(steps=2).train(*args)

    local = create_model("Named", __base__=Delegating, **{name: (type(value), value)})()
    assert local.corrections == () and torch.equal(weights(local=local), weights())
