"""Making a BatchNorm model usable with differential privacy."""

from __future__ import annotations

import math

from torch import nn

from ...core.errors import BadInput
from ...core.user_code.module_copy import copy_module


def replace_batch_norm(model: nn.Module, groups: int = 2) -> nn.Module:
    """Copy a model with GroupNorm in place of every BatchNorm layer.

    GroupNorm normalises each sample separately and keeps no statistics of the data. Use it on untrained models only:
    pretrained weights need their statistics, which a private run keeps fixed.

    Args:
        model: The model; it is not modified.
        groups: Groups per layer. A layer uses the greatest common divisor of this and its number of channels.

    Returns:
        The copy. Scale and shift parameters keep their values.

    Example:
        >>> replace_batch_norm(nn.Sequential(nn.Conv2d(1, 8, 3), nn.BatchNorm2d(8)))[1].num_groups
        2
    """
    if not isinstance(model, nn.Module):
        raise BadInput(f"model is a {type(model).__name__}; pass a torch.nn.Module (built-in models have a setting: "
                       "fl.ResNet18(norm='group'), fl.CNN(groups=2))")
    if not isinstance(groups, int) or groups < 1:
        raise BadInput(f"groups = {groups!r} is not valid; use an integer of at least 1")
    root = nn.Sequential(copy_module(model))
    for name, layer in list(root.named_modules(remove_duplicate=False)):
        if isinstance(layer, nn.modules.batchnorm._BatchNorm):
            if type(layer).forward not in (nn.BatchNorm2d.forward, nn.SyncBatchNorm.forward):
                raise BadInput(f"model: the layer {name[2:]} is a {type(layer).__name__} with its own forward, which "
                               "GroupNorm would drop; replace this layer yourself")
            norm = nn.GroupNorm(math.gcd(groups, layer.num_features), layer.num_features, layer.eps, layer.affine)
            norm.weight, norm.bias = layer.weight, layer.bias
            parent, _, attribute = name.rpartition(".")
            setattr(root.get_submodule(parent), attribute, norm.train(layer.training))
    return root[0]
