"""Short texts as features, without a tokenizer: their UTF-8 bytes divided by 256, padded with zeros."""

from collections.abc import Sequence

import numpy as np
import torch
from torch import Tensor

MAX_BYTES = 1000   # of one text


def as_rows(texts: Sequence[str]) -> Tensor:
    """Texts as rows [texts, bytes of the longest].

    >>> as_texts(as_rows(["tea", "café"]))
    ['tea', 'café']
    """
    raw = np.array([text.encode(errors="replace") for text in texts])
    return torch.from_numpy(raw.view(np.uint8).reshape(len(raw), -1) / 256).float()


def as_texts(x: Tensor) -> list[str]:
    """The texts of rows [R, bytes]."""
    return [row.tobytes().rstrip(b"\0").decode(errors="replace")
            for row in (256 * x).round().clamp(0, 255).byte().cpu().numpy()]
