"""What runs make whose model is no classifier: rows drawn by a diffusion model, and a prompt."""

from __future__ import annotations

from numbers import Integral
from typing import TYPE_CHECKING, Any

from ...core.errors import BadInput
from ...core.threads import one_thread
from ...core.user_code.cpu_only import cpu_only
from ...parts.diffusion.flow_net import Drawn, FlowNet
from ...parts.prompts.text_prompt import TextPrompt, prompted
from ..store.run_folder import RunFolder
from .trained_model import restored

if TYPE_CHECKING:
    from ..run import Run


def samples(run: Run, seed: int, how: dict[str, Any]) -> Drawn:
    """See `Run.samples`."""
    net = run.experiment.net
    if not isinstance(net, FlowNet):
        raise BadInput(f"net = {net.name} of this run is not a generative model; run the recipe 'diffusion-experts'")
    if not (isinstance(seed, Integral) and 0 <= seed < 2**32):
        raise BadInput(f"seed = {seed!r} is not allowed: expected an integer from 0 to {2 ** 32 - 1:,}")
    if "hidden" in how:
        raise BadInput(f"hidden = {how['hidden']!r} cannot be changed after training; leave it out")
    with one_thread(), cpu_only(run.events):
        return FlowNet(**dict(net) | how).draw(*restored(RunFolder.open(run.path), run.experiment), int(seed))


def prompt(run: Run) -> str:
    """See `Run.prompt`."""
    if not isinstance(run.experiment.net, TextPrompt):
        raise BadInput(f"net = {run.experiment.net.name} of this run is not a prompt; run the recipe 'dp-opt'")
    if run.status == "finished":   # the record has it, also where rows and language model are not at hand
        return run.views["prompt"][-1][1].values[0][1]
    with cpu_only(run.events):
        plan, state = restored(RunFolder.open(run.path), run.experiment)
        return prompted(plan.world).prompt(**plan.world.layout.views(state.model))
