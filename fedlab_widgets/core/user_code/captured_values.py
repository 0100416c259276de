"""Digests of every value that a user's code can reach. Unlike a fingerprint, each variable has its own digest, so that
a log which grows during training does not hide an edit of the setting beside it."""

from __future__ import annotations

import copyreg
import sys
import weakref
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from functools import cached_property, partial
from importlib.util import find_spec
from itertools import pairwise
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any, NamedTuple

import numpy as np
from torch import Tensor, nn, strided

from ..spec.auto import with_auto
from ..spec.part import Spec, parts_in
from .fingerprint import (
    HOOKS,
    MODULE_INTERNALS,
    SCALARS,
    _cells,
    _functions,
    _Hasher,
    _instructions,
    _names,
    is_user_code,
)
from .outside_state import Variable, _variables
from .state_sample import attributes
from .user_objects import UserObject, is_custom_class

MAX_MEMBERS = 256        # a larger dictionary has one digest
MAX_ELEMENTS = 2**27     # a larger array is only sampled
DESCRIPTORS = (property, cached_property, staticmethod, classmethod)
CONSTANT = (*SCALARS, *DESCRIPTORS, FunctionType, type, ModuleType)
# Code that uses one of these may depend on something that no variable shows.
INDIRECT = {"load", "load_file", "loadtxt", "read_text", "read_bytes", "read_csv", "read_parquet", "from_pretrained",
            "environ", "getenv", "import_module", "open", "globals"}


class Value(NamedTuple):
    digest: str
    variable: Variable   # that holds it
    unchecked: bool = False   # whether it could not be read in full
    is_outside: bool = False   # whether it stands for what code reads from a file, the environment or the like


def captured_values[K](specs: Mapping[K, Spec]) -> dict[K, dict[str, Value]]:
    """For each spec, what its user code reaches at this moment, by description. Shared code is read once."""
    read, found = dict[tuple[str, int], dict[str, Value]](), {key: dict[str, Value]() for key in specs}
    for key, spec in specs.items():
        for part in parts_in(spec):
            roots: dict[str, Any] = {}
            if isinstance(part, UserObject):
                roots = {part.title: part.captured}
            elif is_custom_class(part):
                roots = {type(part).__name__: type(part), "the private attributes": part.__pydantic_private__}
            for title, root in roots.items():
                if (title, id(root)) not in read:
                    read[title, id(root)] = _Reader(title, root).found
                for name, value in read[title, id(root)].items():
                    found[key][_unused(name, found[key])] = value
    return found


def _unused(name: str, taken: Collection[str]) -> str:
    """Two functions may have the same name."""
    return _unused(f"{name} ", taken) if name in taken else name


class _Reader(_Hasher):
    def __init__(self, title: str, root: Any):
        self.found: dict[str, Value] = {}
        self._code, self._places, self._read = list[Any](), dict[int, int](), dict[int, tuple[str, Any]]()
        self._add(title, root, Variable((0, title), title, None))
        for owner in self._code:   # grows as more code is reached
            variables = [*self._variables_of(owner)]
            title = f"the variables of {getattr(owner, '__name__', 'a partial')}"
            for each in (Variable((0, title), title, str([v.description for v in variables])), *variables):
                self._add(each.description, each.value, each)

    def _variables_of(self, owner: Any) -> Iterator[Variable]:
        code = owner.__code__ if isinstance(owner, FunctionType) else None
        for variable in _variables(owner):
            # Of a module that is only used as `module.name`, `_variables` lists these names.
            name, value = variable.key[1], variable.value
            is_module = isinstance(value, ModuleType) and is_user_code(value.__name__)
            if name not in ("_abc_impl", "model_config", "model_fields") and not (
                    code and is_module and name in _names(code, "LOAD_GLOBAL") and name not in _passed_on(code)):
                yield variable
        if code:
            used = INDIRECT.intersection(_names(code, "LOAD_GLOBAL", "LOAD_ATTR"))
            used |= {"eval", "exec"}.intersection(_names(code, "LOAD_GLOBAL"))
            for text in (f"what {owner.__name__} reads with {name}" for name in sorted(used)):
                self.found[text] = Value("", Variable((0, text), text, None), True, True)
            for name, value in _imported(code, owner.__globals__.get("__package__")):
                yield Variable(("import", name), f"the import of {name} in {owner.__name__}", value, False)

    def _add(self, name: str, value: Any, variable: Variable) -> None:
        name = _unused(name, self.found)
        if id(value) in self._read:
            value = self._read[id(value)][0]
        elif not isinstance(value, (*SCALARS, tuple)):   # the compiler may or may not share these
            self._read[id(value)] = name, value
        try:
            members = _members(value)
            if members is not None and len(members) <= MAX_MEMBERS and {*map(type, members)} <= {str, int}:
                for key, member in [*members.items()]:
                    self._add(f"{name}, item {key!r}", member, variable)
                value = type(value), *members
            super().__init__(values=True)
            self._sampled = False
            self.found[name] = Value(self.of(value)[:32], variable, self._sampled)
        except Exception:   # noqa: BLE001  (whatever pickling a file, a lock or a connection raises)
            self.found[name] = Value("", variable, True)

    def _place(self, owner: Any) -> int:
        """Queue a function, class or partial, whose variables get digests of their own."""
        if id(owner) not in self._places:
            self._places[id(owner)] = len(self._code)
            self._code.append(owner)
        return self._places[id(owner)]

    def contents(self, value: Any) -> Iterator[Any]:
        pd = sys.modules.get("pandas")
        if isinstance(value, FunctionType) and is_user_code(value.__globals__.get("__name__")):
            yield value.__code__, self._place(value)
        elif isinstance(value, FunctionType):   # a library's, which may be a decorator around the user's
            held = [cell.cell_contents for cell in _cells(value).values()]
            yield value.__qualname__, *(each for each in held if isinstance(each, (*SCALARS, FunctionType, partial)))
        elif isinstance(value, type) and _is_own(value):
            yield value.__name__, value.__bases__, self._place(value)
            yield from sorted(_functions(value).items())
        elif isinstance(value, partial):
            yield value.func, self._place(value)
        elif isinstance(value, Tensor) and value.layout != strided:
            yield (sparse := value.detach().to_sparse_coo().coalesce()).shape, sparse.indices(), sparse.values()
        elif isinstance(value, (Tensor, np.ndarray)) and (step := int(np.prod(value.shape)) // MAX_ELEMENTS):
            self._sampled = True
            yield value.shape, value.reshape(-1)[::997 * step]
        elif isinstance(value, (list, tuple)) and {*map(type, value)} <= {int, float, str, bool}:
            yield repr([*value])   # far quicker than item by item
        elif isinstance(value, (set, frozenset)):
            yield from sorted(value, key=repr)
        elif pd and isinstance(value, (pd.DataFrame, pd.Series)):   # pandas rearranges its blocks when it likes
            yield value.index.to_numpy(), [(name, column.to_numpy()) for name, column in pd.DataFrame(value).items()]
        elif (members := _members(value)) is not None and not isinstance(value, tuple):
            yield type(value), [*members], [*members.values()]
        elif isinstance(value, (*CONSTANT, Tensor, np.ndarray, list, tuple, CodeType)):
            yield from super().contents(value)
        elif not isinstance(value, weakref.ref):   # a library's object: what pickle would store of it
            if isinstance(value, Spec):   # only its values count, as in earlier releases
                value = with_auto(value, ())
            reducer = copyreg.dispatch_table.get(type(value))
            state = reducer(value) if reducer else value.__reduce_ex__(4)
            yield state if isinstance(state, str) else [[*it] if isinstance(it, Iterator) else it for it in state]
        if isinstance(own := getattr(value, "__dict__", None), dict):
            yield own.get("__wrapped__")


def _members(value: Any) -> dict[Any, Any] | None:
    """The named contents of a dictionary, a short tuple, a model, or a module or object of the user's."""
    if isinstance(value, nn.Module):
        own = {name: inner for name, inner in vars(value).items() if name not in MODULE_INTERNALS}
        hooks = [hook for kind in HOOKS for hook in getattr(value, kind).values()]
        return {**own, **value._parameters, **value._buffers, **value._modules, "mode": value.training, "hooks": hooks}
    if isinstance(value, MethodType):
        return {"function": value.__func__, "self": value.__self__}
    if isinstance(value, tuple):
        return dict(enumerate(value)) if len(value) <= 8 else None
    if isinstance(value, ModuleType):
        return attributes(value) if is_user_code(value.__name__) else None
    if isinstance(value, dict):
        return {**attributes(value), **value}
    is_own = _is_own(type(value)) or type(value).__name__.endswith("Namespace")
    return attributes(value) if is_own and not isinstance(value, (*CONSTANT, list, set, Tensor, np.ndarray)) else None


def _is_own(cls: type) -> bool:
    """Compiled classes may name a module without a file, as a notebook's do, but they hide their state."""
    return is_user_code(cls.__module__) and not cls.__module__.startswith("_cython") and (
        cls.__dictoffset__ != 0 or hasattr(cls, "__slots__"))


def _passed_on(code: CodeType) -> Iterator[str]:
    """The globals that are used other than to read one of their attributes."""
    for (operation, argument), (following, _) in pairwise(_instructions(code)):
        if isinstance(argument, CodeType):
            yield from _passed_on(argument)
        elif operation == "LOAD_GLOBAL" and following != "LOAD_ATTR":
            yield argument


def _imported(code: CodeType, package: str | None) -> Iterator[tuple[str, Any]]:
    """What a function imports from the user's own files, which are imported now if they have not been yet."""
    steps = _instructions(code)
    for i, (operation, argument) in enumerate(steps):
        if isinstance(argument, CodeType):
            yield from _imported(argument, package)
        elif operation == "IMPORT_NAME":
            level, names, top = steps[i - 2][1], steps[i - 1][1], argument.partition(".")[0]
            with suppress(Exception):   # training reports it, if it gets there
                if level or is_user_code(top, None if top in sys.modules else find_spec(top)):
                    module = __import__(argument, {"__package__": package}, None, names or ["__name__"], level)
                    yield from [(name, getattr(module, name)) for name in names] if names else [(argument, module)]
