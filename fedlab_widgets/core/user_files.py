"""Files for the user. Only a file that the user has named is replaced; a name that we derive must be free."""

from __future__ import annotations

import os
from contextlib import suppress
from itertools import chain, count
from pathlib import Path

from .errors import BadInput
from .files import put_in_place, write_new


def free_path(path: Path) -> Path:
    """The path or, if it is taken, the first free one with -2, -3, ... before its suffix. It is not reserved."""
    numbered = (path.with_stem(f"{path.stem}-{number}") for number in count(2))
    return next(each for each in chain([path], numbered) if not os.path.lexists(each))


def write_files(files: dict[Path, bytes]) -> None:
    """Write all of the files in order or, if one cannot be written, none. Raises BadInput, which names the last."""
    drafts = {path: free_path(path.with_name(f"{path.name}.part")) for path in files}
    try:
        for path, draft in drafts.items():
            if path.is_dir():
                raise IsADirectoryError(0, f"{path.name} is a folder")
            write_new(draft, [files[path]])
        for path, draft in drafts.items():
            put_in_place(draft, path)
    except (OSError, ValueError) as error:  # ValueError: a null character
        why = error.strerror if isinstance(error, OSError) else error
        raise BadInput(
            f"path = {str(list(files)[-1])!r} cannot be written ({why}); check the folder, its permissions and the "
            "free disk space"
        ) from None
    finally:
        for draft in drafts.values():
            with suppress(OSError, ValueError):
                draft.unlink()
