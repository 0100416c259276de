"""Branching a run: what is shared with the parent, what changes, and what is refused."""

import shutil
import warnings
from pathlib import Path

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.errors import BadInput
from fedlab_widgets.core.events import Warned
from fedlab_widgets.engine.carry_over import CannotContinue
from fedlab_widgets.runs import branching
from fedlab_widgets.runs.figures import over_rounds
from fedlab_widgets.runs.report.remedy_effect import without_remedy

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
SMALL = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=6), net=fl.MLP(hidden=(8,)), rounds=6)
ATTACK = fl.SignFlip(malicious=(3,))
CENTRAL = {"privatise": fl.CentralDP(noise_multiplier=1.0),
           "aggregate": fl.Mean(weights="uniform", denominator="expected")}


@pytest.fixture(autouse=True)
def in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module")
def two_rounds(tmp_path_factory):
    return fl.run(SMALL.changed(rounds=2), tmp_path_factory.mktemp("parent") / "run")


def tensors(run):
    return {name: run.tensor(name) for name in run.tensors().index}


def same_state(one, other):
    a, b = tensors(one), tensors(other)
    return a.keys() == b.keys() and all(torch.equal(a[name].nan_to_num(), b[name].nan_to_num()) for name in a)


def after(rounds):
    return {"on_round": lambda result: result.round == rounds}


def contents(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir()}


@pytest.mark.slow
def test_a_branch_shares_the_first_rounds_and_leaves_its_parent_alone(whole):
    before = contents(whole.path)
    branch = whole.branch(round=3, attack=ATTACK)
    assert contents(whole.path) == before and branch.path != whole.path and branch.status == "finished"
    assert branch.rows[:3] == whole.rows[:3] and branch.rows[3]["update_norm"] != whole.rows[3]["update_norm"]
    assert [(point.round, [*point.changes]) for point in branch.branch_points] == [(3, ["attack"])]
    assert (branch.experiment_at(3), branch.experiment_at(4).attack) == (whole.experiment, ATTACK)
    assert branch.clients.liar.tolist() == [False, False, False, True]


@pytest.mark.slow
def test_a_checkpoint_saves_the_recomputation(half, whole, monkeypatch):
    recomputed = whole.branch(round=3, attack=ATTACK)
    monkeypatch.setattr(branching, "Driver", None)
    assert same_state(fl.open_run(half).branch(attack=ATTACK), recomputed)


def test_a_new_learning_rate_matches_plain_pytorch():
    e = SMALL.changed(rounds=2, partition=fl.IID(clients=1), **{"local.batch": 10_000, "evaluate.validation": 0.0})
    parent = fl.run(e)
    model, data = fl.run(e.changed(rounds=1)).model(), e.task.load()
    torch.nn.functional.cross_entropy(model(data.x), data.y).backward()
    torch.optim.SGD(model.parameters(), lr=0.7).step()
    torch.testing.assert_close(parent.branch(1, **{"local.lr": 0.7}).model().state_dict(), model.state_dict())


@pytest.mark.slow
def test_branches_of_branches_need_no_other_folder(facts):
    root = fl.run(SMALL.changed(server=fl.recipe("fedadam").server))
    attacked = root.branch(2, attack=ATTACK)
    defended, early = attacked.branch(4, aggregate=fl.Median()), root.branch(1, aggregate=fl.Median())
    both, of_root = root.branch(2, attack=ATTACK, aggregate=fl.Median()), facts(root.path)
    shutil.rmtree(root.path)
    assert same_state(attacked.branch(2), attacked) and same_state(attacked.branch(2, aggregate=fl.Median()), both)
    shutil.rmtree(attacked.path)
    defended = fl.open_run(defended.path)
    assert [point.round for point in defended.branch_points] == [2, 4]
    assert facts(defended.branch(5).path) == facts(defended.path) and same_state(defended.branch(5), defended)
    assert facts(defended.branch(1).path) == of_root, "later changes are not inherited"
    assert same_state(defended.branch(1, aggregate=fl.Median()), early)


@pytest.mark.slow
@pytest.mark.parametrize("changes", [
    {"attack": ATTACK, "server": fl.recipe("fedadam").server},
    {"local": fl.recipe("scaffold").local, "aggregate": fl.Mean(weights="uniform"), "schedule.clients": (0, 1)}])
def test_a_branch_resumes_and_extends_exactly(changes, facts):
    parent = fl.run(SMALL.changed(**{"schedule.sampler": {"part": "poisson_sampler", "q": 0.4}}))
    straight = parent.branch(2, rounds=8, **changes)
    stopped, lost = (parent.branch(2, **changes, **after(3)) for _ in range(2))
    assert stopped.status == "stopped" and len(stopped.rows) == 3
    shutil.rmtree(parent.path)
    (lost.path / "snapshot.safetensors").unlink()
    for run in (stopped, lost):
        run = fl.open_run(run.path).resume().resume(rounds=8)
        tested = straight.history.accuracy.dropna()   # personalised models were also tested at the first end
        assert same_state(run, straight) and run.history.accuracy[tested.index].equals(tested)


@pytest.mark.slow
def test_state_is_kept_where_it_fits_and_else_starts_from_the_global_model():
    scaffold, prox = fl.ControlVariate(), fl.recipe("fedprox").local.correct[0]
    e = SMALL.changed(server=fl.recipe("fedadam").server, aggregate=fl.Mean(weights="uniform"),
                      **{"local.correct": (scaffold,)})
    parent = fl.run(e, **after(3))
    before = tensors(parent)

    def at_branch(**changes):
        return tensors(parent.branch(stop=lambda: True, **changes))

    kept = at_branch(**{"local.lr": 0.01, "server.lr": 0.5})
    assert kept.keys() == before.keys() and all(torch.equal(kept[name], before[name]) for name in before)
    moved = at_branch(**{"local.correct": (prox, scaffold)})
    variates = [name for name in before if "/0." in name]
    assert variates and all(torch.equal(moved[name.replace("/0.", "/1.")], before[name]) for name in variates)
    assert not any(name.startswith("memory/server") for name in at_branch(server=fl.ServerSGD()))
    personal = at_branch(personalise=fl.recipe("ditto").personalise)
    rows = next(tensor for name, tensor in personal.items() if "personalise" in name and name.endswith("rows"))
    assert torch.equal(rows[0], before["model"])


@pytest.mark.parametrize("changes", [
    {"net.hidden": (9,)}, {"seed": 1}, {"partition.clients": 5}, {"task": "adult"}, {"precision": "float64"},
    {"evaluate.validation": 0.5}, {"distribute": fl.LocalLayers(layers=("1.*",))}, CENTRAL,
    {"local": fl.PrivateSGD(noise_multiplier=1.0)},
    {"schedule": {"part": "buffered_async", "size": 2}, "distribute": "last_sent"},
    {"encode": fl.SecureAggregation()}, {"privatise": fl.LocalDP(noise_multiplier=1.0)}])
def test_a_change_that_needs_a_new_run_is_refused(two_rounds, changes):
    with pytest.raises(CannotContinue, match=r"fl\.run"):
        two_rounds.branch(1, **changes)
    assert not Path("runs").exists()


@pytest.mark.parametrize("arguments", [{"round": 0}, {"round": 7}, {"round": 2.5}, {"round": True}, {"round": 6},
                                       {"round": 3, "rounds": 3}, {"round": 3, "atack": None}])
def test_bad_arguments_leave_no_folder(whole, arguments):
    with pytest.raises(BadInput):
        whole.branch(**arguments)
    assert not Path("runs").exists()


POISSON = {"schedule.sampler": {"part": "poisson_sampler", "q": 0.5}}
TARGET = CENTRAL | {"privatise": fl.CentralDP(epsilon=4.0)}
DP_SGD = {"local": fl.PrivateSGD(noise_multiplier=1.0)}
TABLES = {"task": "two_gaussians", "evaluate.readings": (fl.Accuracy(), fl.Decomposition(epsilon=1.0))}
FTRL = CENTRAL | {"privatise": fl.CorrelatedNoise(noise_multiplier=1.0),
                  "schedule.sampler": {"part": "round_robin", "size": 2}}


@pytest.mark.slow
@pytest.mark.parametrize(("private", "changes"), [
    (CENTRAL, {"privatise.noise_multiplier": 2.0}), (CENTRAL, {"privatise": None}), (CENTRAL, POISSON),
    (CENTRAL, {"privatise.delta": 1e-3}), (CENTRAL, {"schedule.clients": (0, 1, 2)}),
    (TARGET, {"privatise.epsilon": 1.0}), (DP_SGD, {"local.batch": 8}),
    (DP_SGD, {"local.epochs": 2}), (DP_SGD, {"local.noise_multiplier": 2.0}), (DP_SGD, {"privatise": None}),
    (DP_SGD, {"schedule.clients": (0, 1)}),
    (FTRL, {"privatise.clip": 0.1}), (FTRL, {"rounds": 9}), (TABLES, {"evaluate.every": 2}),
    (TABLES, {"evaluate.readings.1.epsilon": 0.1}), ({"encode": fl.SecureAggregation()}, {"encode": "uncompressed"}),
    ({"privatise": fl.LocalDP(noise_multiplier=1.0)}, {"privatise": None})])
def test_a_change_of_the_privacy_account_is_refused(private, changes):
    parent = fl.run(SMALL.changed(rounds=4, **private), **after(2))
    with pytest.raises(CannotContinue):
        parent.branch(**changes)


@pytest.mark.slow
@pytest.mark.parametrize("private", [TARGET, {"local": fl.PrivateSGD(epsilon=3.0)}])
def test_fewer_rounds_keep_the_noise_of_a_target_epsilon(private):
    parent = fl.run(SMALL.changed(rounds=4, **private))
    columns = ["epsilon", "update_norm"]
    assert parent.branch(2, rounds=3).history[columns].equals(parent.history[columns].head(3))


@pytest.mark.slow
@pytest.mark.parametrize(("private", "changes"), [
    (CENTRAL, {"privatise.clip": 0.1}), (CENTRAL, {"rounds": 7}), (TARGET, {"attack": ATTACK}),
    (DP_SGD, {"local.lr": 0.5, "local.clip": 0.5, "aggregate": fl.Median()}), (FTRL, {"local.lr": 0.5}),
    (TABLES, {"attack": ATTACK}), ({"privatise": fl.LocalDP(noise_multiplier=1.0)}, {"aggregate": fl.Median()})])
def test_epsilon_accumulates_over_a_change(private, changes):
    e = SMALL.changed(rounds=4, **private)
    branch, straight = fl.run(e).branch(2, **changes), fl.run(e.changed(**changes))
    spent = [fl.privacy_guarantees(run)[0].by_round for run in (branch, straight)]
    assert spent[0] == pytest.approx(spent[1]) and spent[0][2] > spent[0][1] > 0


@pytest.mark.slow
def test_the_best_model_may_be_one_of_the_parents_rounds():
    parent = fl.run(SMALL.changed(**{"evaluate.keep_best": True, "local.lr": 0.5}))
    branch = parent.branch(3, attack=fl.SignFlip(malicious=1.0), server=fl.recipe("fedadam").server)
    assert branch.best_round <= 3
    then = fl.run(parent.experiment.changed(rounds=branch.best_round))
    torch.testing.assert_close(branch.model(best=True).state_dict(), then.model().state_dict(), rtol=0, atol=0)


def test_a_run_that_stopped_early_continues_with_other_settings():
    parent = fl.run(SMALL.changed(**{"evaluate.patience": 1, "evaluate.min_delta": 1.0}))
    assert len(parent.rows) == 2 and len(parent.branch(**{"local.lr": 0.5}).rows) == 3


@pytest.mark.slow
def test_rounds_that_do_not_repeat_are_reported():
    calls = []

    def rule(updates, weights):
        calls.append(1)
        return updates.mean(0) * len(calls)

    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        branch = fl.run(SMALL.changed(aggregate=rule)).branch(2)
    assert branching.NOT_REPEATED in [event.text for event in branch.events if isinstance(event, Warned)]
    assert any(branching.NOT_REPEATED in str(warning.message) for warning in caught)


@pytest.mark.slow
def test_a_users_model_and_training_function_are_passed_again_after_a_restart(monkeypatch):
    from fedlab_widgets.core.user_code import user_objects

    def net():
        return torch.nn.Sequential(torch.nn.Flatten(), torch.nn.Linear(64, 9), torch.nn.BatchNorm1d(9),
                                   torch.nn.Linear(9, 10))

    def train(model, loader, client):
        optimiser = torch.optim.SGD(model.parameters(), lr=0.1)
        for x, y in loader:
            optimiser.zero_grad()
            torch.nn.functional.cross_entropy(model(x), y).backward()
            optimiser.step()

    branch = fl.run(SMALL.changed(net=net(), local=train, rounds=4)).branch(2, local=fl.SGD())
    monkeypatch.setattr(user_objects, "_STORED", {})
    with pytest.raises(BadInput, match="not defined in this process"):
        fl.open_run(branch.path).branch(3)
    assert same_state(fl.open_run(branch.path).branch(3, net=net(), local=train), branch)


@pytest.mark.slow
def test_the_code_of_a_branch_repeats_it():
    branch = fl.run(SMALL).branch(2, attack=ATTACK).branch(4, aggregate=fl.Median(), **{"local.lr": 0.3})
    branch = branch.resume(rounds=7)
    exec(branch.code(), scope := {})
    assert same_state(scope["run"], branch)


@pytest.mark.slow
def test_what_describes_a_branch_tells_it_from_a_run_with_its_last_settings():
    branch = fl.run(SMALL).branch(2, attack=ATTACK).branch(4, aggregate=fl.Median())
    plain = fl.run(branch.experiment)
    assert "attack = none" in branch.methods_text() and "1 was malicious" in branch.methods_text()
    assert "after round 4" in branch._repr_html_()
    names = fl.list_runs().set_index("folder").name
    assert "2, 4" in names[str(branch.path)] and "branch" not in names[str(plain.path)]
    assert ["branch" in name for name in fl.compare([plain, branch]).data["run"].unique()] == [False, True]
    with pytest.raises(BadInput, match="branch"):
        fl.contributions(branch)


@pytest.mark.slow
@pytest.mark.parametrize("x", ["rounds", "MB"])
def test_figures_show_the_changes_and_the_parent(x):
    parent = fl.run(SMALL)
    branch, accuracy = parent.branch(2, attack=ATTACK, **after(4)), parent.history.accuracy.tolist()
    shutil.rmtree(parent.path)
    chart, columns = over_rounds.convergence(branch, x)
    assert list(chart.marks[0].y) == accuracy and chart.x.limits[1] == chart.marks[0].x[-1]
    assert list(chart.marks[-1].x) == [columns[over_rounds.AXES[x][0]][1]] * 2
    (branch.path / "parent.jsonl").unlink()
    assert len(over_rounds.convergence(branch, x).chart.marks) == len(chart.marks) - 1
    assert len(branch.figure("convergence", x).data) == len(branch.figure("communication").data) == 4


@pytest.mark.slow
def test_a_mitigation_is_compared_only_with_a_run_that_had_the_same_history():
    e = fl.Experiment(task=fl.TwoGaussians(), rounds=2, partition=fl.IID(clients=3))
    parent, reweighing = fl.run(e), ({"part": "reweigh"},)
    fl.run(e.changed(fairness=reweighing)).branch(1, fairness=())
    fl.run(e.changed(server=fl.recipe("fedadam").server)).branch(1, server=e.server)
    assert without_remedy(parent.branch(1, fairness=reweighing)).path == parent.path


def test_the_privacy_report_keeps_what_earlier_settings_disclosed():
    parent = fl.run(SMALL.changed(rounds=3, **DP_SGD))
    report = parent.branch(2, aggregate=fl.Mean(weights="uniform")).privacy_report()
    assert "round 2" in report["sample count"].content and report["update"] == parent.privacy_report()["update"]
    assert report.warnings and not parent.privacy_report().warnings
