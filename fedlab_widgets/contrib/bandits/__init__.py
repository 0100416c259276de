"""Private linear bandits: silos that choose for one user after another."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
