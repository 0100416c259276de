"""The frozen backbone in front of a trained head: in predictions, and in exports."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Any

from torch import Tensor, nn

from ...core.data.model_io import Inputs
from ...readers.features import backbone_files
from ...readers.features.saved_backbone import with_norm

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


def write_backbone(net: Pretrained, reads_images: bool, folder: Path) -> None:
    """Copy a named backbone into an export."""
    backbone_files.complete_folder(net.path, reads_images)
    (folder / "backbone").mkdir()
    for file in backbone_files.files_of(net.path):
        shutil.copyfile(file, folder / "backbone" / file.name)


def transformed_shape(net: Pretrained, task: Task) -> list[int]:
    """The shape that a user's transform gives to an image."""
    from PIL import Image

    assert task._original_images and net.module
    _, height, width = task._original_images["shape"]
    return [*net.module.value.transform(Image.new("RGB", (width, height))).shape]
