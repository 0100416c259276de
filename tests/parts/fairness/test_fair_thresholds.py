"""Thresholds after training: by hand, against a search of all thresholds, and through a whole run."""

import itertools

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.engine.metrics.evaluation import measure

from .worlds import people, plan


def counts(*tables):
    """Clients' tables [groups, (other label, favourable label), bins]."""
    return torch.tensor(tables, dtype=torch.float64)


def test_the_group_that_is_behind_gets_the_lower_threshold():
    """Four scores. Group 0 has 10 people at each, and those from 1/2 on deserve a yes: 20 of 40 get it. Group 1 has 10,
    10, 10 and 10 too, but 30 people more, without merit, at the lowest: 20 of 70 at 1/2. Letting 1 more of group 0 go
    costs a right answer, as does every yes for group 1 below 1/2; group 0 is smaller, so that its share falls to that
    of group 1: 2/7 of 40 people is 80/7, all of the highest score and 1/7 of the next: a threshold of 3/4 - 1/28."""
    first, second = [[10, 10, 0, 0], [0, 0, 10, 10]], [[40, 10, 0, 0], [0, 0, 10, 10]]
    part = fl.FairThresholds(bins=4)
    cut = part.cuts(counts([first, second]))
    assert cut[0].tolist() == pytest.approx([0.75 - 1 / 28, 0.5], abs=0.01)   # r is one of 201
    half = fl.FairThresholds(bins=4, strength=0.5).cuts(counts([first, second]))
    assert half[0].tolist() == pytest.approx([0.75 - (0.5 + 2 / 7 - 0.5) / 2, 0.5], abs=0.15) and half[0, 0] < cut[0, 0]
    assert fl.FairThresholds(bins=4, strength=0).cuts(counts([first, second])).tolist() == [[0.5, 0.5]]


def test_among_those_who_deserve_it():
    # 5 of 10 and 10 of 10 get it at 1/2; who has no merit has the lowest score. Group 0 gets it from 1/4 on: all do.
    told = fl.FairThresholds(bins=4, gap="opportunity").cuts(
        counts([[[50, 0, 0, 0], [0, 5, 5, 0]], [[50, 0, 0, 0], [0, 0, 0, 10]]]))
    assert told[0, 0] == pytest.approx(0.25) and 0.25 <= told[0, 1] <= 0.75


@pytest.mark.slow
@pytest.mark.parametrize("gap", ["parity", "opportunity"])
def test_no_other_thresholds_close_the_gap_and_are_right_more_often(gap):
    """An independent search: all pairs of 41 thresholds, on people drawn one by one."""
    draw, n = np.random.default_rng(4), 2000
    group = draw.integers(0, 2, n)
    score = draw.beta(2 + group, 3, n)
    label = draw.random(n) < score
    table = np.zeros((2, 2, 40))
    np.add.at(table, (group, label.astype(int), (score * 40).astype(int)), 1)
    cuts = fl.FairThresholds(bins=40, gap=gap).cuts(torch.from_numpy(table)[None])[0].numpy()

    def read(cuts):
        said = score >= np.take(cuts, group)
        among = np.ones(n, bool) if gap == "parity" else label
        rates = [said[among & (group == z)].mean() for z in (0, 1)]
        return abs(rates[1] - rates[0]), (said == label).mean()

    far, right = read(cuts)
    found = [read(pair) for pair in itertools.product(np.linspace(0, 1, 41), repeat=2)]
    assert far < 0.02 < read([0.5, 0.5])[0] and right > max(share for gap, share in found if gap <= 0.02) - 0.005


def test_whose_gap_closes():
    """Client 0 has both groups, client 1 only group 1: "local" leaves it alone, "both" gives it the common share."""
    both = [[10, 10, 0, 0], [0, 0, 10, 10]], [[40, 10, 0, 0], [0, 0, 10, 10]]
    alone = [[0, 0, 0, 0], [0, 0, 0, 0]], [[0, 0, 20, 0], [0, 0, 0, 20]]
    local, everywhere = (fl.FairThresholds(bins=4, scope=s).cuts(counts(both, alone)) for s in ("local", "both"))
    assert local[1].tolist() == [0.5, 0.5] and local[0, 0] > 0.7
    assert everywhere[1, 0] == 0.5 and everywhere[1, 1] > 0.7   # of 40 with a yes, a share of 2/7 to 1/2 keeps it


@pytest.fixture(scope="module")
def trained(tmp_path_factory):
    """A run with thresholds, and what the same model says without."""
    part = fl.FairThresholds(scope="both")
    e = plan(part).experiment
    return fl.run(e, out=tmp_path_factory.mktemp("thresholds") / "run", progress=False), plan()


def test_a_run_reads_answers_by_thresholds_and_keeps_them(trained):
    done, plain = trained
    before = measure(plain, run(plain, 3)[0])
    gaps = fl.Gaps().read(before)
    last = done.history.iloc[-1]
    assert last.parity_gap < 0.5 * gaps["parity_gap"]
    assert done.history.parity_gap.iloc[-2] > 0.2   # the rounds before have the model's own answers
    assert last.loss == pytest.approx(before.test_loss / len(plain.world.data.test_y))   # and training is the same
    (at, view), = done.views["thresholds"]
    assert at == 3 and [who for who, _ in view.values] == ["client 0", "client 1"]


def test_new_people_are_answered_by_their_group(trained):
    done, plain = trained
    data = plain.world.data
    x, names = data.test_x.numpy(), [data.groups[z] for z in data.test_group]
    right = [(done.predict(x, client=i, group=names) == data.test_y.numpy()).mean() for i in (0, 1)]
    assert np.mean(right) == pytest.approx(done.history.accuracy.iloc[-1], abs=1e-12)
    assert (done.predict(x, client=0, thresholds=False) != done.predict(x, client=0, group=names)).any()
    with pytest.raises(fl.BadInput, match="each evaluation client has its own thresholds.*client=0"):
        done.predict(x, group=names)
    with pytest.raises(fl.BadInput, match="group = 'x' is not one of the task's groups; use 0 or 1"):
        done.predict(x[:1], client=0, group=["x"])
    with pytest.raises(fl.BadInput, match="group has 1 values for 2 samples"):
        done.predict(x[:2], client=0, group=["0"])


def test_tables_of_counts_are_priced_once(trained):
    """20 scores of 2 groups and labels, 8 bytes each in float64, and 4 numbers back, for two clients."""
    up, down = trained[0].history.bytes_up.diff().iloc[1:], trained[0].history.bytes_down.diff().iloc[1:]
    assert up.tolist() == [0, 2 * 80 * 8] and down.tolist() == [0, 2 * 4 * 8]
    costs, spent = trained[0].experiment.forecast(), trained[0].history
    assert (costs.bytes_up, costs.bytes_down) == (spent.bytes_up.sum(), spent.bytes_down.sum())


def test_counts_are_those_of_the_rows_to_learn_from_and_noise_is_of_the_stated_scale():
    world, ids = plan().world, torch.tensor([0, 1])
    w = torch.linspace(-1, 1, world.layout.total, dtype=torch.float64).expand(2, -1)
    exact = fl.FairThresholds().answer(world, w, ids)
    assert exact.sum(1).tolist() == world.shards.train.tolist() and bool((exact == exact.round()).all())
    noise = torch.cat([(fl.FairThresholds(epsilon=0.5, bins=1000).answer(world, w, ids)
                        - fl.FairThresholds(bins=1000).answer(world, w, ids))])
    assert float(noise.abs().mean()) == pytest.approx(2, rel=0.05) and abs(float(noise.mean())) < 0.1


def test_clients_of_one_group_each_close_the_gap_between_them():
    p = plan(fl.FairThresholds(scope="both"), task=people(client=lambda group: group))
    assert fl.Gaps().read(measure(p, run(p, 3)[0]))["parity_gap"] < 0.1


def test_three_groups_and_a_favourable_label_that_comes_first():
    for favourable, part in ((1, fl.FairThresholds()), (0, fl.FairThresholds(scope="both"))):
        task = people(n=3000, groups=3, favourable=favourable)
        plain, fair = (plan(*parts, task=task, rounds=2) for parts in ((), (part,)))
        gaps = [fl.Gaps().read(measure(p, run(p, 2)[0]))["parity_gap"] for p in (plain, fair)]
        assert gaps[0] > 0.4 and gaps[1] < 0.2   # on 480 people


def test_noise_that_drowns_a_group_is_said_before_the_run():
    part = fl.FairThresholds(epsilon=0.1)   # sqrt(2 clients x 80) x 10 = 126 people
    assert any("epsilon = 0.1 adds noise of about 126 to the" in note for note in plan(part).notes)
    assert len(plan(fl.FairThresholds(epsilon=10)).notes) == 1


def test_strength_out_of_range():
    with pytest.raises(fl.BadInput, match="strength = 1.5"):
        fl.FairThresholds(strength=1.5)
