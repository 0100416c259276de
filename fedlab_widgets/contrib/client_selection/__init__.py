"""Client selection by multiwinner voting, or by the learning curves of groups."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
