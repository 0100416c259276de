"""What today's checks would refuse to train can still be read."""

import json

import numpy as np
import pytest

import fedlab_widgets as fl

pytestmark = pytest.mark.filterwarnings("ignore")

X = np.random.default_rng(0).normal(size=(200, 3)).astype("float32")


def test_trees_without_binning_give_their_results_but_do_not_train(tmp_path, refused):
    task = fl.from_arrays(X, (X[:, 0] + X[:, 1] > 0).astype(int), group=(X[:, 2] > 0).astype(int))
    net = fl.TreeEnsemble(max_trees=1, depth=2, bins=8, binning="grid")
    trees = fl.recipe("boosted-trees").changed(task=task, net=net, partition=fl.IID(clients=2), rounds=2)
    run = fl.run(trees, tmp_path / "run", progress=False)
    probabilities, thresholds = run.predict().probabilities, run.threshold_choices()

    spec = json.loads((run.path / "spec.json").read_bytes())
    del spec["net"]["binning"]  # as version 0.6 wrote it
    (run.path / "spec.json").write_text(json.dumps(spec), "utf-8")
    stored = fl.open_run(run.path)

    assert len(np.unique(probabilities[:, 1])) > 1
    np.testing.assert_array_equal(stored.predict().probabilities, probabilities)
    np.testing.assert_array_equal(stored.model().edges, run.model().edges)
    assert stored.threshold_choices().equals(thresholds)
    refused(lambda: fl.run(stored.experiment, tmp_path / "again", progress=False), "net.binning")
