"""What makes torch without a GPU accept the tensors and generators of the stand-in. It uses private interfaces."""

import ctypes
import platform
import sys
import weakref
from contextlib import ExitStack, contextmanager
from functools import cache
from pathlib import Path
from unittest import mock

import torch
from torch import Tensor

from fedlab_widgets.core.random import thread_generator

TORCH = "2.16"   # the offsets into C++ tables below were read from the headers of this version
SLOTS = {"cuda": 1, "mps": 13, "privateuseone": 20}   # c10::DeviceType
LIBRARIES = Path(torch.__file__).parent / "lib"
HAS_GPU = torch.cuda.is_available()
_GENERATORS = weakref.WeakValueDictionary()


def unsupported():
    """Why the stand-in cannot work here, or ""."""
    if HAS_GPU:
        return "the GPU stand-in would replace the hooks of this machine's GPU"
    if (sys.platform, platform.machine()) != ("linux", "x86_64"):
        return "the GPU stand-in patches torch's libraries for Linux on x86-64"
    if not torch.__version__.startswith(f"{TORCH}."):
        return f"the GPU stand-in patches private interfaces of torch {TORCH}, not {torch.__version__}"
    return ""


class OnCard(Tensor):
    """A tensor on the stand-in; `held` is the CPU tensor with its values."""

    card = None   # the one that was entered last, so that results can be read after its block

    @staticmethod
    def __new__(cls, held, device, requires_grad=False):
        self = Tensor._make_wrapper_subclass(cls, held.size(), strides=held.stride(), dtype=held.dtype, device=device,
                                             storage_offset=held.storage_offset(), requires_grad=requires_grad)
        self.held = held
        return self

    def __init__(self, *_):
        pass

    __torch_function__ = torch._C._disabled_torch_function_impl

    @classmethod
    def __torch_dispatch__(cls, func, kinds, args=(), kwargs=None):
        return cls.card.call(func, args, kwargs or {})

    def __repr__(self):
        return f"OnCard({self.held!r}, {self.device})"

    def __format__(self, spec):
        return repr(self) if self.dim() else format(self.item(), spec)

    def follow_shape(self):
        """Take on the shape of `held` after an operator such as `squeeze_`, by running one as for meta tensors."""
        with torch._C._DisableTorchDispatch(), torch._C._PreserveDispatchKeyGuard():
            torch._C._set_meta_in_tls_dispatch_include(True)
            torch.ops.aten.set_(self, self.untyped_storage(), self.held.storage_offset(), self.held.size(),
                                self.held.stride())

    def tolist(self):
        return self.detach().cpu().tolist()

    def numpy(self, force=False):
        if force:
            return self.detach().cpu().numpy()
        raise TypeError(f"can't convert {self.device} device type tensor to numpy. Use Tensor.cpu() first.")

    def __array__(self, *_, **__):
        return self.numpy()

    @property
    def data(self):
        return self.detach()

    @data.setter
    def data(self, value):
        torch._C.TensorBase.data.__set__(self, value)
        self.held = value.held

    def __deepcopy__(self, memo):
        with torch._C.DisableTorchFunction():   # function modes do not see inside a real tensor's copy either
            copy = OnCard(self.detach().clone().held, self.device, self.requires_grad)
        copy._is_param = getattr(self, "_is_param", False)
        return memo.setdefault(id(self), copy)


class DeviceGenerator(torch._C.Generator):
    """A CPU generator that reports a GPU."""

    device = None

    def __new__(cls, device):
        return super().__new__(cls)

    def __init__(self, device):
        self.device, self.is_default, self._other = device, False, None
        _GENERATORS[self._cdata] = self

    @classmethod
    def default(cls, device):
        generator = cls(device)
        generator.is_default = True
        return generator.manual_seed(0)

    @property
    def stream(self):
        """The generator whose state this one uses now."""
        return self if self._other is None else self._other

    def graphsafe_get_state(self):
        return self.stream

    def graphsafe_set_state(self, generator):
        self._other = None if generator is self else generator

    def manual_seed(self, seed):
        """A GPU uses all 64 bits of a seed, and the CPU only the low 32."""
        return super().manual_seed(seed if self.is_default else seed ^ (seed >> 32) * 0x9E3779B1 % 2**32)


def known(generator):
    """The `DeviceGenerator` behind a generator that the dispatcher has wrapped anew, or else the argument."""
    return generator and _GENERATORS.get(generator._cdata, generator)


class _AnyGenerator(type):
    def __instancecheck__(cls, value):
        return isinstance(value, torch._C.Generator)

    def __call__(cls, device="cpu"):
        device = torch.device(device)
        return DeviceGenerator(device) if device.type == OnCard.card.kind else torch._C.Generator(device)


@contextmanager
def drawing_from(generator):
    """Let the CPU's random operators continue the stream of `generator`, unless it is None."""
    if generator is None:
        yield
        return
    generator = generator.stream
    saved = torch.default_generator.get_state()
    torch.default_generator.set_state(generator.get_state())
    try:
        with torch._C._ExcludeDispatchKeyGuard(thread_generator._key_set()):
            yield
    finally:
        generator.set_state(torch.default_generator.get_state())
        torch.default_generator.set_state(saved)


class _Recurrent(torch.autograd.Function):
    """A whole recurrent layer as one launch, as with cuDNN. It has no rule for vmap, and no gradient in eval mode."""

    @staticmethod
    def forward(ctx, function, states, options, *tensors):
        OnCard.card.record("launches")
        ctx.device = tensors[0].device
        _has_biases, _layers, _dropout, training, *_ = options
        ctx.refuses = ctx.device.type == "cuda" and torch.backends.cudnn.enabled and not training
        if any(t.device != ctx.device for t in tensors):
            raise RuntimeError("Input, hidden and parameter tensors are not at the same device")
        # Not `ctx`, since a graph keeps the kernels for longer than autograd keeps that.
        ctx.saved = saved = {}
        values, device = [t.held for t in tensors], ctx.device

        def kernel():
            with torch.enable_grad(), drawing_from(OnCard.card.generators[device.index]):
                saved["in"] = x, *rest = [t.detach().requires_grad_() for t in values]
                saved["out"] = function(x, rest[:2] if states == 2 else rest[0], rest[states:], *options)
            return [t.detach() for t in saved["out"]]

        return tuple(OnCard(t, device) for t in OnCard.card.launch(kernel, values))

    @staticmethod
    def backward(ctx, *errors):
        if ctx.refuses:
            raise RuntimeError("cudnn RNN backward can only be called in training mode")
        OnCard.card.record("launches")
        saved, values = ctx.saved, [e.held for e in errors]
        gradients = OnCard.card.launch(
            lambda: torch.autograd.grad(saved["out"], saved["in"], values, retain_graph=True), values)
        return None, None, None, *(OnCard(g, ctx.device) for g in gradients)


def _recurrent(function):
    def call(x, *rest):
        if x.is_cpu or torch._C._are_functorch_transforms_active():   # vmap never reaches cuDNN
            return function(x, *rest)
        packed = isinstance(rest[0], Tensor) and not rest[0].is_floating_point()
        state, weights, *options = rest[packed:]
        state = [state] if isinstance(state, Tensor) else state
        tensors = [x, *state, *weights]
        if torch.is_autocast_enabled(x.device.type):
            tensors = [t.to(torch.get_autocast_dtype(x.device.type)) for t in tensors]
        return _Recurrent.apply(lambda x, *others: function(x, *rest[:packed], *others), len(state), options, *tensors)

    return call


def _attention(query, key, value, mask=None, dropout_p=0.0, is_causal=False, **options):
    """Replaces the choice among attention kernels, which needs a real device."""
    if mask is not None and mask.dtype == torch.bool:
        mask = torch.zeros_like(mask, dtype=query.dtype).masked_fill(~mask, -torch.inf)
    return torch._scaled_dot_product_attention_math(query, key, value, mask, dropout_p, is_causal, **options)[0]


@cache
def _device_guard(kind):
    """Register a device guard that does nothing. It stays: torch consults it only for tensors of that kind."""
    # The first backward pass would start a thread for each registered device, and autograd then refuses forks.
    with torch.enable_grad():
        torch.ones((), requires_grad=True).backward()

    class Guard(torch._C._acc.DeviceGuard):
        def type_(self):
            return getattr(torch._C._autograd.DeviceType, kind.upper())

    torch._C._acc.register_python_privateuseone_device_guard(guard := Guard())
    guards = (ctypes.c_void_p * 21).in_dll(ctypes.CDLL(str(LIBRARIES / "libc10.so")),
                                           "_ZN3c104impl26device_guard_impl_registryE")
    guards[SLOTS[kind]], guards[SLOTS["privateuseone"]] = guards[SLOTS["privateuseone"]], None
    return guard


@cache
def _hooks(kind, exists):
    """The address of the virtual table of torch's hooks for a device, and a table that says whether the device exists.

    It is a copy of the base class's, which a CPU build uses. A CUDA build's own would ask the driver.
    """
    getter, interface = {"cuda": ("_ZN2at6detail12getCUDAHooksEv", "_ZTVN2at18CUDAHooksInterfaceE"),
                         "mps": ("_ZN2at6detail11getMPSHooksEv", "_ZTVN2at17MPSHooksInterfaceE")}[kind]
    library = ctypes.CDLL(str(LIBRARIES / "libtorch_cpu.so"))
    find = getattr(library, getter)
    find.restype = pointer = ctypes.c_void_p
    table = pointer.from_address(find())
    methods = (pointer * 66).from_buffer_copy((pointer * 66).in_dll(library, interface))   # from its header on
    answer = ctypes.CFUNCTYPE(ctypes.c_bool)(lambda: exists)
    methods[2 + 2] = methods[2 + 4] = ctypes.cast(answer, pointer)   # isBuilt, hasPrimaryContext
    return table, methods, answer


@contextmanager
def installed(card):
    """Patch torch for `card` until the block ends."""
    import torch._dynamo  # noqa: F401  (on import it inspects functions that are replaced here)
    from torch.optim import optimizer
    from torch.utils import _foreach_utils

    OnCard.card = card
    _device_guard(card.kind)
    with ExitStack() as stack:
        for kind in ("cuda", "mps"):
            table, methods, _ = _hooks(kind, exists=kind == card.kind)
            stack.callback(setattr, table, "value", table.value)
            table.value = ctypes.addressof(methods) + 16
        stack.enter_context(mock.patch.multiple(
            torch, Generator=_AnyGenerator("Generator", (), {}),
            _has_compatible_shallow_copy_type=lambda a, b: a.device == b.device))
        stack.enter_context(mock.patch.multiple(
            torch.backends.cudnn, is_acceptable=lambda _: False, version=lambda: None))
        stack.enter_context(mock.patch.multiple(
            torch._VF, **{name: _recurrent(getattr(torch, name)) for name in ("lstm", "gru", "rnn_tanh", "rnn_relu")}))
        library = stack.enter_context(torch.library._scoped_library("aten", "IMPL"))
        for key in (f"Autograd{card.kind.upper()}", card.kind.upper()):
            library.impl("scaled_dot_product_attention", _attention, key)
        for types in (optimizer._foreach_supported_types, _foreach_utils._foreach_supported_types):
            types.append(OnCard)   # optimisers then use their multi-tensor kernels, as on a GPU
            stack.callback(types.remove, OnCard)
        yield
