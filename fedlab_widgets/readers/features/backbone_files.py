"""The files of a named backbone. Finding and identifying them does not import `transformers`, which takes seconds."""

from __future__ import annotations

from functools import lru_cache
from pathlib import Path

from ...core.errors import BadInput
from ...core.user_code.file_digest import digest_of
from ..text import model_folder
from ..text.model_folder import IMAGE_PROCESSOR, OPTIONAL, TOKENIZER, WEIGHTS, files_in
from . import IMAGE_BACKBONE, TEXT_BACKBONE

FIELD = "net.path"


def files_of(path: str) -> list[Path]:
    """The configuration, preprocessing and weights; none if some are not on this machine."""
    folder = model_folder.on_disk(path, "weights")
    if folder is None or not (preprocessing := files_in(folder, (*IMAGE_PROCESSOR, *TOKENIZER, OPTIONAL[0]))):
        return []
    return preprocessing + files_in(folder, ("config.json", *model_folder.declared(folder, "weights")))


def digest(path: str) -> str:
    """The SHA-256 of those files, or ""."""
    files = files_of(path)
    return digest_of(files) if files else ""


def complete_folder(path: str, reads_images: bool) -> Path:
    """The backbone's folder, after downloading what is missing. Raises BadInput if it cannot read such samples."""
    folder = model_folder.folder_of(FIELD, path, "image processor" if reads_images else "config")
    if reads_images and not files_in(folder, IMAGE_PROCESSOR):
        raise BadInput(
            f"{FIELD} = {path!r} has no image processor, and the task has images; choose a model such as "
            f"{IMAGE_BACKBONE}, save its processor in its folder, or pass a module with transform="
        )
    if not reads_images and not files_in(model_folder.folder_of(FIELD, path, "tokenizer"), TOKENIZER + OPTIONAL):
        fix = f"choose a model such as {TEXT_BACKBONE}"
        raise BadInput(f"{FIELD} = {path!r} has no tokenizer, and the task has texts; {fix}")
    return model_folder.folder_of(FIELD, path, "weights")


def download_bytes(path: str) -> int:
    """The size of the weights that are not on this machine. Raises BadInput if they could not be used."""
    model_folder.require_libraries(FIELD, path)
    return 0 if model_folder.on_disk(path, "weights") else _size_on_hub(path)


@lru_cache
def _size_on_hub(name: str) -> int:
    from huggingface_hub import HfApi

    with model_folder.hub_errors(FIELD, name):
        entries = [*HfApi().list_repo_tree(name)]
    return sum(getattr(entry, "size", 0) for entry in entries if any(map(Path(entry.path).match, WEIGHTS)))
