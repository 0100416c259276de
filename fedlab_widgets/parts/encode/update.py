from ...core.spec.part import part
from .base import Encode


@part
class Uncompressed(Encode):
    """Send the update uncompressed.

    The update [D] is sent losslessly in the run's precision: 4D bytes per client in float32.

    Raises no errors of its own.

    Source: McMahan et al. (2017).
    """

    tag = "everything"
    lossless = True

    def aimed_metric(self) -> str:
        return ""

    def wire(self, space, dtype):
        return {"values": (space.width, dtype)}

    def encode(self, rows, space, keys, mine):
        return {"values": rows}, mine

    def decode(self, arrays, space):
        return arrays["values"]

    def phrase(self):
        return "updates were sent uncompressed"
