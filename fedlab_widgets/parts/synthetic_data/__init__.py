"""Synthetic rows from private counts: the table, what silos count, its noise, and the search for rows that fit."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
