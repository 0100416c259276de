"""The Flag Aggregator's pairwise regulariser, against an SVD of the explicit vectors."""

import json
from itertools import permutations

import pytest
import torch
from torch.nn.functional import normalize

import fedlab_widgets as fl
from tests.small_recipes import small_recipe


def explicit(updates, directions, weight, turns):
    units = normalize(updates)
    differences = [normalize(a - b, dim=0) for a, b in permutations(units, 2) if a.any() and b.any() and (a != b).any()]
    vectors = torch.stack([*units, *differences])
    weights = torch.tensor([1.0] * len(units) + [weight / (len(units) - 1)] * len(differences)).double()
    left = torch.ones_like(weights)
    for _ in range(turns):
        basis = torch.linalg.svd(vectors * (weights.sqrt() * (left + 1e-7) ** -0.25)[:, None]).Vh[:directions]
        left = (1 - (vectors @ basis.T).square().sum(1)).clamp(min=0)
    return (units @ basis.T @ basis).mean(0) * updates[updates.any(1)].norm(dim=1).quantile(0.5)


def aggregated(updates, **settings):
    return fl.Flag(**settings).finish([updates], torch.ones(len(updates)), len(updates))


@pytest.mark.parametrize("weight", [0.0, 0.3, 10.0])
@pytest.mark.parametrize("special", ["none", "zero", "copy"])
def test_it_equals_reweighted_svds_of_the_updates_and_their_differences(weight, special):
    updates = torch.randn(8, 20, generator=torch.Generator().manual_seed(0), dtype=torch.float64) + 0.5
    updates[0] = {"none": updates[0], "zero": 0 * updates[0], "copy": updates[1]}[special]
    found = aggregated(updates, directions=3, turns=4, pairwise=weight)
    assert found == pytest.approx(explicit(updates, 3, weight, 4), abs=1e-5)
    assert not weight or (found - aggregated(updates, directions=3, turns=4)).norm() > 1e-3


@pytest.mark.parametrize("count", [1, 2, 30])
@pytest.mark.parametrize("spread", [0.0, 1e-6, 4e-4])
def test_nearly_equal_updates_come_back_at_the_largest_weight(count, spread):
    updates = 1 + spread * torch.randn(count, 50, generator=torch.Generator().manual_seed(0))
    assert aggregated(updates, pairwise=1000.0, directions=count) == pytest.approx(updates.mean(0), abs=1e-3)


def test_the_json_of_experiments_without_it_is_unchanged():
    plain, regularised = (fl.Experiment(aggregate=fl.Flag(pairwise=weight)) for weight in (0, 2))
    assert json.loads(plain.to_json())["aggregate"] == {"part": "flag", "directions": None, "turns": 10}
    assert fl.Experiment.from_json(regularised.to_json()) == regularised


@pytest.mark.release
@pytest.mark.parametrize("seed", [11, 12, 13])
def test_the_recipe_withstands_its_noisy_clients(seed, tmp_path):
    rules = {"flag": fl.Flag(), "pairwise": fl.Flag(pairwise=1), "median": fl.Median(), "mean": fl.Mean()}
    found = {name: fl.run(small_recipe("flag").changed(seed=seed, aggregate=rule, **{"evaluate.every": 30}),
                          out=tmp_path / name, progress=False).history.accuracy.iloc[-1]
             for name, rule in rules.items()}
    print(seed, *(f"{name} {accuracy:.1%}" for name, accuracy in found.items()))
    assert min(found["flag"], found["pairwise"]) > found["mean"] + 0.03
