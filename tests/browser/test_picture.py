"""The picture of the lab in the manual and the animation in the README, made anew by

FEDLAB_SHOTS=notebooks/docs/assets pytest -n 0 tests/browser/test_picture.py
"""

import io
import os
from pathlib import Path

import pytest
from PIL import Image

pytestmark = [pytest.mark.browser,
              pytest.mark.skipif("FEDLAB_SHOTS" not in os.environ, reason="FEDLAB_SHOTS names no folder")]


def opened(notebook, name, arguments):
    """A page with an idle lab, and the part of it from the settings to the slider."""
    page = notebook(name, [f"import fedlab_widgets as fl\nlab = fl.Lab({arguments})\nlab"], width=1300, height=790)
    page.page.evaluate("() => window.jupyterapp.shell.collapseLeft()")
    page.page.locator(".fls[aria-busy=false]").wait_for(timeout=120_000)
    page.wait_for("b.dataset.seq >= 0")
    page.page.locator(".fedlab-lab").evaluate("lab => lab.scrollIntoView()")
    page.settle()
    top, end = page.page.locator(".fedlab-lab").bounding_box(), page.page.locator(".flb-foot").bounding_box()
    return page, {"x": top["x"] - 8, "y": top["y"] - 4, "width": top["width"] + 12,
                  "height": end["y"] + end["height"] - top["y"] + 4}


def test_the_lab_after_the_default_run(notebook):
    page, clip = opened(notebook, "lab", "out='runs'")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'", 180)
    page.page.mouse.move(0, 0)
    file = Path(os.environ["FEDLAB_SHOTS"]) / "lab.png"
    page.page.screenshot(path=file, clip=clip)
    assert file.stat().st_size < 200_000


def test_the_animation_of_a_branch(notebook):
    """Client 3 turns malicious after round 10, and Krum takes over after round 15."""
    page, clip = opened(notebook, "branch", "fl.Experiment(partition=fl.Dirichlet(clients=8, alpha=100.0), rounds=24), "
                                            "out='runs'")
    frames, times = [], []

    def frame(milliseconds, control=None):
        """Add what is on the screen, with a ring around the control that is used next."""
        page.page.mouse.move(0, 0)
        if control:
            control.evaluate("node => { node.style.boxShadow = '0 0 0 4px #e69f00'; }")
        frames.append(Image.open(io.BytesIO(page.page.screenshot(clip=clip))).convert("RGB"))
        times.append(milliseconds)
        if control:
            control.evaluate("node => { node.style.boxShadow = ''; }")

    def train(button, first):
        frame(900, button)
        number, shown = int(page.data()["run"]), 0
        button.click()
        while shown < 24:
            page.wait_for(f"b.dataset.run > {number} && b.dataset.n > {max(shown, first)}", 180)
            shown = page.points()
            frame(130)
        page.wait_for("b.dataset.state === 'done'")
        page.page.wait_for_timeout(1000)
        frame(1400)

    def rewind(round):
        for at in (*range(22, round, -3), round):
            page.page.locator(".flb-slider").fill(str(at))
            page.page.wait_for_timeout(400)
            frame(130, page.page.locator(".flb-slider"))

    page.takes(30)
    for alpha in (100, 20, 5, 2):
        page.set("Dirichlet α", alpha)
        page.settle()
        frame(500, page.page.locator(".fls input[type=range]"))
    train(page.button("Start"), 0)
    rewind(10)
    page.client(3)
    frame(1200, page.button("Malicious"))
    page.button("Malicious").click()
    page.page.keyboard.press("Escape")
    train(page.button("Branch from round 10"), 10)
    rewind(15)
    page.set("Aggregator", "Krum")
    frame(1000, page.page.locator(".fls").get_by_role("combobox", name="Aggregator"))
    train(page.button("Branch from round 15"), 15)
    times[-1] = 3000
    sample = Image.new("RGB", (frames[0].width, 3 * frames[0].height))
    for i, some in enumerate((frames[0], frames[len(frames) // 2], frames[-1])):
        sample.paste(some, (0, i * some.height))
    palette = sample.quantize(96, Image.Quantize.FASTOCTREE)
    first, *rest = (each.quantize(palette=palette, dither=Image.Dither.NONE) for each in frames)
    file = Path(os.environ["FEDLAB_SHOTS"]) / "branch.gif"
    first.save(file, save_all=True, append_images=rest, duration=times, loop=0)
    assert file.stat().st_size < 1_500_000
