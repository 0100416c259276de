"""Parts of users' own: methods under the names of earlier releases, and a new part as one file."""


import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Shown, Warned
from fedlab_widgets.core.spec.part import _CATALOGUE
from fedlab_widgets.core.types import View


@pytest.fixture(autouse=True)
def shelves():
    before = {slot: dict(shelf) for slot, shelf in _CATALOGUE.items()}
    yield
    for slot, shelf in before.items():
        _CATALOGUE[slot].clear()
        _CATALOGUE[slot].update(shelf)


def asked(**parts):
    return fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=5), rounds=2, **parts)


def test_what_a_part_lacks_is_said_with_what_its_parents_lack():
    said = []

    class Mixin:
        def lacks(self, plan):
            said.append("mixin")
            yield from super().lacks(plan)

    @fl.part
    class Earlier(Mixin, fl.Krum):
        """Krum. Source: this test."""

        def lacks(self, plan):
            said.append("earlier")
            yield from super().lacks(plan)

    @fl.part
    class Later(Earlier):
        """Krum. Source: this test."""

        def problems_with_data(self, plan):
            said.append("later")
            yield from super().problems_with_data(plan)

    with pytest.raises(fl.BadInput, match="krum with select = 5 could select Byzantine updates"):
        next(iter(fl.stream(asked(aggregate=Later(f=1, select=5)))))
    assert said == ["later", "earlier", "mixin"]


def test_what_a_part_shows_is_seen_also_where_it_has_a_field_called_views():
    with pytest.warns(UserWarning, match="shadows"):
        @fl.part
        class Earlier(fl.Mean):
            """The mean. Source: this test."""

            views: int = 3

            def shows(self, plan, state, cohort):
                return {"count": View("lines", "Count", "How many.", ("all",), (float(self.views),))}

    read = [event for event in fl.stream(asked(aggregate=Earlier(views=7))) if isinstance(event, Shown)]
    assert [list(event.views["count"]["values"]) for event in read] == [[7.0], [7.0]]


def test_a_part_without_either_may_have_a_field_called_views():
    with pytest.warns(UserWarning, match="shadows"):
        @fl.part
        class Counts(fl.Mean):
            """The mean. Source: this test."""

            views: int = 3

    assert not [event for event in fl.stream(asked(aggregate=Counts())) if isinstance(event, Shown)]


@pytest.mark.filterwarnings("ignore:the outer variable calls")
def test_distribute_under_earlier_names():
    calls = []

    @fl.part
    class Earlier(fl.KeepLayers):
        """Keep layers. Source: this test."""

        def heard(self, state, ids, mine):
            calls.append("heard")
            return super().heard(state, ids, mine)

        def at_home(self, world, end):
            calls.append("at_home")
            return super().at_home(world, end)

        def after(self, *given):
            calls.append("after")
            return super().after(*given)

    mine, house = ([event.fixed() for event in fl.stream(asked(distribute=part()))
                    if not isinstance(event, Warned)][1:] for part in (Earlier, fl.KeepLayers))   # `calls` changes
    assert calls == ["heard", "at_home", "after"] * 2
    assert mine == house


def test_a_part_is_found_as_the_menu_writes_it():
    assert fl.Experiment(aggregate="Trimmed mean").aggregate == fl.TrimmedMean()
