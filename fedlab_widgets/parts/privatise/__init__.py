"""What one client may change, and the noise that hides it."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__, max_sum_by_trees=".continual_release",
                                max_sum_recomputed=".continual_release", max_sum_selected=".continual_release",
                                prefix_sums=".continual_release")
