"""What is learned: data sets and their loss."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__, from_arrays=".array_reader", from_datasets=".datasets",
                                from_file=".frame", from_folder=".folder", from_frame=".frame", from_graph=".graph",
                                from_interactions=".interactions")
