"""Automatic values in a spec's JSON.

Each field holds its number, so that a saved spec trains alike in every release. The key "auto" lists the automatic
ones with their values: a field that someone has edited in the file no longer matches, and counts as chosen.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ..core.errors import BadInput
from ..core.spec.auto import AUTO, auto_names, auto_values, has_flag, with_auto, with_computed
from ..core.spec.part import OMIT_DEFAULT, Spec
from ..parts.local.base import Local
from .changes import OPTIMISER

if TYPE_CHECKING:
    from .experiment import Experiment


def auto_entry(e: Experiment) -> dict[str, Any]:
    """The entry "auto" of an experiment's JSON; {} if nothing is automatic."""
    values = {path: _plain(value) for path, value in auto_values(e)}
    return {AUTO: values} if values else {}


def with_saved_auto[S: Spec](spec: S, saved: Any, prefix: str = "", would_clip: bool = False) -> S:
    """A loaded spec in which the fields that match the entry `saved` are "auto" again."""
    if not isinstance(saved, dict):
        raise BadInput(f'{AUTO} = {saved!r:.60} must map paths to values, as in {{"local.epochs": 1}}; or remove it')
    if not any(auto_values(spec)) and not any(path.startswith(prefix) for path in saved):
        return spec
    would_clip = would_clip or bool(getattr(dict(spec).get("task"), "target_std", ()))
    if isinstance(spec, Local) and f"{prefix}{OPTIMISER}.lr" in saved and dict(spec).get(OPTIMISER, ...) is None:
        # It was stored only for its chosen weight decay of zero, and validation took it for plain SGD.
        spec = with_computed(spec, **{OPTIMISER: with_auto(spec.optimiser_in_force, {"clip"})})
    names = {name for name, value in spec if prefix + name in saved and saved[prefix + name] == _plain(value)}
    inner = {name: part for name, part in spec if isinstance(part, Spec)}
    parts = {name: with_saved_auto(part, saved, f"{prefix}{name}.", would_clip) for name, part in inner.items()}
    # A field that the JSON lacks is "auto" too, unless it is one that is left out at its default number.
    absent = {name for name in auto_names(spec) if not has_flag(type(spec).model_fields[name], *OMIT_DEFAULT)}
    if would_clip and "lr" in names:  # an empty clip was chosen, or comes from a version that did not clip
        absent.discard("clip")
    return with_auto(with_computed(spec, **parts), names | absent)


def _plain(value: Any) -> Any:
    return value.model_dump(mode="json") if isinstance(value, Spec) else value
