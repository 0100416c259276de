"""Models for kinds of clients that nobody knows beforehand: branches of one net."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
