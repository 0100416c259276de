"""The catalogue's table of group mitigations on Adult's clients with opposite gaps is what the recipes give."""

import re
import tomllib
from pathlib import Path

import numpy as np
import pytest

import fedlab_widgets as fl

ASSETS = Path(__file__).parents[3] / "notebooks/docs/assets"
RESULTS = tomllib.loads((ASSETS / "method_results.toml").read_text("utf-8"))["result"]
TEXT = next(result["text"] for result in RESULTS if result.get("title") == "Group fairness on Adult")
# By recipe: accuracy, worst client, gap and masked disparity.
TABLE = {name: [*map(float, cells.split(" | "))]
         for name, cells in re.findall(r"^\| `(.+)` \| (.+) \|$", TEXT, re.MULTILINE)}


@pytest.mark.release
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", TABLE)
def test_the_published_means(name, tmp_path):
    recipe = fl.recipe(name)
    e = fl.Experiment(partition=fl.Masked(clients=10), local=fl.SGD(lr=0.1, steps=20, batch=64),
                      fairness=recipe.fairness, aggregate=recipe.aggregate, evaluate=fl.Evaluation(every=30))
    last = [fl.run(e.changed(seed=seed), tmp_path / str(seed), progress=False).history.iloc[-1] for seed in range(5)]
    mean = {column: np.mean([row[column] for row in last])
            for column in ("accuracy", "worst_client", "parity_gap", "unique", "redundant", "masked")}
    *percent, bits = TABLE[name]
    assert [100 * mean[key] for key in ("accuracy", "worst_client", "parity_gap")] == pytest.approx(percent, abs=0.5)
    assert mean["masked"] == pytest.approx(bits, abs=0.003)
    assert name != "fedavg" or mean["masked"] > max(mean["unique"], mean["redundant"])
