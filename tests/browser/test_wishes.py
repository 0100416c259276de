"""The box for search and requests, and the tuning page, in a real browser."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELLS = ["import fedlab_widgets as fl\nlab = fl.Lab(out='runs-wishes')\nlab"]


def test_search_ask_choose_and_undo(notebook):
    shown = notebook("wishes", CELLS, width=1366, height=768)
    page = shown.page
    box, reply = page.get_by_role("combobox", name="Search or ask"), page.locator(".fl-search-reply")

    def ask(text, answer):
        box.fill(text)
        box.press("Enter")
        reply.get_by_text(answer).first.wait_for(timeout=120_000)

    shown.more()
    box.fill("Byzantine", timeout=180_000)
    page.locator(".fl-search li", has_text="Krum").first.wait_for(timeout=120_000)
    for key in ("ArrowDown", "ArrowDown", "Enter"):
        box.press(key)
    reply.get_by_text("Aggregator: Mean →").wait_for()
    reply.get_by_role("button", name="Undo").click()
    reply.get_by_role("button", name="Undo").wait_for(state="hidden")

    ask("20 clients, Dirichlet 0.1, Krum, central DP", "cannot be combined")
    reply.get_by_role("button", name="Keep Krum, use DP-SGD").click()
    reply.get_by_role("button", name="Undo").wait_for()
    chosen = shown.kernel("e = lab.experiment; print(e.aggregate.name, e.local.name, e.local.epsilon)")
    assert chosen.split() == ["krum", "private_sgd", "3.0"]
    reply.get_by_role("button", name="Undo").click()
    reply.get_by_role("button", name="Undo").wait_for(state="hidden")

    box.fill("batch size")
    box.press("Enter")
    page.get_by_label("Batch size").first.wait_for()
    ask("digits, iid, learning rate 0.001, nine rounds, warm up for 5 rounds", "Not applied: “warm up for 5 rounds”")
