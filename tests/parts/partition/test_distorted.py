"""Images of several kinds within a client, on small images whose every distortion can be told."""

from dataclasses import replace

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.random import seeds
from fedlab_widgets.parts.partition.distorted import WAYS

KEY = seeds.keys(1, "partition", 0, 0)
IMAGE = torch.tensor([[0.0, 1.0], [2.0, 3.0]])
# Upright, a quarter turn against the clock, a half turn, and 3 less each pixel.
SEEN = torch.tensor([[[0.0, 1], [2, 3]], [[1, 3], [0, 2]], [[3, 2], [1, 0]], [[3, 2], [1, 0]]])


def rows(n):
    x, y = IMAGE.expand(n, 1, 2, 2), torch.zeros(n, dtype=torch.int64)
    return Data(x, y, y, x, y, y, labels=("a",), groups=("all",))


def test_every_client_sees_some_ways_alike_and_test_rows_all():
    owner = torch.arange(8000) % 4
    seen = fl.Distorted(kinds=3, of=fl.IID(clients=4)).seen(rows(8000), owner, KEY)
    assert seen.groups == WAYS and torch.equal(seen.x[:, 0], SEEN[seen.group])
    assert torch.equal(seen.test_x[:, 0], SEEN[seen.test_group])
    for client in range(4):
        share = torch.bincount(seen.group[owner == client], minlength=4) / 2000
        assert share[(client + 3) % 4] == 0 and share[share > 0].tolist() == pytest.approx([1 / 3] * 3, abs=0.05)
    assert (torch.bincount(seen.test_group) / 8000).tolist() == pytest.approx([0.25] * 4, abs=0.03)


def test_groups_of_people_stay():
    people = replace(rows(8), groups=("women", "men"))
    seen = fl.Distorted(of=fl.IID(clients=2)).seen(people, torch.arange(8) % 2, KEY)
    assert seen.groups == ("women", "men") and torch.equal(seen.group, people.group)


def test_rows_that_are_no_images_are_refused():
    table = replace(rows(4), x=torch.zeros(4, 3))
    with pytest.raises(fl.BadInput, match="Distorted needs square images"):
        fl.Distorted().seen(table, torch.zeros(4, dtype=torch.int64), KEY)
