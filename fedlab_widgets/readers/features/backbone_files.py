"""The files of a named backbone. Finding and identifying them does not import `transformers`, which takes seconds."""

from __future__ import annotations

from functools import lru_cache
from importlib.util import find_spec
from pathlib import Path

from ...core.errors import BadInput
from ...core.user_code.file_digest import digest_of
from ..download_sources import retried
from ..text import model_folder
from ..text.model_folder import IMAGE_PROCESSOR, OPTIONAL, POOLING, TOKENIZER, WEIGHTS, files_in
from . import IMAGE_BACKBONE, TEXT_BACKBONE
from .saved_backbone import MEAN

FIELD = "net.path"
# The ways of pooling in the order in which sentence-transformers joins them, each with its flag in their files.
POOLING_FLAGS = {
    "cls": "pooling_mode_cls_token",
    "max": "pooling_mode_max_tokens",
    "mean": "pooling_mode_mean_tokens",
    "mean_sqrt_len_tokens": "pooling_mode_mean_sqrt_len_tokens",
    "weightedmean": "pooling_mode_weightedmean_tokens",
    "lasttoken": "pooling_mode_lasttoken",
}


def files_of(path: str) -> list[Path]:
    """The configuration, preprocessing and weights; none if some are not on this machine."""
    folder = model_folder.on_disk(path, "weights")
    if folder is None:
        return []
    preprocessing = files_in(folder, (*IMAGE_PROCESSOR, *TOKENIZER, OPTIONAL[0]))
    if not (preprocessing or model_folder.is_timm_model(folder)):
        return []
    return preprocessing + files_in(folder, ("config.json", *model_folder.declared(folder, "weights")))


def digest(path: str) -> str:
    """The SHA-256 of those files, or ""."""
    files = files_of(path)
    return digest_of(files) if files else ""


def declared_pooling(path: str) -> tuple[str, ...]:
    """How a sentence encoder's files say that its tokens become one vector; the mean if they do not.

    Raises BadInput for a way that `saved_backbone` does not know.
    """
    folder = model_folder.on_disk(path)
    modules = model_folder.settings_in(folder, POOLING[0]) if folder else ()
    places = [each.get("path") for each in modules if isinstance(each, dict) and "Pooling" in str(each.get("type"))]
    settings = model_folder.settings_in(folder, f"{places[0]}/config.json") if folder and places else {}
    stated = settings.get("pooling_mode") or [name for name, flag in POOLING_FLAGS.items() if settings.get(flag)]
    modes = (stated,) if isinstance(stated, str) else tuple(stated)
    if unknown := [mode for mode in modes if mode not in POOLING_FLAGS]:
        raise BadInput(f"{FIELD} = {path!r} declares the unknown pooling {unknown[0]!r:.40}; choose another model")
    return modes or MEAN


def complete_folder(path: str, reads_images: bool) -> Path:
    """The backbone's folder, after downloading what is missing. Raises BadInput if it cannot read such samples."""
    folder = model_folder.folder_of(FIELD, path, "image processor" if reads_images else "config")
    if model_folder.is_timm_model(folder) and not find_spec("timm"):
        raise BadInput(f"{FIELD} = {path!r} is a model of the library timm; install that with pip install timm")
    if reads_images and not model_folder.has_image_processor(folder):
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
        repository, revision = model_folder.repository_of(name)
        entries = retried(lambda: [*HfApi().list_repo_tree(repository, revision=revision)])
    return sum(getattr(entry, "size", 0) for entry in entries if any(map(Path(entry.path).match, WEIGHTS)))
