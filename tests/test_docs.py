"""Every example in a docstring runs."""

import doctest
import importlib
from pathlib import Path

import pytest

import fedlab_widgets

PACKAGE = Path(fedlab_widgets.__file__).parent
MODULES = [".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts).removesuffix(".__init__")
           for path in sorted(PACKAGE.rglob("*.py")) if b">>> " in path.read_bytes()]
assert MODULES


@pytest.mark.long
@pytest.mark.parametrize("name", MODULES)
def test_examples_in_docstrings(name, monkeypatch):
    monkeypatch.setattr("linecache.checkcache", lambda filename=None: None)   # asks the disk for every file, each time
    assert doctest.testmod(importlib.import_module(name), optionflags=doctest.ELLIPSIS).failed == 0
