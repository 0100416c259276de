"""What one client may change, and the noise that hides it."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
