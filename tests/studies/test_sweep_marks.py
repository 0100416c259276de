"""A row that departs from the setting is marked in every output, and one that would lose privacy is not silent."""

import warnings
from functools import partial

import pytest

import fedlab_widgets as fl
from fedlab_widgets.studies.sweep import Grid
from fedlab_widgets.studies.sweep_marks import shared_setting

BASE = fl.Experiment(task=fl.Digits(), net=fl.MLP(hidden=(8,)), partition=fl.IID(clients=6), rounds=1,
                     local=fl.SGD(lr=0.3, batch=128), evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))
PRIVATE = BASE.changed(local=fl.PrivateSGD(lr=0.3, batch=128, noise_multiplier=1.0))
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]


class Empty(fl.Method):
    pass


class OwnLoop(fl.Method):
    def train(self, model, loader, client):
        for x, y in loader:
            client.loss(model, x, y).backward()
            for weight in model.parameters():
                weight.data -= self.lr * weight.grad
                weight.grad = None


PLAIN_PFEDME = {"method": fl.PFedMe(), "local.momentum": 0.0}


def marks(base, methods, **axes):
    return Grid.of(base, {"method": methods, **axes}).found([]).marks


@pytest.mark.parametrize("changes, method, said", [
    ({"local.momentum": 0.5}, PLAIN_PFEDME, "momentum"), ({}, fl.FedBuff(), "schedule"), ({}, "fedsgd", "steps"),
    ({"attack": fl.SignFlip()}, fl.Centralised(), "attack"),
    ({}, "dp-fedavg", "privacy"), ({}, "lora", "model"), ({}, Empty(lr=1), "rate"),
    ({}, fl.recipe("fedkseed").method, "optimiser"),
    ({}, {"method": fl.FedProx(), "rounds": 2}, "rounds")])
def test_only_the_row_that_departs_is_marked(changes, method, said):
    with pytest.warns(UserWarning, match="Other"):
        found = marks(BASE.changed(**changes), {"FedAvg": "fedavg", "Empty": Empty(), "Other": method})
    assert [*found] == ["Other"] and said.lower() in found["Other"].lower()


def test_axes_of_the_setting_lie_under_every_method():
    methods = [fl.FedAvg(), fl.FedProx(mu=0.1), Empty()]
    with warnings.catch_warnings(action="error"):
        grid = Grid.of(BASE, {"method": methods, "local": [fl.Adam(), fl.PrivateSGD(noise_multiplier=1.0)],
                              "method.mu": [0.5]})
    assert grid.cells["FedProx", "adam", "0.5"].local == fl.Adam(correct=fl.Proximal(mu=0.5))
    assert grid.cells["Empty", "private sgd", "0.5"].local.base_optimiser == fl.PrivateSGD(noise_multiplier=1.0)


def test_a_part_is_shared_through_an_axis_and_a_row_with_its_own_is_marked():
    grid = Grid.of(BASE, {"method": [fl.FedProx(), fl.FedPAQ()], "encode": [fl.TopK()],
                          "local.correct": [fl.L1Penalty()]})
    prox, paq = grid.cells.values()
    assert prox.encode == fl.TopK() and prox.local.correct == (fl.Proximal(), fl.L1Penalty())
    assert paq.encode == fl.Quantise(levels=5) and [*grid.found([]).marks] == ["FedPAQ"]


@pytest.mark.parametrize("method", [fl.FedLC(), OwnLoop(), "fedrep", "fedkseed"])
def test_lost_privacy_is_refused(method):
    for baseline in (fl.FedAvg(), "fedavg"):
        with pytest.raises(fl.BadInput, match="DP-SGD"):
            marks(PRIVATE, [baseline, method])


def test_lost_secure_aggregation_is_refused():
    with pytest.raises(fl.BadInput, match="Secure"):
        marks(BASE.changed(encode="secure_aggregation"), ["fedavg", "qsgd"])


def test_a_row_may_ask_to_be_without_privacy():
    plain = PRIVATE.changed(method=fl.FedLC(), local=BASE.local, privatise=None)
    assert [*marks(PRIVATE, {"DP": fl.FedAvg(), "Plain": plain})] == ["Plain"]


def test_a_recipe_that_is_base_and_row_keeps_what_defines_it_to_itself():
    base = fl.recipe("fedsgd").changed(rounds=1)
    grid = Grid.of(base, {"method": ["fedavg", "fedsgd"]})
    assert [cell.local.steps for cell in grid.cells.values()] == [None, 1]
    assert not marks(base, ["fedavg", "fedprox"])


@pytest.mark.parametrize("order", [1, -1])
def test_marks_from_before_and_during_training_reach_every_output(tmp_path, order):
    methods = {"FedAvg": fl.FedAvg(), "pFedMe": PLAIN_PFEDME, "OwnLoop": OwnLoop()}
    axes = [("method", methods), ("partition.clients", [2])][::order]
    found = fl.sweep(BASE.changed(**{"local.momentum": 0.5}), dict(axes), seeds=1, out=tmp_path, progress=False)
    assert [*found.marks] == ["pFedMe", "OwnLoop"] and found.axes["method"] == ("FedAvg", "pFedMe", "OwnLoop")
    assert found.data.marks.astype(bool).tolist() == found.table().marks.astype(bool).tolist() == [False, True, True]
    figures = [found.figure(kind=kind).figure.to_json() for kind in ("lines", "heatmap", "curves")]
    for text in (found.to_csv(), found.to_latex(), found.table(formatted=True).to_string(), *figures):
        text = text.replace("{*}", "*")
        assert "pFedMe*" in text and "OwnLoop*" in text and "FedAvg*" not in text
    for text in (found.to_csv(), found.to_latex(), found.methods_text()):
        assert all(mark in text for mark in found.marks.values())
    assert "0.3" in found.shared and found.shared not in found.summary().caption


@pytest.mark.parametrize("changes, shown", [
    ({"precision": "float64"}, "float64"), ({"evaluate.patience": 17}, "17"), ({"evaluate.validation": 0.45}, "0.45"),
    ({"schedule.sampler": fl.PoissonSampler(q=0.65)}, "0.65"), ({"local": fl.PrivateSGD(epsilon=7.5)}, "7.5")])
def test_the_caption_states_every_value_of_the_setting_unless_an_axis_varies_it(changes, shown):
    e = BASE.changed(**changes)
    assert shown in shared_setting(e, ["method"]) and shown not in shared_setting(e, ["method", *changes])


def shifted(model, loader, client, by=()):
    pass


def test_values_that_are_named_by_their_shape_stay_apart_and_a_stored_sweep_keeps_its_names(tmp_path):
    axes = {"local": [partial(shifted, by=(0.1, 0.2, last)) for last in (0.3, 0.4)]}
    assert Grid.of(BASE, axes, out=tmp_path).axes == {"local": ("shifted by=3 values (1)", "shifted by=3 values (2)")}
    earlier = {"local": {f"shifted by={value.keywords['by']}": value for value in axes["local"]}}
    stored = fl.sweep(BASE, earlier, seeds=1, out=tmp_path, progress=False, workers=1)
    grid = Grid.of(BASE, axes, seeds=1, out=tmp_path)
    assert grid.axes == stored.axes and all(grid.ended(*run) for run in grid.runs)
