"""Values that are planted in the data and in every field that can hold data reach no output that may be shared."""

import base64
import gzip
import json
import re
from functools import partial
from types import SimpleNamespace

import numpy as np
import pandas as pd
import pytest
from pydantic import Field

import fedlab_widgets as fl
from fedlab_widgets.experiments.wishes.language_model import _prompt
from fedlab_widgets.runs import trackers
from fedlab_widgets.runs.report.differences import differing, settings
from fedlab_widgets.runs.report.run_names import choice_text
from fedlab_widgets.widgets.share.menus import stated
from fedlab_widgets.widgets.state.settings.choice_words import worded_choices

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
X = np.random.default_rng(0).uniform(10, 90, size=(60, 3)).round(4)
X[:2] = [[17.7171, 27.7272, 37.7373], [47.7474, 57.7575, 67.7676]]
Y, ROW, NOTE = np.arange(60) % 2, tuple(X[0].tolist()), "Zebedee has measles"
PLANTED = re.compile(r"(?<![\d.])([1-6])7\.7\1[67]|Zebedee")
BASE = fl.Experiment(task=fl.from_arrays(X, Y), partition=fl.IID(clients=2), net=fl.Logistic(), rounds=2,
                     local=fl.SGD(epochs=1))
K_MEANS = fl.recipe("k-means").changed(task=BASE.task, partition=BASE.partition, rounds=2, net=fl.Centres(clusters=2))


class Anchored(fl.Method):
    rows: tuple[tuple[float, ...], ...] = ()
    note: str = ""
    age: float = Field(0.0, repr=False)


class Nudged(fl.Mean):
    towards: tuple[float, ...] = ()


def train(model, loader, client, anchor=(0.0,), hint=""):
    pass


def closure():
    rows = X[:2].copy()
    return lambda model, loader, client: {"rows": len(rows)}


def texts_of(e, base):
    """What is said of an experiment before it runs."""
    parts = [part.phrase() for part in (e.net, e.local, e.aggregate)]
    stored = settings(json.loads(e.to_json()))
    return [stated(e), stored, [choice_text(stored, path) for path in stored], worded_choices(base, e), *parts,
            trackers._settings(SimpleNamespace(experiment=e)), _prompt("faster", (), e)]


def unpacked(page):
    """The data of a page, and each buffer in it as numbers."""
    content = gzip.decompress(base64.b64decode(re.search(r"H4sI[\w+/]+=*", page.read_text("utf-8"))[0])).decode()
    buffers = [base64.b64decode(each) for message in json.loads(content)["messages"] for each in json.loads(message)[1]]
    return [content, *(np.frombuffer(each[:len(each) // 8 * 8], dtype).tolist() for each in buffers
                       for dtype in (np.float32, np.float64))]


def found(outputs):
    return [text[max(hit.start() - 60, 0):hit.end()] for text in map(str, outputs) if (hit := PLANTED.search(text))]


CASES = {
    "centres": lambda: (K_MEANS, {"net.init": X[:2]}),
    "method": lambda: (BASE.changed(local=fl.part(Anchored)()),
                       {"local.rows": X[:2].tolist(), "local.note": NOTE, "local.age": ROW[0]}),
    "keywords": lambda: (BASE.changed(local=train), {"local.anchor": ROW, "local.hint": NOTE}),
    "part": lambda: (BASE.changed(aggregate=fl.part(Nudged)()), {"aggregate.towards": ROW}),
    "partial": lambda: (BASE, {"local": partial(train, anchor=ROW, hint=NOTE)}),
    "closure": lambda: (BASE, {"local": closure()}),
    "frame": lambda: (BASE, {"task": fl.from_frame(pd.DataFrame(X).assign(y=Y, note=[NOTE, "-"] * 30), "y",
                                                   test=pd.DataFrame(X[:10]).assign(y=Y[:10], note=NOTE))}),
    "template": lambda: (fl.recipe("dp-opt"), {"local.template": NOTE + " {examples}", "task.secret": NOTE}),
}


@pytest.mark.parametrize("case", CASES)
def test_labels_menus_and_tracker_parameters(case):
    base, changes = CASES[case]()
    assert not found(texts_of(base.changed(**changes), base))


@pytest.mark.slow
@pytest.mark.parametrize("case", ["centres", "method", "partial", "frame"])
def test_pages_reports_and_sweeps(case, tmp_path):
    base, changes = CASES[case]()
    runs = [fl.run(e, tmp_path / name) for name, e in (("base", base), ("planted", base.changed(**changes)))]
    if case not in ("centres", "frame"):
        runs.append(runs[0].branch(1, out=tmp_path / "branch", **changes))
    sweep = fl.sweep(base, {path: [value] for path, value in changes.items()}, seeds=1, out=tmp_path / "sweep")
    comparison = fl.compare(runs)
    outputs = [*unpacked(comparison.save_page(tmp_path / "runs.html")), comparison.figure.to_json(),
               *unpacked(sweep.save_page(tmp_path / "sweep.html")), sweep.to_latex(), sweep.methods_text(),
               sweep.data.to_csv(), *(run.methods_text() for run in runs), runs[-1].figure("convergence").figure,
               runs[1].privacy_report()]
    if case != "frame":   # a table's model needs its categories
        outputs.append((runs[1].save_model(tmp_path / "model") / "model.json").read_text("utf-8"))
    assert not found(outputs)


@pytest.mark.slow
def test_values_of_one_shape_stay_apart(tmp_path):
    a, b = (K_MEANS.changed(**{"net.init": rows}) for rows in (X[:2], X[2:4]))
    assert differing([settings(json.loads(e.to_json())) for e in (a, b)]) == ["net.init"]
    assert differing([settings(json.loads(a.to_json())) for _ in range(2)]) == []
    sweep = fl.sweep(K_MEANS, {"net.init": [X[:2], X[2:4]]}, seeds=1, out=tmp_path / "sweep", workers=1)
    assert sweep.axes == {"net.init": ("2 × 3 values (1)", "2 × 3 values (2)")}
    assert not found([fl.sweep(a, {"rounds": [1]}, seeds=1, out=tmp_path / "shared").to_latex()])


def test_index_lists_of_one_shape_stay_apart():
    both = (BASE.changed(partition=lists) for lists in ([[0, 1], [2, 3]], [[0, 2], [1, 3]]))
    assert differing([settings(json.loads(e.to_json())) for e in both]) == ["partition.version"]


def test_ordinary_settings_and_code_keep_their_values():
    assert "0.9, 0.99" in stated(BASE.changed(local=train).changed(**{"local.anchor": (0.9, 0.99)}))
    assert "0.125" in stated(fl.recipe("heterofl").changed(**{"local.widths": (1, 0.5, 0.25, 0.125)}))
    assert found([K_MEANS.changed(**{"net.init": X[:2]}).to_json()])
