"""A teacher's slides in a browser: keys and clicks, long texts that fit, and a page of paper for each slide."""

import re

import pytest

from fedlab_widgets.course.questions import find
from fedlab_widgets.course.slides import Slide, page

pytestmark = [pytest.mark.browser, pytest.mark.slow]


@pytest.fixture
def slides(chromium, tmp_path):
    long = "".join(f"<p>Sentence {i} of a text that is much too long for one slide.</p>" for i in range(12))
    (tmp_path / "slides.html").write_text(page([
        Slide("A lesson", "<p>Who knows?</p>", opens=True), Slide("Asked", question=find("who-finds-the-border")),
        Slide("Long", long)]), encoding="utf-8")
    context = chromium.new_context(viewport={"width": 1280, "height": 720})
    shown = context.new_page()
    shown.goto((tmp_path / "slides.html").as_uri())
    yield shown
    context.close()


def test_keys_and_clicks_go_through_slides_and_answers(slides):
    def at():
        seen = slides.locator("section:visible")   # the others are hidden
        assert seen.count() == 1
        return seen.locator("h1, h2").inner_text(), slides.locator(".answer").is_visible()

    steps = [at()]
    for key in ("Space", "ArrowRight", "Enter", "PageDown", "ArrowLeft", "Home", "End"):
        slides.keyboard.press(key)
        steps.append(at())
    assert steps == [("A lesson", False), ("Asked", False), ("Asked", True), ("Long", False), ("Long", False),
                     ("Asked", True), ("A lesson", False), ("Long", False)]
    assert slides.url.endswith("#3")
    slides.reload()
    assert at() == ("Long", False)
    slides.keyboard.press("ArrowLeft")
    slides.get_by_role("button", name="Show me").click()
    assert at() == ("Asked", True)
    slides.mouse.click(600, 600)
    assert at() == ("Long", False)


def test_a_long_text_fits(slides):
    slides.keyboard.press("End")
    last = slides.get_by_text("Sentence 11").bounding_box()
    assert last["y"] + last["height"] < 700


def test_each_slide_is_a_printed_page(slides):
    printed = slides.pdf(prefer_css_page_size=True, print_background=True)
    assert len(re.findall(rb"/Type\s*/Page\b", printed)) == 3
