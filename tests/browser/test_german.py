"""The lab in German, whose words are longer: it fits one screen, and the page says nothing in English."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = """import os, fedlab_widgets as fl
os.environ["FEDLAB_LANGUAGE"] = "de"
lab = fl.Lab(fl.Experiment(rounds=3), out="runs-german")
lab"""
# What of the face lies outside the visible part of the notebook, px by its words.
OUT_OF_SIGHT = """() => {
    const panel = document.querySelector('.jp-WindowedPanel-outer').getBoundingClientRect(), out = {};
    for (const e of document.querySelectorAll('.fedlab-lab :is(button, .flb-round, .fls-field, .flb-plot)')) {
        const r = e.getBoundingClientRect(), far = Math.max(r.bottom - panel.bottom, r.right - panel.right);
        if (e.checkVisibility() && !e.closest('.fl-pages') && far > 0.5) out[e.textContent.trim()] = Math.round(far); }
    return out; }"""


def test_the_lab_in_german_fits_one_screen(notebook):
    page = notebook("german", [CELL], width=1366, height=768)
    page.command("filebrowser:activate")
    page.button("Start").wait_for()
    page.takes(0)
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done' && b.dataset.n === '3'")
    page.page.locator(".flb-round", has_text="Runde 3 von 3").wait_for()
    page.page.locator(".flb-plot h4", has_text="Konvergenz").wait_for()
    assert page.page.evaluate(OUT_OF_SIGHT) == {}
