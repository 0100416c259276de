"""Packed rows let go of their table, and come back to the bit."""

import weakref

import torch

from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.engine.samples.kept_rows import KeptRows


def kept(x):
    y = torch.zeros(len(x), dtype=torch.int64)
    return KeptRows(Data(x, y, y, x.clone(), y, y, ("no", "yes"), ("all",)))


def test_a_table_of_mostly_zeros_is_let_go_and_comes_back():
    rows = kept(torch.diag(torch.tensor([1.5, -0.0, -3, 1e-40, 7])))
    table = weakref.ref(rows.get().x)
    rows.pack()
    rows.pack()
    assert table() is None and torch.equal(rows.get().x.view(torch.int32), rows.get().test_x.view(torch.int32))


def test_a_full_table_stays():
    rows = kept(x := torch.ones(3, 3))
    rows.pack()
    assert rows.get().x is x
