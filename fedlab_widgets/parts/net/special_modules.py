"""Base classes of modules that prediction and export cannot treat as an ordinary graph."""

from abc import ABC, abstractmethod
from pathlib import Path
from typing import Any

from torch import nn


class TextReader(nn.Module, ABC):
    """A module that reads texts of any length, as `byte_texts` encodes them, and so cannot be traced."""

    @abstractmethod
    def export(self, folder: Path) -> dict[str, Any]:
        """Write the files that prediction needs into `folder`, and return the entries for `model.json`."""


class Proxy(nn.Module, ABC):
    """A module that holds both the model that clients train, `net`, and weights that its owner withholds."""

    net: nn.Module

    @abstractmethod
    def plugged_in(self) -> nn.Module:
        """Return the owner's full model with the trained weights in it."""
