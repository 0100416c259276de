"""Independent copies of a user's module, and its training mode."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from types import CellType, FunctionType
from typing import Any

import torch
from torch import Tensor, nn
from torch.utils.weak import WeakIdKeyDictionary

from ..errors import BadInput
from .fingerprint import HOOKS
from .module_settings import settings_of
from .recurrent import is_gpu_hook, set_cudnn_hooks
from .token_check import set_token_hooks

TARGET_SCALE = "fedlab_target_scale"   # the attribute of a layer that `in_target_units` has changed
_ORIGINAL_SETTINGS = WeakIdKeyDictionary()   # by copy


def copy_module(module: nn.Module, tensors: Mapping[str, Tensor] | None = None,
                share_frozen: bool = False) -> nn.Module:
    """Copy a module, including what `copy.deepcopy` refuses, drops or leaves bound to the original.

    Args:
        module: The module; it is not modified.
        tensors: Parameters and buffers by name that the copy uses, without cloning, in place of the original's.
        share_frozen: Whether the copy shares the remaining frozen parameters, so that a backbone is held once.

    Returns:
        The copy. Tied weights stay tied.
    """
    layers = {id(layer): layer for layer in module.modules()}
    attributes = [value for layer in layers.values() for value in _attributes(layer)]
    memo = _copied_tensors(module, tensors or {}, share_frozen)
    for value in attributes:
        if isinstance(value, Tensor) and not value.is_leaf:   # left by pruning, weight_norm or a forward hook
            memo.setdefault(id(value), value.detach().clone())
    for value in (value for layer in layers.values() for value in vars(layer).values()):
        if type(value) in (OrderedDict, set) and not value:   # a dozen tables of hooks, on which deepcopy is slow
            memo[id(value)] = type(value)()
    copy = deepcopy(module, memo)
    copies = dict(zip(layers, copy.modules(), strict=True))
    _rebind_closures(attributes, copies)
    for original, layer in zip(layers.values(), copies.values(), strict=True):
        if hasattr(layer, "__deepcopy__"):   # as in TorchScript, it may have ignored the memo
            for name, held in (*original._parameters.items(), *original._buffers.items()):
                if held is not None:
                    setattr(layer, name, memo[id(held)])
        # cuDNN needs the weights in one block. Those that are shared with the original are in one already.
        if isinstance(layer, nn.RNNBase) and not {*layer.parameters()} <= {*module.parameters()}:
            layer.flatten_parameters()
    return copy


def _copied_tensors(module: nn.Module, tensors: Mapping[str, Tensor], share_frozen: bool) -> dict[int, Any]:
    """What a copy has in place of each parameter and buffer, by the `id` of the original."""
    memo: dict[int, Any] = {}
    originals: dict[str, Any] = dict([*module.named_parameters(), *module.named_buffers()])
    parameters = {id(weight) for weight in module.parameters()}
    for name, tensor in originals.items():
        if nn.parameter.is_lazy(tensor):
            placeholder: Any = type(tensor)
            memo[id(tensor)] = placeholder(tensor.requires_grad, tensor.device, tensor.dtype)
        elif id(tensor) not in parameters:
            memo[id(tensor)] = tensors[name] if name in tensors else tensor.detach().clone()
        elif name not in tensors and share_frozen and not tensor.requires_grad:
            memo[id(tensor)] = tensor
        else:
            memo[id(tensor)] = _parameter(tensors[name] if name in tensors else tensor.detach().clone(), tensor)
    return memo


def _rebind_closures(attributes: list[Any], copies: Mapping[int, nn.Module]) -> None:
    """Give the copied layers their own closures, since deepcopy shares functions whatever the memo says."""
    rebound = {id(value): _with_own_cells(value, copies) for value in attributes
               if isinstance(value, FunctionType) and value.__closure__}
    for original_id, layer in copies.items():
        if rebound and id(layer) != original_id:
            _replace_attributes(layer, rebound)


def own_copy(module: nn.Module) -> nn.Module:
    """A copy of a user's module, on the CPU and in train mode. Raises BadInput if it cannot be copied."""
    module = getattr(module, "_orig_mod", module)   # of torch.compile: each client's copy would be compiled again
    try:
        copy = copy_module(module)
    except (TypeError, RuntimeError) as error:
        raise BadInput(f"{type(module).__name__} cannot be copied ({str(error).splitlines()[0]}), and every client "
                       "needs a copy; keep files, locks and similar objects outside the module") from error
    move(copy, torch.device("cpu"))
    for layer in (layer for layer in copy.modules() if hasattr(layer, TARGET_SCALE)):
        from .target_units import standardise  # it imports this module

        standardise(layer)   # a run's model starts the next run as it was trained
    _ORIGINAL_SETTINGS[copy] = settings_of(module)
    return set_training(copy)


def settings_when_copied(copy: nn.Module) -> dict[str, Any]:
    """The settings that a copy's original had, or none if another process made the copy.

    The copy's own are no substitute: they differ if it was frozen, or if its `train` or `__deepcopy__` changes any.
    """
    return _ORIGINAL_SETTINGS.get(copy, {})


def _parameter(value: Tensor, like: Tensor) -> nn.Parameter:
    weight = nn.Parameter(value.detach(), like.requires_grad)
    for hook in (like._backward_hooks or {}).values() if like.requires_grad else ():
        weight.register_hook(hook)
    return weight


def _attributes(layer: nn.Module) -> Iterator[Any]:
    for value in vars(layer).values():
        if isinstance(value, (dict, list, tuple)):
            yield from value.values() if isinstance(value, dict) else value
        else:
            yield value


def _replace_attributes(layer: nn.Module, new: Mapping[int, Any]) -> None:
    """Replace the values that `_attributes` yields, by their `id`."""
    attributes = vars(layer)
    for name, value in attributes.items():
        if id(value) in new:
            attributes[name] = new[id(value)]
        elif isinstance(value, dict):
            value.update({key: new[id(item)] for key, item in value.items() if id(item) in new})
        elif isinstance(value, (list, tuple)) and new.keys() & map(id, value):
            make = getattr(value, "_make", type(value))   # named tuples take no iterable
            attributes[name] = make(new.get(id(item), item) for item in value)


def _with_own_cells(function: FunctionType, copies: Mapping[int, nn.Module]) -> FunctionType:
    """A hook or lambda that closes over `self` must see the copy. `copies` are by the `id` of their originals."""
    cells = list(function.__closure__ or ())
    for i, cell in enumerate(cells):
        with suppress(ValueError):   # a variable that is not assigned yet
            if id(cell.cell_contents) in copies:
                cells[i] = CellType(copies[id(cell.cell_contents)])
    copy = FunctionType(function.__code__, function.__globals__, function.__name__, function.__defaults__, tuple(cells))
    copy.__kwdefaults__ = function.__kwdefaults__
    vars(copy).update(vars(function))
    return copy


def move(module: nn.Module, device: torch.device, dtype: torch.dtype | None = None) -> None:
    """Like `module.to`, which some models override and which would make complex buffers real."""
    module._apply(lambda tensor: tensor.to(device, dtype if tensor.is_floating_point() else None))
    set_cudnn_hooks(module, device.type == "cuda")
    if device.type != "cuda":
        set_token_hooks(module, False)


def set_training(module: nn.Module) -> nn.Module:
    """Call `module.train()`, except that frozen submodules in eval mode, such as a backbone, stay in eval mode."""
    frozen = [layer for layer in module.modules() if not layer.training
              and {weight.requires_grad for weight in layer.parameters()} == {False}]
    module.train()
    for layer in frozen:
        layer.eval()
    return module


@torch.no_grad()
def copy_all(targets: Sequence[Tensor], sources: Sequence[Tensor]) -> None:
    """`target.copy_(source)` for each pair; in one kernel if all have one type and are on one GPU."""
    if len({(tensor.device, tensor.dtype) for tensor in (*targets, *sources)}) == 1 and targets[0].is_cuda:
        torch._foreach_copy_(list(targets), list(sources))
        return
    for target, source in zip(targets, sources, strict=True):
        target.copy_(source)


def first_changed(before: Mapping[str, Tensor], after: Mapping[str, Tensor]) -> str:
    """The name of a tensor in `before` whose values differ in `after`, or "". It waits for a GPU only once."""
    pairs = {name: (old.detach(), after[name].detach().to(old)) for name, old in before.items() if name in after}
    stacked = {name: (old == new).all() for name, (old, new) in pairs.items()
               if not old.is_cpu and old.shape == new.shape and old.layout == torch.strided}
    equal = dict(zip(stacked, torch.stack([*stacked.values()]).tolist(), strict=True)) if stacked else {}
    return next((name for name, pair in pairs.items() if not (equal.get(name) or torch.equal(*pair))), "")


def share_unchanged(copy: nn.Module, original: nn.Module) -> None:
    """Free a copy's frozen parameters where they still equal the original's, by sharing those."""
    mine = dict(copy.named_parameters())
    for name, weight in original.named_parameters():
        if not weight.requires_grad and name in mine and not first_changed({name: weight}, mine):
            mine[name].data = weight.data


def has_hooks(module: nn.Module) -> bool:
    """Whether a hook, or a `forward` assigned to an instance, takes part in the module's computation."""
    return (any(getattr(nn.modules.module, f"_global{kind}") for kind in HOOKS)
            or any("forward" in vars(layer) or not all(map(is_gpu_hook, getattr(layer, kind).values()))
                   for layer in module.modules() for kind in HOOKS)
            or any(weight._backward_hooks for weight in module.parameters()))
