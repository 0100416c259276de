"""The lab's action that plots the privacy trade-off."""

import time

import pytest

import fedlab_widgets as fl
from fedlab_widgets.studies.sweep_grid import Grid
from tests.studies.test_privacy_tradeoff import small


def press(page):
    page.button.click()
    page.thread.join()


@pytest.mark.long
def test_it_refuses_stops_resumes_and_knows_its_settings(tmp_path, monkeypatch):
    lab = fl.Lab(small(), out=tmp_path)
    lab.pages.chosen = "Trade-off"
    page = lab.pages.made["Trade-off"]
    for page.epsilons.value in ("1,3", "-1"):
        press(page)
        assert 'role="alert"' in page.status.value and not [*tmp_path.glob("tradeoff*")]

    events, begun = Grid.events, []

    def cancel_the_second(grid, names, seed, stop, workers):
        begun.append(names)
        if len(begun) == 2:
            page.cancel.click()
            while not stop():
                time.sleep(0.01)
        return events(grid, names, seed, stop, workers)

    monkeypatch.setattr(Grid, "events", cancel_the_second)
    page.epsilons.value, page.seeds.value = "inf", 1
    press(page)
    assert page.found is None and not page.busy and len(begun) == 2
    press(page)
    assert begun.count(begun[0]) == 1 and [*page.found.table().n] == [1] * 4
    assert page.result.value.count('role="img"') == 3 and not page.status.value
    lab.form.show(small(rounds=2))
    assert page.status.value
    lab.close()
