"""Computing in float64 on any device. Apple GPUs have none, so the CPU does it for them."""

import torch

NO_FLOAT64 = "device = 'mps' cannot run this method: it needs float64, which Apple GPUs do not support; use device=cpu"


def device_for(device: torch.device) -> torch.device:
    """The device that computes in float64 for `device`."""
    return torch.device("cpu") if device.type == "mps" else device


def double(values: torch.Tensor) -> torch.Tensor:
    """The values in float64, on `device_for` theirs. Bring a result back with `.to(values)`."""
    return (values.cpu() if values.is_mps else values).double()
