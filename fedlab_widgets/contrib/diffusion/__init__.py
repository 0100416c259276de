"""Models that draw new rows: a flow from noise, its training, and a router among experts that never talked."""

# The parts of this folder work only together.
EXAMPLE = {"net": {"part": "flow_net", "hidden": (6,), "rows": 8, "steps": 1},
           "local": {"part": "flow_matching", "steps": 1, "batch": 8}}
