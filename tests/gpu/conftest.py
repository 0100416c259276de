"""The GPU stand-in as a fixture. Tests in other folders import `Card` from `tests/gpu/stand_in.py`."""

import pytest

from .stand_in import Card


@pytest.fixture
def gpu():
    """`with gpu(name=..., memory=..., count=..., kind=...) as card:` runs its block with a GPU; see `Card`."""
    return Card
