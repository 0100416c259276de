"""A prompt written by private votes: texts, a frozen language model, its voters, the count and its account."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__, from_texts="...parts.task.texts")
