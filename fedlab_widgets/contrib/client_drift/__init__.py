"""PCB-Merging and FedAMD, two specialised methods for non-IID data."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
