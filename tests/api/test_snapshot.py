"""Every name, member and argument of an earlier release is still accepted."""

from pathlib import Path

import pytest

import fedlab_widgets as fl

from .surface import fields, parameters

LINES = {line for file in Path(__file__).parent.glob("*.txt") for line in file.read_text("utf-8").splitlines()}


def compatible(old, new):
    """Whether every call that fits the old parameters fits the new ones."""
    positional = [[p.rstrip("=") for p in each if not p.startswith("*")] for each in (old, new)]
    names = [{p.strip("*=") for p in each} - {""} for each in (old, new)]
    required = [{p.strip("*") for p in each if not p.endswith("=")} - {""} for each in (old, new)]
    return (positional[1][:len(positional[0])] == positional[0] and required[1] <= required[0]
            and (names[0] <= names[1] or "**" in new) and {"*", "**"} & {*old} <= {*new})


def holds(line):
    path, *old = line.split()
    name, _, member = path.partition(".")
    owner, member = (getattr(fl, name, None), member) if member else (fl, name)
    if not hasattr(owner, member):
        return member in fields(owner)
    return not old or compatible(old, parameters(getattr(owner, member)))


@pytest.mark.slow
def test_nothing_was_removed():
    assert len(LINES) > 1000 and sorted(line for line in LINES if not holds(line)) == []


@pytest.mark.parametrize("line", ["Gone", "SGD.gone", "run out experiment", "run experiment=", "run experiment *gone="])
def test_a_break_would_be_noticed(line):
    assert not holds(line)


def test_deprecated_members_work_and_warn(line):
    with pytest.deprecated_call():
        assert fl.Stacked(4, "vmap", 1, trial=object()) == fl.Stacked(4, "vmap", 1)
    for executor in (fl.Stacked(trial=None), fl.OneByOne(), fl.Ray()):
        with pytest.deprecated_call():
            assert executor.steady() == executor and executor.trial is None
    with pytest.deprecated_call():
        assert fl.Streaming().gone(line().world, 2) == (1,)
