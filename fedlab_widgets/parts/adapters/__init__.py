"""A frozen net with a few weights beside it, which alone are trained, sent and kept."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
