"""*Edit this method* shows `fl.source` of whatever is chosen."""

import re
from html import unescape

import pytest

import fedlab_widgets as fl


def shown(lab):
    found = re.search(r"<pre.*?>(.*)</pre>", lab.edit_method.text.value, re.S)
    return found and unescape(found[1])


def refusal(lab):
    return "".join(re.findall(r'<p role="status">(.*?)</p>', lab.edit_method.text.value))


@pytest.mark.slow
def test_it_follows_the_settings(tmp_path):
    setting = fl.Experiment(task=fl.Adult(), partition=fl.IID(clients=10))
    lab = fl.Lab(setting.changed(method=fl.FedProx(mu=0.3)), out=tmp_path)
    assert shown(lab) is None
    lab.edit_method.button.click()
    assert shown(lab) == fl.source(fl.FedProx(mu=0.3))
    lab.form.settings.load(setting.changed(aggregate=fl.Krum(f=1)))
    assert shown(lab) == fl.source(fl.Krum(f=1)) and not refusal(lab)
    lab.form.settings.load(setting.changed(fairness="reweigh"))
    assert shown(lab) == fl.source(fl.Reweigh()) and not refusal(lab)
    for changes in ({"aggregate": fl.TrimmedMean()}, {"method": fl.FedYogi()},
                    {"fairness": "fair_batch", "name": "mine"}):
        e = setting.changed(**changes)
        lab.form.settings.load(e)
        assert shown(lab) == fl.source(fl.FedAvg()) and e.method.label in refusal(lab)
    lab.edit_method.button.click()
    assert lab.edit_method.text.value == ""
    lab.retire()
