"""Clients that exchange answers instead of weights, and so may have different nets."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
