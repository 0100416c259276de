"""Only the table of changes knows what a revision's number means."""

import ast
import re
from functools import cache
from pathlib import Path

import pytest

import fedlab_widgets
from fedlab_widgets.compat.revisions import REVISION, Change, revision_of

ROOT = Path(fedlab_widgets.__file__).parent
TABLE = ROOT / "compat" / "revisions.py"


@cache
def sources():
    return {path: path.read_text(encoding="utf-8") for path in ROOT.rglob("*.py") if path != TABLE}


def is_revision(node):
    if isinstance(node, ast.Call):
        node = node.func
    name = getattr(node, "id", None) or getattr(node, "attr", "")
    return name.lower().endswith(("revision", "revision_of"))


def is_key(node):
    return isinstance(node, ast.Constant) and node.value == "revision"


def bypasses_table(node):
    """Whether this compares a revision, tests or computes with it, spells its number, or reads it from settings."""
    match node:
        case ast.Compare() | ast.BoolOp() | ast.BinOp() | ast.UnaryOp():
            return any(map(is_revision, ast.iter_child_nodes(node)))
        case ast.If(test=test) | ast.IfExp(test=test) | ast.While(test=test):
            return is_revision(test)
        case ast.comprehension(ifs=tests):
            return any(map(is_revision, tests))
        case ast.keyword(arg="revision", value=ast.Constant(value=int())):
            return True
        case ast.Call(func=ast.Attribute(attr="get"), args=[key, *_]) | ast.Subscript(slice=key):
            return is_key(key)
    return False


def bypasses(source):
    return [ast.unparse(node) for node in ast.walk(ast.parse(source)) if bypasses_table(node)]


@pytest.mark.slow
def test_no_code_outside_the_table_compares_revisions():
    mentions = {path: text for path, text in sources().items() if re.search(r"revision(?!s)|REVISION", text)}
    assert [(path.name, code) for path, text in mentions.items() for code in bypasses(text)] == []


@pytest.mark.parametrize(
    "code",
    [
        "world.revision >= 6",
        "LATEST > revision_of(settings)",
        "not world.revision",
        "revision or other",
        "a if revision else b",
        "[run for run in runs if run.revision]",
        "REVISION - 1",
        "replace(world, revision=1)",
        "settings.get('revision', 0)",
        "settings['revision']",
    ],
)
def test_a_bypass_is_found(code):
    assert bypasses(code)


def test_every_change_is_used_and_every_use_is_in_the_table():
    used = {name for text in sources().values() for name in re.findall(r"Change\.([A-Z_0-9]+)\b(?!`)", text)}
    assert used == set(Change.__members__)


def test_a_change_applies_from_its_revision_on():
    for change in Change:
        assert change.applies_to(change.revision)
        assert change.applies_to(REVISION)
        assert not change.applies_to(change.previous_revision)
        assert not change.applies_to(revision_of({}))
