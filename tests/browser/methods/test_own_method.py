"""A method that is defined in a cell while the lab is open."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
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


def test_the_source_of_a_method_is_edited_in_a_cell_and_trained(notebook):
    shown = notebook("edit-method", [LAB], width=1366, height=768)
    shown.button("Start").wait_for(timeout=120_000)
    shown.set("Method", "SCAFFOLD")
    shown.button("More").click()
    shown.button("Edit this method").click()
    code = shown.page.locator("pre.fl-source", has_text="class MyScaffold").text_content()
    shown.kernel(code.replace("correction = c - c_i", "correction = 0.5 * (c - c_i)"))
    shown.page.locator("[data-key=method] option", has_text="MyScaffold").wait_for(state="attached")
    shown.set("Method", "MyScaffold")
    shown.until_in_kernel("lab.experiment.local == MyScaffold(epochs=2) and not lab.experiment.local.corrections")
    shown.page.locator("pre.fl-source", has_text="0.5 * (c - c_i)").wait_for()
    shown.button("Start").click()
    shown.wait_for("b.dataset.state === 'done'", 180)
