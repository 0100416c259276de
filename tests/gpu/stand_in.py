"""A stand-in for GPUs on a machine that has none: tensors report "cuda:0" or "mps:0", and are stored in main memory.

Inside `with Card() as card:` torch reports a GPU, so the public API takes its real GPU branches. The stand-in limits
memory, has its own generators, refuses mixed devices, and counts launches, synchronisations and copies. Threads that
start inside the block see it too; other processes do not. Kernels are the CPU's, so speed and rounding are not a GPU's,
and a default generator repeats the CPU's stream for the same seed, which a real GPU does not.
"""

import sys
import threading
import weakref
from collections import Counter
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from types import SimpleNamespace
from unittest import mock

import pytest
import torch
from torch import Tensor
from torch.utils._python_dispatch import TorchDispatchMode

from fedlab_widgets.contracts import toy
from fedlab_widgets.core.fast import lanes
from fedlab_widgets.core.user_code import user_errors
from fedlab_widgets.engine import build_world, device_choice
from fedlab_widgets.engine.execution import hardware

from . import graphs, torch_patches
from .torch_patches import DeviceGenerator, OnCard

WAITS = {"_local_scalar_dense", "equal", "nonzero", "_unique2", "unique_dim", "unique_consecutive", "masked_select",
         "bincount", "repeat_interleave", "is_nonzero", "allclose"}
FREE = {"empty", "empty_like", "empty_strided", "new_empty", "new_empty_strided", "_unsafe_view", "lift_fresh",
        "is_same_size", "set_", "unsafe_split", "is_pinned", "_has_compatible_shallow_copy_type"}
INDEXING = {"index", "index_put", "index_put_", "_index_put_impl_", "_unsafe_index", "_unsafe_index_put"}
# These have no deterministic CUDA kernel for floats, according to torch.use_deterministic_algorithms.
UNORDERED = {"cumsum", "cumsum_", "histc", "kthvalue", "median", "put_", "_adaptive_avg_pool2d_backward",
             "adaptive_max_pool2d_backward", "upsample_bilinear2d_backward", "grid_sampler_2d_backward"}
HOST = torch.device("cpu")
_DRAWING = threading.RLock()


class Card(TorchDispatchMode):
    """One or several GPUs. Entering skips the test where the stand-in cannot work.

    Args:
        name, memory, capability: What each GPU reports; `memory` is also enforced.
        tf32: Round the operands of convolutions to 10 bits of fraction, as cuDNN does by default from Ampere on.
        trace: Fill `places`.
        after: `after(operator name, result) -> result`, to imitate other rounding or a failing kernel.
        count: The number of GPUs.
        kind: "cuda", or "mps" for an Apple GPU, which refuses float64.
        takes_small_runs: Whether device="auto" chooses it for the small runs of tests, which otherwise stay on the CPU.

    Attributes:
        counts: launches, replays, waits, uploads, bytes_up and bytes_down, of all GPUs together.
        places: (kind of count, "file:line" in the package) -> count.
        operators, launches_on: Launches by operator name, and by GPU index.
        unordered: The operators that ran and have no deterministic kernel.
        used, peak, used_on: Bytes in use on all GPUs, their maximum, and those in use by GPU index.
    """

    @classmethod
    def _should_skip_dynamo(cls):
        return False

    def __init__(self, name="Tesla T4", memory=15 * 10**9, capability=(7, 5), tf32=False, trace=False, after=None,
                 count=1, kind="cuda", takes_small_runs=True):
        super().__init__()
        self.name, self.memory, self.capability, self.tf32, self.trace = name, memory, capability, tf32, trace
        self.after, self.count, self.kind, self.takes_small_runs = after, count, kind, takes_small_runs
        self.counts, self.places, self.operators, self.launches_on = Counter(), Counter(), Counter(), Counter()
        self.unordered, self.used_on, self.peak = set(), Counter(), 0
        self.generators = [DeviceGenerator.default(torch.device(kind, i)) for i in range(count)]
        self.generator, self.is_lost = self.generators[0], False
        self._live, self._pinned, self._thread = {}, weakref.WeakSet(), threading.local()

    @property
    def used(self):
        return self.used_on.total()

    def __enter__(self):
        if reason := torch_patches.unsupported():
            pytest.skip(reason)
        if "transformers" in sys.modules:
            # peft would import it later, and it would take this GPU for a real one.
            with suppress(ImportError):
                import bitsandbytes  # noqa: F401
        with ExitStack() as stack:
            stack.callback(_clear_caches)
            stack.enter_context(torch_patches.installed(self))
            stack.enter_context(self._cuda() if self.kind == "cuda" else self._mps())
            stack.enter_context(graphs.patched())
            if self.takes_small_runs:
                stack.enter_context(mock.patch.object(device_choice, "is_small", lambda experiment: False))
            stack.enter_context(mock.patch.object(toy, "CARD", f"{self.kind}:0"))
            is_user_code = user_errors.is_user_code   # the stand-in's frames replace those of torch's C++ code
            own = __name__, torch_patches.__name__, graphs.__name__
            stack.enter_context(mock.patch.object(user_errors, "is_user_code", lambda module: is_user_code(module)
                                                  and module not in own))
            run = threading.Thread.run

            def run_with_card(thread):
                with self._in_this_thread():
                    run(thread)

            stack.enter_context(mock.patch.object(threading.Thread, "run", run_with_card))
            stack.enter_context(self._in_this_thread())
            _clear_caches()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *error):
        self._stack.close()

    @contextmanager
    def _in_this_thread(self):
        torch._C._set_only_lift_cpu_tensors(True)   # torch.tensor(…, device=…) then copies through the dispatcher
        torch._C._push_on_torch_dispatch_stack(self)
        try:
            with torch.autograd.set_multithreading_enabled(False):
                yield
        finally:
            torch._C._pop_torch_dispatch_stack(None)
            torch._C._set_only_lift_cpu_tensors(False)

    def index(self, device=None):
        """The index of a GPU, given as torch's functions take it."""
        index = device if device is None or isinstance(device, int) else torch.device(device).index
        if index is None:
            return getattr(self._thread, "current", 0)
        if index >= self.count:
            raise RuntimeError("CUDA error: invalid device ordinal")
        return index

    def _cuda(self):
        def select(device):
            before = self.index()
            if not (isinstance(device, int) and device < 0):
                self._thread.current = self.index(device)
            return before

        def used(device=None):
            return self.used_on[self.index(device)]

        def generator(device=None):
            return self.generators[self.index(device)]

        major, minor = self.capability
        properties = SimpleNamespace(name=self.name, major=major, minor=minor, total_memory=self.memory)
        return mock.patch.multiple(
            torch.cuda, is_available=lambda: True, device_count=lambda: self.count, current_device=self.index,
            init=lambda: None, _lazy_init=lambda: None, empty_cache=lambda: None, set_device=select,
            _exchange_device=select, _maybe_exchange_device=select,
            synchronize=lambda device=None: self.record("waits"), get_device_name=lambda device=None: self.name,
            get_device_capability=lambda device=None: self.capability,
            get_device_properties=lambda device=None: properties,
            is_bf16_supported=lambda including_emulation=True: including_emulation or major >= 8,
            mem_get_info=lambda device=None: (self.memory - used(device), self.memory),
            memory_reserved=used, memory_allocated=used, max_memory_allocated=lambda device=None: self.peak,
            reset_peak_memory_stats=lambda device=None: setattr(self, "peak", self.used),
            default_generators=tuple(self.generators), get_rng_state=lambda device=None: generator(device).get_state(),
            set_rng_state=lambda state, device=None: generator(device).set_state(state),
            manual_seed=lambda seed: generator().manual_seed(seed),
            manual_seed_all=lambda seed: [g.manual_seed(seed) for g in self.generators])

    @contextmanager
    def _mps(self):
        with mock.patch.object(torch.backends.mps, "is_available", lambda: True), mock.patch.multiple(
                torch.mps, is_available=lambda: True, device_count=lambda: 1, empty_cache=lambda: None,
                synchronize=lambda: self.record("waits"), _get_default_mps_generator=lambda: self.generator,
                manual_seed=self.generator.manual_seed, recommended_max_memory=lambda: self.memory,
                current_allocated_memory=lambda: self.used, driver_allocated_memory=lambda: self.used):
            yield

    def record(self, kind, amount=1):
        if graph := graphs.recording():
            if kind == "waits":
                graph.is_spoilt = True
                raise RuntimeError("CUDA error: operation not permitted when stream is capturing")
            return
        self.counts[kind] += amount
        if self.trace:
            frame = sys._getframe(1)
            while frame and "fedlab_widgets/" not in frame.f_code.co_filename:
                frame = frame.f_back
            file = frame and frame.f_code.co_filename.rpartition("fedlab_widgets/")[2]
            self.places[kind, f"{file}:{frame.f_lineno}" if frame else "elsewhere"] += amount

    def launch(self, kernel, operands):
        """Run `kernel()`, which reads these CPU tensors, as a part of any graph that is being recorded."""
        return graph.add(kernel, operands) if (graph := graphs.recording()) else kernel()

    def __torch_dispatch__(self, func, kinds, args=(), kwargs=None):
        return self.call(func, args, kwargs or {})

    def call(self, func, args, kwargs):
        """Check and count one operator, and run it on the CPU."""
        on_gpu, on_cpu = [], []

        def unwrap(value):
            if isinstance(value, OnCard):
                on_gpu.append(value)
                return value.held
            if isinstance(value, Tensor):
                on_cpu.append(value)
            return [unwrap(v) for v in value] if type(value) in (list, tuple) else value

        plain, options = [unwrap(a) for a in args], {k: unwrap(v) for k, v in kwargs.items()}
        name, target = func._schema.name[6:], kwargs.get("device")
        if name in ("is_pinned", "_pin_memory") or kwargs.get("pin_memory"):
            return self._pin(func, name, args, kwargs)
        if not on_gpu and (target is None or target.type != self.kind):
            if isinstance(torch_patches.known(kwargs.get("generator")), DeviceGenerator):
                raise RuntimeError(f"Expected a 'cpu' device type for generator but found '{self.kind}'")
            return func(*args, **kwargs)
        if target is None:
            target = args[0].device if name in ("copy_", "set_") else on_gpu[0].device
        else:
            options["device"] = HOST
        if target.type == self.kind:
            target = torch.device(self.kind, self.index(target))
        self._check(func, name, args, kwargs, on_gpu, on_cpu, target)
        out = self.launch(partial(self._compute, func, name, plain, options, target), (plain, options))
        out = self.after(name, out) if self.after else out
        if torch.Tag.inplace_view in func.tags and name != "set_":
            args[0].follow_shape()

        def wrap(t):
            if type(t) in (list, tuple):
                return type(t)(map(wrap, t))
            if not isinstance(t, Tensor) or target.type != self.kind:
                return t
            for old in on_gpu:
                if old.held is t:
                    return old
            if self.kind == "mps" and t.dtype in (torch.float64, torch.complex128):
                _refuse_float64()
            if not func.is_view and t.layout == torch.strided:
                self._allocate(t, target.index)
            return OnCard(t, target)

        try:
            return wrap(out)
        finally:   # the recursive functions above are reference cycles, which would keep the operands allocated
            on_gpu.clear()

    def _compute(self, func, name, args, options, device):
        if self.tf32 and name in ("convolution", "convolution_backward"):
            count = 2 if name == "convolution" else 3
            depthwise = args[8 if count == 2 else 9] > 1 and args[count - 1].shape[1] == 1   # has a float32 kernel
            if torch.backends.cudnn.conv.fp32_precision == "tf32" and not depthwise:
                args[:count] = map(_tf32, args[:count])
        if name in ("_softmax", "_log_softmax") and args[2]:   # only CUDA converts from float16 within the kernel
            return func(args[0].float(), args[1], False)
        if name in ("_softmax_backward_data", "_log_softmax_backward_data"):
            return func(*args[:3], args[0].dtype).to(args[3])
        if torch.Tag.nondeterministic_seeded not in func.tags:
            return func(*args, **options)
        given = next((a for a in (*args, *options.values()) if isinstance(a, torch._C.Generator)), None)
        generator = self.generators[device.index] if given is None else torch_patches.known(given)
        if generator.device.type != self.kind:
            raise RuntimeError(f"Expected a '{self.kind}' device type for generator but found 'cpu'")
        with _DRAWING, torch_patches.drawing_from(generator if given is None else None):
            return func(*args, **options)

    def _pin(self, func, name, args, kwargs):
        if name == "is_pinned":
            return args[0].is_cpu and args[0].untyped_storage() in self._pinned
        if name == "_pin_memory":
            out = args[0].clone()
        else:
            out = self.call(func, args, kwargs | {"pin_memory": False})
        if not out.is_cpu:
            raise RuntimeError("cannot pin a GPU tensor: only dense CPU tensors can be pinned")
        self._pinned.add(out.untyped_storage())
        return out

    def _allocate(self, tensor, index):
        storage = tensor.untyped_storage()
        key, size = storage._cdata, storage.nbytes()
        if key in self._live:
            return
        if self.used_on[index] + size > self.memory:
            if self.kind == "mps":   # not an OutOfMemoryError there
                raise RuntimeError(f"MPS backend out of memory. Tried to allocate {size} bytes on private pool.")
            raise torch.OutOfMemoryError(f"CUDA out of memory. Tried to allocate {size} bytes.")

        def release(_):
            self.used_on[index] -= size
            del self._live[key]

        self.used_on[index] += size
        self.peak = max(self.peak, self.used)
        self._live[key] = weakref.ref(storage, release)

    def _check(self, func, name, args, kwargs, on_gpu, on_cpu, target):
        if name in ("copy_", "_to_copy"):
            source = args[name == "copy_"]
            dtype = args[0].dtype if name == "copy_" else kwargs.get("dtype")
            if source.is_mps and dtype == torch.float64:   # not on the way to the CPU either
                _refuse_float64()
            if source.is_cpu or target == HOST:
                self.record("bytes_up" if source.is_cpu else "bytes_down", source.numel() * source.element_size())
                if source.is_cpu:
                    self.record("uploads")
                if not (kwargs.get("non_blocking") or name == "copy_" and args[2:] == (True,)):
                    self.record("waits")   # a blocking copy in either direction synchronises the stream
                return
            on_gpu = [source]   # a copy may go from one GPU to another
        if name in INDEXING:
            indices = [t for t in args[1] if t is not None]
            if not isinstance(args[0], OnCard):
                raise RuntimeError("indices should be either on cpu or on the same device as the indexed tensor (cpu)")
            for t in indices:
                if t.is_cpu:
                    self.record("uploads")
                if t.is_cpu or t.dtype == torch.bool:
                    self.record("waits")
            on_cpu = [t for t in on_cpu if not any(t is index for index in indices)]
        if name not in FREE and not name.endswith("_like") and not name.startswith("new_"):
            devices = {t.device for t in on_gpu} | {HOST for t in on_cpu if t.dim()}
            if len(devices) > 1:
                raise RuntimeError("Expected all tensors to be on the same device, but found "
                                   f"{' and '.join(sorted(map(str, devices)))} ({name})")
        if name in ("mm", "bmm", "mv", "addmm", "baddbmm", "dot") and not on_gpu[0].is_floating_point():
            raise NotImplementedError(f'"{name}_cuda" not implemented for {on_gpu[0].dtype}')
        if name in ("embedding", "_embedding_bag"):
            self.is_lost |= bool(((args[1].held < 0) | (args[1].held >= len(args[0]))).any())
        if self.is_lost:   # as after any failed assertion in a kernel
            raise torch.AcceleratorError("CUDA error: device-side assert triggered")
        if name in WAITS:
            self.record("waits")
        if name in UNORDERED and on_gpu[0].is_floating_point():
            self.unordered.add(name)
        if not (func.is_view or name in FREE or name == "_local_scalar_dense"):
            self.record("launches")
            self.operators[name] += 1
            self.launches_on[target.index] += 1


def _refuse_float64():
    raise TypeError("Cannot convert a MPS Tensor to float64 dtype as the MPS framework doesn't support float64. Please "
                    "use float32 instead.")


def _tf32(t):
    return ((t.contiguous().view(torch.int32) + 0x1000) & ~0x1FFF).view(t.dtype) if t.dtype == torch.float32 else t


def _clear_caches():
    """Forget the tensors on a GPU, and the answers to whether there is one."""
    build_world.forget_worlds()
    hardware._WORKING.clear()
    lanes._CURRENT.clear()
    lanes._stream.cache_clear()
    checks = sys.modules.get("transformers.utils.import_utils")
    for name, function in vars(checks).items() if checks else ():
        if hasattr(function, "cache_clear") and any(word in name for word in ("cuda", "mps", "gpu", "tf32")):
            function.cache_clear()
