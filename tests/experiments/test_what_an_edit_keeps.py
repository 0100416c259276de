"""An edit keeps everything that it does not name, or is refused: in Python, a sweep, the menus and a request alike."""

import random

import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.wishes.wish import interpret
from fedlab_widgets.studies import sweep_methods
from fedlab_widgets.studies.sweep_rows import Rows
from fedlab_widgets.widgets.state.settings.conflicts import Conflicts
from fedlab_widgets.widgets.state.settings.first_screen import choose
from fedlab_widgets.widgets.state.settings.settings import Settings

PLAIN = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=10), rounds=1)
DEFENDED = PLAIN.changed(attack=fl.SignFlip(malicious=0.2), aggregate=fl.Median(), encode=fl.TopK())
TERMS = {"epsilon": 2.0, "delta": 1e-6, "clip": 2.0, "budget_rounds": 5, "secret_noise": True}
PRIVATE = PLAIN.changed(local=fl.SGD().private(**TERMS))


def train(model, loader, client):
    pass


def rows(e, **axes):
    named = {path: {str(i): value for i, value in enumerate(values)} for path, values in axes.items()}
    return [*Rows(sweep_methods.without_varied_method(e, named), named, (), None, "cpu", {}).cells.values()]


@pytest.mark.parametrize("method", [fl.FedAvg(), fl.FedProx(), fl.FedNTD()], ids=repr)
def test_a_new_optimiser_keeps_dp_sgd_and_the_method(method):
    private = PRIVATE.changed(method=method)
    expected = PLAIN.changed(method=method, local=fl.Adam(lr=0.01).private(**TERMS))
    assert private.changed(local=fl.Adam(lr=0.01)) == expected
    assert PRIVATE.changed(local=fl.Adam(lr=0.01), method=method) == expected
    assert rows(private, local=[fl.Adam(lr=0.01)]) == [expected]
    assert private.changed(privatise=None) == PLAIN.changed(method=method)
    assert private.changed(local=fl.Adam(), privatise=None) == PLAIN.changed(method=method, local=fl.Adam())


def test_dp_sgd_stays_beneath_a_method_that_is_given_by_its_slot():
    assert PRIVATE.changed(local=fl.FedNTD()).local == PRIVATE.changed(method=fl.FedNTD()).local
    held = PRIVATE.changed(method=fl.FedNTD()).changed(local__base_optimiser=fl.Adam())
    assert held == PLAIN.changed(method=fl.FedNTD(), local=fl.Adam().private(**TERMS))


def test_no_new_local_training_drops_the_privacy_of_another_class():
    class Strict(fl.PrivateSGD):
        epsilon: float | None = 1.0

    for start in (PLAIN.changed(local=Strict()), fl.recipe("bag-labels")):
        for local in (fl.SGD(lr=0.05), fl.Adam(), fl.FedNTD(), train):
            for method in ({}, {"method": fl.FedAdam()}) if isinstance(start.local, Strict) else ({},):
                kept = outcome(start.changed, local=local, **method)
                assert kept is None or kept["local"].protected_unit, (start, local, method)


def test_a_changed_mean_is_refused_under_central_dp():
    class Amplified(fl.Mean):
        def fold(self, total, rows, weights):
            return super().fold(total, 100 * rows, weights)

    e = PLAIN.changed(aggregate=Amplified(weights="uniform", denominator="expected"))
    assert e.problems() == []
    assert [problem.paths for problem in e.problems(privatise=fl.CentralDP())] == [("aggregate", "privatise")]


def test_an_axis_that_has_dp_sgd_among_its_values_varies_the_privacy():
    assert [e.is_private for e in rows(PRIVATE, local=[fl.SGD(), fl.PrivateSGD()])] == [False, True]
    assert [e.is_private for e in rows(PRIVATE, local=[fl.SGD(), fl.Adam()])] == [True, True]
    assert [e.is_private for e in rows(PRIVATE, method=[fl.FedProx(), {"local": fl.Adam()}])] == [True, True]


@pytest.mark.parametrize(
    "start, changes, removal",
    [
        (PLAIN.changed(method=fl.SCAFFOLD()), {"local": fl.Adam()}, {"method": None}),
        (PLAIN.changed(method=fl.FedNova()), {"local": fl.Adam()}, {"method": None}),
        (PLAIN.changed(method=fl.PFedMe()), {"local": fl.Adam()}, {"method": None}),
        (PLAIN.changed(method=fl.FedBuff()), {"schedule": fl.Synchronous()}, {"method": None}),
        (PLAIN.changed(method=fl.KMeans()), {"net": fl.MLP()}, {"method": None}),
        (PRIVATE, {"local": train}, {"privatise": None}),
        (DEFENDED, {"method": "krum"}, {"aggregate": None}),
        (DEFENDED, {"method": fl.FedPAQ()}, {"encode": None}),
        (PLAIN.changed(aggregate=fl.Median()), {"method": "gossip"}, {"aggregate": None}),
        (PLAIN.changed(fairness=fl.QFFL()), {"method": fl.FedLC()}, {"fairness": None}),
        (PLAIN.changed(fairness=fl.QFFL(q=3)), {"method": fl.QFedAvg()}, {"fairness": None}),
    ],
)
def test_what_cannot_stay_is_refused_with_the_code_that_removes_it(start, changes, removal):
    with pytest.raises(fl.BadInput) as caught:
        start.changed(**changes)
    assert removal in caught.value.problems[0].changes
    code = str(caught.value).rpartition(" add ")[2]
    assert eval(f"start.changed(**changes, {code})") == start.changed(**changes, **removal)
    with pytest.raises(fl.BadInput):
        rows(start, **{path: [value] for path, value in changes.items()})


@pytest.mark.parametrize("start", [PRIVATE, PLAIN.changed(local=fl.FedLC())], ids=["DP-SGD", "method"])
def test_an_optimiser_that_was_meant_as_a_baseline_is_refused(start):
    with pytest.raises(fl.BadInput):
        start.changed(local=fl.SGD())


def test_choices_stay_through_any_sequence_of_methods():
    chosen = {"aggregate": fl.Krum(f=1), "encode": fl.Quantise(), "personalise": fl.FineTune()}
    for momentum in (PLAIN.changed(server=fl.ServerMomentum(), name=name) for name in ("fedavg", "mine")):
        assert momentum.changed(method=fl.FedProx()).server == momentum.server
    for name in ({}, {"name": "mine"}):
        e = start = PLAIN.changed(attack=fl.SignFlip(malicious=0.1), **chosen, **name)
        for method in (fl.FedProx(), fl.FedAdam(), fl.FedNTD(), "scaffold", fl.FedAvg()):
            e = fl.Experiment.from_json(e.changed(method=method).to_json())
            assert {slot: getattr(e, slot) for slot in chosen} == chosen
        assert e == start


@pytest.mark.parametrize(
    "method",
    ["krum", "gossip", "fine-tuning", fl.FedPAQ(), fl.QFedAvg(), fl.FedAdam(), fl.FedProx(aggregate=fl.Median())],
    ids=str,
)
def test_the_parts_of_the_former_method_leave(method):
    assert PLAIN.changed(method=method).changed(method=fl.FedAvg()) == PLAIN
    named = PLAIN.changed(name="mine")
    for e in (named.changed(method=method), PLAIN.changed(method=method).changed(name="mine")):
        exec(e.to_python(), scope := {})
        for twin in (e.changed(seed=0), fl.Experiment.from_json(e.to_json()), scope["experiment"]):
            assert twin.changed(method=fl.FedAvg()) == named
    beside = PLAIN.changed(fairness=fl.PropFair()) if method == fl.QFedAvg() else PLAIN
    assert beside.changed(method=method).changed(method=fl.FedProx()) == beside.changed(method=fl.FedProx())


def test_the_name_of_a_recipe_does_not_turn_a_choice_into_its_method():
    recipe = PLAIN.changed(method="krum")
    chosen = PLAIN.changed(aggregate=recipe.aggregate, name="krum")
    assert dict(chosen) == dict(recipe)
    assert chosen != recipe
    for e, aggregate in ((chosen, recipe.aggregate), (recipe, fl.Mean())):
        exec(e.to_python(), scope := {})
        for twin in (e, fl.Experiment.from_json(e.to_json()), scope["experiment"]):
            assert twin == e
            assert twin.changed(method=fl.FedProx()).aggregate == aggregate
    assert "_from_method" not in recipe.to_json()  # as in the specs that earlier releases stored
    assert PLAIN.changed(local=train, name="mine").changed(local=fl.SGD()) == PLAIN.changed(name="mine")


@pytest.mark.parametrize(
    "method, slot, part",
    [
        ("krum", "aggregate", fl.Krum(f=3)),
        (fl.FedPAQ(), "encode", fl.Quantise(levels=8)),
        (fl.FedAvgM(), "server", fl.ServerMomentum(lr=0.5)),
        (fl.FairFed(), "fairness", (fl.Reweigh(),)),
    ],
    ids=str,
)
def test_a_part_that_is_typed_over_the_methods_own_is_a_choice(method, slot, part):
    e = fl.Experiment(method=method).changed(**{slot: part})
    assert getattr(e.changed(method=fl.FedProx()), slot) == part


def test_the_mean_of_central_dp_leaves_with_it():
    assert PLAIN.changed(privatise=fl.CentralDP()).changed(method="krum", privatise=None) == PLAIN.changed(
        method="krum"
    )


def test_a_request_adds_what_it_names():
    both = by_request(PRIVATE, "add central DP with epsilon 1")
    assert both == PRIVATE.changed(privatise=fl.CentralDP(epsilon=1))
    assert by_request(both, "no central DP").local == PRIVATE.local
    e = fl.Experiment(method=fl.FedProx(mu=0.3))
    assert by_request(e, "add reweighing") == e.changed(fairness=fl.Reweigh())


def test_a_recipe_keeps_its_edited_arguments_in_its_own_row():
    recipe = fl.recipe("krum").changed(aggregate__f=1, encode=fl.Float16())
    baseline, own, other = rows(recipe, method=["fedavg", "krum", "multi-krum"])
    assert [baseline.aggregate, own.aggregate] == [fl.Mean(), fl.Krum(f=1)]
    assert other.aggregate == fl.recipe("multi-krum").aggregate
    assert {(e.attack, e.encode) for e in (baseline, own, other)} == {(recipe.attack, fl.Float16())}


def test_a_row_that_would_equal_fedavgs_is_refused():
    with pytest.raises(fl.BadInput):
        rows(PLAIN.changed(aggregate=fl.recipe("krum").aggregate), method=["fedavg", "krum"])


def test_none_switches_a_slot_off():
    parts = {
        "distribute": fl.LocalLayers(),
        "fairness": fl.QFFL(),
        "personalise": fl.FineTune(),
        "encode": fl.TopK(),
        "network": fl.AccessLines(),
        "attack": fl.SignFlip(),
        "privatise": fl.LocalDP(),
        "aggregate": fl.Median(),
        "server": fl.ServerMomentum(),
        "probe": fl.LabelInference(),
    }
    for slot, part in parts.items():
        assert PLAIN.changed(**{slot: part}).changed(**{slot: None}) == PLAIN
        assert fl.Experiment(**{slot: None}) == fl.Experiment()


BESIDE_BASELINES = [
    {"aggregate": fl.Krum(), "attack": fl.SignFlip(malicious=0.2), "encode": fl.TopK()},
    {"privatise": fl.DistributedDP(), "encode": fl.SecureAggregation(), "clients_per_round": 5},
    {"privatise": fl.CentralDP(), "server": fl.ServerSGD(lr=0.5)},
    {"local": fl.PrivateSGD(shared_by="auto"), "encode": fl.SecureAggregation()},
    {"fairness": fl.QFFL(), "attack": fl.LabelFlip(malicious=0.2), "probe": fl.LabelInference()},
]


@pytest.mark.parametrize("baseline", [fl.Centralised(), fl.LocalOnly()], ids=repr)
@pytest.mark.parametrize("changes", BESIDE_BASELINES, ids=" ".join)
def test_a_baseline_omits_what_does_not_apply_to_it(baseline, changes):
    setting = PLAIN.changed(**changes)
    e = setting.changed(method=baseline)
    assert e.problems() == []
    assert (e.aggregate, e.encode, e.server) == (PLAIN.aggregate, PLAIN.encode, PLAIN.server)
    assert (e.privatise, e.fairness, e.probe) == (None, (), ())
    assert e.local.protected_unit == setting.local.protected_unit
    assert rows(setting, method=[fl.FedAvg(), baseline]) == [setting, e]


@pytest.mark.parametrize("baseline", [fl.Centralised(), fl.LocalOnly()], ids=repr)
def test_a_baseline_refuses_what_is_added_later_and_ignores_it_on_an_axis(baseline):
    e = PLAIN.changed(method=baseline)
    for changes in (
        {"privatise": fl.LocalDP()},
        {"server.lr": 0.5},
        {"aggregate": fl.Median()},
        {"attack": fl.SignFlip()},
    ):
        assert e.problems(**changes)
    assert rows(PLAIN, method=[fl.FedAvg(), baseline], **{"server.lr": [0.5]})[1] == e


@pytest.mark.parametrize("changes", BESIDE_BASELINES, ids=" ".join)
def test_no_federated_method_lacks_what_a_baseline_has_omitted(changes):
    setting = PLAIN.changed(**changes)
    e = setting.changed(method=fl.Centralised()).changed(seed=1).changed(method=fl.LocalOnly())
    omitted = {slot: getattr(setting, slot) for slot in changes if dict(e).get(slot) != dict(setting).get(slot)}
    omitted.pop("local", None)  # each client adds all of its noise, so the guarantee stays
    assert {problem.paths[-1] for problem in e.problems(method=fl.FedAvg())} == omitted.keys()
    assert outcome(rows, e, method=[fl.FedAvg()]) is None
    assert outcome(by_menu, e, "method", "fedavg") is None
    back = e.changed(method=fl.FedAvg(), **omitted)
    assert {slot: getattr(back, slot) for slot in omitted} == omitted
    assert back.changed(method=fl.FedAvg()) == back


def test_a_request_and_the_lab_know_what_a_baseline_has_omitted():
    e = by_request(PLAIN.changed(privatise=fl.LocalDP()), "use local-only")
    assert outcome(by_request, e, "use fedavg") is None
    settings = Settings(e)
    choose(settings, "method", "fedavg")
    ((_, without),) = Conflicts(settings).find().ways_out
    assert without == PLAIN


def test_a_saved_baseline_knows_what_it_has_omitted():
    saved = PLAIN.changed(privatise=fl.CentralDP()).changed(method=fl.Centralised()).to_json()
    assert outcome(fl.Experiment.from_json(saved).changed, method=fl.FedAvg()) is None
    assert not fl.Experiment.from_json(saved).changed(method=fl.FedAvg(), privatise=None).is_private


@pytest.mark.parametrize(
    "slot, value",
    [
        ("privatise", fl.CentralDP()),
        ("encode", fl.SecureAggregation()),
        ("encode", fl.TopK()),
        ("aggregate", fl.Median()),
        ("attack", fl.SignFlip()),
        ("rounds", 7),
    ],
    ids=str,
)
def test_data_that_bring_a_method_keep_the_choices(slot, value):
    start = fl.Experiment(task=fl.Digits(), **{slot: value})
    e = by_menu(start, "task", "web_visits")
    assert (e.task, e.local, getattr(e, slot)) == (fl.WebVisits(), fl.ImplicitMF(), value)
    back = by_menu(e, "task", "digits")
    assert dict(back) | {"partition": None} == dict(start) | {"partition": None}


def test_data_that_bring_a_method_refuse_the_choices_that_it_cannot_keep():
    for start in (PRIVATE, PLAIN.changed(attack=fl.LabelFlip()), PLAIN.changed(fairness=fl.QFFL())):
        assert outcome(by_menu, start, "task", "web_visits") is None


def test_a_request_sets_the_server_rate_that_a_method_declares():
    class Damped(fl.Method):
        server_lr: float = 0.7

    e = PLAIN.changed(method=Damped())
    assert by_request(e, "server learning rate 0.5") == e.changed(server_lr=0.5)
    assert by_request(e, "server.lr=0.5") == e.changed(**{"server.lr": 0.5})


def test_privacy_that_is_typed_beside_a_baseline_is_refused():
    typed = {"method": fl.Centralised(), "privatise": fl.LocalDP()}
    assert outcome(fl.Experiment, **typed) is None
    assert outcome(PLAIN.changed, **typed) is None
    assert [e.is_private for e in rows(PLAIN, method=[fl.FedAvg(), fl.LocalOnly()], privatise=[fl.LocalDP()])] == [1, 0]


def test_a_codec_replaces_secure_aggregation_only_on_an_axis_that_varies_it():
    secure = PLAIN.changed(encode=fl.SecureAggregation())
    assert outcome(secure.changed, encode=fl.TopK()) is None
    assert outcome(secure.changed, encode=fl.TopK(), method=fl.FedProx()) is None
    assert outcome(by_request, secure, "use top-k") is None or interpret("use top-k", secure, model="").choices
    assert outcome(rows, secure, encode=[fl.TopK(), fl.Float16()]) is None
    assert [e.encode.sums for e in rows(secure, encode=[fl.TopK(), fl.SecureAggregation()])] == [False, True]
    assert secure.changed(encode=None).changed(encode=fl.TopK()) == PLAIN.changed(encode=fl.TopK())


def test_only_pooled_training_keeps_a_mitigation_that_sends_statistics():
    e = fl.Experiment(fairness=fl.Reweigh())
    assert [e.changed(method=method).fairness for method in (fl.Centralised(), fl.LocalOnly())] == [e.fairness, ()]


def test_a_row_can_give_up_a_choice():
    (row,) = rows(PLAIN.changed(aggregate=fl.Median()), method=[{"method": "krum", "aggregate": None}])
    assert row.aggregate == fl.recipe("krum").aggregate


# A menu with its entry, the request, and the arguments of `changed`.
EDITS = [
    ("method", "fedavg", "use fedavg", {"method": fl.FedAvg()}),
    ("method", "fedprox", "use fedprox", {"method": fl.FedProx()}),
    ("method", "scaffold", "use scaffold", {"method": fl.SCAFFOLD()}),
    ("method", "fedadam", "use fedadam", {"method": fl.FedAdam()}),
    ("method", "fednova", "use fednova", {"method": fl.FedNova()}),
    ("method", "fedpaq", "use fedpaq", {"method": fl.FedPAQ()}),
    ("method", "q-fedavg", "use q-fedavg", {"method": fl.QFedAvg()}),
    ("method", "local-only", "use local-only", {"method": fl.LocalOnly()}),
    ("aggregate", "median", "use the median", {"aggregate": fl.Median()}),
    ("aggregate", "trimmed_mean", "use trimmed mean", {"aggregate": fl.TrimmedMean()}),
    ("encode", "float16", "use float16", {"encode": fl.Float16()}),
    ("attack", "label_flip", "use label flipping", {"attack": fl.LabelFlip()}),
    ("privatise", "", "no privacy", {"privatise": None}),
    ("local", "adam", "use adam", {"local": fl.Adam()}),
]
STARTS = [
    PLAIN,
    PLAIN.changed(attack=fl.SignFlip(), aggregate=fl.Median()),
    PLAIN.changed(encode=fl.TopK(), fairness=fl.PropFair()),
    PLAIN.changed(local=fl.PrivateSGD(epsilon=8)),
    PLAIN.changed(privatise=fl.LocalDP()),
    PLAIN.changed(method="krum", attack=fl.SignFlip()),
]


def by_menu(e, key, entry):
    settings = Settings(e)
    choose(settings, key, entry)
    if settings.waiting:
        raise fl.BadInput(settings.problem)
    return settings.choices.experiment  # before dependent settings follow, which only the lab does


def by_request(e, text):
    found = interpret(text, e, model="")
    return (found.choices[0].wish if found.choices else found).experiment  # a loss of privacy is confirmed first


def outcome(make, *arguments, **keywords):
    """The experiment's settings without its name, or None if the edit is refused."""
    try:
        return dict(make(*arguments, **keywords)) | {"name": None}
    except fl.BadInput:
        return None


@pytest.mark.parametrize(
    "seed", [0, pytest.param(1, marks=pytest.mark.slow), pytest.param(2, marks=pytest.mark.release)]
)
def test_python_a_sweep_the_menus_and_a_request_edit_alike(seed):
    rng = random.Random(seed)
    refusals = 0
    for e in STARTS:
        for key, entry, request, changes in rng.sample(EDITS, 6):
            expected = outcome(e.changed, **changes)
            assert outcome(sweep_methods.changed, e, changes) == expected, (e, request)
            assert outcome(by_menu, e, key, entry) == expected, (e, request)
            assert outcome(by_request, e, request) == expected, (e, request)
            refusals += expected is None
            e = e.changed(**changes) if expected else e
    assert 0 < refusals < 18
