"""What learns: a net is a part that builds a torch module."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
