"""The headlines of the tiles in the page, after real runs. Their arithmetic is tested in `tests/runs`."""

import re

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = "import fedlab_widgets as fl\nlab = fl.Lab(out='runs-headlines')\nlab"
# The experiment, the first two headlines (# is a number), and the picture of disparity or of the method.
CASES = {
    "two groups": ("fl.Experiment(rounds=2)", "Accuracy #%", "Parity gap +# points", "rates"),
    "failed": ("fl.Experiment(local=fl.SGD(lr=1, weight_decay=10, steps=200))", "Accuracy –", "Parity gap –",
               "disparity"),
    "no groups": ("fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), rounds=2)", "Accuracy #%",
                  "Accuracy by client #% to #%", "clients"),
    "personalised": ("fl.recipe('ditto').changed(rounds=2)", "Personalised accuracy #%", "Accuracy by client #% to #%",
                     "clients"),
    "backdoor": ("fl.recipe('backdoor').changed(rounds=2)", "Attack success rate #%", "Accuracy by client #% to #%",
                 "clients"),
    "own view": ("fl.recipe('private-bandits').changed(rounds=4)", "Regret #", "view:")}


@pytest.fixture(scope="module")
def page(shared_notebook):
    shown = shared_notebook("headlines", [CELL])
    shown.wait_for("b.dataset.seq >= 0")
    shown.takes(0)
    return shown


@pytest.mark.parametrize("case", CASES)
def test_at_the_end(page, case):
    experiment, *headlines, middle = CASES[case]
    card = "own" if case == "own view" else "disparity"
    before = page.data()["run"]
    page.kernel(f"lab.form.settings.load({experiment})")
    page.button("Start").click()
    page.wait_for(f"b.dataset.run > {before} && b.dataset.state === '{'failed' if case == 'failed' else 'done'}'")
    page.picture(card)
    page.page.locator(f"[data-card={card}][data-plot^='{middle}']").wait_for()
    values = page.page.locator(".flb-tile:not([data-tile=privacy]) .flb-value").evaluate_all(
        "all => all.map(p => `${p.lastChild.textContent} ${p.firstChild.textContent}`)")
    for shown, wanted in zip(values, headlines, strict=False):
        assert re.fullmatch(re.escape(wanted).replace(r"\#", r"[\d.]+"), shown.strip())
    assert not re.search(r"\b(nan|undefined|null(?! range))\b", page.board().inner_text(), re.I) and not page.broken
