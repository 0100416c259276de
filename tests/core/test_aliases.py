"""Exact synonyms, other spellings and positional arguments give the very value that our own names give."""

import asyncio
import re
import warnings

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.spec.aliases import TABLE, main_field
from fedlab_widgets.core.spec.part import lookup
from fedlab_widgets.experiments.paths import value_at
from fedlab_widgets.widgets.state.curves.proposals import proposed_axis
from fedlab_widgets.widgets.state.settings.main_controls import AXES, CONTROLS

from ..api.constructor_stubs import aliases_of, american

pytestmark = pytest.mark.slow

QUICK = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), net=fl.Logistic(), rounds=2)
FRAME = pd.DataFrame({"a": np.linspace(-1, 1, 40), "g": [*"uuvv"] * 10, "out": [0, 1] * 20})
PRIVATE = QUICK.changed(local=fl.SGD(lr=0.2).private(8), partition=fl.Dirichlet(clients=4), attack=fl.LabelFlip())
SAMPLES_TWO = fl.Synchronous(sampler=fl.UniformSampler(m=2))


@pytest.mark.parametrize(
    "theirs, ours",
    [
        ("fl.SGD(batch_size=16, learning_rate=0.3)", "fl.SGD(batch=16, lr=0.3)"),
        ("fl.Adam(local_epochs=2)", "fl.Adam(epochs=2)"),
        ("fl.FedAdam(eta=0.3, beta_1=0.5)", "fl.FedAdam(lr=0.3, beta1=0.5)"),
        ("fl.FedProx(0.3, aggregator='median')", "fl.FedProx(mu=0.3, aggregate=fl.Median())"),
        ("fl.Dirichlet(0.1, num_partitions=20)", "fl.Dirichlet(alpha=0.1, clients=20)"),
        ("fl.SignFlip(0.4)", "fl.SignFlip(malicious=0.4)"),
        ("fl.LabelFlip(malicious=[1])", "fl.LabelFlip(malicious=(1,))"),
        ("fl.Quantize()", "fl.Quantise()"),
        ("fl.aggregate.CenteredClipping()", "fl.CentredClipping()"),
        ("fl.SecureAggregation(neighbors=4)", "fl.SecureAggregation(neighbours=4)"),
        ("fl.Synchronous(clients_per_round=2)", "SAMPLES_TWO"),
        ("fl.SGD().private(target_epsilon=8, max_grad_norm=2)", "fl.SGD().private(8, clip=2)"),
        ("fl.SGD(steps=3).private(local_epochs=2)", "fl.SGD(steps=3).private(epochs=2)"),
        ("fl.Experiment(fl.Digits(), model='cnn', num_rounds=3)", "fl.Experiment(task='digits', net='cnn', rounds=3)"),
        ("fl.Experiment(privacy='central_dp')", "fl.Experiment(privatise='central_dp')"),
        ("fl.Experiment(local={'part': 'sgd', 'batch_size': 8})", "fl.Experiment(local=fl.SGD(batch=8))"),
        ("fl.Experiment(clients_per_round=2)", "fl.Experiment(schedule=SAMPLES_TWO)"),
        (
            "fl.Experiment(num_clients=4, lr=0.3)",
            "fl.Experiment().changed(**{'partition.clients': 4, 'local.lr': 0.3})",
        ),
        (
            "fl.Experiment(method=fl.FedProx(), batch_size=8)",
            "fl.Experiment(method=fl.FedProx(), local=fl.SGD(batch=8))",
        ),
        (
            "fl.Experiment(local=fl.SGD().private(8), momentum=0.5)",
            "fl.Experiment(local=fl.SGD(momentum=0.5).private(8))",
        ),
        ("QUICK.changed(local__lr=0.3)", "QUICK.changed(**{'local.lr': 0.3})"),
        ("QUICK.changed(optimizer=fl.Adam(), optimizer__batch_size=8)", "QUICK.changed(local=fl.Adam(batch=8))"),
        ("QUICK.changed(method=fl.FedProx(), method__proximal_mu=1)", "QUICK.changed(method=fl.FedProx(mu=1))"),
        ("QUICK.changed(method=fl.FedLC(), local__learning_rate=1)", "QUICK.changed(method=fl.FedLC(), lr=1)"),
        (
            "QUICK.changed(attack='sign_flip', attack__malicious=0.5)",
            "QUICK.changed(attack=fl.SignFlip(malicious=0.5))",
        ),
        ("QUICK.changed(clients_per_round=2)", "QUICK.changed(schedule=SAMPLES_TWO)"),
        ("QUICK.changed(fraction_train=0.5)", "QUICK.changed(schedule__sampler=fl.FractionSampler(0.5))"),
        ("QUICK.changed(fraction_fit=0.5).changed(clients_per_round=2)", "QUICK.changed(schedule=SAMPLES_TWO)"),
        ("fl.recipe('fedprox').changed(num_rounds=3)", "fl.recipe('fedprox').changed(rounds=3)"),
        ("fl.IidPartitioner(num_partitions=5)", "fl.IID(clients=5)"),
        ("fl.Quantise(bits=8).bits", "8"),
        ("fl.Ditto(lam=0.3)", "fl.Ditto(mu=0.3)"),
        ("QUICK.changed(client_dropout=0.2)", "QUICK.changed(schedule=fl.Synchronous(dropout=0.2))"),
        ("fl.MLP([16])", "fl.MLP(hidden=(16,))"),
        ("QUICK.changed(strategy=fl.FedAdam())", "QUICK.changed(method=fl.FedAdam())"),
        ("PRIVATE.changed(target_epsilon=2)", "PRIVATE.changed(local__epsilon=2)"),
        ("PRIVATE.changed(alpha=2, malicious=0.5)", "PRIVATE.changed(partition__alpha=2, attack__malicious=0.5)"),
        ("PRIVATE.changed(method=fl.GCE(), epsilon=2)", "PRIVATE.changed(method=fl.GCE(), local__epsilon=2)"),
        ("fl.Experiment(method=fl.FedProx(), mu=2)", "fl.Experiment(method=fl.FedProx(mu=2))"),
        ("fl.from_dataframe(FRAME, target='out', group='g')", "fl.from_frame(FRAME, 'out', sensitive='g')"),
    ],
)
def test_other_names_give_the_same_value(theirs, ours):
    assert eval(theirs) == eval(ours)
    assert repr(eval(theirs)) == repr(eval(ours))


def test_every_alias_and_main_argument_of_every_class_reaches_its_field():
    classes = {entry.load() for entry in fl._CLASSES.values()} | {fl.Evaluation}
    for cls in classes:
        assert cls is fl.Evaluation or getattr(fl, american(cls.__name__)) is cls
        if cls.model_config["extra"] == "allow":
            continue
        for alias, field in aliases_of(cls).items():
            assert alias == field or cls._by_field((), {alias: 7}) == {field: 7} and field in cls.model_fields
        if main := main_field(cls):
            assert cls._by_field((7,), {}) == {main: 7} and main in cls.model_fields, cls
    listed = {name for names in TABLE["positional"].values() for name in names.split()}
    assert listed <= {*fl._CLASSES, "Experiment", "attack"}


@pytest.mark.parametrize(
    "code",
    [
        "fl.SGD(batch=8, batch_size=8)",
        "fl.SGD(batch_size=8, local_batch_size=8)",
        "fl.TopK(0.1, fraction=0.1)",
        "fl.TopK(0.1, True)",
        "fl.CentralDP(1.0)",
        "fl.Quantise(bits=8, levels=3)",
        "fl.Quantise(bits=1)",
        "fl.PrivateSGD(3)",
        "fl.SignFlip(malicious=0.2, malicious_fraction=0.2)",
        "fl.SGD().private(3, target_epsilon=3)",
        "fl.Synchronous(sampler='poisson_sampler', clients_per_round=2)",
        "fl.Experiment(model='cnn', net='cnn')",
        "fl.Experiment(lr=0.1, local__lr=0.1)",
        "fl.Experiment(local=fl.SGD(lr=0.1), lr=0.3)",
        "fl.Experiment(local=fl.SGD(steps=2), local_epochs=3)",
        "fl.Experiment(method=fl.FedProx(mu=1), proximal_mu=2)",
        "fl.Experiment(schedule=SAMPLES_TWO, clients_per_round=3)",
        "fl.Experiment(schedule=fl.Synchronous('poisson_sampler'), clients_per_round=3)",
        "fl.Synchronous(clients_per_round=1.0)",
        "QUICK.changed(local__lr=0.1, **{'local.lr': 0.1})",
        "QUICK.changed(local__batch=8, local__batch_size=8)",
        "QUICK.changed(clients_per_round=2, schedule__sampler='poisson_sampler')",
        "QUICK.changed(clients_per_round=2, method=fl.FedBuff(size=2))",
        "QUICK.changed(clients_per_round=1.0)",
        "QUICK.changed(clients_per_round=2, fraction_fit=0.5)",
        "QUICK.changed(fraction_fit=2)",
        "fl.sweep(QUICK, {'clients_per_round': [2, 1.0]})",
        "QUICK.changed(epsilon=3)",
        "QUICK.changed(dropout=0.2)",
        "QUICK.changed(aggregate=fl.FedMGDA(), epsilon=0.5)",
        "PRIVATE.changed(encode=fl.TopK(), fraction=0.5)",
        "fl.from_frame(FRAME, 'out', target='out')",
        "fl.sweep(QUICK, {'rounds': [1], 'num_rounds': [1]})",
    ],
)
def test_two_names_and_unclear_positions_are_refused(code):
    with pytest.raises(fl.BadInput):
        eval(code)


def test_a_near_synonym_is_refused():
    for near in {name for names in TABLE["near"].values() for name in names.split()}:
        with pytest.raises(fl.BadInput):
            fl.Experiment(**{near: 3})


def test_clients_per_round_keeps_a_sampler_that_has_a_count():
    by_size = QUICK.changed(schedule__sampler=fl.BySize(m=3))
    assert by_size.changed(clients_per_round=2).schedule.sampler == fl.BySize(m=2)


@pytest.mark.parametrize("fraction, clients, count", [(0.29, 100, 29), (0.5, 7, 3), (0.01, 7, 1), (1.0, 7, 7)])
def test_a_fraction_of_the_clients_follows_their_number(fraction, clients, count):
    sampler = QUICK.changed(fraction_fit=fraction).changed(clients=clients).schedule.sampler
    key = torch.tensor(3)
    assert torch.equal(sampler.draw(clients, 1, key), fl.UniformSampler(m=count).draw(clients, 1, key))
    assert sampler.participation(clients) == fl.UniformSampler(m=count).participation(clients)


@pytest.mark.parametrize(
    "changes, cls",
    [
        ({"privatise": fl.CentralDP(), "aggregate": fl.Median()}, fl.CentralDP),
        ({"privatise": fl.CentralDP(), "schedule": fl.BufferedAsync(size=2)}, fl.BufferedAsync),
        ({"encode": fl.SecureAggregation(), "aggregate": fl.Median()}, fl.SecureAggregation),
        ({"encode": fl.TopK(), "method": fl.FedNova()}, fl.Uncompressed),
        ({"method": fl.FedBuff(), "privatise": fl.CentralDP()}, fl.Synchronous),
        ({"schedule": {"part": "BufferedAsync", "dropout": 0.1}}, fl.Synchronous),
        ({"schedule": "Synchronus"}, fl.Synchronous),
        ({"privatise": "dp"}, fl.CentralDP),
        ({"privatise": "correlated_noise", "schedule__sampler": fl.PoissonSampler(0.5)}, fl.PoissonSampler),
    ],
)
def test_a_refusal_calls_a_part_by_a_name_that_selects_it(changes, cls):
    with pytest.raises(fl.BadInput) as refusal:
        fl.run(QUICK.changed(**changes), progress=False)
    words = re.findall(r"\w+", str(refusal.value))
    assert {cls.__name__, cls.name} & {*words}
    assert lookup(cls.slot, cls.__name__) is cls


def test_a_users_part_with_a_built_in_key_keeps_its_name_in_a_refusal():
    @fl.part
    class Gaussian(fl.CentralDP):
        pass

    with pytest.raises(fl.BadInput) as refusal:
        QUICK.changed(privatise=Gaussian(), aggregate=fl.Median())
    words = re.findall(r"\w+", str(refusal.value))
    assert "Gaussian" in words and "CentralDP" not in words


def test_the_name_of_every_class_selects_it():
    for slot, shelf in fl.catalogue().items():
        for cls in shelf.values():
            if getattr(fl, cls.__name__, None) is cls:
                assert lookup(slot, cls.__name__) is cls

    @fl.part
    class TopK(fl.TopK):
        pass

    assert type(QUICK.changed(encode="TopK").encode) is TopK


def test_a_seed_for_the_run_is_the_experiments(tmp_path):
    assert fl.run(QUICK, tmp_path / "run", seed=7, progress=False).experiment == QUICK.changed(seed=7)


def test_a_users_own_name_is_never_an_alias(tmp_path):
    class OwnRate(fl.Method):
        learning_rate: float = 1.0

    def train(model, loader, client, batch_size=4):
        pass

    assert (
        QUICK.changed(method=OwnRate(), local__learning_rate=2).local
        == QUICK.changed(method=OwnRate(learning_rate=2)).local
    )
    assert QUICK.changed(local=train, local__batch_size=2).local.keywords == {"batch_size": 2}
    axes = {"method": [fl.FedAvg(), OwnRate()], "local.learning_rate": [2.0]}
    assert [*fl.sweep(QUICK, axes, seeds=1, out=tmp_path, progress=False).axes] == [*axes]


def test_a_sweep_under_other_names_reuses_the_same_runs(tmp_path):
    options = {"seeds": 1, "out": tmp_path, "progress": False, "workers": 1}
    theirs = fl.sweep(QUICK, {"clients_per_round": iter([1, 3]), "local__batch_size": [64]}, **options)
    assert [theirs.runs(count, 64)[0].history.trips.iloc[-1] for count in (1, 3)] == [2, 6]
    folders = sorted(tmp_path.rglob("spec.json"))
    ours = fl.sweep(
        QUICK.changed(schedule=fl.Synchronous(sampler="uniform_sampler")),
        {"schedule.sampler.m": [1, 3], "local.batch": [64]},
        **options,
    )
    assert ours.table().equals(theirs.table()) and sorted(tmp_path.rglob("spec.json")) == folders


def test_a_method_or_a_torch_optimiser_in_a_slot_is_one_problem():
    for changes in ({"fairness": fl.FairFed()}, {"optimizer": torch.optim.Adam([torch.zeros(1)])}):
        assert len(QUICK.problems(**changes)) == 1


def test_an_assignment_is_refused_and_changes_nothing():
    for spec, name in ((QUICK, "rounds"), (QUICK.partition, "clients")):
        with pytest.raises(fl.BadInput):
            setattr(spec, name, 7)
        assert getattr(spec, name) != 7


def test_a_keyword_without_its_slot_is_tuned_for_the_methods_that_have_it(tmp_path):
    axes, options = {"strategy": [fl.FedAvg(), fl.FedProx()]}, {"seeds": 1, "tune_seeds": 1, "progress": False}
    with warnings.catch_warnings(action="ignore"):  # the best value is at an end of so small a grid
        found = fl.sweep(QUICK, axes, out=tmp_path, tune={"proximal_mu": [0.01, 1.0]}, **options)
    assert found.data["method.mu"].notna().tolist() == [False, True]


def test_the_lab_shows_a_setting_under_any_name(tmp_path):
    lab = fl.Lab(QUICK, show=["clients_per_round", "learning_rate", "local__batch_size"], out=tmp_path)
    assert lab.form.only == ("schedule.sampler.m", "local.lr", "local.batch")
    lab.close()


@pytest.mark.parametrize("keyword", ["clients_per_round", "fraction_fit"])
@pytest.mark.parametrize(
    "changes",
    [{}, {"clients_per_round": 3}, {"fraction_fit": 0.28}, {"clients_per_round": 3, "schedule__unseen": 0.5}],
)
def test_showing_a_control_keeps_the_participation(tmp_path, keyword, changes):
    experiment = QUICK.changed(clients=20, **changes)
    lab = fl.Lab(experiment, show=[keyword], out=tmp_path)
    assert lab.experiment.participation(20) == experiment.participation(20)
    lab.close()


@pytest.mark.parametrize("keyword", ["clients_per_round", "fraction_fit"])
@pytest.mark.parametrize("sampler", [fl.PoissonSampler(0.5), fl.RoundRobin(size=2)])
def test_showing_a_control_never_replaces_another_way_of_sampling(tmp_path, keyword, sampler):
    with pytest.raises(fl.BadInput):
        fl.Lab(QUICK.changed(schedule__sampler=sampler), show=[keyword], out=tmp_path)


def test_a_fraction_is_reported_in_whole_clients(tmp_path):
    experiment = QUICK.changed(clients=6, fraction_fit=0.4, rounds=1)
    lab = fl.Lab(experiment, out=tmp_path)
    control = lab.control("participation")
    assert control.value == 33.3
    control.value = 83.3
    assert lab.experiment.participation(6).sampled == 5
    lab.close()
    run = fl.run(experiment, tmp_path / "run", progress=False)
    assert fl.UniformSampler(2).phrase() in run.methods_text()


def test_a_users_sampler_keeps_its_own_sentence_in_the_methods_text(tmp_path):
    class Rota(fl.FractionSampler):
        def phrase(self):
            return "a rota chose the clients"

    run = fl.run(QUICK.changed(schedule__sampler=Rota(fraction=0.5), rounds=1), tmp_path / "run", progress=False)
    assert Rota().phrase() in run.methods_text()


@pytest.mark.parametrize("changes", [{"fraction_fit": 0.5}, {"clients_per_round": 2}])
def test_the_participation_control_counts_the_clients_of_a_column(tmp_path, changes):
    task = fl.from_frame(FRAME.assign(site=[*"pqrst"] * 8), "out", client="site")
    lab = fl.Lab(fl.Experiment(task=task, **changes), out=tmp_path)
    assert lab.control("participation").value == 40
    lab.close()


@pytest.mark.parametrize("sampler", [fl.FractionSampler, fl.PoissonSampler])
def test_the_participation_control_keeps_a_sampler_that_has_a_share(tmp_path, sampler):
    lab = fl.Lab(QUICK.changed(schedule__sampler=sampler(0.5)), out=tmp_path)
    control = lab.control("participation")
    assert control.value == 50
    control.value = 75
    assert lab.experiment.schedule.sampler == sampler(0.75)
    lab.close()


def test_a_control_is_that_of_its_key(tmp_path):
    lab = fl.Lab(PRIVATE, out=tmp_path)
    for key in CONTROLS.keys() - {"device"}:
        assert [*lab.control(key).cells[0]] == [key]
    lab.control("privatise").value = ""
    assert not lab.experiment.local.protected_unit
    lab.close()


def test_an_axis_takes_the_names_of_classes(tmp_path):
    lab = fl.Lab(QUICK, out=tmp_path)
    attacks = proposed_axis(lab._state.settings, "attack").with_values(["SignFlip"])
    assert [*attacks.values.values()] == [fl.SignFlip.name]
    lab.close()


@pytest.mark.parametrize(
    "experiment, eligible",
    [
        (QUICK, 4),
        (QUICK.changed(clients=10, schedule__unseen=0.5), 5),
        (fl.Experiment(task=fl.from_frame(FRAME.assign(site=[*"pqrst"] * 8), "out", client="site")), 5),
    ],
)
def test_the_lab_proposes_no_more_clients_per_round_than_are_eligible(tmp_path, experiment, eligible):
    lab = fl.Lab(experiment.changed(clients_per_round=2), out=tmp_path)
    proposed = proposed_axis(lab._state.settings, "clients_per_round").values.values()
    assert [*proposed] == [*range(1, eligible + 1)]
    lab.close()


@pytest.mark.parametrize("value", [0.5, 50])
def test_the_advice_for_a_participation_gives_that_share(value):
    with pytest.raises(fl.BadInput) as refusal:
        QUICK.changed(participation=value)
    advised = eval(re.search(r"experiment\.changed\(.*?\)", str(refusal.value))[0], {"experiment": QUICK})
    assert advised.participation(4).sampled == 2


def test_the_lab_refuses_to_vary_a_number_beyond_its_range(tmp_path):
    lab = fl.Lab(QUICK.changed(fraction_fit=0.5), out=tmp_path)
    cases = {"fraction_fit": [0.5, 20], "lr": iter([-1, 0.1]), "clients_per_round": [1, 2], "rounds": [0, 2]}
    for name, values in cases.items():
        with pytest.raises(fl.BadInput):
            lab.vary(name, values)
    with pytest.raises(fl.BadInput):
        lab.vary([0.1, 0.2])
    assert not lab.sweeps
    lab.close()


@pytest.mark.parametrize(
    "name, path, values",
    [
        ("learning_rate", "local.lr", [0.1, 0.2]),
        ("max_grad_norm", "local.clip", [0.5, 2]),
        ("num_clients", "partition.clients", [2, 3]),
        ("clients_per_round", "schedule.sampler.m", [1, 3]),
    ],
)
def test_the_lab_varies_a_setting_under_any_name(tmp_path, name, path, values):
    lab = fl.Lab(QUICK.changed(local=fl.SGD().private(8), clients_per_round=2, rounds=1), out=tmp_path)
    lab.vary(name, values, seeds=1)
    asyncio.run(lab.wait())
    trained = [fl.open_run(spec.parent).experiment for spec in tmp_path.rglob("spec.json")]
    assert {*values} <= {value_at(e, path) for e in trained}
    lab.close()


@pytest.mark.parametrize("key", sorted({*AXES.values()}))
def test_the_lab_varies_each_control_over_values_that_it_would_propose(tmp_path, key):
    with_groups = QUICK.changed(task=fl.from_frame(FRAME, "out", sensitive="g"))
    lab = fl.Lab((with_groups if key == "fairness" else PRIVATE).changed(rounds=1), out=tmp_path)
    values = [*proposed_axis(lab._state.settings, key).values][:2]
    lab.vary(key, values, seeds=1)
    asyncio.run(lab.wait())
    assert [*lab._state.selected_curves.axis.values] == values
    trained = {fl.open_run(spec.parent).experiment.to_json() for spec in tmp_path.rglob("spec.json")}
    assert len(trained) == 2
    lab.close()


def test_the_advice_for_a_missing_member_names_members_that_exist(tmp_path):
    run = fl.run(QUICK, tmp_path / "run", progress=False)
    owners = {"run": run, "sweep": fl.sweep(QUICK, seeds=1, out=tmp_path / "sweep", progress=False), "spec": QUICK}
    owners["figure"] = run.plot("test_loss")
    for kind, entries in TABLE["members"].items():
        for advice, names in entries.items():
            for owner, member in re.findall(r"\b(run|sweep|figure|experiment|fl)\.(\w+)", advice):
                assert hasattr({**owners, "experiment": QUICK, "fl": fl}[owner], member), advice
            for name in names.split():
                with pytest.raises(AttributeError, match=re.escape(advice)):
                    getattr(owners[kind], name)
