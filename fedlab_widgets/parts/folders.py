"""The names of a folder of parts, found when they are asked for."""

from __future__ import annotations

import sys
from collections.abc import Callable
from importlib import import_module
from importlib.util import find_spec
from typing import Any

from ..core.imports import import_parts
from ..core.spec.part import Part, imported_parts
from ..core.spec.synonyms import missing_attribute


def built_in(name: str) -> type[Part] | None:
    """The package's part of this class name. All parts are imported only if it is not among those that are."""
    if name[:1].isupper() and name not in imported_parts():
        import_parts()
    return imported_parts().get(name)


def class_names(wanted: Callable[[type[Part]], bool] = bool) -> list[str]:
    """Of all the package's parts, or of those that are wanted."""
    import_parts()
    return sorted(name for name, cls in imported_parts().items() if wanted(cls))


def parts_of(package: str, *others: Callable) -> tuple[Callable[[str], Any], Callable[[], list[str]]]:
    """`__getattr__` and `__dir__` of a folder. It has its files, their parts, and the parts of its slot that live with
    their system; `others` are in its `__all__` too."""

    def holds(cls: type[Part]) -> bool:
        return cls.__module__.startswith(f"{package}.")

    def has(cls: type[Part] | None) -> bool:
        return cls is not None and (holds(cls) or package.endswith(f".{cls.slot}"))

    def get(name: str) -> Any:
        if name == "__all__":
            return [*(other.__name__ for other in others), *class_names(holds)]
        if has(cls := built_in(name)):
            return cls
        if name[:1].islower() and name.isidentifier() and find_spec(f"{package}.{name}"):
            return import_module(f"{package}.{name}")
        raise missing_attribute(package, name)

    return get, lambda: [*class_names(has), *vars(sys.modules[package])]
