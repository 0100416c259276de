"""Divides the cases of one test between the quick and the slow set."""

import pytest


def slow_except(cases, *quick):
    """The cases for `parametrize`, each marked slow unless it is among `quick`. A case is a value or a tuple."""
    cases = list(cases)
    assert all(case in cases for case in quick), "a quick case does not exist"
    return [
        pytest.param(*case if isinstance(case, tuple) else [case], marks=() if case in quick else pytest.mark.slow)
        for case in cases
    ]
