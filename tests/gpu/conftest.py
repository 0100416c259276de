"""The GPU stand-in as a fixture. Tests in other folders import `Card` from `tests/gpu/stand_in.py`."""

from contextlib import nullcontext

import pytest

from .stand_in import Card
from .torch_patches import HAS_GPU


@pytest.fixture
def gpu():
    """`with gpu(name=..., memory=..., count=..., kind=...) as card:` runs its block with a GPU; see `Card`."""
    return Card


@pytest.fixture
def any_gpu():
    """Runs a test on the machine's CUDA GPU if it has one, and else on the stand-in."""
    with nullcontext() if HAS_GPU else Card():
        yield
