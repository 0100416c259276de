"""The named methods of this family."""

from ...experiments.methods.algorithm import Algorithm, argument
from .ordered_dropout import OrderedDropout
from .sub_models import SubModels


class HeteroFL(Algorithm):
    """Each client trains and sends only the first units of every layer, as many as it can afford.

    Source: Diao et al. (2021).
    """

    recipe = "heterofl"
    brings = {"local": SubModels()}
    widths: tuple[float, ...] = argument(SubModels, "widths", (1.0, 0.5, 0.25, 0.125))


class FjORD(Algorithm):
    """In every step a client trains a random one of the nested sub-models it can afford, so all widths work.

    Source: Horváth et al. (2021).
    """

    recipe = "fjord"
    brings = {"local": OrderedDropout()}
    widths: tuple[float, ...] = argument(OrderedDropout, "widths", (1.0, 0.5, 0.25, 0.125))
    distil: bool = argument(OrderedDropout, "distil", True)
