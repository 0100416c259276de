"""Federated ranking: clients vote on the order of fixed random weights."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
