"""Models that draw new rows: a flow from noise, its training, and a router among experts that never talked."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
