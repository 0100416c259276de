"""Fashion-MNIST, CIFAR-10, CIFAR-100 and FEMNIST, from their Parquet files on the Hugging Face Hub."""

from __future__ import annotations

from typing import Any, ClassVar, Literal

import numpy as np
import torch
from pydantic import Field

from ....core.data.client_data import Data
from ....core.data.public_sizes import Sizes
from ....core.errors import BadInput
from ....core.spec.part import part
from ....readers.download_sources import PREPARING, Progress, from_hub
from ....readers.images.image_parquet import read_table
from ....readers.images.picture_pixels import CHUNK, fill
from ..arrays import _floats
from .client_samples import federated_data, of_some_clients, positions, shuffled
from .downloadable import Downloadable, Prepared
from .pixels import unit_pixels


class ImageBenchmark(Downloadable):
    """Images of one size in Parquet files: the training set, then the test set if there is one."""

    files: ClassVar[tuple[str, ...]]
    image_shape: ClassVar[tuple[int, int, int]]
    label_columns: ClassVar[tuple[str, ...]] = ("label",)
    client_column: ClassVar[str | None] = None

    def _sizes(self, in_persons: bool = False) -> Sizes:
        return Sizes(40_000, shape=self.image_shape, classes=10)   # more classes would change no setting

    def prepare(self, progress: Progress, force: bool) -> Prepared:
        paths = from_hub(self.repository, self.files, progress, force)
        arrays: Prepared = {}
        for column in self.label_columns:
            tables = [read_table(path, column, self.client_column) for path in paths]
            index = {name: i for i, name in enumerate(tables[0].classes)}
            labels = [label for table in tables for label in table.labels]
            if not labels or not index.keys() >= set(labels):
                raise BadInput(f"the column {column} has missing labels or no class names.")
            arrays |= {column: np.array([index[str(label)] for label in labels]), f"{column}_names": np.array([*index])}
        images = [image or b"" for table in tables for image in table.images]
        arrays |= {"x": np.empty((len(images), *self.image_shape), dtype=np.uint8),
                   "test": np.arange(len(images)) >= len(tables[0].images)}
        for chunk, broken in enumerate(fill(arrays["x"], images), 1):
            if broken:
                raise BadInput(f"image {min(broken)} cannot be decoded.")
            progress(PREPARING, min(chunk * CHUNK, len(images)), len(images))
        if self.client_column:
            clients = [str(client) for table in tables for client in table.clients or ()]
            arrays["client_names"], arrays["client"] = np.unique(clients, return_inverse=True)
        return arrays

    def select(self, arrays: Prepared) -> Data:
        return self._data(arrays, self.label_columns[0], ~arrays["test"], arrays["test"])

    @property
    def image_file_schema(self) -> dict[str, Any]:
        return {"shape": [*self.image_shape], "bits": 0, "range": [-1, 1]}

    def normalise(self, images: Any) -> torch.Tensor:
        """Scale new images as the dataset's own were scaled.

        Args:
            images: Pixel values from 0 to 1, as torchvision's `ToTensor` gives them.

        Returns:
            The model's inputs, in the same shape. Example: `run.predict(task.normalise(pixels / 255))`.
        """
        return 2 * unit_pixels(images) - 1

    def _data(self, arrays: Prepared, column: str, train: np.ndarray, test: np.ndarray, **clients: Any) -> Data:
        def scaled(mask: np.ndarray) -> np.ndarray:   # as fl.from_folder does, so that both give the same inputs
            return _floats(torch.from_numpy(arrays["x"][mask])).numpy()

        self.check_memory(5 * int((train | test).sum()) * arrays["x"][0].size,
                          "reduce task.writers" if clients else "close other programs")
        return federated_data(scaled, arrays[column], train, test, labels=tuple(arrays[f"{column}_names"].tolist()),
                              **clients)


def _train_and_test(folder: str) -> tuple[str, ...]:
    return tuple(f"{folder}/{split}-00000-of-00001.parquet" for split in ("train", "test"))


@part
class FashionMNIST(ImageBenchmark):
    """Fashion-MNIST: 70,000 greyscale images of clothing in 10 classes.

    Images have shape [n, 1, 28, 28] and values from -1 to 1, with the official split. Raises BadInput until `download`
    has been called. Source: Xiao et al. (2017); MIT licence.
    """

    label = "Fashion-MNIST"
    menu_text = "70,000 greyscale images of clothing in 10 classes. Downloaded on request."
    title = "Fashion-MNIST"
    repository = "zalando-datasets/fashion_mnist"
    files = _train_and_test("fashion_mnist")
    download_bytes = 36_000_000
    image_shape = (1, 28, 28)

    def phrase(self) -> str:
        return "Fashion-MNIST (Xiao et al., 2017) with its official split"


@part
class CIFAR10(ImageBenchmark):
    """CIFAR-10: 60,000 colour images in 10 classes.

    Images have shape [n, 3, 32, 32] and values from -1 to 1, with the official split. Raises BadInput until `download`
    has been called. Source: Krizhevsky (2009).
    """

    in_menu = "first"
    label = "CIFAR-10"
    menu_text = "60,000 colour images in 10 classes. Downloaded on request."
    title = "CIFAR-10"
    repository = "uoft-cs/cifar10"
    files = _train_and_test("plain_text")
    download_bytes = 144_000_000
    image_shape = (3, 32, 32)

    def phrase(self) -> str:
        return "CIFAR-10 (Krizhevsky, 2009) with its official split"


@part
class CIFAR100(ImageBenchmark):
    """CIFAR-100: 60,000 colour images in 100 classes, or in 20 superclasses.

    Images have shape [n, 3, 32, 32] and values from -1 to 1, with the official split. Raises BadInput until `download`
    has been called. Source: Krizhevsky (2009).
    """

    label = "CIFAR-100"
    menu_text = "60,000 colour images in 100 classes. Downloaded on request."
    title = "CIFAR-100"
    repository = "uoft-cs/cifar100"
    files = _train_and_test("cifar100")
    download_bytes = 140_000_000   # estimated from CIFAR-10
    image_shape = (3, 32, 32)
    label_columns = ("fine_label", "coarse_label")

    classes: Literal["fine", "coarse"] = Field("fine", description="the 100 classes or the 20 superclasses")

    def select(self, arrays: Prepared) -> Data:
        return self._data(arrays, f"{self.classes}_label", ~arrays["test"], arrays["test"])

    def phrase(self) -> str:
        return f"CIFAR-100 (Krizhevsky, 2009) with its official split and its {self.classes} labels"


@part
class FEMNIST(ImageBenchmark):
    """FEMNIST: handwritten digits and letters in 62 classes, one client per writer.

    Images have shape [n, 1, 28, 28] and values from -1 to 1; a fixed random tenth of each writer's images is the test
    set. Raises BadInput until `download` has been called. Source: Caldas et al. (2018); BSD 2-Clause.
    """

    label = "FEMNIST"
    menu_text = "Handwritten digits and letters in 62 classes. Each writer is a client. Downloaded on request."
    title = "FEMNIST"
    repository = "flwrlabs/femnist"
    files = ("data/train-00000-of-00001.parquet",)
    download_bytes = 201_000_000
    image_shape = (1, 28, 28)
    label_columns = ("character",)
    client_column = "writer_id"
    names_clients = True

    writers: int | None = Field(200, ge=2, description="size of a fixed random sample of writers; empty means all")

    def select(self, arrays: Prepared) -> Data:
        client = arrays["client"]
        position, count = positions(client, shuffled(len(client), "test rows"))
        chosen, test = of_some_clients(client, self.writers, count > 0), position < count // 10
        return self._data(arrays, "character", chosen & ~test, chosen & test, client=client,
                          client_names=arrays["client_names"])

    def phrase(self) -> str:
        who = f"a random sample of {self.writers:,} writers" if self.writers else "all writers"
        return f"FEMNIST (Caldas et al., 2018) with {who}; a tenth of each writer's images was the test set"
