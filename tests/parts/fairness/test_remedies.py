"""The catalogue's table of group mitigations on three partitions of Adult is what the recipes give."""

import re
import tomllib
from pathlib import Path

import numpy as np
import pytest

import fedlab_widgets as fl

ASSETS = Path(__file__).parents[3] / "notebooks/docs/assets"
RESULTS = tomllib.loads((ASSETS / "method_results.toml").read_text("utf-8"))["result"]
TEXT = next(result["text"] for result in RESULTS if result.get("title") == "Group fairness on Adult")
# By recipe: [accuracy, worst client, gap, disparity] for each partition.
TABLE = {name: np.array([cell.split(", ") for cell in cells.split(" | ")], dtype=float).T
         for name, cells in re.findall(r"^\| `(.+)` \| (.+) \|$", TEXT, re.MULTILINE)}
# By the part of the disparity that each is designed to produce.
PARTITIONS = {"unique": fl.IID(clients=10), "redundant": fl.ByGroup(clients=10, skew=0.92),
              "masked": fl.Masked(clients=10)}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", TABLE)
@pytest.mark.parametrize("part", PARTITIONS)
def test_the_published_means(name, part, tmp_path):
    recipe = fl.recipe(name)
    e = fl.Experiment(partition=PARTITIONS[part], local=fl.SGD(lr=0.1, steps=20, batch=64), fairness=recipe.fairness,
                      aggregate=recipe.aggregate, evaluate=fl.Evaluation(every=30))
    last = [fl.run(e.changed(seed=seed), tmp_path / str(seed), progress=False).history.iloc[-1] for seed in range(5)]
    mean = {column: np.mean([row[column] for row in last])
            for column in ("accuracy", "worst_client", "parity_gap", *PARTITIONS)}
    *percent, bits = TABLE[name][[*PARTITIONS].index(part)]
    assert [100 * mean[key] for key in ("accuracy", "worst_client", "parity_gap")] == pytest.approx(percent, abs=0.5)
    assert mean[part] == pytest.approx(bits, abs=0.003)
    assert name != "fedavg" or max(PARTITIONS, key=mean.get) == part
