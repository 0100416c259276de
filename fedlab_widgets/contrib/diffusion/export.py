"""Samples from the diffusion model of a run."""

from __future__ import annotations

from numbers import Integral
from typing import Any

from ...core.errors import BadInput
from ...core.threads import one_thread
from ...core.user_code.cpu_only import cpu_only
from ...runs.store.run_folder import RunFolder
from ...runs.store.stored_run import StoredRun
from ...runs.store.trained_model import restored
from .flow_net import Drawn, FlowNet


def samples(run: StoredRun, seed: int, how: dict[str, Any]) -> Drawn:
    """See `Run.samples`."""
    net = run.experiment.net
    if not isinstance(net, FlowNet):
        raise BadInput(f"net = {net._title} of this run is not a generative model; run the recipe 'diffusion-experts'")
    if not (isinstance(seed, Integral) and 0 <= seed < 2**32):
        raise BadInput(f"seed = {seed!r} is not allowed: expected an integer from 0 to {2 ** 32 - 1:,}")
    if "hidden" in how:
        raise BadInput(f"hidden = {how['hidden']!r} cannot be changed after training; leave it out")
    with one_thread(), cpu_only(run.events):
        return FlowNet(**dict(net) | how).draw(*restored(RunFolder.open(run.path), run.experiment), int(seed))
