"""The Privacy page of a private run, on a laptop."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = """import fedlab_widgets as fl
lab = fl.Lab(fl.wish("epsilon 3, 2 rounds").experiment, out="runs-privacy")
lab.bar.speed.value = 0.0
lab"""
BROKEN_WORDS = """table => { const walk = document.createTreeWalker(table, NodeFilter.SHOW_TEXT), broken = [];
    while (walk.nextNode()) for (const word of walk.currentNode.data.matchAll(/[a-z]+/gi)) {
        const range = new Range();
        range.setStart(walk.currentNode, word.index);
        range.setEnd(walk.currentNode, word.index + word[0].length);
        if (range.getClientRects().length > 1) broken.push(word[0]);
    } return broken; }"""


def test_it_holds_the_notes_and_breaks_no_word(notebook):
    page = notebook("privacy", [CELL], width=1366, height=768)
    page.button("Start").click(timeout=120_000)
    page.wait_for("b.dataset.state === 'done'")
    page.open_page("Privacy")
    page.page.locator(".fl-pages").get_by_text("times the clipping norm").wait_for(timeout=120_000)
    page.page.locator(".fl-privacy table").scroll_into_view_if_needed()
    assert page.page.locator(".fedlab-lab").get_by_text("times the clipping norm").count() == 1
    assert page.page.locator(".fl-privacy table").evaluate(BROKEN_WORDS) == []
