"""What is learned: data sets and their loss."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
