"""Shadow runs: rows keep their numbers from seed to seed, the ratio is that of two normals, and noise hides rows."""

import pytest
import torch
from scipy.stats import norm

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of
from fedlab_widgets.engine.build_world import rows_of
from fedlab_widgets.studies.membership import _numbers, _ratio, _run

pytestmark = pytest.mark.slow

QUICK = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=10), rounds=10, local=fl.SGD(epochs=5, lr=0.3))


@pytest.mark.parametrize("partition", [fl.IID(clients=10), fl.Dirichlet(clients=7), fl.Reuse(of=fl.IID(clients=5))],
                         ids=lambda p: p.name)
def test_a_row_keeps_its_number_whatever_the_seed(partition):
    for seed in (0, 1):
        plan = plan_of(QUICK.changed(partition=partition, seed=seed))
        numbers = _numbers(plan)
        assert torch.equal(rows_of(QUICK.task).y[numbers], plan.world.shards.y)
        assert torch.equal(numbers.sort().values, torch.arange(len(numbers)))


def test_rows_that_nobody_learnt_from_are_those_held_out():
    e = QUICK.changed(rounds=1)
    learnt, shards = _run(e)[1], plan_of(e).world.shards
    held_out, _ = shards.held_out(torch.arange(10))
    assert torch.equal((~learnt).nonzero()[:, 0], _numbers(plan_of(e))[held_out].sort().values)


def test_the_score_is_the_ratio_of_two_normals():
    shadows = torch.tensor([[1., 5], [3, 7], [0, 4], [2, 2]]).double()
    learnt = torch.tensor([[1, 1], [1, 1], [0, 1], [0, 1]]).bool()
    found, known = _ratio(torch.tensor([2.5, 0]).double(), shadows, learnt)
    assert known.tolist() == [True, False]   # nobody held the second row out
    joint = ((1 + 1 + 0.5**2 + 2.5**2 + 0.5**2 + 2.5**2) / 4) ** 0.5   # of both rows, each around its own mean
    assert float(found[0]) == pytest.approx(norm.logpdf(2.5, 2, joint) - norm.logpdf(2.5, 1, 2**0.5))


def test_rows_are_found():
    plain = fl.membership(QUICK, shadows=12)
    assert plain.auc > 0.53
    assert 0 <= plain.tpr_01 <= plain.tpr_1 < 0.2 and plain.members > 4 * plain.others - 100 > 500
    assert "12 shadow models" in str(plain) and str(plain) in plain._repr_html_()


@pytest.mark.release
def test_noise_hides_the_rows():
    noised = fl.membership(QUICK.changed(local=fl.PrivateSGD(noise_multiplier=8)), shadows=12)
    assert noised.auc == pytest.approx(0.5, abs=0.05)


def test_the_attack_is_repeatable():
    assert fl.membership(QUICK.changed(rounds=1), shadows=4) == fl.membership(QUICK.changed(rounds=1), shadows=4)


@pytest.mark.parametrize(("change", "words"), [
    ({"partition": "rotated"}, ("partition = Rotated", "'iid'")),
    ({"distribute": "own_models", "aggregate": "gossip"}, ("distribute = OwnModels", "'broadcast'")),
], ids=["changed rows", "own models"])
def test_runs_without_rows_in_common_are_refused(refused, change, words):
    refused(lambda: fl.membership(QUICK.changed(**change)), *words)


@pytest.mark.parametrize("shadows", [1, 1001, 2.5, "many", True])
def test_shadows_out_of_range_are_refused(refused, shadows):
    refused(lambda: fl.membership(QUICK, shadows), "shadows = ", repr(shadows), "2 to 1000")


def test_only_experiments_have_members(refused):
    refused(lambda: fl.membership("fedavg"), "experiment = 'fedavg'", "fl.recipe")
