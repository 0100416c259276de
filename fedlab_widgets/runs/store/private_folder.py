"""Results on the user's data hold exact counts, labels and models, so other accounts and Git are kept out."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...core.spec.part import parts_in

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

GITIGNORE = ".gitignore"
OWNER_ONLY = 0o600  # the mode of a private file


def is_confidential(*experiments: Experiment) -> bool:
    """Whether any of them trains on data that are not published."""
    return any(e.task._holds_user_data or e.task.at_sites for e in experiments)


def refuse_kept_samples(e: Experiment) -> None:
    """Raise BadInput if checkpoints would copy samples into the run folder, and the user has not asked for that."""
    for part in () if e.task._may_record_samples else parts_in(e):
        if part._state_holds_samples:
            raise BadInput(
                f"{part.slot} = {part._title} keeps samples, which its checkpoints would copy into the run folder; to "
                "allow that, read the data with keep_rows=True"
            )


def make_folder(folder: Path, private: bool) -> None:
    """Create a folder, if `private` one that only its owner can read and that Git ignores. Raises OSError.

    One that exists stays as it is: it may be the user's whole project.
    """
    folder.parent.mkdir(parents=True, exist_ok=True)
    with suppress(FileExistsError):
        folder.mkdir(mode=0o700 if private else 0o777)
        if private:
            (folder / GITIGNORE).write_bytes(b"*\n")


def ignore_in_git(file: Path) -> None:
    """Add a file to the `.gitignore` beside it, for a folder that is not private as a whole. Raises OSError."""
    rules, rule = file.with_name(GITIGNORE), f"/{file.name}".encode()
    known = rules.read_bytes().splitlines() if rules.exists() else []
    if b"*" not in known and rule not in known and not rules.is_symlink():
        with rules.open("ab") as stream:
            stream.write((b"\n" if known else b"/.gitignore\n") + rule + b"\n")
