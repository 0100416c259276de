"""How users report a value of theirs under local differential privacy, and what many reports tell."""

from ..folders import parts_of
from .base import Oracle

__getattr__, __dir__ = parts_of(__name__, Oracle)
