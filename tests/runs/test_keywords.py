"""Settings of the experiment that are passed to the functions that run it."""

import pytest

import fedlab_widgets as fl


@pytest.mark.parametrize(("name", "fix"), [
    ("model", "experiment.changed(net=1)"), ("aggregator", "experiment.changed(aggregate=1)"),
    ("learning_rate", "experiment.changed(local__lr=1)"), ("rounds", "experiment.changed(rounds=1)"),
    ("num_clients", "partition__clients=1"), ("local.batch", "local__batch=1"),
    ("random_state", "experiment.changed(seed=1)"),
    ("devise", "did you mean 'device'?"), ("zzz", "its arguments are experiment, out, executor")])
def test_run_says_where_a_setting_belongs(name, fix, refused, tmp_path):
    refused(lambda: fl.run(fl.Experiment(), tmp_path / "run", **{name: 1}), f"{name} is not an argument of fl.run", fix)
    assert not (tmp_path / "run").exists()


@pytest.mark.parametrize("name", ["stream", "steps", "sweep", "tune"])
def test_its_relatives_name_every_unknown_argument(name, refused):
    axes = [{"rounds": [1]}] if name == "sweep" else []
    refused(lambda: getattr(fl, name)(fl.Experiment(), *axes, model=1, lr=1), f"fl.{name}", "net=", "local.lr")
