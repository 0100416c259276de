"""The recipes that stand for all others in the form's costly tests."""

# Between them: a list of parts, nested parts, central and sample-level DP, an attack, columns and several models.
VARIED = ("scaffold", "dp-fedavg", "dp-sgd-local", "backdoor", "fairfed", "gossip", "vertical", "fedmd", "lora",
          "heavy-hitters")
