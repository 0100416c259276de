"""The questions of the course in a browser: clicks, keys, and an answer that is there when the cell runs again."""

import json

import pytest

axe_playwright = pytest.importorskip("axe_playwright_python.sync_playwright",
                                     reason="axe-playwright-python is not installed")
pytestmark = [pytest.mark.browser, pytest.mark.slow]
TEXTS = """
[mean]
question = "Client A has 1 row and says 2. Client B has 3 rows and says 6. What is their **weighted mean**?"
answer = 5
hints = ["Multiply each value by its rows first.", "(1 × 2 + 3 × 6) / 4"]
explain = "(2 + 18) / 4 = 5. Who has more rows counts more."

[sent]
question = "What does a client send to the server?"
choices = ["its rows", "its model", "its accuracy"]
answer = "its model"
hints = ["What must not leave the device?"]
explain = "Only weights travel."

[stays]
question = "What stays on the device?"
choices = ["the rows", "the labels", "the model after training"]
answer = ["the rows", "the labels"]
hints = ["What does the server need?"]
explain = "The server gets a model, and nothing that it was trained on."

[code]
question = "Write `weighted_mean(rows, values)`: the mean of all values, each counted as often as its client has rows."
check = "weighted_mean"
solution = '''
def weighted_mean(rows, values):
    return sum(n * v for n, v in zip(rows, values)) / sum(rows)
'''
hints = ["Multiply each value by its rows first."]
explain = "Who has more rows counts more."
"""


CHECK = """
def weighted_mean(answer):
    if answer([1, 3], [2, 6]) != 5:
        return f"with rows [1, 3] and values [2, 6] it gives {answer([1, 3], [2, 6]):g}, and the weighted mean is 5"
"""


def hard_to_use(page):
    """What axe finds grave in the questions."""
    found = axe_playwright.Axe().run(page.page, context=".fl-ask").response["violations"]
    return [(one["id"], one["nodes"][0]["html"]) for one in found if one["impact"] in ("serious", "critical")]


@pytest.fixture
def questions(server):
    """The folder of the notebook, with questions in `own/texts` and no answers yet."""
    root = server[1]
    for folder in ("texts", "checks"):
        (root / "own" / folder).mkdir(parents=True, exist_ok=True)
    (root / "own/texts/average.toml").write_text(TEXTS, encoding="utf-8")
    (root / "own/checks/average.py").write_text(CHECK, encoding="utf-8")
    yield root
    (root / "answers.json").unlink(missing_ok=True)


def test_questions_in_a_notebook(notebook, questions):
    page = notebook("ask", [f"import fedlab_widgets as fl\nfl.ask({name!r}, texts='own/texts')" for name in (
        "mean", "sent", "stays")], width=1366, height=768)
    field = page.page.get_by_label("Your answer")
    field.wait_for(timeout=60_000)
    field.fill("4")
    field.press("Enter")
    page.page.get_by_text("Not yet. ").wait_for()
    assert page.page.get_by_text("Hint: Multiply each value").count() == 1
    page.button("its rows").click()
    page.page.get_by_text("What must not leave the device?").wait_for()
    for choice in ("the rows", "the labels"):
        page.page.get_by_label(choice, exact=True).check()
    assert hard_to_use(page) == []
    field.fill("5")
    field.press("Enter")
    page.page.get_by_text("Correct. (2 + 18)").wait_for()
    cells = page.page.locator(".jp-Cell").count()
    page.button("its model").focus()
    for key in ("b", "d", "d", "Enter"):
        page.page.keyboard.press(key)
    assert page.page.locator(".jp-Cell").count() == cells, "keys are the question's"
    page.page.get_by_text("Correct. Only weights travel.").wait_for()
    page.page.locator(".fl-ticks").get_by_role("button", name="Check").click()
    page.page.get_by_text("Correct. The server gets").wait_for()
    page.command("apputils:change-theme", theme="JupyterLab Dark")
    page.page.wait_for_function("document.body.dataset.jpThemeLight === 'false'")
    page.settle()
    assert hard_to_use(page) == []
    kept = json.loads((questions / "answers.json").read_text(encoding="utf-8"))["questions"]
    assert [[one["answer"] for one in kept[name]["tries"]] for name in ("mean", "sent", "stays")] == [
        ["4", "5"], ["its rows", "its model"], ["the rows, the labels"]]
    page.run_all()
    page.page.get_by_text("Correct. Only weights travel.").wait_for()
    assert field.input_value() == "5" and page.broken == []

    page.replace("def weighted_mean(rows, values):\n    return sum(values) / len(rows)\n"
                 "fl.ask('code', weighted_mean, texts='own/texts')")
    page.page.get_by_text("With rows [1, 3] and values [2, 6] it gives 4").wait_for(timeout=60_000)
    page.button("Show me").click()
    page.page.locator(".fl-ask pre").wait_for()
