"""Parts that wrap a function, whose keyword arguments are settings of the part."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, ClassVar, Self

from pydantic import ConfigDict, ValidationError, model_validator
from pydantic_core import PydanticCustomError

from ..spec.data_fields import shown
from ..spec.part import RESERVED, Spec, worded
from ..spec.problem import Problem
from .signatures import keyword_spec, with_tuples
from .user_objects import UserObject


class UserFunction(UserObject):
    """Base class of parts that call a function. Only the keywords that were set are stored, beside the fields."""

    model_config = ConfigDict(extra="allow")
    positional: ClassVar[int]   # the number of arguments that the part passes itself

    @model_validator(mode="after")
    def _valid_keywords(self) -> Self:
        given = {name: with_tuples(value) for name, value in self.keywords.items()}
        # Without the function, they are checked when it is passed in again. The names are written into code.
        if given and (self.available or not self.sha256 or not all(map(str.isidentifier, given))):
            try:
                valid = self.keyword_fields.model_validate(given)
            except ValidationError as error:
                raise self._explained(error) from None
            given = {name: getattr(valid, name) for name in given}
        object.__setattr__(self, "__pydantic_extra__", dict(sorted(given.items())))
        return self

    def _explained(self, error: ValidationError) -> ValidationError:
        line = error.errors()[0]
        if line["type"] == "extra_forbidden":
            text = (f"is not a setting of {self.title}, whose keywords with a number, string, None or tuple as their "
                    f"default are: {', '.join(self.keyword_fields.model_fields) or 'none'}")
        elif line["type"] == "int_from_float":
            text = f"is not an integer; if {self.title} accepts fractions, annotate the keyword as float"
        else:
            return worded(self.keyword_fields, error)
        return ValidationError.from_exception_data(self.title, [{
            "type": PydanticCustomError("worded", "{text}", {"text": text}), "loc": line["loc"][:1],
            "input": line["input"]}])

    @property
    def keywords(self) -> dict[str, Any]:
        """The keyword arguments that were set."""
        return self.model_extra or {}

    @property
    def keyword_fields(self) -> type[Spec]:
        """A class with a field for each keyword that can be set; it has none if this process lacks the function."""
        # `correct` is where other parts put their corrections of a built-in optimiser.
        taken = {*type(self).model_fields, *RESERVED, "correct"}
        return keyword_spec(self.value if self.available else None, self.positional, taken)

    @property
    def keyword_values(self) -> dict[str, Any]:
        """All keywords, with the function's defaults for those that were not set."""
        return dict(self.keyword_fields()) | self.keywords

    def __getattr__(self, name: str) -> Any:
        if not name.startswith("_") and name in (values := self.keyword_values):
            return values[name]
        return super().__getattr__(name)   # type: ignore[misc]

    def call(self, *arguments: Any) -> Any:
        """Call the function with these arguments and the keywords that were set."""
        return self.value(*arguments, **self.keywords)

    def draft(self) -> dict:
        return super().draft() | self.keywords

    @property
    def described(self) -> str:
        """The function's name and the keywords that were set, for a methods section."""
        keywords = ", ".join(f"{name} = {shown(value)!r}" for name, value in self.keywords.items())
        return f"{self.title} ({keywords})" if keywords else self.title

    def remarks(self, plan: Any) -> Iterator[str]:
        fields = type(self).model_fields
        for name in keyword_spec(self.value, self.positional, UserObject.model_fields).model_fields:
            if name in fields and getattr(self, name) != fields[name].default:
                yield Problem(f"{self.slot}.{name} is a setting of the part and is not passed to {self.title}",
                              f"rename the function's keyword {name} to set it")
