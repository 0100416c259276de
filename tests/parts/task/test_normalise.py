"""Built-in image datasets scale new images as they scale their own."""

import numpy as np
import pytest
import torch
from sklearn.datasets import load_digits

import fedlab_widgets as fl
from fedlab_widgets.readers import shipped


@pytest.mark.slow
@pytest.mark.parametrize("pixels", ["standardised", "unit"])
def test_mnist(pixels):
    task = fl.MNIST(pixels=pixels)
    raw = shipped._idx("mnist/t10k-images-idx3-ubyte.gz")[:50, None]
    torch.testing.assert_close(task.normalise(raw / 255), task.load().test_x[:50])
    with pytest.raises(fl.BadInput, match="255"):
        task.normalise(raw)


@pytest.mark.parametrize("each_pixel", [False, True])
def test_digits(each_pixel):
    task = fl.Digits(each_pixel=each_pixel)
    raw = load_digits().images[shipped.read_digits().test, None]
    torch.testing.assert_close(task.normalise(raw / 16), task.load().test_x, atol=1e-4, rtol=1e-4)


def test_downloaded_images():
    raw = np.random.default_rng(0).integers(256, size=(4, 1, 28, 28), dtype=np.uint8)
    arrays = {"x": raw, "test": np.arange(4) >= 2, "label": np.arange(4) % 2, "label_names": np.array(["a", "b"])}
    task = fl.FashionMNIST()
    torch.testing.assert_close(task.normalise(raw[2:] / 255), task.select(arrays).test_x)
