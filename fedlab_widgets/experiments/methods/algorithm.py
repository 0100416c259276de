"""A federated method as a value: its parts, without the data, model, optimiser, sampling or privacy of a setting."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, ClassVar

from pydantic import Field, model_validator
from pydantic.fields import FieldInfo
from pydantic_core import PydanticCustomError
from torch import nn

from ...core.errors import BadInput
from ...core.imports import is_built_in
from ...core.spec import index
from ...core.spec.part import Part, Spec, built_in_name, slot, slots
from ...core.spec.spec_help import document_fields
from ...core.user_code.signatures import accepts
from ...core.user_code.user_objects import UserObject
from ...parts.aggregate.base import Aggregate
from ...parts.correct.base import Correct
from ...parts.distribute.base import Distribute
from ...parts.encode.base import Encode
from ...parts.fairness.base import Fairness
from ...parts.local.base import Local
from ...parts.net.base import Net
from ...parts.personalise.base import Personalise
from ...parts.schedule.base import Schedule
from ...parts.server.base import Server
from ..editing import METHOD_SLOTS, SHARED_SLOTS
from ..experiment import Experiment
from ..labels import method_label, part_label
from .hooks import Hooks

DEFAULTS = {name: Experiment.model_fields[name].default for name in (*SHARED_SLOTS, *METHOD_SLOTS)}
# Beside a named method these are additions. Other parts would make it another method, as distillation does of FedPer.
ADDITIONS = {"fairness", "encode", "aggregate", "server"}


class Algorithm(Hooks):
    """Base class of `fl.FedAvg`, `fl.FedProx` and the other named methods, which are given as `method`.

    A method holds no data, model, optimiser, client sampling or privacy: those belong to the experiment that it is put
    on. Every named method also takes the arguments below, which add parts to it. Methods with the same parts are equal.

    A subclass may override the hooks of `fl.Method`, which then run together with the parent's parts.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.FedProx(mu=0.1, aggregate=fl.Median()) == fl.FedAvg(correct=fl.Proximal(mu=0.1), aggregate="median")
        True
    """

    recipe: ClassVar[str] = "fedavg"   # the recipe that has this method, with its label and its measured result
    brings: ClassVar[dict[str, Any]] = {}   # its parts by slot; each `argument` sets a field of one of them
    hooks_class: ClassVar[Any] = None   # the `fl.Method` that calls a subclass's hooks
    _federates: ClassVar[bool] = True   # a baseline that does not omits what acts on updates
    _for_users: ClassVar[tuple[str, ...]] = ("label", "parts", "recipe")
    _advice_in_slot: ClassVar[str] = "is a whole method, not one part; pass it as method="

    if TYPE_CHECKING:
        local: Any = None
        correct: Any = ()
        schedule: Any = None
        net: Any = None
        distribute: Any = None
        fairness: Any = ()
        personalise: Any = None
        encode: Any = None
        aggregate: Any = None
        server: Any = None
    else:
        local: slot(Local) | None = Field(None, description="an fl.Method, a training function or other local training")
        correct: slots(Correct) = Field((), description="corrections for client drift")
        schedule: slot(Schedule) | None = Field(None, description="a schedule in place of synchronous rounds")
        net: slot(Net) | None = Field(None, description="a wrapper around the setting's model, or a model of its own")
        distribute: slot(Distribute) | None = Field(None, description="what each client starts from")
        fairness: slots(Fairness) = Field((), description="fairness mitigations")
        personalise: slot(Personalise) | None = Field(None, description="how clients personalise the global model")
        encode: slot(Encode) | None = Field(None, description="the codec")
        aggregate: slot(Aggregate) | None = Field(None, description="the aggregator, or a function")
        server: slot(Server) | None = Field(None, description="the server optimiser")

    @classmethod
    def __pydantic_init_subclass__(cls, **kwargs: Any) -> None:
        document_fields(cls, skip=Algorithm.model_fields)
        if not is_built_in(cls):
            from .subclasses import hooks_class  # which imports this module

            cls.hooks_class = hooks_class(cls)

    @classmethod
    def _arguments(cls) -> dict[str, FieldInfo]:
        own = {name: field for name, field in cls.model_fields.items() if name not in Algorithm.model_fields}
        return own | cls.model_fields

    def defined(self) -> dict[str, Any]:
        """The parts that make this method what it is, by slot."""
        def with_arguments(part: Any) -> Any:
            if isinstance(part, tuple):
                return tuple(map(with_arguments, part))
            own = {field: getattr(self, name) for name, (owner, field) in self._targets().items()
                   if owner == type(part).__name__}
            return part.model_copy(update=own)

        return {name: with_arguments(part) for name, part in self.brings.items()}

    @classmethod
    def _targets(cls) -> dict[str, Any]:
        """For each `argument`, the name of a part's class and that of its field, also if a subclass redeclares it."""
        return {name: field.json_schema_extra["sets"] for base in reversed(cls.__mro__) if issubclass(base, Algorithm)
                for name, field in base.model_fields.items()
                if isinstance(field.json_schema_extra, dict) and "sets" in field.json_schema_extra}

    @property
    def parts(self) -> dict[str, Any]:
        """All parts that differ from FedAvg's, by slot."""
        parts = combined(self.defined(), self._added())[0]
        if self.hooks_class:
            parts.setdefault("local", self.hooks_class.of(self))
        return {name: part for name, part in parts.items() if part != DEFAULTS.get(name)}

    def _added(self) -> dict[str, Any]:
        return {name: part for name in Algorithm.model_fields if (part := getattr(self, name))}

    @model_validator(mode="after")
    def _parts_fit(self) -> Algorithm:
        for part in self.defined().values():
            if isinstance(part, Part):
                type(part)(**dict(part))   # its own checks of the arguments, which a copy skips
        for name in combined(self.defined(), self._added())[1]:
            text = f"{type(self).__name__} has its own {name}; for another one, write fl.FedAvg({name}=...)"
            raise PydanticCustomError("worded", "{text}", {"text": text})
        return self

    @property
    def label(self) -> str:
        """The method's name in tables and legends, such as "FedProx + Median"."""
        from .recipes import recipe_with

        added = [label_of(part) for part in self._added().values() if not getattr(part, "is_hook", False)]
        if self.hooks_class:
            return " + ".join([type(self).__name__, *added])
        if added and (name := recipe_with(self)):
            return method_label(name)
        return " + ".join([method_label(self.recipe), *added] if self.defined() or not added else added)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Algorithm) and self.parts == other.parts

    def __hash__(self) -> int:
        return hash(frozenset(self.parts))

    def __repr_args__(self) -> Any:
        fields = type(self).model_fields
        own = [(name, value) for name, value in self
               if name not in Algorithm.model_fields and (value is not None or fields[name].default is not None)]
        return [*own, *self._added().items()]

    def __str__(self) -> str:
        return repr(self)


document_fields(Algorithm)


def argument(cls: type[Part], name: str, default: Any = None) -> Any:
    """A named method's field that sets the field `name` of a part, with the same range, description and default."""
    source = cls.model_fields[name]
    field = Field(source.default if default is None else default, description=source.description,
                  repr=source.repr, json_schema_extra={"sets": [cls.__name__, name], "slot": cls.slot})
    field.metadata = source.metadata
    return field


def is_mean(part: Any) -> bool:
    """Whether an aggregator is FedAvg's, with whatever weights."""
    return type(part) is type(DEFAULTS["aggregate"])


def combined(parts: dict[str, Any], added: dict[str, Any]) -> tuple[dict[str, Any], list[str]]:
    """A method's parts with others, and the slots in which it keeps its own instead. Its mean gives way."""
    parts, clashes = dict(parts), []
    for name, part in added.items():
        if part == parts.get(name):
            continue
        if isinstance(part, tuple):
            own = parts.get(name, ())
            new = [each for each in part if each not in own]
            if {*map(type, own)} & {*map(type, new)}:
                clashes.append(name)
            else:
                parts[name] = (*own, *new)
        elif name not in parts or is_mean(parts[name]):
            parts[name] = part
        else:
            clashes.append(name)
    return parts, clashes


def as_method(value: Any) -> Algorithm:
    """Return the method for a named method, an `fl.Method` or another part, their classes, or a function."""
    if isinstance(value, type) and issubclass(value, Spec):
        value = value()
    if isinstance(value, Algorithm):
        return value
    if isinstance(value, Part):
        if value.slot not in Algorithm.model_fields:
            raise BadInput(f"method = {part_label(value)} is not a method; give it as {value.slot}")
        return named({**value.method_parts, value.slot: value})
    if not callable(value) and (aggregator := Aggregate.coerce(value)):   # one of Flower's strategies
        return named({"aggregate": aggregator})
    if not callable(value) or isinstance(value, (type, nn.Module)):
        raise BadInput(f"method = {value!r:.60} is not a method; give one such as fl.FedProx(mu=0.1), an fl.Method, "
                       'or the method of a recipe, as in fl.recipe("krum").method')
    return named({"aggregate" if accepts(value, 2) else "local": value})


def named(parts: dict[str, Any], bounded: bool = False) -> Algorithm:
    """The method with these parts, under the name that says most. With `bounded`, the setting decides the mean."""
    from .named import FedAvg  # a subclass

    found: list[Algorithm] = [FedAvg(**parts)]
    parts = found[0].parts
    if "local" in parts and (subclass := parts["local"].written_as) is not None:
        defined = {name: part for name, part in subclass.parts.items() if not (bounded and is_mean(part))}
        added = {name: part for name, part in parts.items() if part != defined.get(name)}
        if combined(defined, added) == (parts, []):
            return subclass.model_copy(update=added)
    by_class = {type(part).__name__: part for value in parts.values()
                for part in (value if isinstance(value, tuple) else (value,)) if built_in_name(part)}
    # A research family's method needs one of that family's parts, so no other family has to be imported.
    families = {"", *(index.family_of(type(part).__module__) for part in by_class.values())}
    for cls in (entry.load() for entry in index.METHODS.values() if index.family_of(entry.module) in families):
        if all(owner in by_class for owner, _ in cls._targets().values()):
            arguments = {name: getattr(by_class[owner], field) for name, (owner, field) in cls._targets().items()}
            defined = {name: part for name, part in cls(**arguments).parts.items() if not (bounded and is_mean(part))}
            added = {name: part for name, part in parts.items() if name not in defined}
            if defined and defined | added == parts and added.keys() <= ADDITIONS:
                found.append(cls(**arguments, **added))
    return max(found, key=lambda method: (len(method.defined()), -len(type(method).model_fields)))


def label_of(value: Any) -> str:
    """The name of a part, or of a list of them, in a method's label. A user's class or function keeps its own."""
    if isinstance(value, tuple):
        return " + ".join(map(label_of, value))
    if isinstance(value, UserObject):
        return value.title
    cls = value if isinstance(value, type) else type(value)
    return part_label(cls) if built_in_name(cls) or "label" in vars(cls) else cls.__name__
