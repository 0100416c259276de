"""The three answers as they stand in the page, after real runs. Their arithmetic is in `runs/test_answers.py`."""

import re

import pytest

pytestmark = [pytest.mark.browser]
CELL = """import numpy as np
import fedlab_widgets as fl

def people(n, **shares):
    "So many of each group, of whom a share is hired; the one column tells who, so that the model is always right."
    y = np.concatenate([np.arange(n) < share * n for share in shares.values()])
    task = fl.from_arrays(2.0 * y[:, None] - 1, np.where(y, "yes", "no"), np.repeat([*shares], n))
    return fl.Experiment(task=task, partition=fl.IID(clients=2), net=fl.Logistic(), local=fl.SGD(lr=1), rounds=3)

lab = fl.Lab(out='runs-answers')
lab"""
GOOD = "# % right Always giving the commonest answer would be right for # %."
CLEAR = "No With # people the difference is between # and # points (95 % interval)."
ADULT = ("# % right Always giving the commonest answer would be right for 76.4 %.",
         "Women, by # points # % of women are predicted to earn over 50,000 dollars, and # % of men.",
         CLEAR.replace("#", "6,508", 1))
ENDS = {
    "done, two groups": ("fl.Experiment(rounds=2)", *ADULT),
    "failed": ("fl.Experiment(local=fl.SGD(lr=1, weight_decay=10, steps=200))",
               *["The run ended before the first answer."] * 3),
    "no groups": (
        "fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), rounds=3)", GOOD,
        "No client clearly The lowest is client #. The model is right for # % of its # rows, and for # % of the "
        "others'.", "Yes With # rows, the lowest of 3 clients may be that by luck."),
    "own data": ("people(1000, young=1, old=0)", GOOD,
                 "“old”, by 100.0 points 0.0 % of “old” get the answer “yes”, and 100.0 % of “young”.", CLEAR),
    "three groups": (
        "people(1000, a=0.5, b=1, c=0)", GOOD, "“c”, by 100.0 points 0.0 % of “c” get the answer “yes”, and 100.0 % of "
        "“b”. Of 3 groups these two are furthest apart.", CLEAR),
    "fewer than 50 people": ("people(70, woman=0, man=1)", GOOD.replace("#", "# to 100", 1),
                             "Women, by # to 100 points 0.0 % of women get the answer “yes”, and 100.0 % of men.",
                             CLEAR),
    "within chance": ("people(1000, a=0.5, b=0.5)", GOOD,
                      "No clear difference # % of “*” get the answer “yes”, and # % of “*”.",
                      "Yes With # people it could as well be # points the other way."),
    "everybody alike": (
        "fl.Experiment(local=fl.SGD(weight_decay=2), rounds=2)",
        "76.4 % right But it gives everybody the same answer.",
        "Nobody 0.0 % of each group are predicted to earn over 50,000 dollars.", "There is no difference."),
}


@pytest.fixture(scope="module")
def page(shared_notebook):
    shown = shared_notebook("answers", [CELL])
    shown.wait_for("b.dataset.seq >= 0")
    return shown


def stand(page, *answers):
    """Wait for these words beneath the questions; # is any number, * any letter."""
    from playwright.sync_api import expect

    wanted = [re.escape(text).replace(r"\#", r"[\d.,]+").replace(r"\*", ".").replace(r"\ ", r"\s*") for text in answers]
    expect(page.page.locator(".flb-answers li")).to_have_text([re.compile(rf"\?{text}$") for text in wanted],
                                                              timeout=30_000)


def test_before_the_first_run_while_it_goes_and_when_it_is_stopped(page):
    stand(page, *["Press Start to find out."] * 3)
    page.takes(30)
    page.button("Start").click()
    stand(page, *ADULT)
    assert page.data()["state"] == "running"
    page.button("Stop").click()
    page.wait_for("b.dataset.state === 'stopped'")
    right = page.kernel("print(f'{100 * lab.run.history.accuracy.dropna().iloc[-1]:.1f}')").strip()
    stand(page, ADULT[0].replace("#", right), *ADULT[1:])


@pytest.mark.parametrize("case", ENDS)
def test_at_the_end(page, case):
    experiment, *answers = ENDS[case]
    before = page.data()["run"]
    page.takes(0)
    page.kernel(f"lab.form.show({experiment})")
    page.button("Start").click()
    page.wait_for(f"b.dataset.run > {before} && b.dataset.state === '{'failed' if case == 'failed' else 'done'}'")
    stand(page, *answers)
