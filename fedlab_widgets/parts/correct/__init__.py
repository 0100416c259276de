"""Corrections of local steps against drift; they go into `local.correct`."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
