"""A key means the same in a constructor, `changed`, an axis and tuning, for built-in methods and their copies."""

import inspect
import warnings

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.experiments.methods.source import _with_plain_version
from fedlab_widgets.studies.sweep_aliases import with_our_paths
from fedlab_widgets.studies.sweep_grid import Grid
from fedlab_widgets.studies.sweep_tuning import Search
from fedlab_widgets.widgets.sweep.sweep_export import sweep_code

from ..marks import slow_except

pytestmark = pytest.mark.filterwarnings("ignore:the best value lies at the edge")

SETTING = fl.Experiment(
    task=fl.Digits(), partition=fl.IID(clients=7), net=fl.Logistic(), local=fl.SGD(lr=0.1, epochs=1), rounds=2
)
QUIET = {"seeds": 1, "progress": False, "workers": 1}
# By short version, each of its settings with another value than the default.
ARGUMENTS = {
    **{cls: {} for cls in (fl.FedAvg, fl.SCAFFOLD, fl.FedNova, fl.FedPer, fl.Median, fl.Reweigh)},
    fl.FedProx: {"mu": 0.5},
    fl.FedDyn: {"alpha": 0.5},
    fl.Ditto: {"mu": 0.5},
    fl.FedAvgM: {"server_lr": 0.5, "beta": 0.5, "nesterov": True},
    fl.FedAdam: {"server_lr": 0.05, "beta1": 0.5, "beta2": 0.5, "tau": 0.1},
    fl.Krum: {"f": 1, "select": 2},
    fl.TopK: {"fraction": 0.5, "feedback": False},
    fl.CentralDP: {"clip": 0.5, "noise_multiplier": 2.0, "epsilon": 1.0, "delta": 1e-3},
}


def copy_of(value):
    """The class of the short version; for FedAvg, which has two, the method's."""
    scope = {"__name__": __name__}
    exec(str(fl.source(value)), scope)
    return type(scope.get("privatise") or scope["method"])


def planned(setting, axes=None, tune=None):
    """The rows and the trials of a sweep, without training."""
    setting, axes, tune, keys = with_our_paths(setting, axes, tune)
    grid = Grid.of(setting, axes, 1, tune=tune or (), keys=keys)
    return grid, Search.of(grid, tune, 1)


def settings_of(e):
    return e.local, e.server, e.personalise, e.aggregate, e.encode, e.privatise


def outcomes(e, key, value):
    """The parts after `changed`, on an axis and in tuning; None for a refusal."""
    ways = (
        lambda: e.changed(**{key: value}),
        lambda: next(iter(planned(e, {key: [value]})[0].cells.values())),
        lambda: next(iter(planned(e, tune={key: [value]})[1].grid.cells.values())),
    )
    for way in ways:
        try:
            yield settings_of(way())
        except fl.BadInput:
            yield None


def test_all_short_versions_are_listed():
    assert {*_with_plain_version()} == ARGUMENTS.keys() and len(ARGUMENTS) == 14


@pytest.mark.slow
@pytest.mark.parametrize("built_in", ARGUMENTS, ids=lambda cls: cls.__name__)
def test_a_method_and_its_copy_answer_to_the_same_keys(built_in):
    copy, slot = copy_of(built_in()), getattr(built_in, "slot", "method")
    assert copy is fl.FedAvg or {*inspect.get_annotations(copy)} == ARGUMENTS[built_in].keys()
    for name, value in ARGUMENTS[built_in].items():
        keys = {name: name != "clip", f"method.{name}": slot == "method", f"{slot}.{name}": True}
        if name == "server_lr":
            keys |= dict.fromkeys(["method.lr", "server_learning_rate", "method__eta"], True)
        for cls in (built_in, copy):
            start, wanted = (SETTING.changed(**{slot: each}) for each in (cls(), cls(**{name: value})))
            assert settings_of(start) != settings_of(wanted)
            for key, is_accepted in keys.items():
                assert [*outcomes(start, key, value)] == [settings_of(wanted) if is_accepted else None] * 3, (cls, key)


@pytest.mark.parametrize("key", slow_except(["server_lr", "method.server_lr", "method.lr"], "server_lr"))
def test_a_tuned_copy_trains_the_same_model(tmp_path, key):
    axes = {"method": {"built in": fl.FedAdam(), "copy": copy_of(fl.FedAdam())()}}
    found = fl.sweep(SETTING, axes, out=tmp_path, tune={key: [1e-4, 0.1]}, tune_seeds=1, **QUIET)
    built_in, copy = (found.runs(name)[0] for name in axes["method"])
    assert built_in.experiment.server.lr == copy.experiment.local.server_lr == 0.1
    torch.testing.assert_close(built_in.model().state_dict(), copy.model().state_dict(), atol=1e-4, rtol=0)
    assert fl.open_sweep(tmp_path).table().equals(found.table())


@pytest.mark.parametrize("key", ["mu", "method.mu"])
@pytest.mark.slow
def test_a_key_reaches_a_method_beside_other_parts(key):
    axes = {"method": [fl.FedProx(), copy_of(fl.FedProx())()], "aggregate": [fl.Median()]}
    axes["personalise"] = [fl.FineTune()]
    for grid in (planned(SETTING, axes | {key: [0.5]})[0], planned(SETTING, axes, {key: [0.5]})[1].grid):
        built_in, copy = grid.cells.values()
        assert built_in.local.correct[0].mu == copy.local.mu == 0.5


@pytest.mark.slow
def test_each_row_has_its_own_epsilon():
    mechanisms = {"central": {"privatise": fl.CentralDP()}, "local": {"local": fl.PrivateSGD()}}
    central, local = planned(SETTING, {"Privacy": mechanisms, "epsilon": [0.5]})[0].cells.values()
    assert central.privatise.epsilon == local.local.epsilon == 0.5


def test_a_users_field_wins_over_a_synonym():
    class OwnRate(fl.Method):
        learning_rate: float = 1.0

    def train(model, loader, client, batch_size=4):
        pass

    wanted = SETTING.changed(method=OwnRate(learning_rate=2))
    assert SETTING.changed(method=OwnRate(), learning_rate=2) == wanted
    assert fl.Experiment(method=OwnRate(), learning_rate=2) == fl.Experiment(method=OwnRate(learning_rate=2))
    assert SETTING.changed(local=train, batch_size=2).local.keywords == {"batch_size": 2}
    axes = {"method": [fl.FedAvg(), OwnRate()], "learning_rate": [2.0]}
    grid = planned(SETTING, axes)[0]
    plain, own = grid.cells.values()
    assert (plain.local.lr, own.local) == (2, wanted.local)
    assert '"learning_rate"' in sweep_code(grid, with_our_paths(SETTING, axes, None)[1], None)


def test_a_name_of_two_settings_is_refused():
    skewed = SETTING.changed(partition=fl.Dirichlet(clients=7))
    for method in (fl.FedDyn(), copy_of(fl.FedDyn())()):
        assert [*outcomes(skewed.changed(method=method), "alpha", 0.3)] == [None] * 3


def test_a_synonym_that_misses_a_users_field_is_refused():
    with pytest.raises(fl.BadInput):
        planned(SETTING, {"method": [fl.FedProx(), copy_of(fl.FedProx())()]}, {"proximal_mu": [0.1, 1]})


@pytest.mark.slow
def test_a_row_without_a_tuned_setting_is_named(tmp_path):
    axes, tune = {"method": [fl.FedAvg(), fl.FedProx()]}, {"lr": [0.1], "mu": [0.1]}
    found = fl.sweep(SETTING, axes, out=tmp_path, tune=tune, tune_seeds=1, **QUIET)
    assert found.data["method.mu"].notna().tolist() == [False, True]
    assert [note for note in found.notes if note.startswith("mu") and "FedAvg" in note and "FedProx" not in note]


@pytest.mark.slow
def test_a_search_resolves_its_keys_in_each_trial():
    copy = copy_of(fl.FedAdam())
    space = {"method": {"copy": copy()}, "server_lr": [0.1]}
    with warnings.catch_warnings(action="ignore"):
        found = fl.tune(SETTING, proposer="random", space=space, trials=1, tune_seeds=1, show=lambda text: None)
    tried = SETTING.changed(**found.trials[-1].settings)
    assert (tried.method, tried.server) == (copy(server_lr=0.1), SETTING.server)


def test_a_search_keeps_a_fixed_setting_under_any_name():
    found = fl.tune(SETTING, seconds=0.01, fixed=("learning_rate",), tune_seeds=1)
    assert [*found.yours] == ["local.epochs"]


def test_a_row_that_is_a_dictionary_takes_the_keys_of_changed():
    changes = {"strategy": fl.FedProx(), "mu": 0.3}
    (row,) = planned(SETTING, {"method": [changes]})[0].cells.values()
    assert row.local == SETTING.changed(**changes).local
