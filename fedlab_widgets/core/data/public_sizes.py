"""What a task says about its data without reading a sample. Differential privacy treats these facts as public."""

from __future__ import annotations

from typing import NamedTuple

KEPT = 0.8  # the share that remains after the default test split, and again after the validation split


class Sizes(NamedTuple):
    """The facts from which automatic settings follow. The defaults stand in for those that a task does not know.

    Attributes:
        samples: About how many samples train.
        shape: The shape of one sample's inputs; () if it is unknown, or they are texts.
        classes: The number of classes.
        clients: The number of clients that the data define, if any.
        is_scaled: Whether a table's reader has standardised the features.
        adapts_epochs: Whether few samples get more epochs. Named datasets keep the one epoch that papers use.
    """

    samples: int = 10_000
    shape: tuple[int, ...] = ()
    classes: int = 2
    clients: int = 0
    is_scaled: bool = False
    adapts_epochs: bool = False


def training_size(total: int, separate_test: int = 0) -> int:
    """About how many of a dataset's samples train, if so many of them are a test set that was given separately.

    >>> training_size(1000), training_size(1000, separate_test=500)
    (640, 400)
    """
    at_clients = total - separate_test if separate_test else KEPT * total
    return max(round(KEPT * at_clients), 1)
