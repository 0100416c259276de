"""Random photos and backbones that need no download."""

import numpy as np
import torch
from PIL import Image
from torch import nn

TRANSFORMER = {"hidden_size": 16, "intermediate_size": 32, "num_hidden_layers": 1, "num_attention_heads": 2}
VIT = TRANSFORMER | {"image_size": 24, "patch_size": 8, "initializer_range": 0.2}


def tiny_photos(folder, count=40, seed=0):
    """Save bright and dark images of several sizes in two class folders, and return their paths in sorted order."""
    random = np.random.default_rng(seed)
    for i in range(count):
        place = folder / ("day", "night")[i % 2]
        place.mkdir(parents=True, exist_ok=True)
        values = random.integers(0, 150, (30 + i % 3, 40, 3)) + 100 * (1 - i % 2)
        Image.fromarray(values.astype("uint8")).save(place / f"s{seed}-{i:03}.png")
    return sorted(folder.glob("*/*.png"))


def tiny_image_model(folder, architecture, settings, seed=0):
    """Save a random model of the named `transformers` class with a preprocessor, and return its path."""
    import transformers as hf

    cls = getattr(hf, architecture)
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(seed)
        cls(cls.config_class(**settings)).save_pretrained(folder)
    (folder / "preprocessor_config.json").write_text(
        '{"image_processor_type": "ViTImageProcessor", "size": 24, "image_mean": [0.4, 0.5, 0.6]}'
    )
    return str(folder)


def tiny_vit(folder, seed=0):
    """Save a random image classifier of width 16, which has no pooler, and return its path."""
    return tiny_image_model(folder, "ViTForImageClassification", VIT, seed)


def tiny_module(seed=0):
    """In training mode, with layers that must not stay so."""
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(seed)
        return nn.Sequential(nn.Conv2d(3, 4, 3), nn.BatchNorm2d(4), nn.Dropout(), nn.Tanh(), nn.AdaptiveAvgPool2d(2))


def corner(image):
    """A transform that the task's resized images cannot imitate."""
    return torch.tensor(np.array(image)[:9, :9]).permute(2, 0, 1) / 64 - 2
