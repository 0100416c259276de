"""Declared statistics: a user's own, their bounds and bytes, bad input, and what the mitigations make of them."""

from collections import Counter
from dataclasses import replace

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.engine.forecast import expected_bytes
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.privacy.release_checks import release_warnings
from fedlab_widgets.parts.fairness.base import PARTIAL
from fedlab_widgets.parts.fairness.linear_penalty import linear_penalty, parity_prices
from fedlab_widgets.parts.fairness.sample_sums import sample_sums

from .private_settings import BOUNDED, PAIRS, ROUNDS, TIMES, drawn, experiment, planned

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


def count(world, sample):
    return nn.functional.one_hot(sample.group, 2)


def balancing(term=count, values=2, **options):
    class BalanceGroups(fl.Fairness):
        def declare_statistic(self, unit):
            return fl.Statistic(term, **options)

        def asks(self, world):
            return values

        def tells(self, world):
            return 2

        def reply(self, world, answers, shares, mine):
            counts = answers.sum(0, keepdim=True).clamp(min=1)
            return fl.ServerReply(counts.mean() / counts)

        def rows(self, world, y, group, told):
            return told.expand(*group.shape[:-1], -1).gather(-1, group)

    return BalanceGroups()


def sums_of(statistic, world):
    start = world.flattened(world.net).expand(world.clients, -1)
    return sample_sums(statistic, world, start, torch.arange(world.clients))


@pytest.mark.slow
@pytest.mark.parametrize("mechanism, covered", [("", "no"), ("dp-sgd", "yes"), ("central", "partly"),
                                                ("distributed", "yes")])
def test_a_users_mitigation_runs_with_and_without_privacy(mechanism, covered, tmp_path):
    done = fl.run(experiment(mechanism, balancing(once=True)), out=tmp_path / "run", progress=False)
    entry = done.privacy_report()["balance_groups statistics"]
    assert entry.covered == covered
    assert entry.bytes == 6 * 2 * (8 if mechanism == "distributed" else 4) * (1 if mechanism else ROUNDS)


@pytest.mark.slow
def test_a_users_mitigation_keeps_the_contracts():
    fl.check_part(balancing())


def test_a_statistic_of_the_last_round_is_not_released_again(tmp_path):
    class Afterwards(fl.Fairness):
        post_processes = True

        def declare_statistic(self, unit):
            return fl.Statistic(count)

        def reply(self, world, answers, shares, mine):
            return fl.ServerReply(answers.new_zeros(1, 4))

    e = experiment("dp-sgd", Afterwards(), **{"local.noise_multiplier": 2.0})   # a target alone would refuse it
    done = fl.run(e, out=tmp_path / "run", progress=False)
    with pytest.raises(fl.BadInput):
        done.resume(rounds=ROUNDS + 1)


@pytest.mark.slow
@pytest.mark.parametrize("fairness", ["reweigh", "fair_thresholds"])
def test_groups_that_noise_hides_are_reported_once(fairness, tmp_path):
    for noise, warnings in ((0.0, 0), (300.0, 1)):
        e = experiment("dp-sgd", fairness, **{"local.noise_multiplier": noise})
        done = fl.run(e, out=tmp_path / str(warnings), progress=False)
        assert [getattr(event, "mark", "") for event in done.events].count(PARTIAL) == warnings


def test_private_afl_settles_before_one_client_has_all_the_weight():
    world = planned(experiment("dp-sgd", "afl")).world
    state = fl.AFL().init(world).of(torch.arange(2))
    for _ in range(30):
        state |= fl.AFL().reply(world, torch.tensor([[0.0], [2.0]]), torch.full((2,), 0.5).double(), state).memory
    assert state.own["factor"].flatten().tolist() == pytest.approx([0.6, 1.4])


def test_noise_may_hide_every_group_that_still_has_a_weight():
    state = fl.PartState(shared={"server weights": torch.tensor([0.0, 2.0], dtype=torch.float64)})
    assert fl.WorstGroup().reply(None, torch.tensor([[9.0, 3.0, 0.0, 0.0]]), None, state).told.tolist() == [[0, 2]]


def test_the_engine_enforces_the_declared_bound():
    world = planned(experiment("dp-sgd", "reweigh")).world
    counts = sums_of(fl.Statistic(count), world)
    assert counts.sum(1).tolist() == world.shards.train.tolist()
    assert torch.allclose(sums_of(fl.Statistic(lambda *a: 1e30 * count(*a), bound=0.5), world), counts / 2)
    assert not sums_of(fl.Statistic(lambda *a: count(*a) / 0), world).any()


class MixesItsBatch(nn.Module):
    def __init__(self):
        super().__init__()
        self.linear = nn.Linear(4, 2)

    def forward(self, x):
        return self.linear(x + x.mean(0))


def test_a_sample_cannot_reach_other_terms_through_the_model():
    world = planned(experiment("dp-sgd", "parity_prices", net=MixesItsBatch())).world
    statistic, found = world.releases[0].statistic, []
    for value in (1e6, -1e6):
        x = world.shards.x.index_fill(0, torch.tensor(0), value)
        found.append(sums_of(statistic, replace(world, shards=replace(world.shards, x=x))))
    assert (found[0] - found[1]).abs().sum() == 2


@pytest.mark.parametrize("options", [{"bound": 0}, {"bound": float("nan")}, {"share": 1}, {"values": 3}, {"values": 0},
                                     {"term": lambda world, sample: torch.ones(2) * bool(sample.y)}])
def test_a_wrong_declaration_is_refused_before_the_run(options):
    with pytest.raises(fl.BadInput):
        planned(experiment("dp-sgd", balancing(**options)))


def test_a_subclass_does_not_inherit_the_declaration_of_what_it_replaces():
    class OtherCounts(fl.Reweigh):
        def answer(self, world, start, ids):
            return 2 * super().answer(world, start, ids)

    class OtherStep(fl.FairBatch):
        step: float = 0.1

    assert experiment("dp-sgd", ()).problems(fairness=OtherCounts())
    assert not experiment("dp-sgd", ()).problems(fairness=OtherStep())


@pytest.mark.slow
@pytest.mark.parametrize("mechanism, fairness, changes", [
    ("central", "steer", {}), ("central", "term", {}), ("central", fl.FairThresholds(scope="both"), {}),
    ("", "reweigh", {"privatise": "local_dp"}), ("central", "reweigh", {"privatise": "correlated_noise"}),
    ("central", "reweigh", {"local": "private_sgd"}), ("central", "parity_penalty", {"local": "private_sgd"}),
    ("dp-sgd", "prop_fair", {}), ("dp-sgd", "fair_thresholds", {"personalise": "fine_tune"}),
    ("dp-sgd", fl.FairThresholds(epsilon=1), {}), ("dp-sgd", "reweigh", {"net": ["logistic", "mlp"]}),
    ("central", "fair_batch", {"schedule.sampler": fl.PoissonSampler(q=0.5, cap=4)})])
def test_what_no_accountant_covers_is_refused(mechanism, fairness, changes):
    without = experiment(mechanism, (), **changes)
    with pytest.raises(fl.BadInput):
        planned(without.changed(fairness=fairness))


@pytest.mark.slow
def test_dp_sgd_accepts_every_aggregator_that_a_mitigation_does():
    def accepted(e, aggregate):
        try:
            return bool(e.changed(aggregate=aggregate))
        except fl.BadInput:
            return False

    aggregators = "mean bulyan centred_clipping geometric_median krum median trimmed_mean fltrust".split()
    for name in TIMES:
        plain, private = experiment("", name), experiment("dp-sgd", name)
        assert [accepted(private, each) for each in aggregators] == [accepted(plain, each) for each in aggregators]


@pytest.mark.slow
@pytest.mark.parametrize("mechanism, fairness", [*PAIRS, ("", "fair_batch"), ("", "fair_thresholds")])
def test_the_forecast_counts_the_bytes_that_are_sent(mechanism, fairness):
    plan, sent = planned(experiment(mechanism, fairness,
                                    **({} if mechanism else {"encode": "secure_aggregation"}))), Counter()
    for event in run(plan, ROUNDS)[1]:
        for sizes in event.get("bytes_by_kind", {}).values():
            sent.update(sizes)
    assert sent == {kind: size for kind, size in expected_bytes(plan, begin(plan))[0].items() if size}


@pytest.mark.slow
@pytest.mark.parametrize("fairness", ["reweigh", "fair_thresholds", "fair_batch"])
def test_masks_hide_the_statistics_and_change_no_result(fairness):
    e = experiment("", fairness, encode="secure_aggregation")
    plan = planned(e)
    masked, clear = (run(each, ROUNDS)[0] for each in (plan, replace(plan, world=replace(plan.world, releases=()))))
    assert fl.Protection.SECURE_AGGREGATION in plan.pipeline.messages[f"{fairness} statistics"].protection
    torch.testing.assert_close(masked.model, clear.model)
    torch.testing.assert_close(masked.memory["fairness"].shared, clear.memory["fairness"].shared, atol=1e-6, rtol=0)


@pytest.mark.slow
@pytest.mark.parametrize("mechanism, fairness", [pair for pair in PAIRS if pair[0] in ("dp-sgd", "central")])
def test_a_tiny_budget_or_an_empty_group_gives_finite_values_and_the_same_warnings(mechanism, fairness):
    noise = {"local.noise_multiplier" if mechanism == "dp-sgd" else "privatise.noise_multiplier": 300.0}
    plan = planned(experiment(mechanism, fairness, **noise))
    emptied = replace(plan.world, shards=replace(plan.world.shards, group=torch.ones_like(plan.world.shards.group)))
    other = prepare(plan.experiment, emptied)
    assert other.notes == plan.notes and any("fairness" in getattr(note, "paths", ()) for note in plan.notes)
    state = run(other, ROUNDS)[0]
    assert all(values.isfinite().all() for values in (state.model, *state.memory["fairness"].shared.values()))


@pytest.mark.slow
@pytest.mark.parametrize("executor", [fl.Stacked(), fl.OneByOne(plain=True)])
@pytest.mark.parametrize("fairness", [("reweigh",), ("reweigh", "parity_penalty")])
def test_a_step_equals_plain_pytorch(executor, fairness):
    """The penalty is clipped with the loss, and the weight multiplies the result."""
    local = fl.PrivateSGD(noise_multiplier=0, steps=1, batch=1000, clip=0.8, lr=1.0)
    plan = planned(experiment("", fairness, local=local, precision="float64", **{"schedule.clients": (0,)}))
    world, start = plan.world, begin(plan).model
    model, size = world.module(start), int(world.shards.train[0])
    x, y, group = world.shards.x[:size], world.shards.y[:size], world.shards.group[:size]
    positive = model(x).argmax(1).double()
    gap = (positive[group == 1].mean() - positive[group == 0].mean()) * ("parity_penalty" in fairness)
    total = 0
    for inputs, label, z in zip(x, y, group, strict=True):
        outputs, in_group = model(inputs[None]), (group == z).double().mean()
        price = gap * (2 * z - 1) / in_group
        loss = nn.functional.cross_entropy(outputs, label[None]) + price * outputs.softmax(1)[0, 1]
        gradient = torch.cat([g.flatten() for g in torch.autograd.grad(loss, [*model.parameters()])])
        weight = in_group * (y == label).double().mean() / ((group == z) & (y == label)).double().mean()
        total = total + weight.clamp(max=4) * gradient * (0.8 / gradient.norm()).clamp(max=1)
    found = world.layout.real.take((start - run(plan, 1, executor=executor)[0].model)[None])[0]
    torch.testing.assert_close(found, total / size)


def test_prices_have_the_gradient_of_the_batch_penalty():
    world = planned(experiment("", ())).world
    world = replace(world, data=replace(world.data, groups=("a", "b", "c")))
    outputs = torch.randn(1, 30, 4, generator=torch.Generator().manual_seed(0), requires_grad=True)
    group, share = torch.arange(30)[None] % 7 % 3, torch.full((1, 30), 1 / 30)
    table = torch.zeros(3, 4).index_add(0, group[0], outputs[0].detach().softmax(1))
    penalties = (linear_penalty(outputs, group, share, parity_prices(table)[None]),
                 fl.ParityPenalty(weight=1).penalty(world, outputs, None, group, share, None))
    torch.testing.assert_close(*(torch.autograd.grad(penalty, outputs) for penalty in penalties))


def test_a_model_gets_no_noise_only_if_nothing_leaves_its_client():
    def models(fairness, local):
        plan = planned(experiment("", (), local=local).changed(method="local-only").changed(fairness=fairness))
        return plan.models(run(plan, 1)[0], torch.arange(6))

    private, noisier = (fl.PrivateSGD(noise_multiplier=z, steps=3) for z in (5.0, 50.0))
    assert torch.equal(models((), private), models((), fl.SGD(steps=3)))
    assert not torch.equal(models("fair_thresholds", private), models("fair_thresholds", noisier))


def test_a_run_that_took_no_noisy_step_says_so(tmp_path):
    done = fl.run(experiment("dp-sgd", (), method="local-only"), out=tmp_path / "run", progress=False)
    assert fl.privacy_guarantees(done)[0].epsilon == float("inf")
    assert done.experiment.local.phrase() not in done.methods_text()
    assert (fl.client_epsilons(done).noise_multiplier == 0).all()
    assert fl.client_epsilons(done).epsilon.min() == fl.privacy_guarantees(done)[0].epsilon == float("inf")


def on_adult(folder, seeds, **fields):
    """The mean final accuracy and parity gap."""
    evaluate = fl.Evaluation(every=30, clients=500, readings=("accuracy", "gaps"), record_updates=False)
    runs = [fl.run(fl.Experiment(seed=seed, evaluate=evaluate, **fields), out=folder / f"{fields['fairness']}{seed}",
                   progress=False) for seed in seeds]
    return [sum(each.history[metric].iloc[-1] for each in runs) / len(runs) for metric in ("accuracy", "parity_gap")]


@pytest.mark.slow
def test_private_thresholds_close_the_gap_under_the_median(tmp_path):
    accuracy, gap = on_adult(tmp_path, [0], local=fl.PrivateSGD(epsilon=3, batch=256, lr=2.0), net=fl.Logistic(),
                             fairness="fair_thresholds", aggregate=fl.Median(), rounds=10)
    assert accuracy > 0.8 and gap < 0.04


@pytest.mark.release
def test_the_manuals_table_of_pairs_on_adult(tmp_path):
    many = {"partition": fl.ByGroup(clients=500), "aggregate": BOUNDED}
    settings = {"none": {}, "dp-sgd": {"local": fl.PrivateSGD()}, "central": many | {"privatise": fl.CentralDP()},
                "distributed": many | {"privatise": fl.DistributedDP(), "encode": fl.SecureAggregation()}}
    names = [(), "reweigh", "fair_thresholds", "fair_batch", "parity_prices", "steer", "afl", "qffl", "term"]
    accuracy, gap = {}, {}
    for setting, fields in settings.items():
        for name in names[:5 if "privatise" in fields else None]:
            key = setting, name
            accuracy[key], gap[key] = on_adult(tmp_path / setting, (1, 2, 3), fairness=name, **fields)
            print(*key, f"{100 * accuracy[key]:.1f} / {100 * gap[key]:.1f}")
    for name, left in (("fair_thresholds", 0.04), ("parity_prices", gap["dp-sgd", ()] / 2)):
        assert accuracy["dp-sgd", name] >= 0.82 and gap["dp-sgd", name] <= left
        assert gap["central", name] <= gap["central", ()] / 2
    assert gap["dp-sgd", "reweigh"] <= gap["dp-sgd", ()] * 2 / 3


@pytest.mark.slow
@pytest.mark.parametrize("name", ["reweigh", "fair_thresholds", "parity_prices"])
def test_with_shared_noise_the_total_of_a_statistic_has_the_noise_of_one_client(name):
    e = experiment("", name, local=fl.SGD().private(epsilon=2, shared_by=6), encode="secure_aggregation")
    with drawn() as releases:
        fl.run(e, progress=False)
    plan = planned(e)
    (release,) = plan.world.releases
    multiplier = e.local.account_in(plan.world).statistics[release.demand]
    deviations = [float(noise.std()) for _, _, noise in releases]
    assert deviations == pytest.approx([multiplier] * (ROUNDS if TIMES[name] == "each" else 1), rel=0.08)


@pytest.mark.slow
@pytest.mark.parametrize("epsilon, acts", [(3, True), (0.05, False)])
def test_thresholds_with_shared_noise_act_unless_a_warning_came_before_training(epsilon, acts):
    e = fl.Experiment(task=fl.Adult(), partition=fl.IID(clients=5), fairness=fl.FairThresholds(gap="odds"), rounds=10)
    e = e.changed(local=e.local.private(epsilon=epsilon, shared_by=5))
    assert bool(list(release_warnings(planned(e)))) != acts
    done = fl.run(e, progress=False)
    before, after = (done.predict(on="test", thresholds=used).predictions for used in (False, True))
    assert (before != after).any() == acts
