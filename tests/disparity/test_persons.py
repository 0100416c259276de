"""The error rates of null ranges and intervals when each person has several samples."""

import numpy as np
import pytest

from fedlab_widgets.disparity import pid
from fedlab_widgets.disparity.persons import PersonTable
from fedlab_widgets.disparity.predictions import ATOMS, Predictions
from fedlab_widgets.disparity.reading import read

CLIENTS = 5
SEEDS = range(1000, 1300)
SIZES = {
    "1": lambda rng, group: np.ones_like(group),
    "3": lambda rng, group: np.full_like(group, 3),
    "8": lambda rng, group: np.full_like(group, 8),
    "by group": lambda rng, group: rng.geometric(np.where(group, 1 / 8, 1 / 2)),
}


def visits(seed, sizes, shift=0.0, is_spread=False, persons=300):
    """Predictions whose scores are mostly a trait of the person. Without `shift` they ignore the group."""
    rng = np.random.default_rng(seed)
    group = (rng.random(persons) < 0.3).astype(int)
    person = np.arange(persons).repeat(SIZES[sizes](rng, group))
    client = rng.integers(CLIENTS, size=len(person)) if is_spread else rng.integers(CLIENTS, size=persons)[person]
    order = client.argsort(kind="stable")
    person, client = person[order], client[order]
    score = rng.normal(size=persons)[person] + 0.5 * rng.normal(size=len(person))
    columns = {
        "group": group[person],
        "target": (score + rng.logistic(size=len(person)) > 0).astype(int),
        "prediction": (score + shift * group[person] > 0).astype(int),
    }
    counts = np.zeros((CLIENTS, 2, 2, 2), int)
    np.add.at(counts, (client, *columns.values()), 1)
    size = float(np.square(np.bincount(person)).sum() / len(person))
    table = PersonTable.of(counts, size, [columns | {"person": person}])
    return Predictions(counts, "ab", ("no", "yes"), 1, persons=table)


def exceeds(found):
    return any(getattr(found.decomposition, atom) > found.chance()[atom][1] + 1e-12 for atom in ATOMS)


def test_permutations_and_resamples_keep_persons_whole():
    counts = 8 * visits(0, "1").counts
    persons, rng = PersonTable.of(counts, 8), np.random.default_rng(0)
    joint = counts.sum(2).transpose(1, 2, 0)
    for shuffle, kept in (("client", (0, 1)), ("everybody", (0,)), ("people", (2,))):
        (tables,) = persons.permuted(shuffle, 20, rng)
        assert not (tables % 8).any() and tables.std(0).all()
        assert all((tables.sum(axis + 1) == joint.sum(axis)).all() for axis in kept)
    (tables,) = persons.resampled(400, rng)
    assert tables.var(0).sum() == pytest.approx(8 * counts.sum(), rel=0.1)


@pytest.mark.release
@pytest.mark.parametrize(
    "sizes, is_spread, criterion",
    [*((sizes, False, "parity") for sizes in SIZES), ("8", True, "parity"), ("8", False, "odds")],
)
def test_false_alarms_are_near_five_percent_and_a_real_disparity_is_found(sizes, is_spread, criterion):
    fair = [visits(seed, sizes, is_spread=is_spread).under(criterion) for seed in SEEDS]
    unfair = [visits(seed, sizes, 1.0, is_spread).under(criterion) for seed in SEEDS[:40]]
    alarms = np.mean([*map(exceeds, fair)])
    gaps = np.mean([read(each, draws=0).gap.clear for each in fair])
    power = np.mean([*map(exceeds, unfair)])
    print(f"null range {alarms:.1%}, gap {gaps:.1%}, power {power:.0%}")
    assert 0.015 <= alarms <= 0.09 and gaps <= 0.08 and power >= 0.9


def test_no_part_exceeds_its_null_range_by_rounding_alone():
    # Each client has one group, so nothing can be unique, and permutations within a client change nothing.
    counts = np.einsum("gs,gy->gys", np.eye(3, dtype=int), [[40, 10], [25, 25], [13, 37]])
    assert pid.decompose(counts).unique < pid.chance(counts)["unique"][1] < 1e-5
