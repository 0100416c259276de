"""`fl.source`: a method as code to read, edit and run."""

from __future__ import annotations

import ast
import re
from typing import Any, NamedTuple

from ...core.errors import BadInput
from ...core.spec.part import Part, Spec, built_in_name
from ...core.spec.plain_version import PLAIN_VERSIONS
from ...core.user_code.definitions import Statement, definition, joined, statements
from ...core.user_code.user_objects import UserObject, is_custom_class
from ...parts.method.base import Method
from ..experiment import Experiment
from ..python_code import one_namespace, source_of
from .algorithm import Algorithm, as_method, named
from .named import FedAvg
from .recipes import method_named, recipe_named

IMPORT = Statement.of("import fedlab_widgets as fl")
SLOTS = {"fl.Method": "local", "fl.Aggregate": "aggregate", "fl.Encode": "encode", "fl.Privatise": "privatise",
         "fl.Fairness": "fairness"}   # by a plain version's base class
NAMING = re.compile(r"^    (catalogue_name|label) = .*\n", re.M)


class Source(str):
    """Code that a notebook or the prompt displays as it is."""

    def __repr__(self) -> str:
        return str(self)

    def _repr_markdown_(self) -> str:
        fence = "`" * max(3, 1 + max(map(len, re.findall("`+", self)), default=0))
        return f"{fence}python\n{self}{fence}"


class Code(NamedTuple):
    """Definitions, and by slot the call that makes a part from them."""

    statements: list[Statement]
    calls: dict[str, str]


@one_namespace()
def source(method: Any) -> str:
    """Return a method as plain PyTorch code to read, edit and run.

    FedAvg, FedProx, SCAFFOLD, FedNova, FedDyn, FedAvgM, FedAdam, Ditto, FedPer, the median, Krum, top-k, DP-FedAvg
    (`fl.CentralDP`) and reweighing each have a short version with the same update rule. A method that is an
    `fl.Method`, such as `fl.FedLC` or your own, is shown as it is written. In a notebook,
    `%load fl.source(fl.SCAFFOLD())` puts the code into the cell.

    Args:
        method: A method or one of the parts above; its class; a recipe's name; or an experiment, for its method and
            its privacy mechanism.

    Returns:
        Code that defines the classes, with your arguments as their defaults. Its last line assigns the whole method
        to the variable `method`. A privacy mechanism belongs to the setting, so it is assigned to `privatise`.

    Raises:
        BadInput: If no part of the method has such code, or a short version lacks an argument that you have set.

    Example:
        >>> import fedlab_widgets as fl
        >>> print(fl.source(fl.FedProx(mu=0.1)))
        import torch
        ...
        class MyFedProx(fl.Method):
        ...
            mu: float = 0.1
        ...
        method = MyFedProx()
        <BLANKLINE>
    """
    codes = []
    if mechanism := _mechanism(method):
        codes.append(_plain_code(mechanism, dict(mechanism)))
    if not mechanism or isinstance(method, Experiment):
        codes.append(_method_code(_named(method), is_private=bool(mechanism)))
    text = joined([IMPORT, *(each for code in codes for each in code.statements)])
    assignments = "".join(f"{variable} = {call}\n" for code in codes for variable, call in code.calls.items())
    return Source(f"{text}\n\n\n{assignments}")


def _mechanism(value: Any) -> Part | None:
    """The privacy mechanism that a value is or has, if it has a short version."""
    from ..recipes import recipe  # imports every part

    if isinstance(value, Experiment):
        value = value.privatise
    elif isinstance(value, str):
        experiment = recipe(recipe_named(value))
        value = experiment.privatise if experiment.method == FedAvg() else None
    elif isinstance(value, type) and value in PLAIN_VERSIONS:
        value = value()
    return value if type(value) in PLAIN_VERSIONS and isinstance(value, Part) and value.slot == "privatise" else None


def _method_code(method: Algorithm, is_private: bool) -> Code:
    found = [code for code in (_own_code(method), *map(_code_of, method._added().values())) if code]
    if not found:
        short = ", ".join(sorted(f"fl.{cls.__name__}" for cls in _with_plain_version()))
        raise BadInput(f"method = {method.label} has no short version in plain PyTorch; choose one of {short}, or any "
                       "fl.Method. To change a named method without its code, subclass it and add hooks")
    calls = {slot: call for code in found for slot, call in code.calls.items()}
    if is_private and method == FedAvg():   # the accountant needs the built-in mean
        del calls["aggregate"]
    return Code([each for code in found for each in code.statements], {"method": _expression(method, calls)})


def _named(value: Any) -> Algorithm:
    """The method under the name that says most, however it was written."""
    if isinstance(value, Experiment):
        value = value.method
    method = method_named(value) if isinstance(value, str) else as_method(value)
    return method if is_custom_class(method) else named(method.parts)


def _with_plain_version() -> list[type]:
    from ...parts.aggregate import krum, median  # noqa: F401   a part declares its version when it is imported
    from ...parts.encode import top_k  # noqa: F401
    from ...parts.fairness import reweigh  # noqa: F401
    from ...parts.privatise import gaussian  # noqa: F401

    return [*PLAIN_VERSIONS]


def _own_code(method: Algorithm) -> Code | None:
    """The code of a named method itself, without the parts that were added to it."""
    if is_custom_class(method):
        return Code(definition(type(method)), {})
    if type(method) not in PLAIN_VERSIONS or type(method) is FedAvg and method._added():   # which is another method
        return None
    return _plain_code(method, {name: value for name, value in method if name not in Algorithm.model_fields})


def _code_of(part: Any) -> Code | None:
    if isinstance(part, tuple):
        return _code_of_several(part)
    if type(part) in PLAIN_VERSIONS:
        return _plain_code(part, dict(part))
    if not isinstance(part, Part) or isinstance(part, UserObject):
        return None
    return _written_code(part) if isinstance(part, Method) or not built_in_name(part) else None


def _code_of_several(parts: tuple[Part, ...]) -> Code | None:
    """The code of a slot that holds several parts. Those without a short version are only named."""
    if not any(type(part) in PLAIN_VERSIONS for part in parts):
        return None
    slot = parts[0].slot
    codes = [_code_of(part) or Code([], {slot: source_of(part, 0)}) for part in parts]
    calls = ", ".join(code.calls[slot] for code in codes)
    definitions = [each for code in codes for each in code.statements]
    return Code(definitions, {slot: calls if len(parts) == 1 else f"[{calls}]"})


def _plain_code(spec: Spec, values: dict[str, Any]) -> Code:
    version, cls = PLAIN_VERSIONS[type(spec)], type(spec)
    found = statements(version.text)
    offered = {name for each in found for name in each.defaults}
    for name, value in values.items():
        if version.renamed.get(name, name) not in offered and value != cls.model_fields[name].default:
            raise BadInput(f"the short version of fl.{cls.__name__} has no {name} = {value!r}; start from "
                           f"fl.source(fl.{cls.__name__}()), and make that change in its code")
    defaults = {version.renamed.get(name, name): source_of(value, 0) for name, value in values.items()}
    calls = {SLOTS[ast.unparse(each.node.bases[0])]: f"{each.node.name}()"
             for each in found if isinstance(each.node, ast.ClassDef)}
    return Code([each.with_defaults(defaults) for each in found], calls)


def _written_code(part: Part) -> Code:
    """A class as it is written. A built-in one gets another name, so that running its code replaces nothing."""
    cls, name = type(part), type(part).__name__
    found = definition(cls)
    at = max(i for i, each in enumerate(found) if name in each.defines)
    changed = {field: source_of(value, 0) for field, value in part
               if value != cls.model_fields[field].get_default(call_default_factory=True)}
    own = found[at].with_defaults(changed)
    if built_in_name(part):
        own = Statement.of(NAMING.sub("", own.text).replace(f"class {name}(", f"class My{name}(", 1))
        name = f"My{name}"
    inherited = ", ".join(f"{field}={code}" for field, code in changed.items() if field not in own.defaults)
    return Code([*found[:at], own, *found[at + 1:]], {part.slot: f"{name}({inherited})"})


def _expression(method: Algorithm, calls: dict[str, str]) -> str:
    """The code of the method, with these calls in place of its parts."""
    if type(method) in PLAIN_VERSIONS:   # its own arguments are the defaults in the code
        method = FedAvg(**method._added())
    if getattr(method.aggregate, "is_hook", False) and method.local and method == as_method(method.local):
        return calls["local"]
    lists = method.fairness, method.correct   # a single part is a method too, but a list of them is not
    if type(method) is FedAvg and len({*calls, *method._added()}) == 1 and max(map(len, lists)) <= 1:
        return next(iter(calls.values()))
    return source_of(method.model_copy(update={slot: Source(call) for slot, call in calls.items()}), 0)
