"""Who was in the training data: a run held against runs of an attacker who knows the method."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, replace

import torch
from torch import Tensor

from ..core.data.client_data import Shards
from ..core.errors import BadInput
from ..core.events import Failed
from ..core.threads import one_thread
from ..engine.build_world import rows_of, split_task
from ..engine.loop import rounds
from ..engine.plan import Plan, begin
from ..engine.samples.sample_owners import owners_of
from ..experiments.experiment import Evaluation, Experiment
from ..experiments.no_effect import refuse_ineffective
from ..parts.evaluate.accuracy import Accuracy
from ..parts.probe.truth import auc, caught
from ..parts.task.base import Classification
from ..runs.preparation import ready
from ..runs.quick_try import cut
from ..runs.requirements import require_classes, require_features

FEWEST, MOST = 2, 1000   # shadow runs


@dataclass(frozen=True)
class Membership:
    """The result of `membership`.

    `auc` is the probability that a training sample scores higher than a non-member (0.5 is chance). `tpr_01` and
    `tpr_1`
    are the true positive rates among the `members` at false positive rates of 0.1% and 1% among the `others`.
    """

    auc: float
    tpr_01: float
    tpr_1: float
    members: int
    others: int
    shadows: int

    def __str__(self) -> str:
        return (f"With {self.shadows} shadow models, an attacker tells a training sample from a non-member "
                f"{self.auc:.0%} of the time (AUC; chance is 50%). The true positive rate is {self.tpr_1:.1%} at a "
                f"false positive rate of 1%, and {self.tpr_01:.1%} at 0.1%.")

    def _repr_html_(self) -> str:
        return f"<p>{self}</p>"


def membership(experiment: Experiment, shadows: int = 16) -> Membership:
    """Run a membership inference attack (LiRA) on the final global model.

    The attacker has the final model and the candidate samples, knows the experiment, and has data from the same
    distribution. Shadow runs repeat the experiment with other seeds, which change the validation split, so each sample
    is a training sample in some runs and not in others. The model's logit-scaled confidence in the true label is
    modelled
    as Gaussian in both cases, and the score is the likelihood ratio. The means are estimated per sample; the two
    variances are shared, because there are few shadow runs.

    Source: Carlini et al. (2022), the online attack.

    Args:
        experiment: The experiment to attack. It is trained once more for each shadow model.
        shadows: The number of shadow models.

    Returns:
        A `Membership` with the AUC and the true positive rates at low false positive rates.

    Raises:
        BadInput: If the runs have no samples in common, or clients use personalised models.

    Example:
        >>> import fedlab_widgets as fl
        >>> quick = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), rounds=1)
        >>> 0.4 < fl.membership(quick, shadows=4).auc < 0.6   # one round memorises nothing
        True
    """
    if type(shadows) is not int or not FEWEST <= shadows <= MOST:
        raise BadInput(f"shadows = {shadows!r:.20} must be an integer from {FEWEST} to {MOST}; 16 is enough for a "
                       "first estimate")
    refuse_ineffective(ready(experiment := cut(experiment), None, "cpu")[0])   # refuses what cannot run
    quiet = experiment.changed(probe=(), evaluate=Evaluation(every=100_000, clients=1, readings=(Accuracy(),)))
    with one_thread():
        runs = [_run(quiet.changed(seed=(experiment.seed + i) % 2**53)) for i in range(shadows + 1)]
    sure, learnt = (torch.stack(some) for some in zip(*runs, strict=True))
    scores, known = _ratio(sure[0], sure[1:], learnt[1:])
    members, others = scores[known & learnt[0]], scores[known & ~learnt[0]]
    if not len(members) or not len(others):
        raise BadInput(f"shadows = {shadows} leaves no sample that was used both for training and for validation; use "
                       "more shadows, or fewer clients (a client needs 5 samples to have a validation set)")
    return Membership(auc(members, others), caught(members, others, 0.001), caught(members, others, 0.01),
                      len(members), len(others), shadows)


def _run(e: Experiment) -> tuple[Tensor, Tensor]:
    """How sure the last model is of each row of the task [R], and whether a client learnt from it [R]."""
    plan, executor = ready(e, None, "cpu")
    numbers = _numbers(plan)
    (end, state), = deque(rounds(plan, begin(plan), executor), maxlen=1)
    if isinstance(end, Failed):
        raise BadInput(f"the run with seed = {e.seed} failed: {end}")
    assert state is not None   # the last event brings it
    world, shards = plan.world, plan.world.shards
    with torch.no_grad(), world.seeded("membership", 0, 0):
        outputs = torch.cat([world.read(state.model, x) for x in world.data.x.split(1024)]).double()
    if outputs.numel() == len(outputs):   # a single logit or probability
        logits = (outputs.logit(1e-12) if world.data.probabilities else outputs).reshape(-1, 1)
        outputs = torch.cat([torch.zeros_like(logits), logits], 1)
    elif world.data.probabilities:
        outputs = outputs.clamp(min=1e-12).log()
    own = torch.nn.functional.one_hot(shards.y, outputs.shape[1]).bool()
    sure = outputs[own] - outputs.masked_fill(own, -torch.inf).logsumexp(1)   # ln p / (1 - p) of the right label
    ids = torch.tensor(world.eligible)
    border = torch.zeros(len(numbers) + 1, dtype=torch.int64)   # holdings begin and end: those between are learnt from
    border.index_add_(0, shards.offsets[ids], torch.ones_like(ids))
    border.index_add_(0, (shards.offsets + shards.train)[ids], -torch.ones_like(ids))
    back = numbers.argsort()
    return sure[back], (border.cumsum(0)[:-1] > 0)[back]


def _numbers(plan: Plan) -> Tensor:
    """Which row of the task lies at each place of the clients' rows [R]: it is dealt out by seed. Raises BadInput where
    the rows are not the same in every run."""
    e, world = plan.experiment, plan.world
    require_classes(world.data, "Membership inference")
    require_features(world.data, "Membership inference")
    if rows_of(split_task(e)).is_validation is not None:
        raise BadInput("Membership inference needs validation samples that are drawn anew in each run, and the task "
                       "has a fixed validation set; create it with a fraction, as in validation=0.2")
    if not world.data.validation:
        raise BadInput("Membership inference compares training with validation samples, and the task has validation = "
                       "0; set it above 0")
    if not isinstance(e.task, Classification):
        raise BadInput(f"task = {e.task._title} has no class labels to compute a confidence for; choose another, such "
                       "as 'digits'")
    if e.own_models:
        raise BadInput(
            f"distribute = {e.distribute._title} with personalise = {e.personalise and e.personalise._title} gives "
            "clients personalised models, but the attack targets a global model; set them to 'broadcast' and 'none'")
    if e.net.public_rows:
        raise BadInput(f"net = {e.net._title} is pretrained on public samples that differ between runs; choose net=mlp")
    data = rows_of(split_task(e))
    owner = owners_of(e.partition, data, world.keys("partition", 0, 0))
    numbers = Shards.of(replace(data, x=torch.arange(len(data.y))), owner, world.clients, world.seed,
                        e.partition.holdings(data)).x
    if not all(torch.equal(known[numbers].to(held), held) for known, held in (
            (data.x, world.data.x), (data.y, world.data.y))):
        raise BadInput(f"partition = {e.partition._title} transforms samples differently in every run; choose one that "
                       "only assigns them to clients, such as 'iid'")
    return numbers


def _ratio(sure: Tensor, shadows: Tensor, learnt: Tensor) -> tuple[Tensor, Tensor]:
    """ln p(sure | learnt from) - ln p(sure | held out) of each row [R], from shadow runs [S, R]; and which rows were
    both in some of them."""
    found, known = torch.zeros_like(sure), torch.ones_like(sure, dtype=torch.bool)
    for there, sign in ((learnt, 1), (~learnt, -1)):
        count = there.sum(0)
        mean = (shadows * there).sum(0) / count.clamp(min=1)
        variance = ((shadows - mean).square() * there).sum() / (count - 1).clamp(min=0).sum().clamp(min=1)
        variance = variance.clamp(min=1e-12)   # runs that agree on every row
        found -= sign * ((sure - mean).square() / variance + variance.log()) / 2
        known &= count > 0
    return found, known
