"""A task's samples as a backbone reads them, each with a digest of its content."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

import numpy as np
import torch
from torch import Tensor

from ...core.data.client_data import Data
from ...core.data.lazy_inputs import LazyInputs
from ...core.data.model_io import tensors_in
from ...core.errors import BadInput
from ...core.random.rng import seeded
from ...core.tensor_file import bytes_of
from ..text.token_source import by_length, token_source
from .saved_backbone import BATCH

Kind = Literal["images", "texts", "tokens", "tensors"]
AUGMENTED = (
    "the task's samples differ from one reading to the next, so their features cannot be computed once; remove the "
    "random augmentation, or pass the whole model as net"
)
TOKENS = 512  # of a batch of texts, with padding


@dataclass(frozen=True)
class RawInputs:
    """The samples of `input_sets`, one after the other.

    Attributes:
        kind: Images and texts still need the backbone's preprocessing. Tokens and tensors are the task's model inputs.
        digests: Equal for equal samples.
        read: Gives the samples at some positions: PIL images, strings, or one batch.
        lengths: Those of texts, roughly in tokens.
        batch: The batch size, if there are no lengths.
    """

    kind: Kind
    digests: Sequence[bytes]
    read: Callable[[np.ndarray], Any]
    lengths: np.ndarray = field(default_factory=lambda: np.empty(0))
    batch: int = BATCH

    def batches(self, positions: np.ndarray) -> list[np.ndarray]:
        """Indices into `positions`. Texts of similar length go together, which saves padding."""
        if len(self.lengths):
            return by_length(self.lengths[positions], TOKENS)
        return np.split(np.arange(len(positions)), range(self.batch, len(positions), self.batch))


def input_sets(data: Data) -> list[Any]:
    """The inputs for training and validation, those for testing, and any without labels."""
    return [data.x, data.test_x, *([data.unlabelled.x] if data.unlabelled else [])]


def of_texts(texts: Sequence[str]) -> RawInputs:
    digests = [hashlib.sha256(text.encode()).digest() for text in texts]
    lengths = np.array([2 + len(text) // 4 for text in texts])
    return RawInputs("texts", digests, lambda positions: [texts[i] for i in positions], lengths)


def of_pixels(data: Data, black: float, white: float) -> RawInputs:
    """Inputs [n, channels, height, width] that were scaled to a range, as images again."""
    samples = [sample for x in input_sets(data) for sample in x]

    def read(positions: np.ndarray) -> Iterator[Any]:
        from PIL import Image

        for i in positions:
            values = (255 * (samples[i] - black) / (white - black)).round().byte()
            yield Image.fromarray(values.expand(3, -1, -1).permute(1, 2, 0).numpy())

    return RawInputs("images", [_digest(sample, f"{black} {white}") for sample in samples], read)


def of_originals(data: Data) -> RawInputs:
    """The images or texts in a user's Datasets."""
    if isinstance(data.x, Tensor):
        return of_pixels(data, 0, 1)
    samples = [(x.source, index) for x in input_sets(data) for index in x.indices]

    def read(positions: Iterable[int]) -> Iterator[Any]:
        return (source.original(index) for source, index in map(samples.__getitem__, positions))

    every = range(len(samples))
    if isinstance(next(read(every)), str):
        return of_texts([*read(every)])
    digests = [hashlib.sha256(repr(image.size).encode() + image.tobytes()).digest() for image in read(every)]
    return RawInputs("images", digests, read)


def of_model_inputs(data: Data) -> RawInputs:
    """The inputs that any other model of the task gets."""
    sets = input_sets(data)
    if isinstance(data.x, Tensor):
        samples = [sample for x in sets for sample in (x.long() if data.integer_inputs and x.dim() == 2 else x)]
        return RawInputs("tensors", [*map(_digest, samples)], lambda at: torch.stack([samples[i] for i in at]))
    if (source := token_source(data)) is None:
        return _of_dataset([x[i : i + 1] for x in sets for i in range(len(x))])
    indices = np.concatenate([x.indices for x in sets])
    arrays = [array for array in (source.tokens, source.segments) if array is not None]
    spans = map(slice, source.starts[indices], (source.starts + source.lengths)[indices])
    digests = [hashlib.sha256(repr([array[span].tolist() for array in arrays]).encode()).digest() for span in spans]
    return RawInputs("tokens", digests, lambda at: source.read(indices[at])[0], source.lengths[indices])


def _of_dataset(samples: Sequence[LazyInputs]) -> RawInputs:
    """Each sample is read twice, with other seeds, which reveals an augmentation."""

    def load(i: int, reading: int) -> Any:
        with seeded(2 * i + reading, shared=True):
            return samples[i].load()[0]

    def read(positions: np.ndarray) -> Any:
        batches = [load(int(i), 1) for i in positions]
        if [*map(_digest, batches)] != [digests[i] for i in positions]:
            raise BadInput(AUGMENTED)
        return torch.cat(batches) if len(batches) > 1 else batches[0]

    digests = [_digest(load(i, 0)) for i in range(len(samples))]
    have_one_shape = samples[0].dim() > 1
    return RawInputs("tensors", digests, read, batch=BATCH if have_one_shape else 1)


def _digest(sample: Any, scale: str = "") -> bytes:
    digest = hashlib.sha256(scale.encode())
    for tensor in tensors_in(sample):
        digest.update(f"{tensor.shape}{tensor.dtype}".encode())
        digest.update(bytes_of(tensor.contiguous()))
    return digest.digest()
