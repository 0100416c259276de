"""The settings that break the argument for shared noise, which `parts/local/shared_noise.py` gives."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, cast

from ..core.accounting.budget import Timing
from ..core.spec.auto import AUTO
from ..core.spec.problem import Problem
from ..core.stages import Point
from ..core.user_code.user_objects import is_custom_class
from ..parts.aggregate.mean import Mean
from ..parts.contributions import part_stages
from ..parts.distribute.broadcast import Broadcast
from ..parts.encode.secure_sum import SecureAggregation
from ..parts.encode.update import Uncompressed
from ..parts.fairness.releases import releases_of
from ..parts.local.private_sgd import PrivateSGD
from ..parts.local.shared_noise import OWN_NOISE, is_federated, refusal

if TYPE_CHECKING:
    from .experiment import Experiment

BEFORE_THE_SUM = (Point.COHORT, Point.START, Point.UPDATE, Point.SEND, Point.RECEIVE, Point.CONTRIBUTION)


def shared_noise_conflicts(e: Experiment) -> Iterator[Problem]:
    """Why the sum of the updates would not be one Gaussian mechanism, as far as the settings show it."""
    private = cast(PrivateSGD, e.local.optimiser_in_force)
    if e.task.at_sites:
        yield refusal("a secure sum, which real sites do not have", "", "task")
    elif is_federated(e):
        yield from _step_problems(private, e)
        yield from _sum_problems(e)


def _step_problems(private: PrivateSGD, e: Experiment) -> Iterator[Problem]:
    """A second step would start from weights that hold only one share of the noise."""
    if e.local is not private or private.corrections:
        fix = "use FedAvg, or a method that changes only the server"
        yield refusal("plain steps, which this method does not take", fix, "local")
    if (work := private.steps or private.epochs) != 1:
        name = "steps" if private.steps else "epochs"
        need = f"one step per round, but local.{name} = {work}"
        yield refusal(need, "set it to 1 and raise rounds", f"local.{name}", {f"local.{name}": 1})
    if private.batch is not None:
        need = f"all of a client's samples in each step, but local.batch = {private.batch}"
        yield refusal(need, "leave the batch size automatic", "local.batch", {"local.batch": AUTO})
    if private.rule != "sgd" or private.momentum:
        found = f"local.momentum = {private.momentum:g}" if private.rule == "sgd" else f"local.rule = {private.rule}"
        fix = "use fl.SGD without momentum, and put momentum or Adam in the slot server"
        yield refusal(f"plain SGD, but {found}", fix, "local", {"local.rule": "sgd", "local.momentum": 0.0})


def _sum_problems(e: Experiment) -> Iterator[Problem]:
    """Nothing but the weighted sum of the exact updates may reach the model.

    The classes are matched exactly, since a subclass would inherit any promise that its own code can break.
    """
    if e.privatise is not None:  # first, since central DP brings another mean
        need = f"exact updates, but privatise = {e.privatise._title} clips each one"
        yield refusal(need, "remove it", "privatise", {"privatise": None})
    elif type(e.aggregate) is not Mean or e.aggregate.weights != "samples":
        need = f"the mean weighted by samples, but aggregate = {e.aggregate!r}"
        # The aggregator may need each update.
        unmasked = [OWN_NOISE | {"encode": Uncompressed()}] if e.encode.sums else []
        yield refusal(need, "use fl.Mean()", "aggregate", {"aggregate": Mean()}, *unmasked)
    if type(e.encode) not in (Uncompressed, SecureAggregation):
        need = f"exact updates, but encode = {e.encode._title} changes each one"
        yield refusal(need, "use fl.SecureAggregation(), or no compression", "encode", {"encode": SecureAggregation()})
    if type(e.distribute) is not Broadcast or e.net.client_nets:
        yield refusal("all clients to start from one global model", "remove local layers", "distribute net")
    if not e.schedule.in_step or e.participation(1000).weights is not None:
        need = "synchronous rounds in which the sampler does not reweight clients"
        yield refusal(need, "use fl.Synchronous() with AllClients, UniformSampler or PoissonSampler", "schedule")
    if e.attack is not None:
        yield refusal("honest clients, since a malicious one can leave out its share", "", "attack")
    for release in releases_of(e):
        if release.per_client and release.demand.timing is not Timing.LAST:
            need = f"all clients to be treated alike, but fairness = {release.part._title} replies to each on its own"
            yield refusal(need, "choose a mitigation over all clients", "fairness")
    for stage in part_stages(e):
        assert stage.part is not None
        is_known = stage.place == "probe" or stage.part is e.local or stage.part is e.encode
        keeps_updates = stage.point is Point.COHORT and stage.dp_safe
        if stage.point in BEFORE_THE_SUM and not (is_known or keeps_updates):
            need = f"exact updates, but {stage.part.slot} = {stage.part._title} reads or changes each one"
            yield refusal(need, "remove it", stage.place)
    if is_custom_class(e.local):
        yield refusal(f"fl.PrivateSGD itself, but local = {e.local._title} is a subclass", "", "local")
