"""Parts that stand for a user's live objects: modules, functions and datasets.

The spec stores a title and fingerprints, never the object, so nothing is pickled. A part that is rebuilt from JSON
finds its object again while this process holds it; after a restart the user passes it in.
"""

from __future__ import annotations

import warnings
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Self
from weakref import WeakValueDictionary

from pydantic import Field, PrivateAttr

from ..errors import BadInput
from ..imports import is_built_in
from ..spec.part import Part, Spec, parts_in, refresh_forms
from ..spec.spec_text import Call, keyword_texts, non_default_fields
from .fingerprint import code_fingerprint, fingerprint
from .redefinitions import outdated

MAX_LISTED = 8   # objects per slot that menus offer; each stays in memory
# Begins the fingerprint of a part's class. Those of other formats cover other attributes, and cannot be compared.
CLASS_FORMAT = "2:"


@dataclass(eq=False)
class _Stored:
    value: Any
    entry: _Stored | None = None   # keeps the registry's entry alive


@dataclass(eq=False)
class _Link:
    """A part's objects: `stored` matches its fingerprint, `source` is the user's own and may have been edited."""

    stored: _Stored | None = None
    source: Any = None
    substitute: str = ""   # the code fingerprint of an object that was passed in to resume a run

    def __eq__(self, other: object) -> bool:   # parts are compared by their fields alone
        return isinstance(other, _Link)

    def __deepcopy__(self, memo: dict) -> _Link:
        return self


_STORED: WeakValueDictionary[tuple[str, str], _Stored] = WeakValueDictionary()
_RECENT: deque[_Stored] = deque(maxlen=4)   # survives the moment in which a spec exists only as a dictionary
_LISTED: dict[str, dict[str, UserObject]] = {}


class UserObject(Part):
    """Base class of parts that wrap a Python object."""

    _for_users: ClassVar[tuple[str, ...]] = ("of", "value")

    title: str = Field("", description="name of the object")
    sha256: str = Field("", description="fingerprint of its code and values")
    code_sha256: str = Field("", description="fingerprint of its code alone")
    _link: _Link = PrivateAttr(default_factory=_Link)

    def model_post_init(self, context: Any, /) -> None:
        self._relink(_Link(_STORED.get((self.slot, self.sha256))))

    @property
    def _title(self) -> str:
        return self.title or type(self).__name__

    @property
    def _other_values(self) -> str:
        """What a run had that recorded this code with another fingerprint."""
        return f"other values of what {self.slot} = {self.title} refers to"

    def _as_call(self) -> Call:
        """The object's name stands for it, in place of its fingerprints."""
        cls = type(self)
        settings = {name: value for name, value in non_default_fields(self) if name not in UserObject.model_fields}
        function = f"{cls.__name__}.of" if hasattr(cls, "of") else cls.__name__
        return Call(function, [self.title or "...", *keyword_texts(cls, settings)])

    def _relink(self, link: _Link) -> None:
        self.__setattr__("_link", link)   # type checkers take private attributes of a frozen model for frozen too

    @classmethod
    def holding(cls, value: Any, /, **fields: Any) -> Self:
        """Wrap an object. The title and fingerprints are derived from it unless `fields` gives them."""
        stored = cls.snapshot(value)
        for name, derive in (("title", _title), ("sha256", fingerprint), ("code_sha256", code_fingerprint)):
            if name not in fields:
                fields[name] = derive(stored)
        # Attached first, because the object decides which further fields are valid.
        bare = cls(**{name: fields[name] for name in fields.keys() & cls.model_fields.keys()})._attach(stored, value)
        part = cls(**fields).linked_like(bare)
        listed = _LISTED.setdefault(cls.slot, {})
        is_new = listed.pop(part.title, None) != part
        listed[part.title] = part
        if len(listed) > MAX_LISTED:
            del listed[next(iter(listed))]
        if is_new:
            refresh_forms(part.title)
        return part

    @classmethod
    def snapshot(cls, value: Any) -> Any:
        """What is kept of an object: the object itself, unless a subclass copies it."""
        return value

    @property
    def available(self) -> bool:
        """Whether this process has the object."""
        self._link.stored = self._link.stored or _STORED.get((self.slot, self.sha256))
        return self._link.stored is not None

    @property
    def has_source(self) -> bool:
        """Whether the part was made from the user's object, rather than from recorded fields."""
        return self._link.source is not None

    def require(self) -> Any:
        """The wrapped object. Raises BadInput if this process does not have it."""
        if not self.available or self._link.stored is None:
            raise BadInput(f"{self.slot} = {self.title or self.name} is a Python object that is not defined in this "
                           f"process (run folders store no code); define it and pass it as {self.slot}=... to "
                           "fl.Experiment, run.model or run.resume")
        return self._link.stored.value

    @property
    def value(self) -> Any:
        return self.require()

    @property
    def captured(self) -> Any:
        """The object from which a sweep follows references, to notice edits."""
        return self.value

    def refreshed(self) -> Self:
        """The part for the object as it is now, after any edits."""
        source = self._link.source if self.has_source else self.value
        fresh = self.holding(source, **{name: value for name, value in self if not name.endswith("sha256")})
        return self if fresh == self else fresh

    def restored(self, given: Any, strict: bool = True) -> Self:
        """This recorded part with `given` as its object.

        Raises BadInput if the code differs from the recorded code; with strict=False that is a warning.
        """
        other = given if isinstance(given, type(self)) else self.holding(given)
        if other.code_sha256 != self.code_sha256:
            problem = (f"{self.slot} = {other.title} does not match {self.title} of this run: its code, settings, "
                       "frozen weights or Python version differ")
            if strict:
                raise BadInput(f"{problem}; pass the original, or strict=False to use this one anyway")
            warnings.warn(problem, stacklevel=2)
        elif other.sha256 != self.sha256:
            warnings.warn(f"{self.slot} = {other.title} has the recorded code, but a list, dict, tensor or object that "
                          "it refers to has changed since the run started", stacklevel=2)
        if self.model_extra:
            type(self)(**dict(other) | self.model_extra)   # raises if the new object does not take these settings
        part = self.model_copy()
        part._relink(_Link(_Stored(other.value), None, other.code_sha256))   # not registered, as it may differ
        return part

    def linked_like(self, other: UserObject) -> Self:
        """This part with the objects of `other`, which has the same fingerprint."""
        part = self.model_copy()
        part._relink(other._link)
        return part

    def _attach(self, value: Any, source: Any) -> Self:
        stored = _STORED.setdefault((self.slot, self.sha256), _Stored(value))   # one entry for all equal parts
        stored.value = value
        _RECENT.append(stored)
        # Equal functions may refer to different variables, so each part keeps its own; equal copies are held once.
        self._relink(_Link(_Stored(value, stored) if value is source else stored, source))
        return self


def original_of(part: UserObject) -> Any:
    """The user's own object, which they may have edited since the part copied it; None for a recorded part."""
    return part._link.source


def _title(value: Any) -> str:
    named = getattr(value, "func", value)   # of functools.partial
    return str(getattr(named, "__name__", type(value).__name__)).strip("<>")


def known(slot: str) -> list[UserObject]:
    """The user's most recent objects for a slot, one per title."""
    return list(_LISTED.get(slot, {}).values())


def map_objects[S: Spec](spec: S, change: Callable[[UserObject], UserObject]) -> S:
    """A spec with `change` applied to every wrapped object in it."""
    def visit(value: Any) -> Any:
        if isinstance(value, UserObject):
            return change(value)
        if isinstance(value, tuple) and any(isinstance(item, Spec) for item in value):
            return tuple(map(visit, value))
        return map_objects(value, change) if isinstance(value, Spec) else value

    if not any(isinstance(part, UserObject) for part in parts_in(spec)):
        return spec
    return spec.model_copy(update={name: visit(getattr(spec, name)) for name in type(spec).model_fields})


def refreshed[S: Spec](spec: S) -> S:
    """A spec whose fingerprints describe its objects as they are now.

    Raises BadInput for code that was redefined under the same name, since either version may be meant.
    """
    if not isinstance(spec, Spec):
        return spec
    for problem in outdated_code(spec):
        raise BadInput(f"{problem}; create the experiment again, or give each version a name of its own")
    return map_objects(spec, lambda part: part.refreshed())


def has_changed(spec: Spec) -> bool:
    """Whether the user's objects in a spec have been edited or redefined since."""
    return any(outdated_code(spec)) or refreshed(spec) != spec


def outdated_code(spec: Spec) -> Iterator[str]:
    """A sentence for each function or class in a spec that has been redefined since."""
    for part in (spec, *parts_in(spec)):
        if isinstance(part, UserObject) or isinstance(part, Part) and is_custom_class(part):
            title = getattr(part, "title", type(part).__name__)
            for name in outdated(part.value if isinstance(part, UserObject) else type(part)):
                yield f"{name} was redefined, but {part.slot} = {title} still uses the previous version"


def is_custom_class(part: object) -> bool:
    """Whether a part's class is defined outside this package."""
    return not is_built_in(type(part))


def user_defines(part: Part, *names: str) -> bool:
    """Whether a class outside this package defines one of these hooks of a part."""
    return any(vars(base).keys() & names for base in type(part).__mro__ if not is_built_in(base))


def implements(part: Part, *hooks: str) -> bool:
    """Whether a part overrides one of these optional hooks of its slot, so that it has to be called.

    Args:
        part: Any part.
        *hooks: Names of hooks of its slot.

    Returns:
        True if it overrides at least one.

    >>> import fedlab_widgets as fl
    >>> implements(fl.LabelFlip(), "poison"), implements(fl.SignFlip(), "poison")
    (True, False)
    """
    cls = type(part)
    base = next(base for base in reversed(cls.__mro__) if "slot" in vars(base))
    return any(getattr(cls, hook) is not getattr(base, hook) for hook in hooks)


def runs_user_code(*parts: Part | None) -> bool:
    """Whether any of these parts, or a part inside one, wraps an object or has a user-defined class."""
    return any(isinstance(inner, UserObject) or is_custom_class(inner)
               for part in parts if part is not None for inner in (part, *parts_in(part)))


def class_fingerprints(*specs: Spec) -> dict[str, str]:
    """The fingerprints of the user-defined part classes among these specs and inside them, by class name."""
    return {type(part).__name__: CLASS_FORMAT + code_fingerprint(type(part)) for spec in specs
            for part in (spec, *parts_in(spec)) if isinstance(part, Part) and is_custom_class(part)}


def code_versions(spec: Spec) -> dict[str, str]:
    """What a run records of its user code: the fingerprints of part classes and of the objects in use."""
    return class_fingerprints(spec) | {f"{part.slot} {part.title}": part._link.substitute or part.code_sha256
                                       for part in parts_in(spec) if isinstance(part, UserObject)}


def edited_parts(spec: Spec, settings: Mapping[str, Any]) -> list[str]:
    """Names of the user's classes and objects whose code differs from a run's; `settings` is `Started.settings`."""
    return edited_code(settings.get("code", {}), code_versions(spec))


def edited_code(before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
    """The names under which two results of `code_versions` are known to differ."""
    return [name for name, now in after.items() if (then := str(before.get(name, now))) != now
            and then.startswith(CLASS_FORMAT) == str(now).startswith(CLASS_FORMAT)]
