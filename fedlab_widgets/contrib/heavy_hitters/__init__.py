"""Finding the commonest items in private: a tree of prefixes, its parties and what they send."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
