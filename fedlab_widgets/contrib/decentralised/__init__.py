"""Sybil detection, client sampling and learned topologies for training without a server."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
