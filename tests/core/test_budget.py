"""Code outside `parts/` asks a part for its facts instead of checking its class or probing for attributes.

The limits are today's counts. Lower them when you remove such a check; never raise them.
"""

import ast
from functools import cache
from pathlib import Path

import pytest

import fedlab_widgets as fl

ROOT = Path(fl.__file__).parent
FOLDERS = {"parts", "contrib"}
MOST_CHECKS, MOST_PROBES = 49, 74
PART_VARIABLES = {*"task net partition schedule sampler distribute local personalise encode network attack privatise "
                   "aggregate server topology probe part mechanism codec rule of then inner".split()}

pytestmark = pytest.mark.slow


@cache
def calls():
    """(place, function, first argument, second argument, the file's imported parts) of each call of a built-in."""
    parts = {cls.__name__ for shelf in fl.catalogue().values() for cls in shelf.values()}
    found = []
    for path in (path for path in ROOT.rglob("*.py") if path.relative_to(ROOT).parts[0] not in FOLDERS):
        source = path.read_text(encoding="utf-8")
        if not any(name in source for name in ("isinstance", "issubclass", "attr(")):
            continue
        nodes = list(ast.walk(ast.parse(source)))
        imported = parts & {alias.name for node in nodes if isinstance(node, ast.ImportFrom)
                            and FOLDERS & {*(node.module or "").split(".")} for alias in node.names}
        found += [(f"{path.relative_to(ROOT)}:{node.lineno}", node.func.id, *node.args[:2], imported) for node in nodes
                  if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and len(node.args) > 1]
    return found


def test_checks_for_a_concrete_part_do_not_rise():
    found = [place for place, function, _, classes, imported in calls() if function in ("isinstance", "issubclass")
             and any(isinstance(node, ast.Name) and node.id in imported for node in ast.walk(classes))]
    assert 0 < len(found) <= MOST_CHECKS, found


def test_probes_for_a_parts_attributes_do_not_rise():
    found = [place for place, function, subject, name, _ in calls() if function in ("getattr", "hasattr")
             and isinstance(name, ast.Constant) and ast.unparse(subject).rpartition(".")[2] in PART_VARIABLES]
    assert 0 < len(found) <= MOST_PROBES, found
