"""The pictures of what models answer over the plane, against the models themselves."""

import re

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import Answered, Started

pytestmark = pytest.mark.slow

E = fl.Experiment(name="plane", task=fl.Points(rows=200), partition=fl.ByFeature(clients=3), net=fl.MLP(hidden=(16,)),
                  rounds=3)


def levels(packed: str) -> torch.Tensor:
    """0 to 15 for each of the 40 x 40 places."""
    letters = re.sub(r"([a-p])(\d+)", lambda run: run[1] * int(run[2]), packed)
    return torch.tensor([ord(letter) - ord("a") for letter in letters]).view(40, 40)


def asked(net: torch.nn.Module) -> torch.Tensor:
    """16 times the chance of orange at the middle of each place; the plane is drawn from -2.6 to 2.6."""
    at = [-2.6 + 5.2 * (i + 0.5) / 40 for i in range(40)]
    with torch.no_grad():
        return 16 * net(torch.tensor([[x, y] for y in reversed(at) for x in at])).softmax(-1)[:, 1].view(40, 40)


def agree(packed: str, net: torch.nn.Module) -> bool:
    """Whether each level holds its chance; on the edge of two the last bits decide."""
    above = asked(net) - levels(packed)
    return bool((above > -1e-4).all() and (above < 1 + 1e-4).all())


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    return fl.run(E, out=tmp_path_factory.mktemp("plane") / "run", progress=False)


def test_the_common_picture_is_that_of_the_model(run):
    said = [event for event in run.events if isinstance(event, Answered)]
    assert [event.round for event in said] == [1, 2, 3] and said[-1].clients == [0, 1, 2]
    assert agree(said[-1].model, run.model()) and not agree(said[0].model, run.model())


def test_a_clients_picture_is_that_of_its_model_after_local_training(run, tmp_path):
    """Where a client is alone, the server's new model is the one that it trained."""
    first = next(event for event in run.events if isinstance(event, Answered))
    alone = fl.run(E.changed(**{"schedule.clients": (2,), "evaluate.every": 3, "rounds": 1}), out=tmp_path / "run",
                   progress=False)
    assert agree(first.answers[2], alone.model()) and not agree(first.answers[1], alone.model())


def test_points_of_the_clients_are_told_where_they_lie(run):
    start = next(event for event in run.events if isinstance(event, Started))
    across, _, _ = zip(*(point for client in start.clients for point in client["points"]), strict=True)
    first, second, third = (sorted(x for x, _, _ in client["points"]) for client in start.clients)
    assert min(across) >= 0 and max(across) <= 1 and first[-1] <= second[0] and second[-1] <= third[0]


def test_only_rounds_that_are_read_are_drawn_and_only_in_the_plane():
    often = E.changed(**{"evaluate.every": 2})
    assert [event.round for event in fl.stream(often) if isinstance(event, Answered)] == [2, 3]
    start, *events = fl.stream(often.changed(task=fl.TwoGaussians(rows=200)))
    assert not any("points" in client for client in start.clients)
    assert not any(isinstance(event, Answered) for event in events)


def test_the_first_eight_that_may_take_part_are_drawn():
    some = (0, 2, 4, 5, 6, 7, 8, 9, 10)
    many = E.changed(**{"partition.clients": 12, "schedule.clients": some, "rounds": 1})
    assert next(e for e in fl.stream(many) if isinstance(e, Answered)).clients == [*some[:8]]


def test_where_layers_stay_at_home_there_is_no_common_picture():
    own = E.changed(distribute=fl.LocalLayers(layers=("3.*",)), rounds=1)
    event = next(e for e in fl.stream(own) if isinstance(e, Answered))
    assert event.model is None and len(event.answers) == 3
