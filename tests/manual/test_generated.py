import pytest

from fedlab_widgets.core.spec.plain_version import PLAIN_VERSIONS

from . import write_commands, write_glossary, write_measurements, write_parts, write_sources


@pytest.mark.slow
@pytest.mark.parametrize("writer", [write_commands, write_glossary, write_measurements, write_parts],
                         ids=lambda one: one.PAGE.name)
def test_the_page_is_current(writer):
    assert writer.PAGE.read_text(encoding="utf-8") == writer.text(), "run python -m tests.regenerate reference"


def test_the_manual_shows_the_current_source_of_every_short_version():
    for page in write_sources.PAGES:
        assert page.read_text(encoding="utf-8") == write_sources.text(page), "run python -m tests.regenerate reference"
    shown = {block["name"] for block in write_sources.BLOCK.finditer(write_sources.text(write_sources.PAGES[0]))}
    assert shown == {cls.__name__ for cls in PLAIN_VERSIONS}
