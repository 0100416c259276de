"""Synthetic rows from private counts: the table, what silos count, its noise, and the search for rows that fit."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)

# The parts of this folder work only together.
EXAMPLE = {"net": {"part": "synthetic_table", "rows": 20, "bins": 3, "marginals": 3}, "local": "marginal_counts",
           "server": {"part": "genetic_search", "generations": 20}}
