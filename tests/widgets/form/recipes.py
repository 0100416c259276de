"""The recipes that the form's costly tests use on every commit. The release uses all."""

from fedlab_widgets.experiments.recipes import BOOK

from ...grids import slow_except

# Between them: a list of parts, nested parts, central and sample-level DP, an attack, columns and several models.
VARIED = ("fedavg", "scaffold", "dp-fedavg", "dp-sgd-local", "backdoor", "fairfed", "gossip", "vertical", "fedmd",
          "lora", "heavy-hitters", "ditto", "fedbuff", "krum", "ifca")
RECIPES = slow_except(BOOK, VARIED)
