"""The page "Audit predictions" in a browser: what is refused is said where one has just pressed."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = """import pandas as pd
from fedlab_widgets.widgets.audit.audit_tab import AuditTab
rows = pd.DataFrame({"sex": ["woman", "man"] * 20, "loan_granted": ["no", "yes", "yes", "yes"] * 10})
tab = AuditTab()
tab.chooser.show(rows.assign(repaid=["yes", "no"] * 20), "loans.csv")
tab"""


def test_a_refusal_stands_beside_the_button(notebook):
    page = notebook("audit-refused", [CELL], width=1366, height=768)
    button = page.button("Run the audit")
    button.click(timeout=60_000)
    said = page.page.get_by_role("alert")
    said.wait_for()
    beside, at = said.bounding_box(), button.bounding_box()
    assert said.inner_text() == "no prediction column is selected; choose it above"
    assert beside["x"] >= at["x"] + at["width"] and abs(beside["y"] - at["y"]) < at["height"]
    button.click()   # nothing lies over it
