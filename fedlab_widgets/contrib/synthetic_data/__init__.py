"""Synthetic rows from private counts: the table, what silos count, its noise, and the search for rows that fit."""

# The parts of this folder work only together.
EXAMPLE = {"net": {"part": "synthetic_table", "rows": 20, "bins": 3, "marginals": 3}, "local": "marginal_counts",
           "server": {"part": "genetic_search", "generations": 20}}
