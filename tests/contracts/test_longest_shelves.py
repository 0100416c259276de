"""The contracts of `test_contracts.py` for the slots with most parts: in a file of its own, a core of its own."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.contracts import contracts_of

from .wrapped import MADE

LONGEST = ("aggregate", "attack", "encode", "partition")
EVERY = [pytest.param(MADE.get(name, cls), id=f"{slot}-{name}",
                      marks=[pytest.mark.long] * (name == "seeded_projection"))   # seconds
         for slot in LONGEST for name, cls in fl.catalogue(slot).items()
         if not name.startswith("flower_")]   # see tests/flower


@pytest.mark.cases(6)
@pytest.mark.parametrize("subject", EVERY)
def test_every_part_keeps_every_contract(keeps, subject):
    keeps(subject, {*contracts_of(subject.slot)} - {"stacked"})


@pytest.mark.long
@pytest.mark.parametrize("subject", [param for param in EVERY if "stacked" in contracts_of(param.values[0].slot)])
def test_clients_side_by_side_end_as_one_by_one(keeps, subject):
    keeps(subject, ["stacked"])
