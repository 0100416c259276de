"""What liars do; `access` says what they must be able to see or change for it."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
