"""Who is like whom, before any training: what a server can tell from one short signature of each client."""

from __future__ import annotations

import math
from collections.abc import Iterable
from functools import cached_property
from numbers import Integral
from typing import TYPE_CHECKING, Any, Literal

import numpy as np
import torch
from pydantic import Field
from torch import Tensor

from ...core.errors import BadInput
from ...core.spec.part import Spec
from ...core.text import listed, size
from ...core.threads import one_thread
from ...core.world import World
from ...engine.build_world import cpu_world
from ...experiments.experiment import Experiment
from ...experiments.supplied import display_name, is_supplied
from ...runs.requirements import require_classes, require_features
from .branches import Branches
from .least_loss import LeastLoss
from .minhash import NOTHING, Signatures, cells, minhash
from .one_branch import OneBranch
from .suggested_clusters import MOST, suggest

if TYPE_CHECKING:
    import pandas as pd

NAME = "ifca-from-clusters"
HASHES = 256
ENTRIES = 100_000 * HASHES   # of all signatures together, at most
A_BIT = 3.3                  # the epsilon of a bit at which H tanh(epsilon / 2H)^4, the estimate's precision, is best
WEAK = 10                    # an epsilon above this is said to promise next to nothing


class Options(Spec):
    """What `ClientExplorer` takes beside the experiment."""

    by: Literal["rows", "features", "labels"]
    hashes: int | None = Field(ge=1, le=4096)
    epsilon: float | None = Field(ge=0.01, le=10_000)
    k: int | None = Field(ge=2, le=MOST)


class ClientExplorer:
    """Find similar clients, and clusters for IFCA, from MinHash signatures of the clients' training samples.

    A signature hashes the samples' labels and random-hyperplane cells, and the fraction of equal entries estimates the
    weighted Jaccard index. Its simultaneous 95% Clopper-Pearson interval covers hashing and noise, but not the sampling
    of a client's data. Clusters come from Ward linkage on up to 300 clients, with k (2 to 16) chosen by the eigengap
    and confirmed on held-out hashes; all are 0 if none are clear. The limit is 100,000 clients at 256 hashes.

    Args:
        experiment: The experiment whose data and partition are used. Nothing is trained.
        by: What is compared: "labels", "features", or "rows" for both together.
        hashes: The length of a signature. By default 256, or with privacy the length that makes best use of epsilon.
        epsilon: The local DP budget of a client's whole signature.
        k: The number of clusters, if known.

    Raises:
        BadInput: For values out of range, a single client, or too many clients.

    Example:
        >>> import fedlab_widgets as fl
        >>> explorer = ClientExplorer(fl.recipe("ifca"))   # client i sees digits after i mod 4 quarter turns
        >>> sorted(explorer.neighbours(1, count=4).index), explorer.clusters[:8].tolist()
        ([5, 9, 13, 17], [0, 1, 2, 3, 0, 1, 2, 3])
    """

    def __init__(self, experiment: Experiment, by: Literal["rows", "features", "labels"] = "rows",
                 hashes: int | None = None, epsilon: float | None = None, k: int | None = None):
        if not isinstance(experiment, Experiment):
            raise BadInput(f'experiment = {experiment!r:.60} is not an Experiment; use fl.recipe("ifca") or '
                           "run.experiment")
        if experiment.partition.splits_columns:
            raise BadInput("clients with different columns have no features in common to compare; choose a partition "
                           "of the samples")
        self.experiment, self.options = experiment, Options(by=by, hashes=hashes, epsilon=epsilon, k=k)
        with one_thread():
            self._world = cpu_world(experiment)
            self.clients = self._world.clients
            self.signatures = _signed(self._world, self.options)

    def __repr__(self) -> str:
        return self.text()

    @cached_property
    def clusters(self) -> np.ndarray:
        """The suggested cluster of each client, shape [N], from 0. All 0 if there are no clear clusters."""
        return suggest(self.signatures, self._world.keys("clients that are clustered", 0, 0), self.options.k)

    def neighbours(self, client: int | Iterable[int], count: int = 5) -> pd.DataFrame:
        """Find the clients most similar to one client, or on average to several.

        Args:
            client: A client ID, or several.
            count: The number of neighbours.

        Returns:
            A data frame with `similarity`, from 0 (disjoint) to 1 (same distribution), and the simultaneous 95%
            confidence interval `low` to `high`.
        """
        import pandas as pd

        asked, s = self._ids(client), self.signatures
        if not isinstance(count, Integral) or count < 1:
            raise BadInput(f"count = {count!r} is not allowed: expected an integer of at least 1")
        agreement = s.agreement(asked).mean(0)
        order = np.argsort(-agreement, kind="stable")
        near = order[~np.isin(order, asked)][:count]
        low, high = s.interval(agreement[near], self.clients - 1)
        return pd.DataFrame({"similarity": s.similarity(agreement[near]).clip(0, 1), "low": low, "high": high},
                            index=pd.Index(near, name="client"))

    def similarity(self, clients: Iterable[int]) -> np.ndarray:
        """The pairwise similarities of the given clients, shape [n, n], from 0 to 1."""
        ids = self._ids(clients)
        return self.signatures.similarity(self.signatures.agreement(ids, ids)).clip(0, 1)

    def ifca(self) -> Experiment:
        """The experiment as IFCA with one model per cluster, which that cluster's clients train first.

        Raises BadInput if there are no clusters, or if other settings are incompatible with IFCA.
        """
        return self.experiment.changed(**self.ifca_changes(self.experiment))

    def ifca_changes(self, e: Experiment) -> dict[str, Any]:
        """The changes that turn `e` into that experiment. They replace its method but keep the model and learning rate.
        """
        from ...experiments.recipes import recipe  # imports every family

        k, clusters, usual = int(self.clusters.max()) + 1, tuple(self.clusters.tolist()), recipe("ifca")
        if k == 1:
            raise BadInput(f"the signatures show no clear clusters for IFCA; set k, from 2 to {MOST}, to cluster "
                           "anyway")
        single = e.net.of if isinstance(e.net, Branches) else e.net
        if single is not e.net and isinstance(e.local, LeastLoss):
            codec = {"encode.branches": k} if isinstance(e.encode, OneBranch) else {}
            return {"name": NAME, "net.k": k, "local.clusters": clusters, **codec}
        if is_supplied(e.local):
            raise BadInput(f"IFCA has its own local training and cannot use local = {display_name(e.local)}; set local "
                           "to 'sgd' first")
        steps = {name: value for name, value in e.local.draft().items()
                 if name in LeastLoss.model_fields.keys() - {"clusters"} and (value is not None or name == "batch")}
        return {"name": NAME, "net": Branches(of=single, k=k),
                "distribute": usual.distribute, "local": LeastLoss(**steps, clusters=clusters),
                "encode": OneBranch(branches=k), "aggregate": usual.aggregate}

    def suggestion(self) -> str:
        """A one-sentence description of the clusters."""
        sizes = np.bincount(self.clusters)
        if len(sizes) == 1:
            return "The signatures show no clear clusters." + " Noise may hide them." * bool(self.options.epsilon)
        how = "As requested, there are" if self.options.k else "The signatures suggest"
        each = f"{sizes[0]:,}" if len(set(sizes)) == 1 else listed(f"{n:,}" for n in sizes)
        luck = " Label distributions also differ by chance." * (self.options.by == "labels")
        return f"{how} {len(sizes)} clusters of {each} client{'s' * int(sizes.max() > 1)}.{luck}"

    def gives_away(self, client: int = 0) -> str:
        """Describe what a client sends and what the server can infer from it."""
        s, client = self.signatures, int(self._ids(client)[0])
        sends = f"Each client sends {size(len(s.pack(client)))}, once."
        if s.epsilon is not None:
            turned = (1 - math.tanh(s.epsilon / s.hashes / 2)) / 2
            promise = ("Such a large epsilon guarantees almost nothing." if s.epsilon > WEAK else
                       "Other data would make its signature at most "
                       f"{math.exp(s.epsilon):,.{2 if s.epsilon < 4 else 0}f} times as likely.")
            return (f"{sends} That is {s.hashes:,} bit{'s' * (s.hashes > 1)}, each flipped with probability "
                    f"{100 * turned:.2g}%: epsilon {s.epsilon:g} in total. {promise} Every further signature costs "
                    "epsilon again. The noise is derived from the seed, so this is a simulation and protects no real "
                    "data.")
        if s.values[client, 0] == NOTHING:
            return f"{sends} It is not private: the server sees that client {client} has no samples."
        tells = {"rows": "the label and the approximate features", "features": "the approximate features",
                 "labels": "the label"}
        said = f"{sends} It is not private: each entry reveals {tells[self.options.by]} of one of its samples."
        if self.options.by == "features":
            return said
        names, shards = self._world.data.labels, self._world.shards
        read = np.bincount(s.values[client] % len(names)) / s.hashes
        label, first = int(read.argmax()), int(shards.offsets[client])
        truth = float((shards.y[first:first + int(shards.train[client])] == label).double().mean())
        return (f"{said} The server can estimate that {100 * read[label]:.0f}% of client {client}'s training samples "
                f"have the label “{names[label]}”; the true value is {100 * truth:.0f}%.")

    def text(self, client: int = 0) -> str:
        """Report a client's neighbours, the clusters, and what a signature reveals."""
        near = [f"  client {i}: {alike:.2f} ({low:.2f} to {high:.2f})"
                for i, alike, low, high in self.neighbours(client).itertuples()]
        members = [np.flatnonzero(self.clusters == j) for j in range(self.clusters.max() + 1)]
        lines = [f"  cluster {j}: {', '.join(map(str, ids[:12]))}{', …' * (len(ids) > 12)}"
                 for j, ids in enumerate(members) if len(members) > 1]
        return "\n".join([f"Most similar to client {client} by {self.options.by} (0 disjoint, 1 identical; with 95% "
                          "confidence intervals):", *near, self.suggestion(), *lines, self.gives_away(client)])

    def _ids(self, clients: Any) -> np.ndarray:
        ids = np.atleast_1d([*clients] if isinstance(clients, Iterable) else clients)
        if ids.ndim != 1 or ids.dtype.kind not in "iu" or ids.min() < 0 or ids.max() >= self.clients:
            raise BadInput(f"client = {clients!r:.60} is not a valid client ID: valid IDs are 0 to {self.clients - 1}")
        return ids


def _signed(world: World, options: Options) -> Signatures:
    """What the clients of a world send. Raises BadInput where they cannot be compared."""
    clients, shards, epsilon = world.clients, world.shards, options.epsilon
    hashes = options.hashes or (HASHES if epsilon is None else max(1, round(epsilon / A_BIT)))
    if clients < 2:
        raise BadInput("partition: 1 client cannot be compared with others; use at least 2 clients")
    if clients * hashes > ENTRIES:
        raise BadInput(f"partition: {clients:,} clients are too many for signatures of {hashes:,} entries; use "
                       f"{ENTRIES // hashes:,} clients at most, or hashes = {ENTRIES // clients}")
    if options.k and options.k > clients:
        raise BadInput(f"k = {options.k} exceeds the {clients} clients; use 2 to {clients}")
    # Clients may share their rows: each range of rows is signed once.
    (first, count), holding = torch.stack([shards.offsets, shards.train]).unique(dim=1, return_inverse=True)
    owner = torch.repeat_interleave(count)
    tokens = _tokens(world, options.by)[torch.arange(len(owner)) + (first + count - count.cumsum(0))[owner]]
    found = minhash(owner.repeat_interleave(tokens.shape[1]), tokens.flatten(), len(count), hashes,
                    world.keys("minhash", 0, 0))[holding]
    if epsilon is None:
        return Signatures(found.int().numpy())
    own = world.keys(f"noise of signatures by {options.by}, {hashes}, {epsilon}", 0, torch.arange(clients))
    return Signatures.private(found, epsilon, world.keys("bit of a minhash", 0, 0), own)


def _tokens(world: World, by: str) -> Tensor:
    """The tokens [rows, some] of each row; where labels count, a token mod their number is the label."""
    if by != "features":
        require_classes(world.data, f"Comparing clients by {by}", "compare by features")
    if by != "labels":
        require_features(world.data, f"Comparing clients by {by}", "compare by labels, or use fl.from_arrays")
    labels = world.shards.y[:, None]
    if by == "labels":
        return labels
    x = world.shards.x   # numbers of letters have no geometry: the last one read stands for a row of text
    where = x.flatten(1)[:, -1:].long() if world.reads_tokens else cells(x, world.keys("planes", 0, 0))
    return where if by == "features" else where * len(world.data.labels) + labels
