"""Domains: each look on paper, who has which, and rows that are no images."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.random import seeds
from tests.small_recipes import small_recipe

KEY = seeds.keys(3, "partition", 0, 0)


def images(x):
    x = torch.as_tensor(x, dtype=torch.float32)
    none = torch.zeros(len(x), dtype=torch.int64)
    return Data(x, none, none, x.clone(), none, none, labels=("0",), groups=("all",))


def test_each_client_has_a_look_and_the_test_rows_have_that_of_client_0():
    one = torch.zeros(1, 5, 5)
    one[0, 2, 1] = 9   # a light pixel on the left of the middle
    rows, owner = images(torch.stack([one] * 5)), torch.arange(5)
    seen = fl.Domains(target="plain").seen(rows, owner, KEY)
    plain, inverted, turned, blurred, noisy = seen.x[:, 0]
    assert torch.equal(plain, one[0]) and torch.equal(seen.test_x, rows.test_x)
    assert torch.equal(inverted, 9 - one[0])
    assert blurred[1:4, 0:3] == pytest.approx(torch.ones(3, 3), abs=1e-6)
    assert blurred.sum() == pytest.approx(9, abs=1e-5)
    assert 0.5 < (noisy - one[0]).std() < 1.5
    # One step left of the middle is, after 20 degrees against the clock, at (-cos 20, 0.34 down): mostly where it was.
    assert turned[2, 1] > 4 and turned[3, 1] > 1 and turned[1, 1] < 0.5
    again = fl.Domains(target="inverted").seen(rows, owner, KEY)
    assert torch.equal(again.x[0, 0], inverted) and torch.equal(again.test_x[0, 0], inverted)
    assert torch.equal(again.x[1, 0], one[0]) and torch.equal(again.x[4], seen.x[4])

    many = fl.Domains(target="plain").seen(images(torch.stack([one] * 7)), torch.arange(7), KEY)
    assert torch.equal(many.x[5, 0], inverted) and not torch.equal(many.x[6, 0], one[0])   # nobody else is plain


def test_rows_that_are_no_square_images_are_refused(refused):
    for shape in ((5, 3), (5, 1, 4, 6)):
        refused(lambda s=shape: fl.Domains().seen(images(torch.zeros(s)), torch.arange(5), KEY), "square", "digits")


def test_a_look_that_nobody_has_and_a_target_without_rows():
    two = fl.Domains(target="plain", of=fl.IID(clients=2))
    assert len(next(fl.stream(fl.Experiment(task=fl.Digits(), partition=two))).clients) == 2
    with pytest.raises(fl.BadInput, match="target = 0 .*no samples"):
        fl.stream(small_recipe("fedka").changed(**{"partition.of": fl.Dirichlet(clients=40, alpha=0.001, min_rows=0)}))
