"""Who is linked to whom, where there is no server."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
