"""The manual shows what its code prints and draws."""

import pytest

from ..grids import slow_except
from .examples import PAGES, missing_requirement, stale_results

# The other pages train for longer, and run before a release.
EVERY_COMMIT = [page for page in PAGES if page.stem in (
    "README", "architecture", "coming-from-flower", "compression", "getting-started",
    "predict-and-export", "privacy", "runs", "teaching", "writing-a-part")]


@pytest.mark.slow
@pytest.mark.parametrize("page", slow_except(PAGES, EVERY_COMMIT), ids=lambda page: page.name)
def test_outputs_are_current(page, tmp_path, monkeypatch):
    if reason := missing_requirement(page):
        pytest.skip(reason)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    stale = stale_results(page, monkeypatch)
    assert not stale, "\n\n".join([*stale, f"To store these: python -m tests.regenerate manual --only {page.stem}"])
