"""The frozen backbone in front of a trained head: in predictions, and in exports."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn

from ...core.data.model_io import Inputs
from ...engine.samples.features import features_of
from ...parts.task.language import is_tokenised
from ...readers.features import backbone_files, saved_backbone
from ...readers.features.saved_backbone import MOST_TOKENS, batches_of, with_norm
from ...readers.images import image_files
from ...readers.torch_data.new_originals import in_dataset
from .new_rows import originals_in

if TYPE_CHECKING:
    from ...parts.net.pretrained import Pretrained
    from ...parts.task.base import Task


class WholeModel(nn.Module):
    """A user's backbone, followed by the head."""

    def __init__(self, net: Pretrained, head: nn.Module, kind: str) -> None:
        super().__init__()
        self._features, self._norm = net.loaded(reads_images=True), net.norm_for(kind)
        self.backbone = self._features.module.to(next(head.parameters()).dtype)
        self.head = head

    def forward(self, x: Any) -> Tensor:
        features = self._features(x.value if isinstance(x, Inputs) else x)
        return self.head(with_norm(features, self._norm))


def reads_images(task: Task) -> bool:
    return task._original_images is not None


def new_features(net: Pretrained, task: Task, kind: str, x: Any, tokenised: Callable[[], Iterator[Any]]) -> Tensor:
    """The head's inputs for new images or texts. Raises ValueError."""
    if is_tokenised(task):
        batches = tokenised()
        backbone = net.loaded(reads_images=False)
    else:
        samples, count = in_dataset(x, task._original_images) or originals_in(x, task._original_images)
        backbone = net.loaded(reads_images(task))
        batches = batches_of(backbone, samples, count)
    return with_norm(features_of(backbone, batches, torch.device("cpu")), net.norm_for(kind))


def write_backbone(net: Pretrained, task: Task, kind: str, folder: Path) -> dict[str, Any]:
    """Copy a named backbone into an export, and return its entry of `model.json`."""
    backbone_files.complete_folder(net.path, reads_images(task))
    (folder / "backbone").mkdir()
    for file in backbone_files.files_of(net.path):
        shutil.copyfile(file, folder / "backbone" / file.name)
    shutil.copyfile(saved_backbone.__file__, folder / "saved_backbone.py")
    context = dict(task)["context"] if is_tokenised(task) else MOST_TOKENS
    return {
        "reads_images": reads_images(task),
        "context": context,
        "pooling": [*net.pooling],
        "norm": net.norm_for(kind),
    }


def transformed_shape(net: Pretrained, task: Task) -> list[int]:
    """The shape that a user's transform gives to an image."""
    from PIL import Image

    assert task._original_images and net.module
    _, height, width = task._original_images["shape"]
    return [*net.module.value.transform(Image.new("RGB", (width, height))).shape]


def write_image_reader(folder: Path) -> None:
    shutil.copyfile(image_files.__file__, folder / "image_files.py")
