"""Clients of unequal capacity, which train narrower sub-models of one global model. Written with `fl.` names only."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
