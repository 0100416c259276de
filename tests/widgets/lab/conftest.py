"""Cells in a kernel without a page, and a first screen without a browser."""

import asyncio
import json

import pytest

import fedlab_widgets as fl
from fedlab_widgets.course.slides.run_notebook import ipc_config

from .driving import end


@pytest.fixture
def executed(tmp_path, monkeypatch, warm_kernel):
    """executed(*cells) -> the outputs of the first cell, after all have run."""
    place = tmp_path / "jupyter/kernels/warm"
    place.mkdir(parents=True)
    (place / "kernel.json").write_text(json.dumps({"argv": warm_kernel, "language": "python", "display_name": "warm"}))

    def run(*cells):
        import nbclient
        import nbformat

        monkeypatch.setenv("JUPYTER_DATA_DIR", str(tmp_path / "jupyter"))
        note = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(c) for c in cells])
        with ipc_config() as config:
            nbclient.NotebookClient(note, timeout=600, kernel_name="warm", config=config).execute()
        return [output.data for output in note.cells[0].outputs if "data" in output]
    return run


class Screen:
    """A lab as its page uses it."""

    def __init__(self, lab):
        self.lab = lab
        self.send(op="load")

    def send(self, **message):
        self.lab.setup._handle_custom_msg(message, [])

    def set(self, **values):
        for key, value in values.items():
            self.send(op="set", key=key, value=str(value))
        return self.lab.experiment

    def click(self, client, role):
        """Choose a client's role on the stage, and return the role that the stage then shows."""
        self.lab.board._handle_custom_msg({"op": "role", "client": client, "role": role}, [])
        return self.roles[client]

    @property
    def roles(self):
        """The role of each client on the stage, by ID."""
        targets = json.loads(self.lab.board.preview[2]) if self.lab.board.preview else []
        return {client: role for client, *_, role, _ in sorted(targets) if client >= 0}

    def press(self, label):
        assert label in self.notice["actions"]
        self.send(op="act", label=label)
        return self.lab.experiment

    def marks(self, key):
        """The notes of a menu, once every entry has been checked."""
        while self.lab.setup.unmarked.get(key, True):
            self.send(op="visit", key=key)
        return self.lab.setup.notes[key]

    def start(self):
        """Press Start and return the finished run."""
        self.lab.bar.speed.value = 0.0
        self.lab.start()
        return asyncio.run(self.lab.wait(600))

    def shows(self, key):
        return self.lab.setup.state["controls"][key]["value"]

    notice = property(lambda self: self.lab.setup.state["notice"])
    chips = property(lambda self: [path for path, *_ in self.lab.setup.state["chips"]])


@pytest.fixture
def screen(tmp_path):
    labs = []

    def open_(experiment=None, **how):
        labs.append(fl.Lab(experiment, tmp_path, name=f"{tmp_path}{len(labs)}", **how))
        return Screen(labs[-1])
    yield open_
    for lab in labs:
        end(lab)
