"""Federated ranking: clients vote on the order of fixed random weights."""

# The parts of this folder work only together.
EXAMPLE = {"net": {"part": "super_mask", "of": "logistic"}, "local": {"part": "rank_sgd", "lr": 0.1, "batch": 8},
           "distribute": "order", "server": "scores_by_rank"}
