from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import torch
from pydantic import Field

from ...core.messages import MODEL, Message, for_sampled
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import ClientTable, PartState, View
from ...parts.distribute.base import GlobalStart
from ...parts.fairness.base import sends_statistics

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

FEW = 8         # clients with a line of their own in the live reading
NEVER = -2**62   # known bytes of a client without a model: whatever it misses is longer than the model


@part
class Relayed(GlobalStart):
    """Send clients the other clients' messages instead of the model, to replay on the model that they last knew.

    All clients start from the global model [P], which a replay reproduces bit for bit. A sampled client downloads all
    other clients' messages since it last participated, or the model if that is smaller; the same holds for a client
    that joins late. A client that drops out is charged for a model and does not catch up. The participants of each
    round follow from the run's seed. State: one byte count per client.

    Raises BadInput if the messages do not determine the next model: with central noise, weighting by samples,
    per-client results or a query before training.

    Source: clients that rebuild the model from coefficients of the others in Shu et al. (2025), and
    Zelikman et al. (2023). Falling back to the model when it is smaller is our addition.
    """

    label = "Relayed messages"
    when = (
        "when messages are much smaller than the model, as with local = ForwardGradients or "
        "encode = SeededProjection")
    certain = False

    known: bool = Field(True, description="whether clients already have the initial model; if not, they download it")

    def misfits(self, e):
        why = {
            "weighs clients by their number of samples": not e.aggregate.equal_weights,
            "returns a separate result to each client": e.aggregate.returns_rows,
            "adds noise at the server": e.privatise is not None and e.privatise.central,
            "queries clients before training": any(sends_statistics(f) for f in e.fairness),
        }
        for reason, wrong in why.items():
            if wrong:
                also = ", or aggregate.weights to 'uniform'" if "weighs" in reason else ""
                yield Problem(f"distribute = Relayed has clients replay messages, but this run {reason}, which cannot "
                              "be reproduced from the messages", f"set distribute to 'broadcast'{also}")

    def init(self, world, shared):
        fill = torch.tensor([0 if self.known else NEVER])
        return PartState({"known": ClientTable(world.clients, fill)}, {"server total": torch.tensor(0)})

    def missing(self, state, ids):
        """Return the bytes of messages [C] that the clients `ids` [C] have not yet received."""
        mine = state.memory["distribute"]
        return mine.shared["server total"] - mine.own["known"].gather(ids)[:, 0]

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(MODEL, "down", "the updates that the client has missed, or the model",
                      expected=lambda run: run.invited * self._mean_download(run.plan, run.update_bytes))

    def _mean_download(self, plan, sent):
        often = plan.participation.rate   # 1 / often rounds lie between two visits of a client, on average
        messages = often * len(plan.world.eligible) * sent
        return min(self.price(plan.world), messages / often - sent)

    def downloads(self, plan, state, cohort):
        model = self.price(plan.world)
        return for_sampled(cohort, model, self.missing(state, cohort.ids).clamp(max=model).flatten() - model)

    def end_round(self, world, state, ids, model, rows, shared, sent):
        total = state.memory["distribute"].shared["server total"]
        sent = sent.to(total)
        return None, PartState({"known": (total + sent)[:, None]}, {"server total": total + sent.sum()})

    def views(self, plan, state, cohort):
        ids = torch.arange(min(64, plan.world.clients))
        due = self.missing(state, ids).clamp(max=self.price(plan.world)).double()
        names = tuple(f"client {i}" for i in ids.tolist())
        if len(ids) > FEW:   # lines that cross all the time
            names, due = ("maximum", "median", "minimum"), torch.stack(
                [due.max(), due.median(), due.min()])
        return {"catch-up": View(
            "lines", "Bytes to catch up",
            "What each client must download before it can participate: the messages that it has missed, or the model "
            "if that is smaller.", names, tuple(due.tolist()))}

    def phrase(self):
        return ("clients rebuilt the global model from the other clients' messages that they had missed, or received "
                "the model if that was smaller,")
