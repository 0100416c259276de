"""Offsite tuning: clients adapt a model that its owner does not release."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
