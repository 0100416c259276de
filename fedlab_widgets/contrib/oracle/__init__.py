"""How users report a value of theirs under local differential privacy, and what many reports tell."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__, Oracle=".base")
