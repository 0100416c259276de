"""Clients by k-means."""

from dataclasses import replace

import pytest
import torch

import fedlab_widgets as fl


@pytest.mark.slow
@pytest.mark.parametrize(("values", "clients"), [([0.0, 50.0, 1.0, 51.0], 2), ([0.0, 5.0, 0.0, 5.0], 3)])
def test_rows_that_are_near_go_to_one_client(values, clients):
    data = replace(fl.Points(rows=40).load(), x=torch.tensor(values)[:, None])
    a, b, c, d = fl.Clustered(clients=clients).assign(data, torch.tensor(0)).tolist()
    assert a == c != b == d
