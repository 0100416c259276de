"""An executor that tells how far a round is; and how many clients train side by side."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.execution.executors import Counted


def test_a_round_tells_how_many_clients_are_done(some, played):
    told = []
    e = some(net=fl.Logistic(), rounds=1)   # eight clients take part, three at a time
    _, events = played(e, Counted(fl.Stacked(chunk=3, workers=1), lambda *how_far: told.append(how_far)))
    assert told == [(0, 8), (3, 8), (6, 8), (8, 8)]
    _, alone = played(e, fl.Stacked(chunk=3, workers=1))
    assert [event.fixed() for event, _ in events] == [event.fixed() for event, _ in alone]
    assert Counted(fl.Stacked(chunk=4), print).smaller().describe()["chunk"] == 2


@pytest.mark.slow
def test_text_is_shared_among_cores():
    text = world_of(fl.recipe("austen"), torch.device("cpu"))
    assert text.reads_tokens and fl.Stacked().settled(text).chunk == 5
    rows = world_of(fl.Experiment(), torch.device("cpu"))
    assert not rows.reads_tokens and fl.Stacked().settled(rows).chunk > 100
