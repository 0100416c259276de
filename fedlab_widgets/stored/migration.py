"""From schema 1 of a spec, which versions up to 0.9 wrote, to schema 2, whose keys and fields follow the manual."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Any

from ..core.spec.saved_spec import BUILT_IN, CUSTOM_PARTS

# By the field of the experiment below which they stand, the former key of each renamed part, and today's.
KEYS = {
    "distribute": {"keep_layers": "local_layers"},
    "encode": {"secure_sum": "secure_aggregation", "update": "uncompressed"},
    "privatise": {"discrete_gaussian": "distributed_dp", "gaussian": "central_dp", "local_noise": "local_dp"},
    "schedule": {
        "buffer": "buffered_async",
        "lockstep": "synchronous",
        "fixed": "uniform_sampler",
        "full": "all_clients",
        "in_turn": "round_robin",
        "poisson": "poisson_sampler",
    },
    "server": {"apply": "server_sgd", "momentum": "server_momentum"},
}
FORMER_KEYS = {key: former for keys in KEYS.values() for former, key in keys.items()}


def migrated(spec: Any, custom_parts: Collection[str] | None = None) -> Any:
    """The JSON value of a spec in today's schema. What is no spec of schema 1 is returned as it is.

    Args:
        spec: The parsed JSON.
        custom_parts: The user's parts, which keep their keys, if the spec does not list them.

    Example:
        >>> migrated({"schema": 1, "server": {"part": "momentum"}, "attack": {"part": "alie", "liars": 0.1}})
        {'schema': 2, 'server': {'part': 'server_momentum'}, 'attack': {'part': 'alie', 'malicious': 0.1}}
    """
    if not isinstance(spec, dict) or spec.get("schema") != 1:
        return spec
    listed = spec.get(CUSTOM_PARTS, custom_parts)
    custom = {*map(str, listed)} if isinstance(listed, Collection) else set()
    spec = spec | {"schema": 2}
    for field in KEYS.keys() & spec.keys():
        slots = ("", f"{field}.", "sampler.")
        own = {key for key in KEYS[field] if any(slot + key in custom for slot in slots)}
        names = {former: key for former, key in KEYS[field].items() if former not in own}
        names |= {BUILT_IN + former: BUILT_IN + key for former, key in KEYS[field].items()}
        spec[field] = _with_keys(spec[field], names)
    if isinstance(attack := spec.get("attack"), dict) and "liars" in attack:
        # A subclass may have set `malicious` or `malicious_count` too, but `liars` decided who attacked.
        ignored = ("liars",) if attack["liars"] is None else ("liars", "malicious_count")
        spec["attack"] = {name: value for name, value in attack.items() if name not in ignored}
        spec["attack"]["malicious"] = attack["liars"]
    if isinstance(task := spec.get("task"), dict):
        spec["task"] = task | _former_rules(task)
    return spec


def _former_rules(task: dict[str, Any]) -> dict[str, Any]:
    """The fields for what a task relied on without recording it, such as the second of two classes being favourable."""
    if task.get("part") == "text_files" and task.get("reader") == "current":
        return {"reader": "0.9"}
    is_folder = str(task.get("made_by")).startswith("fl.from_folder") and task.get("kind") == "classification"
    has_two_labels = isinstance(labels := task.get("labels"), list) and len(labels) == 2
    if is_folder and has_two_labels and task.get("favourable") is None:
        return {"favourable": 1}
    return {}


def migrated_path(path: str) -> str:
    """Today's path of a setting that a stored sweep, branch or lab names."""
    return "attack.malicious" if path == "attack.liars" else path


def former_row_name(name: str, key: str) -> str:
    """What a sweep of 0.9 called the row that begins with a part's key.

    >>> former_row_name("central dp clip=2", "central_dp")
    'gaussian clip=2'
    """
    return name.replace(key.replace("_", " "), FORMER_KEYS.get(key, key).replace("_", " "), 1)


def migrated_manifest(manifest: Any) -> Any:
    """The JSON value of a sweep's manifest with today's paths. Its rows keep their names, which are also folders."""
    if not isinstance(manifest, dict):
        return manifest
    by_path = (name for name in ("axes", "titles", "tuned", "trials") if isinstance(manifest.get(name), dict))
    renamed: dict[str, Any] = {
        name: {migrated_path(path): value for path, value in manifest[name].items()} for name in by_path
    }
    if isinstance(manifest.get("earlier"), list):
        renamed["earlier"] = [*map(migrated_manifest, manifest["earlier"])]
    if '"schema": 1,' in str(manifest.get("experiment")):
        renamed["agreed"] = {}  # these terms hold former keys; each run's settings are compared anyway
    return manifest | renamed


def in_first_schema(text: str) -> str:
    """The JSON text of an experiment on sites as 0.9 wrote it. Digests of it name the rounds that a site has paid for.

    >>> in_first_schema('{"schema": 2, "encode": {"part": "uncompressed"}}')
    '{"schema": 1, "encode": {"part": "update"}}'
    """
    text = re.sub(r'(?<="schema": )2\b', "1", text, count=1)
    return re.sub(r'("part": ?")(\w+)', lambda found: found[1] + FORMER_KEYS.get(found[2], found[2]), text)


def _with_keys(value: Any, names: dict[str, str]) -> Any:
    """A part, or its key alone as in a spec written by hand, with the keys of all parts in it renamed."""
    if isinstance(value, str):
        return names.get(value, value)
    if not isinstance(value, dict) or "part" not in value:
        return value
    holds_key = ("part", "sampler")
    return {
        name: _with_keys(inner, names) if name in holds_key or isinstance(inner, dict) else inner
        for name, inner in value.items()
    }
