"""The classes of all named methods, for the tests that go through each."""

from fedlab_widgets.core.spec import index

NAMED = tuple(entry.load() for entry in index.METHODS.values())
