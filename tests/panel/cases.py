"""The experiments on which the defaults are judged, by group. Each is a function of the seed."""

from functools import cache, partial

import torch

import fedlab_widgets as fl

from . import tables

TEXT_BACKBONE = "sentence-transformers/all-MiniLM-L6-v2"
IMAGE_BACKBONE = "facebook/dinov2-small"
# The other datasets that ship with the package are generated, or need a method of their own, as recommendation does.
SHIPPED = [
    fl.Adult,
    fl.AdultAllColumns,
    fl.Counties,
    fl.Digits,
    fl.FedHeartDisease,
    fl.HeartDisease,
    fl.MNIST,
    fl.Parkinsons,
]


def austen():
    return fl.Austen(context=8, stride=400)


@cache
def dark_digits(size):
    """A thousand MNIST digits on a background of -1, which is how image files are read."""
    data = fl.MNIST(pixels="unit").load()
    x = 2 * torch.nn.functional.interpolate(data.x[:2000], size, mode="bilinear") - 1
    return fl.from_arrays(x[:1000], data.y[:1000], test=(x[1000:], data.y[1000:2000]))


@cache
def reviews(count):
    frame = fl.shipped_table("reviews").query("rating != 0").sample(count, random_state=0)
    return fl.from_texts(frame.text, frame.rating > 0, tokenizer=TEXT_BACKBONE, test=0.4)


def case(task, net=fl.MLP()):
    return lambda seed: fl.Experiment(task=task(), net=net, seed=seed)


def with_adam(table, seed):
    return table.experiment(seed).changed(local=fl.Adam())


def groups(photos=None):
    """The cases by group and name. `photos` is a folder of your own, with one subfolder per class."""
    found = {
        "tuning": {table.name: table.experiment for table in tables.TUNING},
        "further": {table.name: table.experiment for table in tables.FURTHER},
        "clients": {table.name: table.experiment for table in tables.OWN_CLIENTS},
        "adam": {table.name: partial(with_adam, table) for table in tables.FURTHER},
        "weighted": {table.name: table.experiment for table in tables.WEIGHTED},
        "shipped": {task.__name__: case(task) for task in SHIPPED},
        "text": {"Austen": case(austen, fl.CharTransformer())},  # several minutes per seed
        "images": {
            "digits, 28 pixels": case(partial(dark_digits, 28)),
            "digits, 64 pixels": case(partial(dark_digits, 64)),
            "digits, CNN": case(partial(dark_digits, 28), fl.CNN()),
        },
        "heads": {
            f"{count} reviews": case(partial(reviews, count), fl.Pretrained(TEXT_BACKBONE)) for count in (400, 1200)
        },
    }
    if photos:
        task = cache(partial(fl.from_folder, photos, size=32))
        found["images"]["photos"] = case(task)
        found["heads"]["photos"] = case(task, fl.Pretrained(IMAGE_BACKBONE))
    return found
