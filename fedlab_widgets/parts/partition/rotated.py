from dataclasses import replace

import torch
from pydantic import Field

from ...core.data.lazy_inputs import transformed
from ...core.spec.auto import auto_field
from ...core.spec.part import part
from .base import Inner, OtherFeatures
from .iid import IID


@part
class Rotated(OtherFeatures):
    """Feature skew: rotate each client's images by a multiple of 90 degrees.

    The inner partition assigns the images [n, channels, H, H], and those of client i are rotated by (i mod turns)
    quarter turns anticlockwise. The test set stays upright, so test accuracy reflects the unrotated clients only; other
    clients are evaluated on their own validation samples.

    Raises BadInput unless the inputs are square images. Source: feature skew by rotation, as in Ghosh et al. (2020)
    (Rotated MNIST, with turns by 90 degrees).
    """

    in_menu = "first"
    label = "Rotated images"
    needs_raw_inputs = True

    turns: int = Field(4, ge=2, le=4,
                       description="number of rotations: 2 for 0 and 90 degrees, 4 for all multiples of 90")
    of: Inner = auto_field(IID(clients=10))

    def seen(self, data, owner, key):
        data = self.of.seen(data, owner, key)
        self.need_square_images(data)

        def rotated(images, rows):
            x = images.clone()
            for turn in range(1, self.turns):
                chosen = owner[rows] % self.turns == turn
                x[chosen] = torch.rot90(images[chosen], turn, (-2, -1))
            return x

        return replace(data, x=transformed(data.x, rotated))

    def phrase(self):
        return (f"{self.of.phrase()}, and the images of client i were rotated by i mod {self.turns} quarter turns "
                "(following Ghosh et al., 2020)")
