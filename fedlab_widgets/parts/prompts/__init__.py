"""A prompt written by private votes: texts, a frozen language model, its voters, the count and its account."""

from ..folders import parts_of
from .notes import from_texts

__getattr__, __dir__ = parts_of(__name__, from_texts)
