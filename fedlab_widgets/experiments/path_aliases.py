"""The dotted paths that the keys of a change stand for: `model`, `local__lr`, `batch_size` or `clients_per_round`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from ..core.errors import BadInput
from ..core.spec.aliases import TABLE, exact_paths, field_called, fields_with_slots, may_be_alias, renamed
from ..core.spec.part import Spec
from ..core.user_code.user_function import UserFunction
from ..parts.local.base import Local
from ..parts.schedule.samplers import Fixed
from .experiment import Experiment, Unchecked
from .paths import has_path, value_at

PER_ROUND = "clients_per_round"
SAMPLER = "schedule.sampler"
SAMPLED = f"{SAMPLER}.m"
ROOTS = (*Experiment.model_fields, "method", PER_ROUND)


def our_changes(e: Experiment, changes: Mapping[str, Any]) -> dict[str, Any]:
    """The same changes by dotted path. Raises BadInput if two keys name one setting.

    >>> our_changes(Experiment(), {"num_rounds": 5, "optimizer__learning_rate": 0.1, "batch_size": 8})
    {'rounds': 5, 'local.lr': 0.1, 'local.batch': 8}
    """
    paths = {key: rooted(key) for key in changes}
    if not any(map(depends_on_parts, paths.values())):
        return renamed(changes, paths)
    from .editing import edit  # which imports this module

    with suppress(BadInput):  # the edit itself reports it
        e = edit(e, {path: changes[key] for key, path in paths.items() if not depends_on_parts(path)}, Unchecked)
    ours = renamed(changes, {key: our_path(path, [e]) for key, path in paths.items()})
    if PER_ROUND not in paths.values():
        return ours
    sampler = sampler_with_count(e)
    if sampler and SAMPLER in ours:
        raise BadInput(f"{PER_ROUND} and {SAMPLER} both choose how clients are sampled; give only one of them")
    return sampler | ours


def rooted(key: str) -> str:
    """A key as a dotted path that begins with a field of the experiment. Any other key is returned as it is."""
    if not isinstance(key, str) or key in ROOTS:
        return key
    first, *others = key.split("." if "." in key else "__")
    root = field_called(first, ROOTS)
    if root in ROOTS:
        return ".".join([root, *others])
    shortcuts = (path for path in TABLE["shortcuts"].split() if path.endswith(f".{key}") or path in exact_paths(key))
    return next(shortcuts, key)


def depends_on_parts(path: str) -> bool:
    """Whether a path's meaning is known only from the parts, because one of them may have a field of that name."""
    return path == PER_ROUND or isinstance(path, str) and any(map(may_be_alias, path.split(".")[1:]))


def our_path(path: str, experiments: Sequence[Experiment]) -> str:
    """Resolve the aliases after a path's first step. It stays as it is if one of the experiments has it."""
    if path == PER_ROUND:
        return SAMPLED
    if not depends_on_parts(path):
        return path
    meanings = [meaning for e in experiments if (meaning := _meaning(path, e))]
    return path if path in meanings or not meanings else meanings[0]


def sampler_with_count(e: Experiment) -> dict[str, Any]:
    """The change after which an experiment samples a fixed number of clients; empty if it already does."""
    if not has_path(e, SAMPLER):
        raise BadInput(
            f"{PER_ROUND} needs synchronous rounds, but the schedule is {e.schedule!r}; leave it out, or use "
            "schedule=fl.Synchronous()"
        )
    return {} if has_path(e, SAMPLED) else {SAMPLER: Fixed()}


def _meaning(path: str, e: Experiment) -> str:
    """The path under the names of the experiment's fields; "" if it leads nowhere."""
    steps = path.split(".")
    for i in range(1, len(steps)):
        parent = ".".join(steps[:i])
        if not has_path(e, parent):
            return ""
        if not steps[i].isdigit():
            fields = [*_fields(value_at(e, parent))]
            steps[i] = field_called(steps[i], fields)
            if not any(field.rpartition(".")[2] == steps[i] for field in fields):
                return ""
    return ".".join(steps)


def _fields(holder: Any) -> Iterable[str]:
    if isinstance(holder, Spec):
        yield from fields_with_slots(type(holder))
    if isinstance(holder, UserFunction):
        yield from holder.keyword_fields.model_fields
    if isinstance(holder, Local):
        yield from fields_with_slots(type(holder.optimiser_in_force))
