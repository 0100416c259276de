"""How long the model and what clients learn are on their way, in seconds."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
