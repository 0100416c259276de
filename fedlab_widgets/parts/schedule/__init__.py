"""Who takes part, from which version of the model, at what virtual time."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
