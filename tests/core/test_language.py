"""What is translated is still said, what is said on the lab's face is translated, and both have the same values."""

import ast
import json
import re
from pathlib import Path
from string import Formatter

import pytest

import fedlab_widgets
from fedlab_widgets.core.language import LANGUAGES, _catalogue, _file, language, speaking, translate
from fedlab_widgets.experiments.labels import capitalised, part_label, table
from fedlab_widgets.widgets.kit.glossary import GLOSSARY

ROOT = Path(fedlab_widgets.__file__).parent
TRANSLATED = [file.stem for file in LANGUAGES.glob("*.toml")]
QUOTED = r'"((?:[^"\\]|\\.)*)"'


def scripts():
    """The page's scripts that say something by `translate`."""
    texts = [path.read_text(encoding="utf-8") for path in (ROOT / "widgets/static").rglob("*.js")
             if path.parent.name != "uplot"]
    return "\n".join(text for text in texts if "translate(" in text)


@pytest.fixture(scope="module")
def in_python():
    """(all texts in the code, those that are given to `translate` as they stand)"""
    texts, said = set(), set()
    for path in ROOT.rglob("*.py"):
        source = path.read_text(encoding="utf-8")
        for node in ast.walk(ast.parse(source)):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                texts.add(node.value)
            if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "translate" and isinstance(
                    node.args[0], ast.Constant) and path.name != "language.py":
                said.add(node.args[0].value)
    return texts, said


def labels():
    """The English labels of methods, parts, fields and their groups, and of stored results."""
    def found(entry):
        if isinstance(entry, dict):
            return [label for inner in entry.values() for label in found(inner)]
        return entry[:1] if isinstance(entry, list) else [entry]

    parts = [part_label(cls) for shelf in fedlab_widgets.catalogue().values() for cls in shelf.values()]
    results = json.loads((ROOT / "experiments/demonstrations/results.json").read_text(encoding="utf-8"))
    metrics = [label for result in results.values() for label, *_ in result["figures"]]
    others = [label for name in ("methods", "parts", "fields") for label in found(table(name))]
    return parts + metrics + others


def values(sentence):
    return {name for _, name, *_ in Formatter().parse(sentence) if name is not None}


@pytest.mark.slow
@pytest.mark.parametrize("other", TRANSLATED)
def test_no_translation_is_of_a_sentence_that_is_gone(in_python, other):
    texts, _ = in_python
    there = texts | {capitalised(text) for text in (*texts, *labels())} | {*re.findall(QUOTED, scripts())}
    assert {*_catalogue(other)} - there == set()


@pytest.mark.slow
@pytest.mark.parametrize("other", TRANSLATED)
def test_every_sentence_that_is_said_has_a_translation(in_python, other):
    _, said = in_python
    in_page = {*re.findall(r"translate\(" + QUOTED, scripts())}
    in_page |= {word for some in re.findall(r"translated\(([^)]*)\)", scripts()) for word in re.findall(QUOTED, some)}
    assert len(said) > 50 and said - {*_catalogue(other)} == set()
    assert len(in_page) > 50 and in_page - {*_file(other)["page"]} == set(), "sentences of scripts stand in [page]"


@pytest.mark.parametrize("other", TRANSLATED)
def test_a_translation_has_the_values_of_its_sentence(other):
    for sentence, said in _catalogue(other).items():
        one, many = said if isinstance(said, list) else (said, said)
        assert values(many) == values(sentence), sentence
        assert values(one) | {"n"} == values(sentence) | {"n"}, sentence


@pytest.mark.parametrize("other", TRANSLATED)
def test_the_glossary_is_translated(other):
    assert {text for term, word in GLOSSARY.items() for text in (capitalised(term), *word)} <= {*_catalogue(other)}


def test_the_environment_chooses_until_something_else_is_spoken(monkeypatch):
    monkeypatch.delenv("FEDLAB_LANGUAGE", raising=False)
    assert language() == "en" and translate("Pause") == "Pause"
    monkeypatch.setenv("FEDLAB_LANGUAGE", "de_AT.UTF-8")
    assert language() == "de" and translate("Resume") == "Fortsetzen"
    with speaking("en"):
        assert translate("Resume") == "Resume"
    monkeypatch.setenv("FEDLAB_LANGUAGE", "tlh")
    assert translate("{share:.1f}%", share=92.31) == "92.3%", "a language that nobody wrote is English"
