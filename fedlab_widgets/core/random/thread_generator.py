"""A per-thread replacement for torch's default CPU generator.

The lab trains in a background thread while notebook cells run, and clients train in parallel, so reseeding the
process-wide generator would mix their random streams. Instead, a dispatch key that is enabled per thread hands a
private generator to the random operators; all other operators skip the key at no cost. `torch.manual_seed`,
`torch.get_rng_state` and their relatives (used by activation checkpointing) address the same generator in that thread.
For that, `torch.random` is patched while any thread has a private generator, and restored afterwards.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import Any

import torch

from ..threads import process_wide

KEY = "TESTING_ONLY_GenericMode"   # the one key that torch leaves free for a thread-local mode
# Every other random operator on the CPU is composed of these.
OPERATORS = ("_sample_dirichlet", "_standard_gamma", "bernoulli", "bernoulli_", "binomial", "cauchy_", "exponential_",
             "geometric_", "log_normal_", "multinomial", "normal", "normal_", "poisson", "random_", "randperm",
             "rrelu_with_noise", "rrelu_with_noise_", "uniform_")

_C: Any = torch._C
_THREAD = threading.local()
_INSTALLING = threading.Lock()
_LIBRARIES: list[torch.library.Library] = []   # a registration ends when its library is collected


def _current() -> torch.Generator:
    return getattr(_THREAD, "generator", None) or torch.default_generator


class _CurrentGenerator:
    """What the functions of `torch.random` find in their global variable: it forwards to the thread's generator."""

    def __getattr__(self, name: str) -> Any:
        return getattr(_current(), name)


class _RandomModule(ModuleType):
    """Gives all other code a real generator, since torch's operators accept nothing else."""

    def __getattribute__(self, name: str) -> Any:
        # A property would not do: the interpreter reads a module's variables directly in code that runs often.
        return _current() if name == "default_generator" else super().__getattribute__(name)

    def __reduce__(self) -> tuple[Any, ...]:
        return import_module, (self.__name__,)   # cloudpickle knows modules only by their exact type


def supported() -> bool:
    """Whether this version of torch supports `as_default` here: a Python dispatch mode would bypass the key."""
    if _C._len_torch_dispatch_stack():
        return False
    with _INSTALLING:
        return _install()


@contextmanager
def as_default(generator: torch.Generator) -> Iterator[None]:
    """Make `generator` the default CPU generator of the calling thread. Requires `supported()`."""
    outer, _THREAD.generator = getattr(_THREAD, "generator", None), generator
    try:
        with process_wide("generator") as undo, _C._IncludeDispatchKeyGuard(_C._dispatch_key_parse(KEY)):
            if not isinstance(vars(torch.random)["default_generator"], _CurrentGenerator):
                undo.callback(_restore)
                torch.random.__class__ = _RandomModule
                vars(torch.random)["default_generator"] = _CurrentGenerator()
            yield
    finally:
        _THREAD.generator = outer


def _restore() -> None:
    vars(torch.random)["default_generator"] = torch.default_generator
    torch.random.__class__ = ModuleType


@contextmanager
def through_global() -> Iterator[None]:
    """Continue the thread's random stream on the process-wide generator, which is restored afterwards."""
    private, shared = getattr(_THREAD, "generator", None), torch.default_generator
    if private is None:
        yield
        return
    saved, _THREAD.generator = shared.get_state(), None
    shared.set_state(private.get_state())
    try:
        with _C._ExcludeDispatchKeyGuard(_key_set()):
            yield
    finally:
        _THREAD.generator = private.set_state(shared.get_state())
        shared.set_state(saved)


@cache
def _key_set() -> Any:
    return _C.DispatchKeySet(_C._dispatch_key_parse(KEY))


@cache
def _install() -> bool:
    try:
        _LIBRARIES.extend(torch.library.Library(namespace, "IMPL", KEY) for namespace in ("_", "aten"))
        _LIBRARIES[0].fallback(torch.library.fallthrough_kernel)
        for packet in (getattr(torch.ops.aten, name) for name in OPERATORS):
            for operator in (getattr(packet, overload) for overload in packet.overloads()):
                names = [argument.name for argument in operator._schema.arguments]
                if "generator" in names:
                    _LIBRARIES[1].impl(operator, _with_generator(operator, names.index("generator")))
        with as_default(torch.Generator().manual_seed(1)):
            drawn = torch.rand(2, device="cpu")
    except (AttributeError, RuntimeError, TypeError):   # these interfaces are private to torch and may change
        return False
    return torch.equal(drawn, torch.rand(2, device="cpu", generator=torch.Generator().manual_seed(1)))


def _with_generator(operator: Callable[..., Any], position: int) -> Callable[..., Any]:
    key, default = _key_set(), _C.default_generator._cdata

    def kernel(*args: Any, **kwargs: Any) -> Any:
        given = args[position] if len(args) > position else kwargs.get("generator")
        if given is None or given._cdata == default:   # `random_split` names the default generator
            on_cpu = (args[0].is_cpu if isinstance(args[0], torch.Tensor) else
                      all(device.type == "cpu" for device in _devices(*args, *kwargs.values())))
            if on_cpu and len(args) > position:
                args = (*args[:position], _current(), *args[position + 1:])
            elif on_cpu:
                kwargs["generator"] = getattr(_THREAD, "generator", None)
        with _C._ExcludeDispatchKeyGuard(key):
            return operator(*args, **kwargs)

    return kernel


def _devices(*values: Any) -> list[torch.device]:
    return [value.device if isinstance(value, torch.Tensor) else value for value in values
            if isinstance(value, (torch.Tensor, torch.device))]
