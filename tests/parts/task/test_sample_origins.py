"""Repeated samples are recognised in from_datasets. Each input holds its own number, which is the right answer."""

import warnings
from functools import cache

import pytest
import torch
from torch.utils.data import ConcatDataset, DataLoader, Dataset, Subset, SubsetRandomSampler, TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core.data.client_data import load_batch

X, Y = torch.arange(40.0)[:, None], torch.arange(40) % 2


class Lazy(Dataset):
    def __len__(self):
        return 40

    def __getitem__(self, i):
        return X[i], Y[i]


@cache
def hugging_face():
    datasets = pytest.importorskip("datasets")
    halves = [datasets.Dataset.from_dict({"x": X[i:i + 20].tolist(), "label": Y[:20].tolist()}) for i in (0, 20)]
    return datasets.concatenate_datasets(halves)


LAZY, PAIRS = Lazy(), list(zip(X, Y, strict=True))
WAYS = {
    "subset": lambda a, b: Subset(LAZY, range(a, b)),
    "nested": lambda a, b: Subset(Subset(LAZY, range(39, -1, -1)), torch.arange(-b, -a)),
    "concat": lambda a, b: ConcatDataset([Subset(LAZY, [a]), Subset(ConcatDataset([LAZY] * 2), range(a + 41, b + 40))]),
    "sampler": lambda a, b: DataLoader(LAZY, sampler=SubsetRandomSampler(range(a, b))),
    "views": lambda a, b: TensorDataset(X[a:b], Y[a:b].clone()),
    "hugging face": lambda a, b: hugging_face().select(range(a, b) if a % 20 else list(range(b - 1, a - 1, -1))),
    "lists": lambda a, b: PAIRS[a:b],
}


def numbers(x, y):
    return load_batch(x, y, torch.arange(len(y)))[0].flatten()


@pytest.mark.slow
@pytest.mark.parametrize("way", WAYS)
def test_origin_and_overlap(way):
    part = WAYS[way]
    with warnings.catch_warnings(action="error"):
        assert fl.from_datasets([part(0, 10), part(10, 30)], part(30, 40)).load().origin is None
    with pytest.warns(match="3 of the 13 "):
        data = fl.from_datasets([part(0, 20), part(10, 30)], part(27, 40)).load()
    seen = numbers(data.x, data.y)
    assert data.origin.dtype == torch.int64 and len(seen) == 40
    assert torch.equal(data.origin[:, None] == data.origin, seen[:, None] == seen)


@pytest.mark.slow
@pytest.mark.parametrize("way", WAYS)
def test_a_drawn_test_set_is_not_trained_on_through_a_repetition(way):
    part = WAYS[way]
    data = fl.from_datasets([part(0, 30), part(0, 40), *(part(i, i + 2) for i in range(0, 20, 2))], 0.5).load()
    trained, tested = numbers(data.x, data.y).tolist(), numbers(data.test_x, data.test_y).tolist()
    assert sorted([*set(trained), *tested]) == list(range(40)) and len(tested) >= 10
    assert len(data.client.unique()) == 12


def test_a_run_keeps_the_split_that_it_began_with():
    task = fl.from_datasets([LAZY, LAZY])
    earlier = [task.model_copy(update={"shared_split": False, "disjoint_test": flag}) for flag in (True, False)]
    assert [len(each.restored(task).load().test_y) for each in earlier] == [8, 16]
