"""The manual shows what its code prints and draws."""

import pytest

from .examples import PAGES, missing_requirement, stale_results


@pytest.mark.long
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_outputs_are_current(page, tmp_path, monkeypatch):
    if reason := missing_requirement(page):
        pytest.skip(reason)
    monkeypatch.chdir(tmp_path)
    stale = stale_results(page, monkeypatch)
    assert not stale, "\n\n".join([*stale, f"To store these: python -m tests.regenerate manual --only {page.stem}"])
