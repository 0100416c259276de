"""Models of the clients' own, beside the one that is trained together; they go into `personalise`."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
