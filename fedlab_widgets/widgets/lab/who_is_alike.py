"""The client explorer beneath the table of clients: what it is asked, and what the page draws of the answer."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.errors import BadInput
from ...core.random import turns
from ...core.threads import aside
from ...experiments.experiment import Experiment
from ..kit.field_texts import Word

if TYPE_CHECKING:
    from ...contrib.clustering.client_explorer import ClientExplorer

DRAWN = 60   # clients in the map, beside the chosen one
WORDS = {
    "similarity": Word(
        "Each client sends a MinHash signature of its data. Similarity is the fraction of the signature on which two "
        "clients agree: 0 for disjoint distributions, 1 for identical ones.",
        "One client has equally many 1s and 2s, another equally many 2s and 3s. By labels their similarity is 0.33.",
        "Choose the method IFCA, whose clients hold rotated digits. Compare by labels, then by samples."),
    "local DP": Word(
        "With local differential privacy a client sends single bits and flips some at random. A small ε hides its "
        "samples, and also which clients it resembles.",
        "At ε = 1 a client sends one bit and flips it with probability 0.27.",
        "Raise ε until the clusters reappear, and check what it still guarantees.")}


class WhoIsAlike:
    """Answers the page's last question about the form's last experiment, on a thread: signing may take seconds.

    tell: called with all that the page draws. Nothing is computed while nobody has asked.
    """

    def __init__(self, tell: Callable[[dict[str, Any]], None]):
        self.tell, self._lock = tell, turns.Lock()
        self.thread: threading.Thread | None = None
        self._e: Experiment | None = None
        self._asked: dict[str, Any] = {}
        self._kept: tuple[tuple, ClientExplorer] | None = None

    def follow(self, e: Experiment, clients: int) -> None:
        self._e = e
        if self._asked:
            self.ask(self._asked | ({} if self._asked["client"] in range(clients) else {"client": 0}))

    def ask(self, message: dict[str, Any]) -> None:
        """{"client": 3, "by": "rows", "epsilon": None, "k": None}; without a client the panel closes."""
        names = ("client", "by", "epsilon", "k", "id") if "client" in message else ()
        self._asked = {name: message.get(name) for name in names}
        self.thread = aside(self._answer)

    def ifca(self, most: int) -> tuple[dict[str, Any], str]:
        """The changes that make IFCA of the clusters of `most` clients at most, and a sentence; or none, and why."""
        with self._lock:
            if self._e is None or not self._asked:
                return {}, ""
            try:
                explorer = self._explorer(self._e, self._asked)
                if explorer.clients > most:
                    return {}, (f"The form takes the clusters of {most:,} clients at most. For more, use Python: "
                                "fl.ClientExplorer(lab.experiment).ifca().")
                return explorer.ifca_changes(self._e), "The method is IFCA now: each cluster has a model. Press Start."
            except BadInput as error:
                return {}, str(error)

    def _answer(self) -> None:
        with self._lock:
            e, asked = self._e, self._asked
            try:
                self.tell(asked | content(self._explorer(e, asked), asked["client"]) if e and asked else {})
            except Exception as error:   # noqa: BLE001   on a thread nobody else would see it
                kind = "" if isinstance(error, BadInput) else f"{type(error).__name__}: "
                self.tell(asked | {"problem": f"{kind}{error}"})

    def _explorer(self, e: Experiment, asked: dict[str, Any]) -> ClientExplorer:
        from ...contrib.clustering.client_explorer import ClientExplorer

        how = {name: asked[name] for name in ("by", "epsilon", "k")}
        key = e.task, e.partition, e.seed, e.net, how   # a net may take rows for itself
        if self._kept is None or self._kept[0] != key:
            self._kept = key, ClientExplorer(e, **how)
        return self._kept[1]


def content(explorer: ClientExplorer, client: int) -> dict[str, Any]:
    """Neighbours as [client, similarity, low, high, cluster], a map of clients by cluster in hundredths, and words."""
    near, clusters, count = explorer.neighbours(client).round(2), explorer.clusters, explorer.clients
    spread = np.argsort(clusters, kind="stable")[np.linspace(0, count - 1, min(count, DRAWN)).round().astype(int)]
    drawn = sorted({*spread.tolist(), client}, key=lambda i: (clusters[i], i))
    return {"clients": count, "near": [[*row, int(clusters[row[0]])] for row in near.itertuples()], "drawn": drawn,
            "clusters": clusters[drawn].tolist(), "clustered": bool(clusters.any()),
            "map": (100 * explorer.similarity(drawn)).round().astype(int).tolist(),
            "suggestion": explorer.suggestion(), "givesAway": explorer.gives_away(client)}
