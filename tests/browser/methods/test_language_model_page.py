"""DistilGPT-2 in a real JupyterLab. It is downloaded, so the test is slow."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = """import fedlab_widgets as fl
model = "distilbert/distilgpt2"
texts = [f"Order {n} left the warehouse on day {n % 28 + 1}, and it should reach you within {n % 5 + 2} working days."
         for n in range(300)]
lab = fl.Lab(fl.Experiment(task=fl.from_texts(texts, tokenizer=model), partition=fl.IID(clients=2), rounds=2,
                           net=fl.LoRA(of=fl.HuggingFace(path=model)), local=fl.AdamW(lr=3e-3, steps=8, batch=8)))
lab"""


def test_progress_stop_and_results(notebook):
    page = notebook("language", [CELL], width=1366, height=768)
    page.board().wait_for(timeout=180_000)
    page.button("Start").click()
    page.wait_for("/clients done, step \\d of 8/.test(b.textContent)", 300)
    page.button("Stop").click()
    page.wait_for("b.dataset.state === 'stopped'")
    assert page.points() == 0   # it did not wait for the end of the round
    page.button("Resume").click()
    page.wait_for("/evaluating: \\d+%/.test(b.textContent)", 300)
    page.wait_for("b.dataset.state === 'done'", 300)
    panel = page.page.locator(".fl-made")
    panel.get_by_text("after round 2").wait_for()
    assert panel.get_by_text("before training").is_visible() and panel.evaluate("p => p.scrollHeight <= p.clientHeight")
    page.wait_for("/Perplexity/.test(b.textContent)", 30)
    page.picture("communication")
    page.wait_for("/% of full fine-tuning/.test(b.textContent)", 30)
