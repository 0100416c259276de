"""The lab marks automatic values, restores them, and says when they move."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.state.settings.first_screen import choose

from .driving import form_of

pytestmark = pytest.mark.slow


@pytest.fixture(params=["fedavg", "fedntd"])  # the second holds its optimiser
def form(request):
    made = form_of(fl.Experiment(task=fl.Digits()).changed(method=request.param))
    yield made
    made.close()


@pytest.mark.parametrize(
    ("private", "name", "typed"), [(True, "lr", 0.5), (False, "lr", -1), (True, "epochs", 3), (False, "batch", 8)]
)
def test_the_box_returns_a_typed_value_to_automatic(form, private, name, typed):
    if private:
        form.settings.submit({"local": fl.SGD().private()})
    before = form.settings.experiment
    field = form.field(f"local.{name}")
    assert field.auto.value
    field.control.value = field.kind.write(typed)
    assert not field.auto.value
    field.auto.value = True
    assert form.settings.experiment == before
    assert not form.settings.problem
    field.auto.value = False
    assert field.path not in form.settings.experiment.automatic
    assert getattr(form.settings.experiment.local, name) == getattr(before.local, name)


@pytest.mark.parametrize("optimiser", [fl.SGD().private(), fl.Adam().private(), fl.Adam()], ids=repr)
def test_automatic_steps_become_the_automatic_epochs(optimiser):
    e = fl.Experiment(task=fl.Digits(), local=optimiser)
    form = form_of(e.changed(**{"local.steps": 5}))
    form.field("local.steps").auto.value = True
    assert form.settings.experiment == e
    form.close()


def test_typing_epsilon_says_what_followed(form):
    said = choose(form.settings, "epsilon", 3)
    rate = form.settings.experiment.local.lr
    assert said == f"DP-SGD is now on. Adjusted automatically: learning rate {rate}."
    assert f"learning rate {rate} (auto)" in form.sections["Local training"].summary()
    assert form.sections["Privacy"].summary() == "DP-SGD (see Local training); no client-level mechanism"
    for key, value in (("epsilon", 1), ("rounds", 10)):
        rate = form.settings.experiment.local.lr
        said = choose(form.settings, key, value)
        assert said == f"Adjusted automatically: learning rate {form.settings.experiment.local.lr}."
