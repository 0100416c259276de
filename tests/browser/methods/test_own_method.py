"""A method that is defined in a cell while the lab is open."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.slow]
LAB = """import fedlab_widgets as fl
lab = fl.Lab(fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), local=fl.SGD(epochs=2), rounds=2,
                           method=fl.FedProx()))
lab.bar.speed.value = 0.0
lab"""
METHOD = '''
class Decay(fl.Method):
    """Lower the learning rate from the server."""
    factor: float = 0.8

    def before(self, server):
        server.send(lr=self.lr * self.factor ** server.round)
        server.log(step_size=self.lr * self.factor ** server.round)

    def train(self, model, loader, client):
        return self.sgd(model, loader, lambda x, y: client.loss(model, x, y), lr=client.received["lr"])
'''


def test_it_appears_in_the_menu_runs_and_its_log_is_plotted(notebook):
    shown = notebook("own-method", [LAB], width=1366, height=900)
    shown.button("Start").wait_for(timeout=120_000)
    shown.kernel(METHOD)
    shown.page.locator("[data-key=method] option", has_text="Decay").wait_for(state="attached")
    shown.set("Method", "Decay")
    shown.until_in_kernel("lab.experiment.local == Decay(epochs=2)")
    shown.button("Start").click()
    shown.wait_for("b.dataset.state === 'done'", 180)
    shown.open_page("Method state")
    shown.page.locator(".fl-inside-method figure", has_text="Step_size").locator("svg.fv").wait_for()
    shown.set("Method", "FedAvg")
    shown.until_in_kernel("lab.experiment.local == fl.SGD(epochs=2)")
