"""A board that a test feeds row by row. Browser tests run this file in their kernel."""

from fedlab_widgets.widgets.lab.board import Board
from fedlab_widgets.widgets.lab.plotted_run import PlottedRun


class FedBoard(Board):
    def begin(self, title, clients, rounds, majority, groups, **more):
        earlier, place = [run for run in self.runs() if run.rows], self.runs()[0].place + 1
        run = PlottedRun(title, clients, rounds, majority, groups, place=place, style=len(earlier) % 6, **more)
        run.against = next((other.place for other in earlier if other.about == run.about), 0)
        self.show(run, earlier)

    def add(self, row):
        self.runs()[0].add(row)
