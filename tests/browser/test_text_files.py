"""Choosing one's own text files and a language model in the lab, without writing code."""

import pytest

from ..tiny_language import tiny_model, tiny_texts

pytestmark = [pytest.mark.browser, pytest.mark.release]


def test_from_the_menu_to_a_perplexity(notebook, tmp_path):
    (tmp_path / "texts").mkdir()
    for seed, name in enumerate(("ann", "bo", "cy")):
        (tmp_path / "texts" / f"{name}.txt").write_text(" ".join(tiny_texts(200, seed)))
    model = tiny_model(tmp_path / "model", layers=1, positions=256)
    page = notebook("text", ["import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(rounds=2))\nlab"], height=1700)
    page.set("Dataset", "Your text files")
    page.page.get_by_text("file or folder is empty").first.wait_for()
    for label, value in (("file or folder", tmp_path / "texts"), ("tokenizer (model name)", model)):
        field = page.page.get_by_label(label).and_(page.page.locator("input")).first
        field.fill(str(value))
        field.press("Enter")
    page.page.get_by_text("is empty; give").first.wait_for(state="hidden", timeout=120_000)
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done' && /Perplexity/.test(b.textContent)", 120)
