"""Files that a run depends on but does not copy, such as a base model: their fingerprints are recorded and checked."""

from __future__ import annotations

import json
import warnings
from collections.abc import Iterator
from pathlib import Path

from ...core.errors import BadInput
from ...core.spec.part import Spec, paths_in
from ...core.user_code.file_digest import file_fingerprints
from ...engine.build_world import split_task
from ...experiments.editing import replace
from ...experiments.experiment import Experiment
from ...readers.text.model_folder import commit_of, repository_of

EXTERNAL = "external.json"


def external_record(e: Experiment) -> dict[str, str]:
    """What a run stores: the fingerprints, and the commit of each model that is named as on the Hub."""
    commits = {_revision_key(name): commit_of(name) for name in _model_names(e).values()}
    return _fingerprints(e) | {key: commit for key, commit in commits.items() if commit}


def with_recorded_revisions(folder: Path, e: Experiment) -> Experiment:
    """The experiment with the commits that the run in `folder` began with, if its models' names have moved on."""
    recorded, changes = _recorded(folder), {}
    for path, name in _model_names(e).items():
        if (commit := recorded.get(_revision_key(name))) and commit != commit_of(name):
            changes[path] = f"{repository_of(name)[0]}@{commit}"
    return replace(e, changes) if changes else e


def _fingerprints(spec: Spec) -> dict[str, str]:
    """Secret noise may give an experiment a split that depends on more than its task's fingerprint."""
    if isinstance(spec, Experiment):
        spec = spec.model_copy(update={"task": split_task(spec)})
    return file_fingerprints(spec)


def _model_names(e: Experiment) -> dict[str, str]:
    """The hub names and folders in an experiment, by path."""
    names = {f"{path}.{field}": dict(part)[field] for path, part in paths_in(e) for field in part._hub_fields}
    return {path: name for path, name in names.items() if name}


def _revision_key(name: str) -> str:
    return f"the revision of {name}"


def _recorded(folder: Path) -> dict[str, str]:
    if not (folder / EXTERNAL).is_file():
        return {}
    try:
        return dict(json.loads((folder / EXTERNAL).read_bytes()))
    except (OSError, ValueError, TypeError, RecursionError) as error:
        raise BadInput(f"{folder / EXTERNAL} is damaged ({error}); restore it from a copy, or delete it to go on "
                       "without checking the model's files") from None


def changed_files(folder: Path, spec: Spec) -> Iterator[str]:
    """A clause for each file that differs from the one that the run in `folder` began with."""
    recorded = _recorded(folder)
    for what, now in _fingerprints(spec).items() if recorded else ():
        if (before := recorded.get(what, now)) != now:
            yield f"{what} has changed since this run began (SHA-256 {before!s:.12}…, now {now:.12}…)"


def check_unchanged(folder: Path, spec: Spec, strict: bool) -> None:
    """Raise BadInput for any `changed_files`, or warn unless `strict`."""
    for problem in changed_files(folder, spec):
        if strict:
            raise BadInput(f"{problem}; restore the original files, or pass strict=False to run.model or run.resume to "
                           "use these anyway")
        warnings.warn(problem, stacklevel=4)
