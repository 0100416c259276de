"""Python 3.14 gets no scikit-network."""

import sys

import pytest

import fedlab_widgets as fl


@pytest.mark.slow
def test_only_graph_hashing_needs_it(monkeypatch, refused, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(sys.modules, "sknetwork.clustering", None)
    experiment = fl.Experiment(**fl.ItemEmbeddings().example(), rounds=1)
    refused(lambda: fl.run(experiment.changed(**{"net.hashing": "graph"}), progress=False), "scikit-network")
    assert fl.run(experiment.changed(**{"net.hashing": "random"}), progress=False).status == "finished"
