"""What may never take part changes nothing, and clients that are equally fast are in step: for every part."""

import warnings

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.rules import difference
from fedlab_widgets.contracts.toy import Case, beside, plan_of, run
from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.spec.part import Part
from fedlab_widgets.experiments.supplied import is_supplied
from fedlab_widgets.parts.task.base import Classification

SLOTS = ("correct", "aggregate", "topology", "attack", "fairness", "personalise", "privatise", "encode", "server",
         "local", "distribute", "net")
PARTS = [cls for slot in SLOTS for cls in fl.catalogue(slot).values()
         if cls.__module__.startswith("fedlab_widgets.") and not {"task"} & set(beside(cls()))
         and not is_supplied(cls) and not getattr(cls, "pools", False)
         and ".synthetic_data." not in cls.__module__]   # these need every client
draw = torch.Generator().manual_seed(1)
X, GROUP = torch.randn(240, 5, generator=draw), torch.randint(2, (240,), generator=draw)
Y = (X[:, :3].sum(1) + GROUP + torch.randn(240, generator=draw) > 0.5).long()


class Clients(Classification):
    """The first of ten clients, 20 rows each, and 40 rows to test on."""

    name = "clients_of_this_test"
    count: int = 10

    def load(self):
        n = 20 * self.count
        return Data(X[:n], Y[:n], GROUP[:n], X[200:], Y[200:], GROUP[200:], ("no", "yes"), ("a", "b"), favourable=1,
                    client=torch.arange(n) // 20)


def ends(case: Case, **changes):
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        return run(plan_of(case.experiment(partition=fl.Natural(), **changes)), 3)


def refused_of(case: Case, **changes):
    try:
        return ends(case, **changes)
    except fl.BadInput as refusal:
        return str(refusal)


def idle_clients_change_nothing(cls: type[Part]) -> str | None:
    """5 of 10 that are ticked, and these 5 alone: the same model, and the same rows of their own."""
    case = Case(cls())
    some = refused_of(case, task=Clients(count=10), schedule=fl.Synchronous(clients=(0, 1, 2, 3, 4)))
    alone = refused_of(case, task=Clients(count=5),
                       schedule=fl.Synchronous())   # a part's example may leave clients out
    if isinstance(some, str) or isinstance(alone, str):
        return None if isinstance(some, str) and isinstance(alone, str) else f"one is refused: {some} {alone}"
    ids = torch.arange(5)
    if any(getattr(case.part, name, 0) for name in ("public_rows", "common_rows")):   # drawn from all clients' samples
        return None
    return difference(*((state.model, None if state.own is None else state.own.gather(ids))
                        for state, _ in (some, alone)))


def equally_fast_clients_are_in_step(cls: type[Part]) -> str | None:
    """All together at each tick, or a buffer of all, against rounds in step: the same model."""
    case, found = Case(cls()), None
    for schedule in (fl.BufferedAsync(size=10, spread=0.0), fl.FixedTick(every=1.0, spread=0.0)):
        late = refused_of(case, task=Clients(), schedule=schedule, distribute=fl.LastSent())
        if not isinstance(late, str):
            now = ends(case, task=Clients(), schedule=fl.Synchronous(), distribute=fl.Broadcast())
            found = found or difference(now[0].model, late[0].model, 1e-5)
    return found


PROPERTIES = pytest.mark.parametrize("holds", [idle_clients_change_nothing, equally_fast_clients_are_in_step])


@pytest.mark.slow
@PROPERTIES
def test_some_parts(holds):
    assert not {cls.name: what for cls in (fl.ControlVariate, fl.Median, fl.TopK, fl.Reweigh) if (what := holds(cls))}


@pytest.mark.release
@PROPERTIES
def test_every_part(holds):
    assert not {cls.name: what for cls in PARTS if (what := holds(cls))}
