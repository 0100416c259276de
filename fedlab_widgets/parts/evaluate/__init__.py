"""Readings of the model: each is a function of one table of counts."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
