"""A lab far down a notebook, as in a lesson: after Run All, JupyterLab renders it while its cell is off screen."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
COLOURED_PIXELS = """[...b.querySelectorAll('canvas')].some(canvas => canvas.width && canvas.height &&
    canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height).data.some(
        (blue, i, pixels) => i % 4 === 2 && blue > pixels[i - 2] + 80))"""


def test_plots_have_their_colours(notebook):
    lab = ("import fedlab_widgets as fl\n"
           "lab = fl.Lab(fl.Experiment(task='digits', partition=fl.IID(clients=2), rounds=2))\nlab")
    filler = ["#\n" * 20] * 10
    page = notebook("long", [*filler, lab, *filler, "pass"], width=1366, height=768)
    page.page.wait_for_function("""() => {
        const cells = window.jupyterapp.shell.currentWidget.content.model.cells;
        return cells.get(cells.length - 1).executionCount; }""", timeout=120_000)
    page.until_in_kernel("lab.board.answered.is_set()")   # the board is rendered after the cell has finished
    page.page.evaluate("() => { window.jupyterapp.shell.currentWidget.content.scrollToItem(10); }")
    page.button("Start").click(timeout=120_000)
    page.wait_for("b.dataset.state === 'done'")
    page.wait_for(COLOURED_PIXELS, 15)
