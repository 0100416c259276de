"""A lesson that was run and saved can be read after its server has restarted."""

import pytest

from ..opener import opener
from ..servers import jupyterlab

pytestmark = [pytest.mark.browser, pytest.mark.release]
TEXTS = r"""
[mean]
question = 'What is the **weighted** mean $\frac{1}{n} \sum_k n_k w_k$ of 2 and 6, with 1 and 3 samples?'
answer = 5
explain = "Larger clients count more."

[sent]
question = "What does a client send?"
choices = ["its samples", "its model"]
answer = "its model"

[why]
question = "Why does `2**32` not fit into four bytes?"
"""
PHRASES = ("with 1 and 3 samples?", "What does a client send?", "its samples", "Why does 2**32 not fit", "Drag")
CELLS = [
    "import fedlab_widgets as fl",
    *(f"fl.ask({name!r}, texts='texts')" for name in ("mean", "sent", "why")),
    "fl.AttackPlayground()",
]


def visible_text(page):
    page.settle()
    return "\n".join(page.page.locator(".jp-NotebookPanel:visible .jp-OutputArea").all_inner_texts())


def assert_each_shows_once(text):
    assert [text.lower().count(phrase.lower()) for phrase in PHRASES] == [1] * len(PHRASES), text
    assert "Error displaying" not in text and "Loading widget" not in text


def test_questions_show_once_live_and_reopened(chromium, warm_kernel, tmp_path):
    root = tmp_path / "root"
    (root / "texts").mkdir(parents=True)
    (root / "texts/week.toml").write_text(TEXTS, encoding="utf-8")
    with jupyterlab(tmp_path, kernel=warm_kernel) as server, opener(chromium, *server) as notebook:
        page = notebook("lesson", CELLS, height=1400)
        page.page.locator(".fl-playground figure[data-aggregate]").first.wait_for()
        page.page.locator(".fl-ask textarea").wait_for()
        assert_each_shows_once(visible_text(page))
        page.save()

    with jupyterlab(tmp_path, kernel=warm_kernel) as server, opener(chromium, *server) as notebook:
        page = notebook("lesson", height=1400, run=False)
        page.page.get_by_text("model not found").last.wait_for(state="attached")
        assert_each_shows_once(visible_text(page))
        assert page.page.locator(".fl-ask-saved mfrac").is_visible()
