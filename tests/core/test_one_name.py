"""Errors, tables and methods texts call every part by its class's name or its label, and never by a stored key."""

import ast
import re
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import PLACES, beside
from fedlab_widgets.core.spec import index
from fedlab_widgets.core.spec.part import _CATALOGUE
from fedlab_widgets.core.spec.problem import problems_of
from fedlab_widgets.experiments.labels import part_label
from fedlab_widgets.experiments.scenarios import slot_path
from fedlab_widgets.stored.migration import FORMER_KEYS
from fedlab_widgets.studies.sweep_grid import by_name

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]

KEYED = re.compile(
    "|".join(
        rf"\b{slot} = (?:{'|'.join([*keys, *FORMER_KEYS.values()])})\b(?![.(\[]\w|[(\[]| =)"
        for slot, keys in index.SLOTS.items()
    )
)
CONFLICTS = [
    {"privatise": fl.CentralDP()},
    {"privatise": fl.LocalDP(), "aggregate": fl.Median()},
    {"encode": fl.SecureAggregation(), "attack": fl.ALIE()},
    {"schedule": fl.BufferedAsync()},
    {"distribute": fl.OwnModels(), "server": fl.ServerMomentum()},
    {"local": fl.PrivateSGD(), "fairness": fl.Reweigh()},
    {"task": fl.Parkinsons()},
]


@pytest.fixture
def catalogue():
    before = fl.catalogue()
    yield before
    _CATALOGUE.clear()
    _CATALOGUE.update(before)


def letters(text):
    return re.sub("[^a-z0-9]", "", text.lower())


def refusals(part):
    """What is said of a part beside settings that many parts do not fit."""
    for conflict in CONFLICTS:
        try:
            fl.Experiment(**beside(part) | conflict | PLACES[part.slot][1](part))
        except fl.BadInput as error:
            yield from problems_of(error)


def default_parts(catalogue):
    for slot, keys in index.SLOTS.items():
        for cls in (catalogue[slot].get(f"fl.{key}", catalogue[slot][key]) for key in keys):
            if "code_sha256" not in cls.model_fields and not any(f.is_required() for f in cls.model_fields.values()):
                yield cls()


@pytest.mark.release
def test_refusals_name_each_part_and_a_users_subclass_of_it_by_the_class(catalogue):
    named = 0
    for part in default_parts(catalogue):
        own = type("TheUsersOwn", (type(part),), {"__module__": __name__})()
        said = [*refusals(part), *refusals(own)]
        assert [text for text in said if KEYED.search(text) or "the_users_own" in text] == []
        named += any("TheUsersOwn" in text for text in said)
    assert named > 80


def test_rows_and_methods_texts_name_each_part_by_its_class_or_label(catalogue):
    for part in default_parts(catalogue):
        (row,) = by_name(slot_path(part.slot), [part], fl.Experiment())
        assert letters(row) == letters(type(part).__name__)
        assert "_" not in part.name or part.name not in f"{part_label(part)} {part.phrase()}"


def test_no_message_in_the_source_spells_a_key():
    trees = (ast.parse(file.read_text("utf-8")) for file in Path(fl.__file__).parent.rglob("*.py"))
    texts = (node.value for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Constant))
    assert [found[0] for text in texts if isinstance(text, str) and (found := KEYED.search(text))] == []
