"""What a curious server reads from what it is sent: rows, labels, who was in the training set."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
