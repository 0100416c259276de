"""Watch it learn, in a page: pictures follow a run, a client is seen large, and a reload keeps both."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.slow]
CELL = """import fedlab_widgets as fl
from fedlab_widgets.widgets.lab.boundary import Boundary
panel = Boundary()
for event in fl.stream(fl.Experiment(task=fl.Points(), partition=fl.ByFeature(clients=6), rounds=3)):
    panel.hear(event)
    panel.flush()
panel"""


@pytest.mark.parametrize("reload", [False, pytest.param(True, marks=pytest.mark.release)])
def test_a_client_is_seen_large_and_a_reload_keeps_it(notebook, reload):
    shown = notebook("border", [CELL], width=1000)
    page = shown.page
    title, client = page.locator(".flb-plane h4").first, page.get_by_role("button", name="client 0: in round 3")
    page.get_by_role("img", name="Global model, round 3: in round 3 it predicts orange on").wait_for()
    assert page.locator(".flb-small button").count() == 6
    client.focus()
    page.keyboard.press("Enter")
    page.get_by_role("img", name="client 0, before aggregation").wait_for()
    assert client.get_attribute("aria-pressed") == "true"
    if reload:
        shown.save()
        shown.ready()
        page.get_by_role("img", name="client 0, before aggregation").wait_for()
    client.click()
    page.get_by_role("img", name="Global model, round 3").wait_for()
    assert title.inner_text() == "Global model, round 3"
