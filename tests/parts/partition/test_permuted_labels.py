"""Labels that hidden groups name differently."""

import torch

import fedlab_widgets as fl
from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.random import seeds

KEY = seeds.keys(4, "partition", 0, 0)


def test_each_group_names_labels_in_its_own_way():
    """Seven clients, three groups: 0 to 2, 3 and 4, 5 and 6. The second adds 1 and the third 2, modulo 4 labels."""
    y, x = torch.tensor([0, 0, 0, 0, 0, 0, 0, 3, 3, 3]), torch.zeros(10, 1)
    data = Data(x, y, y * 0, x, y, y * 0, labels=tuple("abcd"), groups=("all",))
    owner = torch.tensor([0, 1, 2, 3, 4, 5, 6, 0, 4, 6])
    seen = fl.PermutedLabels(groups=3, of=fl.IID(clients=7)).seen(data, owner, KEY)
    assert seen.y.tolist() == [0, 0, 0, 1, 1, 2, 2, 3, 0, 1]
    assert torch.equal(seen.test_y, y) and data.y.tolist() == y.tolist()


def test_rows_are_dealt_out_as_by_the_partition_within():
    data = fl.Digits().load()
    inner = fl.Dirichlet(clients=6)
    assert torch.equal(fl.PermutedLabels(of=inner).assign(data, KEY), inner.assign(data, KEY))
    assert fl.PermutedLabels(of=inner).count(data) == 6


def test_membership_is_not_read_from_rows_whose_labels_differ_from_run_to_run(refused):
    e = fl.Experiment(task=fl.Digits(), partition=fl.PermutedLabels(), rounds=1)
    refused(lambda: fl.membership(e, shadows=2), "partition = PermutedLabels", "'iid'")


def test_it_is_said_whose_labels_the_test_rows_have(line):
    assert any("first client group" in note for note in line(partition=fl.PermutedLabels(of=fl.Natural())).notes)
