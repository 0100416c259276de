"""Every example in a docstring runs."""

import doctest
import importlib
import pkgutil

import pytest

import fedlab_widgets

# Those without examples too, which shows that every module can be imported.
MODULES = ["fedlab_widgets", *(m.name for m in pkgutil.walk_packages(fedlab_widgets.__path__, "fedlab_widgets.")
                               if not m.name.endswith("__main__"))]


@pytest.mark.slow
@pytest.mark.parametrize("name", MODULES)
def test_examples_in_docstrings(name, monkeypatch):
    monkeypatch.setattr("linecache.checkcache", lambda filename=None: None)   # asks the disk for every file, each time
    assert doctest.testmod(importlib.import_module(name), optionflags=doctest.ELLIPSIS).failed == 0
