"""Specs print as one would write them, and `help` and Tab list what a user needs."""

import pydoc
import re
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
import torch
from IPython.lib.pretty import pretty
from pydantic import Field

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import parts_in
from fedlab_widgets.experiments.recipes import BOOK

from . import completions

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]


def evaluated(code):
    return eval(code, {name: getattr(fl, name) for name in re.findall(r"(\w+)\(", code)})


@pytest.mark.parametrize(
    "code",
    [
        "Median()",
        "SGD(steps=5)",
        "SGD(batch=None)",
        "CentralDP()",
        "CentralDP(noise_multiplier=1.0)",
        "Evaluation(every=5)",
        "FedProx()",
        "FedProx(mu=0.5, aggregate=Krum())",
        "Experiment()",
        "Experiment(task=Digits(), partition=IID(clients=3), rounds=2)",
    ],
)
def test_a_spec_prints_as_it_was_written(code):
    spec = evaluated(code)
    assert repr(spec) == str(spec) == pretty(spec) == code


def test_a_default_is_left_out_even_if_it_was_given():
    assert repr(fl.Krum(f=fl.Krum().f)) == "Krum()"


def test_the_text_of_every_recipes_parts_makes_them_again():
    for recipe in BOOK.values():
        for spec in (recipe.experiment.evaluate, *parts_in(recipe.experiment)):
            if "=<" not in repr(spec):
                assert evaluated(repr(spec)) == spec


def test_a_notebook_breaks_a_long_call_into_its_arguments():
    experiment = fl.Experiment(
        task=fl.Digits(), partition=fl.Dirichlet(clients=7, alpha=0.2), local=fl.SGD(lr=0.3, momentum=0.5), rounds=2
    )
    assert len(pretty(experiment).splitlines()) == 6
    assert evaluated(pretty(experiment)) == experiment


def test_data_show_only_their_size():
    x, y = np.arange(80, dtype="float32").reshape(40, 2) % 7, np.arange(40) % 2
    frame = pd.DataFrame({"a": x[:, 0], "b": x[:, 1], "y": y})
    dataset = torch.utils.data.TensorDataset(torch.tensor(x), torch.tensor(y))
    tasks = {
        "from_arrays": fl.from_arrays(x, y, name="toy", validation=0.1),
        "from_frame": fl.from_frame(frame, "y", name="toy", validation=0.1),
        "from_datasets": fl.from_datasets(dataset, name="toy", validation=0.1),
    }
    for reader, task in tasks.items():
        assert repr(task) == f"{reader}(<40 × 2 values>, name='toy', validation=0.1)"
    assert repr(fl.Writing(prompt="secret")) == "Writing(prompt=<6 characters>)"


def test_a_users_class_prints_and_lists_what_it_adds():
    class Tilted(fl.Median):
        size: int
        layers: list[str] = Field(default_factory=list)
        prior: Any = None

        def helper(self):
            pass

    assert repr(Tilted(size=2)) == "Tilted(size=2)"
    assert repr(Tilted(size=2, prior=np.ones(2))) == "Tilted(size=2, prior=array([1., 1.]))"
    assert {*dir(Tilted(size=2))} - {*dir(fl.Median())} == {"size", "layers", "prior", "helper"}
    assert "finish" in dir(Tilted)


def test_a_users_own_repr_is_kept():
    class Terse(fl.Median):
        def __repr__(self):
            return "terse"

    assert str(Terse()) == pretty(Terse()) == "terse"


def test_tab_lists_fields_and_what_users_call():
    assert {*dir(fl.SGD())} == {*fl.SGD.model_fields, "name", "slot", "private"}
    assert "load" in dir(fl.Digits()) and "download" not in dir(fl.Digits())
    assert "download" in dir(fl.CIFAR10())
    names = {*dir(fl.Experiment())}
    assert {"rounds", "method", "changed", "to_python"} <= names
    assert not {"model_dump", "copy", "draft"} & names


@pytest.mark.parametrize(
    "part, base, hook", [(fl.Krum, fl.Aggregate, "finish"), (fl.SGD, fl.Local, "train"), (fl.FedLC, fl.Method, "after")]
)
def test_help_documents_hooks_on_the_base_class(part, base, hook):
    heading = f"|  {hook}("
    assert heading in pydoc.plain(pydoc.render_doc(base))
    assert heading not in pydoc.plain(pydoc.render_doc(part))


def test_tab_offers_the_names_that_the_lessons_and_guides_use():
    assert completions.FILE.read_text("utf-8") == completions.text(), "run python -m tests.regenerate reference"
    assert {"Sites", "Learner", "decompose", "CentralDP", "FedRoD", "attack"} <= {*dir(fl)}
