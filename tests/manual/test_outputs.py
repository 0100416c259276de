"""The manual shows what its code prints and draws."""

import pytest

from .examples import PAGES, missing_requirement, stale_results

# The other pages train for longer, and run before a release.
SHORT_PAGES = [page for page in PAGES if page.stem in (
    "README", "architecture", "coming-from-flower", "compression", "getting-started", "runs", "teaching",
    "writing-a-part")]
LONG_PAGES = [page for page in PAGES if page not in SHORT_PAGES]


def check_outputs(page, tmp_path, monkeypatch):
    if reason := missing_requirement(page):
        pytest.skip(reason)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    stale = stale_results(page, monkeypatch)
    assert not stale, "\n\n".join([*stale, f"To store these: python -m tests.regenerate manual --only {page.stem}"])


@pytest.mark.slow
@pytest.mark.parametrize("page", SHORT_PAGES, ids=lambda page: page.name)
def test_outputs_are_current(page, tmp_path, monkeypatch):
    check_outputs(page, tmp_path, monkeypatch)


@pytest.mark.release
@pytest.mark.filterwarnings("ignore:ε treats as public the feature statistics")   # privacy.md explains it
@pytest.mark.parametrize("page", LONG_PAGES, ids=lambda page: page.name)
def test_outputs_of_long_pages_are_current(page, tmp_path, monkeypatch):
    check_outputs(page, tmp_path, monkeypatch)
