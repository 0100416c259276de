"""Take the manual's screenshots of the lab, and record the animations."""

from argparse import Namespace
from collections.abc import Callable

from PIL import Image, ImageOps

from ..browser.page import Page
from ..browser.test_one_change import SIX
from ..browser.test_vary import journey
from ..stored_png import decoded, small_png
from .environment import COURSE, in_jupyterlab

ASSETS = COURSE / "docs" / "assets"


class Film:
    """The frames of an animation of one part of a page."""

    def __init__(self, page: Page, clip: dict[str, float]):
        self.page, self.clip, self.frames, self.times = page.page, clip, [], []

    def add(self, milliseconds, control=None):
        """Add what is on the screen, with a ring around the control that is used next."""
        self.page.mouse.move(0, 0)
        if control:
            control.evaluate("node => { node.style.boxShadow = '0 0 0 4px #e69f00'; }")
        self.frames.append(decoded(self.page.screenshot(clip=self.clip)))
        self.times.append(milliseconds)
        if control:
            control.evaluate("node => { node.style.boxShadow = ''; }")

    def save(self, name):
        sampled = self.frames[::-max(len(self.frames) // 8, 1)]
        sample = Image.new("RGB", (sampled[0].width, len(sampled) * sampled[0].height))
        for i, some in enumerate(sampled):
            sample.paste(some, (0, i * some.height))
        palette = sample.quantize(128, Image.Quantize.FASTOCTREE)
        first, *rest = (each.quantize(palette=palette, dither=Image.Dither.NONE) for each in self.frames)
        file = ASSETS / f"{name}.gif"
        first.save(file, save_all=True, append_images=rest, duration=[*self.times[:-1], 4000], loop=0)
        assert file.stat().st_size < 1_500_000


def opened(notebook: Callable[..., Page], name: str, arguments: str) -> tuple[Page, dict[str, float]]:
    """A page with an idle lab, and the part of it from the settings to the picture."""
    page = notebook(name, [f"import fedlab_widgets as fl\nlab = fl.Lab({arguments})\nlab"], width=1300, height=790)
    page.page.evaluate("() => window.jupyterapp.shell.collapseLeft()")
    page.page.locator(".fls[aria-busy=false]").wait_for(timeout=120_000)
    page.wait_for("b.dataset.seq >= 0")
    page.page.locator(".fedlab-lab").evaluate("lab => lab.scrollIntoView()")
    page.settle()
    top, end = page.page.locator(".fedlab-lab").bounding_box(), page.page.locator(".flb").bounding_box()
    return page, {"x": top["x"] - 8, "y": top["y"] - 4, "width": top["width"] + 12,
                  "height": end["y"] + end["height"] - top["y"] + 4}


def default_run(notebook: Callable[..., Page]) -> None:
    page, clip = opened(notebook, "lab", "out='runs'")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'", 180)
    page.page.mouse.move(0, 0)
    file = ASSETS / "lab.png"
    page.page.screenshot(path=file, clip=clip)
    assert file.stat().st_size < 200_000


def save_for_guide(page: Page, name: str, *selectors: str) -> None:
    """Save the smallest rectangle around some elements, with a white margin."""
    page.page.mouse.move(0, 0)
    page.settle()
    boxes = [page.page.locator(selector).first.bounding_box() for selector in selectors]
    around = (min(box["x"] for box in boxes), min(box["y"] for box in boxes),
              max(box["x"] + box["width"] for box in boxes), max(box["y"] + box["height"] for box in boxes))
    image = decoded(page.page.screenshot()).crop(around)
    file = ASSETS / "lab" / f"{name}.png"
    file.parent.mkdir(exist_ok=True)
    file.write_bytes(small_png(ImageOps.expand(image, 6, "white"), colours=256))
    assert file.stat().st_size < 60_000


def steps_of_the_guide(notebook: Callable[..., Page]) -> None:
    """Does what docs/lab.md tells its reader to do."""
    page, _ = opened(notebook, "guide", "fl.Experiment(task='digits', partition=fl.Dirichlet(clients=8, alpha=2))")
    page.page.set_viewport_size({"width": 1200, "height": 830})
    page.takes(0)

    def train(button, last):
        page.button(button).click()
        page.wait_for(f"b.dataset.run == {last} && b.dataset.state === 'done'", 300)
        page.kernel("await lab.wait()")
        page.page.locator(".fedlab-lab").evaluate("lab => lab.scrollIntoView()")

    train("Start", 1)
    save_for_guide(page, "run", ".fedlab-head", ".flb")

    page.client(3, "Malicious")
    page.page.keyboard.press("Escape")
    page.set("Aggregator", "Krum")
    train("Start", 2)
    save_for_guide(page, "stage", ".flb-stage")

    page.button("Updates").click()
    page.page.locator(".flb-slider").fill("15")
    page.page.locator(".flb-inside").get_by_text("Round 15.").first.wait_for()
    save_for_guide(page, "round", ".flb-inside")
    page.button("Updates").click()
    page.page.locator(".flb-slider").fill("30")

    page.set("Privacy", "Central DP")
    save_for_guide(page, "conflict", ".fedlab-head")
    page.button("Cancel").click()

    page.button("All settings").click()
    page.button("Clear the plots").click()
    page.button("All settings").click()
    page.page.locator(".fls-more").click()
    page.set("Dataset", "Adult")
    page.set("Fairness", "Reweighing")
    train("Show me where this matters", 4)   # the baseline is run 3
    save_for_guide(page, "plots", ".flb-grid")
    assert not page.broken


def source_of_a_method(notebook: Callable[..., Page]) -> None:
    page, _ = opened(notebook, "source", "fl.Experiment(task='digits', partition=fl.Dirichlet(clients=8, alpha=2))")
    page.page.set_viewport_size({"width": 1200, "height": 1100})
    page.set("Method", "SCAFFOLD")
    page.page.locator(".fls-more").click()
    page.button("Edit this method").click()
    page.button("Copy the code").wait_for()
    save_for_guide(page, "source", ".fedlab-head", ".fedlab-tools")


def live_lab(notebook: Callable[..., Page]) -> None:
    page, _ = opened(notebook, "live", "fl.Experiment(task='digits', partition=fl.Dirichlet(clients=8, alpha=2)), "
                                       "show=['partition.alpha'], views=['stage', 'convergence'], live=True")
    page.wait_for("b.dataset.state === 'done'")
    page.set("Dirichlet α", 0.1)
    page.wait_for("b.dataset.run == 2 && b.dataset.state === 'done'")
    page.kernel("await lab.wait()")
    save_for_guide(page, "live", ".fedlab-head", ".flb")


def animation_of_a_branch(notebook: Callable[..., Page]) -> None:
    """Client 3 turns malicious after round 10, and Krum takes over after round 15."""
    page, clip = opened(notebook, "branch", "fl.Experiment(partition=fl.Dirichlet(clients=8, alpha=100.0), rounds=24), "
                                            "out='runs'")
    film = Film(page, clip)
    frame = film.add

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
    film.save("branch")


def animation_of_six_runs(notebook: Callable[..., Page]) -> None:
    """The runs of the browser test, each with one change."""
    page, clip = opened(notebook, "six", "out='runs'")
    film = Film(page, clip)
    page.takes(8)
    for number, (choices, *_) in enumerate(SIX, 1):
        for menu, entry in choices.items():
            if menu == "Attack":   # its menu is under More
                page.client(3)
                film.add(1000, page.button("Malicious"))
                page.button("Malicious").click()
                page.page.keyboard.press("Escape")
                continue
            page.set(menu, entry)
            page.settle()
            if entry != "None":
                film.add(1300, page.page.locator(".fls").get_by_role("combobox", name=menu))
        page.button("Start").click()
        for round in (4, 12, 20):
            page.wait_for(f"b.dataset.run == {number} && b.dataset.n >= {round}", 180)
            film.add(250)
        page.wait_for("b.dataset.state === 'done'", 180)
        page.kernel("await lab.wait()")
        page.page.wait_for_timeout(1000)
        film.add(4000 if choices else 2000)
    film.save("one_change")


def animation_of_curves(notebook: Callable[..., Page]) -> None:
    """The journey of the browser test, with the lab's defaults."""
    page, clip = opened(notebook, "vary", "out='runs'")
    film = Film(page, clip)
    for name, control in journey(page, seeds=3):
        page.page.wait_for_timeout(700)
        film.add(3500 if name else 1000, control)
        if guide := {"attackers": "vary", "digits": "client"}.get(name):
            save_for_guide(page, guide, ".flb")
    film.save("vary")


NAMES = {"lab": default_run, "guide": steps_of_the_guide, "source": source_of_a_method, "live": live_lab,
         "branch": animation_of_a_branch, "one_change": animation_of_six_runs, "vary": animation_of_curves}


def write(names: list[str], options: Namespace) -> None:
    for name in names:
        with in_jupyterlab(name) as notebook:
            NAMES[name](notebook)
