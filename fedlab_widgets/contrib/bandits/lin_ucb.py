from collections.abc import Iterator
from typing import Any

import torch
from pydantic import Field

from ...core.client_table import ClientTable
from ...core.messages import Message
from ...core.notes import PrivacyNote
from ...core.random import seeds
from ...core.spec.guarantee import Guarantee
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.spec.secrecy import secret_noise_field
from ...core.types import PartState, TrainResult, View
from ...parts.fairness.base import sends_statistics
from ...parts.local.base import Local
from ...parts.privatise.clipping import OUTSIDE
from ...parts.privatise.noise_tree_view import tree
from ...parts.server.apply import ServerSGD
from .linear_bandit import LinearBandit
from .linear_statistics import LinearStatistics
from .noise import Privacy, deviation, guarantee, levels, regulariser, rho, symmetric
from .rounds import closed, exploration, level, met, released, statistics, users
from .vector_sum import bits, vector_sum

REPORTED_DELTA = 1e-5   # at most; the part's own delta only sets the scale of the noise


def rounded(epsilon: float) -> str:
    """
    >>> rounded(0.0), rounded(2.811)
    ('0 (delta alone covers it)', '2.81')
    """
    return f"{epsilon:.3g}" if epsilon > 0 else "0 (delta alone covers it)"


def silo_regret(plan, state) -> torch.Tensor:
    """The regret of each silo so far, summed over its users [N]."""
    return state.memory["local"].own["regret"].gather(torch.arange(plan.world.clients))[:, 0].double().cpu()


@part
class LinUCB(Local):
    """Federated LinUCB: each silo serves a batch of users and sends its statistics, optionally with noise.

    Starting from a `LinearStatistics` model [C, P], each silo serves `batch` users in sequence, with V = G + G_s +
    lambda I, theta = V^-1 (b + b_s) and arm = argmax x . theta + explore beta_t |x|, in the norm of V^-1. The loss of a
    round is its mean regret.

    The "update" block is the node of a binary tree over rounds that ends with this round: an upper triangle and a
    vector, [d (d + 1) / 2 + d], with noise of standard deviation sigma. The Gram matrix gets (N + N^T) / 2, so sigma /
    sqrt(2) off the diagonal. The server sums over silos, and the shared statistics become the sum of one node per set
    bit of the round number, plus lambda I. Synchronising after fixed batches reveals nothing about users.

    Neighbouring datasets add or remove one user of one silo. sigma follows the published formula without its constants;
    the privacy report states the guarantee that actually holds, which with "shuffle" is that of a single silo. With
    privacy, rewards are clipped to `bound` and features to norm 1.

    Raises BadInput for fields out of range, other tasks and models, silos with too few users, and partial
    participation. Source: Zhou and Chowdhury (2024), following its code: silo-level local privacy, amplification by
    shuffling, and vector sums through a shuffler (there users send integers; here their silo's sum is transmitted).
    Differs: reward clipping and the privacy accounting.
    """

    label = "LinUCB"
    when = "for contextual bandits in several silos, with net = LinearStatistics"
    only_with = dict.fromkeys(("epsilon", "delta", "bound", "corrected"), ("privacy", "silo", "shuffle", "vector sum"))

    batch: int = Field(25, ge=1, le=10_000, description="users per silo between two synchronisations")
    privacy: Privacy = Field("none", description="trust model: everyone, each user's silo, or a shuffler")
    epsilon: float = Field(1.0, gt=0, le=100,
                           description="nominal epsilon, which sets the noise by the published formula")
    delta: float = Field(1e-5, gt=0, lt=1, description="delta of the guarantee; the paper uses 0.1, which is unsafe")
    bound: float = Field(1.0, gt=0, le=100, description="clipping bound of the rewards, used with privacy")
    alpha: float = Field(0.01, gt=0, lt=1, description="failure probability of the confidence bounds")
    explore: float = Field(1.0, ge=0, le=10,
                           description="multiplier of the confidence bound that is added to an arm's estimate")
    fresh: bool = Field(True, description="let each silo also use its own users since the last synchronisation")
    corrected: bool = Field(True, description="size the regulariser lambda for the noise of all silos instead of one")
    secret_noise: bool | None = secret_noise_field()

    @property
    def own_account(self):
        return "" if self.privacy == "none" else (
            "silos protect each user as set by local.privacy (see the notes); the model has no epsilon of its own")

    @property
    def protected_unit(self) -> str:
        return "" if self.privacy == "none" else "user"

    def guarantees(self, record: Any) -> Iterator[Guarantee]:
        """What the noise provides, which is weaker than `epsilon`: the paper's formula omits its constants."""
        if self.privacy == "none":
            return
        e, delta, shuffled = record.experiment, min(self.delta, REPORTED_DELTA), self.privacy == "vector sum"
        sigma = deviation(self.privacy, self.epsilon, self.delta, e.rounds, e.rounds * self.batch, record.clients,
                          getattr(e.task, "dimension", 1))

        def spent(round: int) -> float:
            cost = rho(sigma, round, self.bound)
            return guarantee(cost / record.clients if shuffled else cost, delta)

        assumes = ("the shuffler is trusted, and binomial noise is accounted for as Gaussian" if shuffled else
                   "each user's silo is trusted, the server is not")
        if self.fresh:
            assumes += "; a user's effect on later choices in the same batch is not counted"
        yield Guarantee("distributed DP" if shuffled else "silo-level DP", "user", self.slot, "add or remove one user",
                        "the shuffled sums" if shuffled else "every message that a silo sends", assumes, delta, spent)

    def sigma(self, world) -> float:
        """Return the standard deviation of the noise in one silo's node."""
        users, d = world.rounds * self.batch, world.net.dimension
        return deviation(self.privacy, self.epsilon, self.delta, world.rounds, users, world.clients, d)

    def ridge(self, world) -> float:
        """Return the regulariser lambda for the noise of all silos if `corrected`, and otherwise of one."""
        counted = world.clients if self.corrected else 1
        return regulariser(self.sigma(world), world.rounds, world.clients, world.net.dimension, self.alpha, counted)

    def messages(self, e: Any) -> Iterator[Message]:
        yield Message("update", content="sums of the users' features and rewards")

    def init(self, world):
        empty = torch.zeros(levels(world.rounds), world.sent.width, dtype=world.dtype, device=world.device)
        own = {"nodes": ClientTable(world.clients, empty), "regret": ClientTable(world.clients, empty[0, :1])}
        if self.privacy == "vector sum":
            own["users"] = ClientTable(world.clients, empty.new_zeros(world.rounds * self.batch, world.sent.width))
        return PartState(own, {"server_nodes": empty, "server_syncs": torch.zeros((), dtype=torch.int64)})

    def steps_of(self, sizes, largest):
        return torch.where(sizes > 0, self.batch, 0)

    def misfits(self, e):
        if not isinstance(e.task, LinearBandit) or not isinstance(e.net, LinearStatistics):
            yield Problem("local = LinUCB needs a bandit task and its statistics",
                          f"set task to 'linear_bandit' and net to 'linear_statistics' (they are {e.task._title} and "
                          f"{e.net._title}), or local to 'sgd'", "task")
        if self.privacy == "shuffle" and self.epsilon > 1:
            yield Problem(f"local.epsilon = {self.epsilon:g} is too large for amplification by shuffling",
                          "use at most 1, or set local.privacy to 'silo'", "local.epsilon")
        if e.server != ServerSGD() or not e.aggregate.equal_weights:
            yield Problem("local = LinUCB needs plain sums", "set server to 'ServerSGD' with lr = 1, and aggregate to "
                          "one that weights silos equally, such as Mean(weights='uniform')", "aggregate server")
        for f in e.fairness:
            if sends_statistics(f) and self.privacy != "none":
                yield Problem(f"fairness = {f._title} makes silos send user statistics that local = LinUCB does not "
                              "protect", "remove one of them", "fairness")

    def problems_with_data(self, plan):
        world, due = plan.world, plan.experiment.rounds * self.batch
        if plan.participation.rate < 1 or len(world.eligible) < world.clients:
            yield Problem("local = LinUCB needs every silo at every synchronisation for its binary tree",
                          "set schedule to Synchronous() with sampler 'AllClients' and no dropout", "schedule")
        if (fewest := int(world.shards.train.min())) < due:
            yield Problem(f"local.batch = {self.batch} in {plan.experiment.rounds} rounds needs {due} users, but a "
                          f"silo has only {fewest}",
                          f"lower rounds or local.batch, or set task.users to at least {-(-due * 5 // 4)}",
                          "local.batch task.users")
        if self.privacy == "vector sum" and world.task.dimension != world.net.dimension:   # epsilon uses the field
            yield Problem(f"task.dimension = {world.task.dimension} does not match the data",
                          f"set it to {world.net.dimension}, the number of features per arm", "task.dimension")
        if world.sent.width < world.layout.real.width:
            yield Problem("local = LinUCB must send all its statistics", "set distribute to 'broadcast'", "distribute")

    def train(self, world, start, cohort, mine, keys, tamper, stop):
        n, B, d, (x, y) = cohort.round, self.batch, world.net.dimension, users(world, cohort, self.batch, tamper)
        x, keys, sigma, lam = x.double(), keys.to(world.device), self.sigma(world), self.ridge(world)
        x = x / x.norm(dim=3, keepdim=True).clamp(min=1) if sigma else x
        places, known = world.net.places.to(world.device), world.layout.views(start.double())
        gram = known["gram"][:, places] + (lam * torch.eye(d).to(x) if n == 1 else 0.0)   # later it is in what is known
        noise = world.task.noise * seeds.normals(seeds.fold(keys, 0), B, x.dtype)
        times = range((n - 1) * B + 1, n * B + 1)
        betas = [self.explore * b for b in exploration(times, lam, world.clients, d, world.task.noise, self.alpha)]
        chosen, rewards, regret = met(x, gram, known["bias"], world.task.mean_rewards(x, y), noise, betas,
                                      self.bound if sigma else torch.inf, self.fresh, stop)
        each = statistics(chosen, rewards).to(start)
        nodes = closed(mine.own["nodes"], n, each.sum(1))
        own = {"nodes": nodes, "regret": mine.own["regret"] + regret.sum(1, keepdim=True).to(start)}
        if self.privacy == "vector sum":   # users of the whole node encode anew
            own["users"] = torch.cat([mine.own["users"][:, :(n - 1) * B], each, mine.own["users"][:, n * B:]], 1)
            size = B << level(n)
            sent = vector_sum(own["users"][:, n * B - size:n * B], max(1.0, self.bound), size * world.clients, d,
                              self.epsilon / levels(world.rounds)**0.5, self.delta, seeds.fold(keys, 1)).to(start)
        else:
            sent = nodes[:, level(n)] + sigma * symmetric(d, seeds.fold(keys, 1), start.dtype)
        return TrainResult(start, regret.mean(1).to(start), {"update": sent}, own)

    def settle(self, world, value, memory, share):
        nodes, after = memory.shared["server_nodes"], self.fold(world, value, memory, share).shared["server_nodes"]
        update = after.sum(0) - nodes.sum(0)
        if int(memory.shared["server_syncs"]) == 0:
            on = world.net.places.diagonal().to(update.device)
            update = update.index_add(0, on, torch.full((len(on),), self.ridge(world)).to(update))
        return value | {"update": update}

    def fold(self, world, value, memory, share):
        n, total = memory.shared["server_syncs"] + 1, value["update"] * (share * world.clients)
        nodes = released(memory.shared["server_nodes"], int(n), total)
        return PartState(memory.own, {"server_nodes": nodes, "server_syncs": n})

    def remarks(self, plan):
        """Yield the guarantee that the published noise actually gives each user, before the run."""
        if self.privacy == "none":
            return
        world, e = plan.world, self.epsilon
        M, sigma, delta = world.clients, self.sigma(world), self.delta
        kappa, spent = levels(world.rounds), rho(sigma, world.rounds, self.bound)
        nodes = f"each user is in at most {kappa} nodes, each with noise of standard deviation {sigma:.4g} per silo"
        said = f"local.epsilon = {e:g} sets the noise by the published formula, which drops its constants"
        if self.privacy == "vector sum":
            yield PrivacyNote(
                f"{nodes}; the sum over all {M} silos, which is all that the shuffler releases, is about "
                f"{spent / M:.3g}-zCDP for adding or removing one user (approximating the binomial by a Gaussian): "
                f"epsilon = {rounded(guarantee(spent / M, delta))} at delta = {delta:g}. {said}")
            width, level = world.sent.width, range(kappa)
            sizes = [self.batch * M << i for i in level]
            each = [bits(n, world.net.dimension, e / kappa**0.5, delta) for n in sizes]
            times = [(world.rounds >> i) + 1 >> 1 for i in level]   # nodes of a level that are sent
            total = sum(t * n * width * k for t, n, k in zip(times, sizes, each, strict=True)) / 8
            yield PrivacyNote(
                f"a user's message is {width} numbers of {min(each)} to {max(each)} bits, sent once for each of its "
                f"nodes: {total / 1000000.0:.3g} MB from users to the shuffler in the run, in addition to the sums "
                "in the communication cost")
        else:
            yield PrivacyNote(
                f"{nodes}, so everything that a silo sends is {spent:.3g}-zCDP for adding or removing one user: "
                f"epsilon = {rounded(guarantee(spent, delta))} at delta = {delta:g}, against any observer. {said}")
        if self.fresh:
            yield PrivacyNote(
                "a user's influence on later choices in the same batch and silo is not accounted for, as in the "
                "paper; with local.fresh = false a user affects only their own terms of the sums")
        yield OUTSIDE

    def figures(self, plan, state):
        """Return the regret so far and the smallest eigenvalue of the synchronised Gram matrix."""
        world, regret = plan.world, silo_regret(plan, state)
        matrix = world.layout.views(state.model)["gram"][world.net.places.to(state.model.device)].double()
        return {"regret": float(regret.sum()) / max(1, world.clients * self.batch * state.round),
                "regret_in_all": float(regret.sum()),
                "least_eigenvalue": float(torch.linalg.eigvalsh(matrix)[0])}

    def views(self, plan, state, cohort):
        silos, t = silo_regret(plan, state) / max(1, self.batch * state.round), state.round
        return {
            "regret": View("lines", "Mean regret per user",
                           "the additional reward that the best arm would have given; it falls as the estimate of "
                           "theta improves",
                           labels=("all silos", "best silo", "worst silo"),
                           values=(float(silos.mean()), float(silos.min()), float(silos.max()))),
            "nodes": View("tree", f"Nodes in the shared statistics after synchronisation {t}",
                          "each silo sends one noisy node per synchronisation; the shared statistics are the sum of "
                          "one node per set bit of the number of synchronisations; at levels with many nodes only "
                          "these are shown",
                          values=tuple(tree(plan.world.rounds, t)))}

    def depends_on_rounds(self) -> str:
        return "its noise and confidence bounds are set for the planned number of rounds"

    def example(self) -> dict[str, Any]:
        return {"task": LinearBandit(silos=10, users=190, arms=3, dimension=2), "net": LinearStatistics()}

    def phrase(self):
        return (
            f"LinUCB on batches of {self.batch:,} users, whose sums were synchronised by a distributed binary tree"
            " (Zhou and Chowdhury, 2024)"
            + (
                {
                    "silo": ", with silo-level local noise",
                    "shuffle": ", with noise amplified by shuffling",
                    "vector sum": ", with vector sums through a shuffler",
                }[self.privacy]
                + f" for epsilon = {self.epsilon:g} and delta = {self.delta:g} by the published formula"
                if self.privacy != "none"
                else ""
            )
        )
