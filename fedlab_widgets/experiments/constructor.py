"""The base class of `Experiment`. Its generated stub declares the constructor with all synonyms, for type checkers."""

from ..core.spec.part import Spec


class Constructor(Spec):
    def __init_subclass__(cls, init: bool = True) -> None:
        """With `init=False`, type checkers use the stub's constructor instead of deriving one from the fields."""
        super().__init_subclass__()
