"""Turns images or texts into features, with a `transformers` model in a folder.

Exports contain a copy of this file, so it imports nothing of FedLab Widgets.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

LOCAL: dict[str, Any] = {"local_files_only": True, "trust_remote_code": False}
BATCH, MOST_TOKENS = 16, 512
MEAN = ("mean",)


class SavedBackbone:
    """A model without its head, and its preprocessing. Raises ValueError if it would give meaningless features.

    Args:
        folder: What `save_pretrained` wrote.
        reads_images: Whether the samples are PIL images, and not texts.
        pooling: How a text's tokens become one vector, by the names of sentence-transformers. Several are joined.
    """

    def __init__(self, folder: Path, reads_images: bool, pooling: Sequence[str] = MEAN) -> None:
        import transformers as hf

        model, report = hf.AutoModel.from_pretrained(
            folder, **LOCAL, dtype=torch.float32, use_safetensors=True, output_loading_info=True
        )
        if missing := sorted(name for name in report["missing_keys"] if "pooler" not in name):
            raise ValueError(f"it lacks {len(missing)} of its weights, such as {missing[0]}")
        self._has_pooler = not report["missing_keys"]  # the checkpoint of a classifier often has none
        if hasattr(model.config, "mask_ratio"):  # a masked autoencoder would hide random patches
            model.config.mask_ratio = 0.0
        tower = getattr(model, "vision_model" if reads_images else "text_model", model)  # CLIP has both
        self.module = (tower.get_encoder() if model.config.is_encoder_decoder else tower).eval()
        self._reads_images, self._pooling = reads_images, pooling
        loader: Any = hf.AutoImageProcessor if reads_images else hf.AutoTokenizer
        self._preprocess = loader.from_pretrained(folder, **LOCAL)
        if not reads_images:
            self._preprocess.pad_token = self._preprocess.pad_token or self._preprocess.eos_token
            self._preprocess.padding_side = "right"
            self._context = min(MOST_TOKENS, self._preprocess.model_max_length)

    def prepared(self, samples: Iterable[Any]) -> dict[str, Tensor]:
        """The model's inputs. Images are reduced one at a time, since each may take 100 MB."""
        if self._reads_images:
            each = [self._preprocess(image, return_tensors="pt")["pixel_values"] for image in samples]
            return {"pixel_values": torch.cat(each)}
        options = {"padding": True, "truncation": True, "max_length": self._context, "return_tensors": "pt"}
        return dict(self._preprocess([*samples], **options))

    def __call__(self, inputs: Mapping[str, Tensor]) -> Tensor:
        """The features [B, D]."""
        return pooled(self.module(**inputs), inputs.get("attention_mask"), self._has_pooler, self._pooling)


def pooled(outputs: Any, mask: Tensor | None, has_pooler: bool = True, pooling: Sequence[str] = MEAN) -> Tensor:
    """One vector per sample: a text's pooled tokens, or an image's pooled output or else its first token."""
    if isinstance(outputs, Mapping):
        if mask is None and has_pooler and outputs.get("pooler_output") is not None:
            return outputs["pooler_output"].flatten(1)
        outputs = outputs["last_hidden_state"]
        if mask is None:
            return outputs[:, 0] if outputs.dim() == 3 else outputs.flatten(2).mean(2)
    if mask is not None and outputs.dim() == 3:
        return torch.cat([_of_tokens(outputs, mask, mode) for mode in pooling], 1)
    return outputs.flatten(1)


def _of_tokens(tokens: Tensor, mask: Tensor, mode: str) -> Tensor:
    """Pool tokens [B, T, D] that are padded on the right."""
    if mode == "cls":
        return tokens[:, 0]
    if mode == "lasttoken":
        return tokens[torch.arange(len(tokens), device=tokens.device), mask.sum(1) - 1]
    if mode == "max":
        return tokens.masked_fill(mask[..., None] == 0, -torch.inf).amax(1)
    weights = mask * mask.cumsum(1) if mode == "weightedmean" else mask
    total = weights.sum(1, keepdim=True)
    return (tokens * weights[..., None]).sum(1) / (total.sqrt() if mode == "mean_sqrt_len_tokens" else total)


def with_norm(features: Tensor, norm: float) -> Tensor:
    """Each sample's features scaled to a norm. No statistic of other samples enters, so it costs no privacy."""
    return norm * torch.nn.functional.normalize(features, dim=1)
