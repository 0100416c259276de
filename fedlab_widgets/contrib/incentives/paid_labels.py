from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Annotated, Any

import torch
from pydantic import Field
from torch import Tensor

import fedlab_widgets as fl

MARGIN = 2.5   # standard errors by which the server underestimates a client's skill, so that the bonus suffices
PLOTTED = 10   # clients


@fl.part
class PaidLabels(fl.SGD):
    """Clients label their samples with costly effort, and the server pays a bonus for correct labels.

    In each round a client either works, at `cost` per label, and is right with probability a = `skill`, or guesses one
    of the K classes for free. It works if bonus * (a - 1 / K) >= cost, and trains with SGD on its own labels [C, B].
    The server cannot see effort. It pays by the client's answers [C, checks] to samples of known, balanced classes.

    The cheapest bonus that buys effort is cost / (a - 1 / K), as `fl.optimal_contract` finds. The server knows the
    costs but not the skills. It offers `max_bonus` in a client's first `explore` rounds, and then commits to that
    formula at a lower confidence bound of a, or dismisses the client if its labels are not worth it. Its utility per
    label is 1 for a correct label, minus the 1 / K of a guess, minus the payment.

    Raises BadInput for fields out of range, without class labels, and with personalisation.
    Source: Cacciamani et al. (2024). Differs: clients label separate samples, so each has a contract of its own.
    """

    label = "SGD on paid labels"
    needs_one_model = "pays all clients for one model"
    when = "to study payments to clients whose effort is costly and hidden"

    skill: tuple[Annotated[float, Field(gt=0, le=1)], ...] = Field(
        (0.8,), min_length=1, description="accuracy of a working client's labels; the list is repeated over clients")
    cost: tuple[Annotated[float, Field(gt=0, le=100)], ...] = Field(
        (0.03,), min_length=1, description="cost of working on a label, where a correct label is worth 1; the list is "
                                           "repeated over clients")
    bonus: float | None = Field(None, ge=0, le=100, description="fixed payment per correct label for all clients; the "
                                                                "optimal contract if empty")
    max_bonus: float = Field(1.0, gt=0, le=100, description="largest bonus, which is offered while exploring")
    explore: int = Field(3, ge=0, le=100_000, description="rounds in which the server estimates a client's skill; with "
                                                          "0 it knows the skills")
    checks: int = Field(100, ge=1, le=100_000, description="samples with known labels that a client answers per round")

    def init(self, world: fl.World) -> fl.PartState:
        # The server's record of each client while exploring: rounds, and correct answers.
        record = fl.ClientTable(world.clients, torch.zeros(2, dtype=torch.int64, device=world.device))
        return super().init(world) | fl.PartState(own={"record": record})

    def offers(self, world: fl.World, ids: Tensor, record: Tensor) -> tuple[Tensor, Tensor]:
        """Return the bonus [C] of the clients `ids`, and whether each is hired [C], given their record [C, 2]."""
        everyone = torch.ones(len(ids), dtype=torch.bool)
        if self.bonus is not None:
            return self.bonus * everyone.double(), everyone
        if not self.explore:
            return self._contract(world, ids, *[_each(self.skill, ids)] * 2)
        rounds, correct = record.cpu().double().unbind(1)
        n, z2 = self.explore * self.checks, MARGIN**2
        low = (correct + z2 / 2 - (z2 * (correct * (1 - correct / n) + z2 / 4)).sqrt()) / (n + z2)   # Wilson's bound
        bonus, hired = self._contract(world, ids, correct / n, low)
        return bonus.where(rounds >= self.explore, self.max_bonus), hired | (rounds < self.explore)

    def _contract(self, world: fl.World, ids: Tensor, skill: Tensor, assumed: Tensor) -> tuple[Tensor, Tensor]:
        chance = 1 / len(world.data.labels)
        bonus = (_each(self.cost, ids) / (assumed - chance).clamp(min=0)).clamp(max=self.max_bonus)
        hired = self._works(world, ids, bonus, skill) & (skill - chance > skill * bonus)
        return bonus * hired, hired

    def _works(self, world: fl.World, ids: Tensor, bonus: Tensor, skill: Tensor) -> Tensor:
        # A client who is indifferent works, whatever the rounding.
        return bonus * (skill - 1 / len(world.data.labels)) >= _each(self.cost, ids) * (1 - 1e-12)

    def _accuracy(self, world: fl.World, ids: Tensor, bonus: Tensor) -> Tensor:
        """Of each client's labels [C], at its best response to the bonus."""
        skill = _each(self.skill, ids)
        return skill.where(self._works(world, ids, bonus, skill), 1 / len(world.data.labels))

    def train(self, world: fl.World, start: Tensor, cohort: fl.Cohort, mine: fl.PartState, keys: Tensor,
              tamper: Callable[..., tuple[Any, Tensor]] | None, stop: Callable[[], bool]) -> fl.TrainResult:
        record = mine.own["record"]
        accuracy = self._accuracy(world, cohort.ids, self.offers(world, cohort.ids, record)[0])
        generators = _generators(world.keys("paid labels", cohort.round, cohort.ids))

        def label(x: Any, y: Tensor, who: Tensor) -> tuple[Any, Tensor]:
            y = _answers(y, accuracy[who.cpu()], len(world.data.labels), [generators[i] for i in who.tolist()])
            return (x, y) if tamper is None else tamper(x, y, who)

        trained = super().train(world, start, cohort, mine, keys, label, stop)
        return replace(trained, own=trained.own | {"record": record})

    def messages(self, e: fl.Experiment) -> Iterator[fl.Message]:
        yield from super().messages(e)
        exact = self.bonus is not None   # else clients may be dismissed
        yield fl.Message("offer", "down", "the bonus, and samples whose labels the server knows", exact=exact,
                         expected=lambda run: run.participants * self._offer_bytes(run.plan.world))
        yield fl.Message("check answers", "up", "the client's labels for the server's samples", exact=exact,
                         expected=lambda run: run.participants * 4 * self.checks)

    def _offer_bytes(self, world: fl.World) -> int:
        return 4 + self.checks * world.data.x.shape[1:].numel() * world.dtype.itemsize

    def stages(self, e: fl.Experiment) -> Iterator[fl.Stage]:
        yield from super().stages(e)
        yield fl.Stage(fl.Point.COHORT, self._hire)
        yield fl.Stage(fl.Point.UPDATE, self._answer)
        yield fl.Stage(fl.Point.AGGREGATE, self._pay)

    def _hire(self, cohort: fl.Cohort, ctx: fl.RoundContext) -> fl.Cohort:
        hired = self.offers(ctx.world, cohort.ids, ctx.state["record"])[1]
        ctx.transfers.record("offer", self._offer_bytes(ctx.world), cohort.ids[hired])
        asked = None if cohort.asked is None else cohort.asked[~torch.isin(cohort.asked, cohort.ids[~hired])]
        return replace(cohort[hired], invited=cohort.invited - int((~hired).sum()), asked=asked)

    def _truth(self, world: fl.World) -> Tensor:
        return torch.arange(self.checks, dtype=torch.int32) % len(world.data.labels)

    def _answer(self, updates: Tensor, ctx: fl.RoundContext) -> Tensor:
        world, ids = ctx.world, ctx.cohort.ids
        accuracy = self._accuracy(world, ids, self.offers(world, ids, ctx.state["record"])[0])
        ctx.send("check answers", _answers(self._truth(world).expand(len(ids), -1), accuracy, len(world.data.labels),
                                           _generators(ctx.keys("check answers"))))
        return updates

    def _pay(self, blocks: dict[str, Tensor], ctx: fl.RoundContext) -> dict[str, Tensor]:
        record = ctx.state["record"].cpu()
        correct = (ctx.received("check answers").cpu() == self._truth(ctx.world)).sum(1)
        ctx.log(paid_per_label=(self.offers(ctx.world, ctx.cohort.ids, record)[0] * correct / self.checks).mean())
        ctx.state["record"] = record + torch.stack([torch.ones_like(correct), correct], 1) * (
            record[:, :1] < self.explore)
        return blocks

    def _utility(self, world: fl.World, ids: Tensor, bonus: Tensor) -> float:
        accuracy = self._accuracy(world, ids, bonus)
        return float((accuracy - 1 / len(world.data.labels) - accuracy * bonus).mean())

    def _next_offers(self, plan: fl.Plan, state: fl.RunState) -> tuple[Tensor, Tensor, Tensor]:
        ids = torch.as_tensor(plan.world.eligible)
        return ids, *self.offers(plan.world, ids, state.memory["local"].own["record"].gather(ids))

    def figures(self, plan: fl.Plan, state: fl.RunState) -> dict[str, float]:
        """Return the expected outcome of the contracts for the next round, averaged over clients."""
        world, (ids, bonus, hired) = plan.world, self._next_offers(plan, state)
        skill = _each(self.skill, ids)
        return {"server_utility": self._utility(world, ids, bonus),
                "optimal_utility": self._utility(world, ids, self._contract(world, ids, skill, skill)[0]),
                "hired": float(hired.double().mean()),
                "working": float(self._works(world, ids, bonus, skill).double().mean())}

    def views(self, plan: fl.Plan, state: fl.RunState, cohort: fl.Cohort) -> dict[str, fl.View]:
        ids, bonus, _ = self._next_offers(plan, state)
        return {"bonus": fl.View("lines", "Bonus per correct label", "the offer for the next round; 0 for a client "
                                 "that is dismissed", tuple(f"client {i}" for i in ids[:PLOTTED].tolist()),
                                 tuple(bonus[:PLOTTED].tolist()))}

    def headline(self) -> fl.Headline:
        return fl.Headline("server_utility", "Server utility", "Expected value of a label over a guess, minus its "
                           "payment, averaged over clients.", beside=fl.Headline("optimal_utility", "Optimum"),
                           view="bonus")

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        yield from super().misfits(e)
        if e.personalise is not None:
            yield fl.Problem("local = PaidLabels has no contract for the training of personalised models",
                             "set personalise to None", "personalise")

    def moot(self, e: fl.Experiment) -> dict[str, Any]:
        return super().moot(e) | ({} if self.bonus is None else {"explore": 0})

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        yield from super().problems_with_data(plan)
        if plan.world.data.kind != "classification" or len(plan.world.data.labels) < 2:
            yield fl.Problem("local = PaidLabels needs one class label per sample",
                             "choose a classification task, or local = SGD")

    def phrase(self) -> str:
        known = f"skills estimated in {self.explore:,} rounds" if self.explore else "known skills"
        paid = f"the optimal bonus for {known}" if self.bonus is None else f"a bonus of {self.bonus:g}"
        return (f"{super().phrase()}, on labels that clients produced with costly effort for {paid} (after "
                "Cacciamani et al., 2024)")


def _each(values: tuple[float, ...], ids: Tensor) -> Tensor:
    return torch.tensor(values, dtype=torch.float64)[ids.cpu() % len(values)]


def _generators(keys: Tensor) -> list[torch.Generator]:
    """One per client, so that its draws do not depend on which clients train beside it."""
    return [torch.Generator().manual_seed(key % 2**63) for key in keys.tolist()]


def _answers(y: Tensor, accuracy: Tensor, classes: int, generators: list[torch.Generator]) -> Tensor:
    """The labels y [C, B], each kept with its client's `accuracy` [C] and otherwise replaced by another class."""
    draw = torch.stack([torch.rand(y.shape[1:], generator=g, dtype=torch.float64) for g in generators])
    right = accuracy.view(-1, *[1] * (y.dim() - 1))
    shift = 1 + ((draw - right) / (1 - right).clamp(min=1e-12) * (classes - 1)).clamp(0, classes - 2).long()
    return (y + (shift * (draw >= right)).to(y)) % classes
