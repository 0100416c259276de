"""The original images behind a task's resized ones."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np

from ...core.advice import advice
from ...core.errors import BadInput
from ..features.raw_inputs import RawInputs
from .image_files import upright

# A task's array [n, 32] with the SHA-256 of each original. Its fingerprint leaves it out, as earlier versions had none.
DIGESTS = "photo_digests"
READ_AGAIN = "call fl.from_folder again"


@dataclass(frozen=True, slots=True)
class Photo:
    """An image file or its bytes, and the SHA-256 that it had when it was read."""

    source: Path | bytes
    digest: bytes

    @classmethod
    def of(cls, source: Path | bytes) -> Photo:
        return cls(source, hashlib.sha256(_content(source)).digest())

    def content(self) -> bytes:
        """Its bytes. Raises BadInput if the file has changed."""
        content = _content(self.source)
        if hashlib.sha256(content).digest() != self.digest:
            raise BadInput(f"{self.source!s} has changed since the task was made; {advice('data', READ_AGAIN)}")
        return content


PhotoSet = Sequence[Photo]  # a task's originals, in the order of its digests


def photo_inputs(
    digests: np.ndarray, is_test: np.ndarray, bits: int, photos: Callable[[], PhotoSet | None]
) -> RawInputs:
    """The originals of a task. Those of its own validation set follow the ones that the mask `is_test` covers."""
    is_test = np.pad(is_test, (0, len(digests) - len(is_test)))
    ordered = [row.tobytes() for row in (*digests[~is_test], *digests[is_test])]
    by_digest = cache(lambda: {photo.digest: photo for photo in photos() or ()})

    def read(positions: np.ndarray) -> Iterator[Any]:
        if not (known := by_digest()):
            fix = advice("data", READ_AGAIN)
            raise BadInput(f"the features are not cached, and run folders hold no originals; {fix}")
        for i in positions:
            yield upright(known[ordered[i]].content(), bits)

    return RawInputs("images", [digest + bytes([bits]) for digest in ordered], read)


def _content(source: Path | bytes) -> bytes:
    try:
        return source if isinstance(source, bytes) else source.read_bytes()
    except OSError as error:
        fix = f"restore it, or {advice('data', READ_AGAIN)}"
        raise BadInput(f"{source!s} can no longer be read ({error.strerror}); {fix}") from None
