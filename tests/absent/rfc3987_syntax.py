"""Hides an optional import of jsonschema, which builds grammars of addresses for three seconds in every process that
opens a notebook. `conftest.py` puts this folder on the path."""

raise ImportError(__name__)
