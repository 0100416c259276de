"""Who is linked to whom, where there is no server."""

from ..folders import parts_of
from .base import Topology

__getattr__, __dir__ = parts_of(__name__, Topology)
