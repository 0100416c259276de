"""Streaming DiLoCo, which synchronises one fragment of the model at a time."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
