"""Recommenders: matrix factorisation, hashed item tables and gossiped click logs. They use only names under `fl.`."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
