"""Uses a lab as its page does, and a board without a lab."""

import time

from fedlab_widgets.core.events import Started
from fedlab_widgets.widgets.lab.board import Board
from fedlab_widgets.widgets.lab.plotted_run import PlottedRun


def until(condition, seconds=120):
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "it never came"
        time.sleep(0.02)


def click(lab, button):
    lab.board._handle_custom_msg({"op": "press", "value": button}, [])


def buttons(lab):
    """The labels of the buttons that can be pressed, by name."""
    return {name: label for name, label, *_ in lab.board.controls["buttons"]}


def runner(lab):
    return lab._state.selected_run.runner


def end(lab):
    lab._state.trainer.halt()
    lab.retire()


def board_of(experiment, *runs):
    """A board that shows the last of these lists of events, against the one before."""
    plotted = []
    for place, events in enumerate(runs, 1):
        run = PlottedRun.begun(experiment, next(event for event in events if isinstance(event, Started)))
        run.change(place=place, against=place - 1)
        for event in events:
            run.hear(event)
        plotted.insert(0, run)
    board = Board()
    board.show(plotted[0], plotted[1:])
    return board
