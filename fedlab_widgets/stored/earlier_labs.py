"""The notes of labs that versions 0.8 and 0.9 wrote. Their files have digests for names, and do not say whose they are.

That of 0.8 covers the spec as it was then written, and that of 0.9 the notebook's name. Where it cannot be computed
again, a note is recognised by the runs that it lists.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from ..runs.store.run_folder import SPEC
from ..runs.store.shared_files import MANIFEST

CLAIMED = ".claimed"  # the suffix of an empty file beside a note whose lab has been found


def unclaimed_note(notes: Path, folder: Path) -> Path | None:
    """Among the files in `notes`, the one that most likely belongs to a lab with its runs in `folder`."""
    ranks = {}
    for file in notes.glob("*.json"):
        if not file.with_suffix(CLAIMED).exists():
            with suppress(OSError, ValueError, LookupError, TypeError):  # it lists a run that is not here
                note = json.loads(file.read_bytes())
                settings, specs = json.loads(note["settings"]), [*_specs(note, folder)]
                if any(spec["task"] == settings["task"] for spec in specs):
                    ranks[file] = settings in specs, file.stat().st_mtime_ns
    return max(ranks, key=ranks.__getitem__, default=None)


def claim(note: Path) -> None:
    """Offer a note to no other lab. It stays, in case that one was not its own."""
    with suppress(OSError):
        note.with_suffix(CLAIMED).touch()


def curve_folder(folder: Path, key: str, settings: str) -> Path | None:
    """That of a curve along `key`, of which version 0.8 noted only the settings."""
    for manifest in sorted(folder.glob(f"vary-{key.replace('.', '-')}-*/{MANIFEST}"), reverse=True):
        with suppress(OSError, ValueError, LookupError):
            if json.loads(manifest.read_bytes())["experiment"] == settings:
                return manifest.parent
    return None


def _specs(note: dict[str, Any], folder: Path) -> Iterator[dict[str, Any]]:
    for run in note["runs"]:
        yield json.loads((folder / run / SPEC).read_bytes())
    curves = [curve["folder"] for figure in note.get("figures", ()) for curve in figure["curves"]]
    if former := note.get("curves"):
        curves += [curve_folder(folder, former["key"], settings) for settings in former["settings"]]
    for curve in filter(None, curves):
        yield json.loads(json.loads((folder / curve / MANIFEST).read_bytes())["experiment"])
