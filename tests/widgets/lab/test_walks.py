"""Seeded walks over every control of the first screen: what is accepted runs, and every conflict has a way out."""

import random

import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.state.settings.menu_entries import entry_of

NUMBERS = {"clients": (1, 2, 3, 5, 20, 50, 200), "participation": (10, 30, 50, 100), "epsilon": (0.5, 3, 8),
           "malicious": (0, 10, 30, 50, 70), "epochs": (1, 2), "rounds": (1, 2, 3), "local.lr": (0.01, 0.05)}
STEPS = 6


def is_bundled(value):
    cls = entry_of("task", value)
    return cls is not None and value != "text_files" and getattr(cls(), "available", True)


def step(s, draw):
    """Make one random choice, and return it."""
    controls = s.lab.setup.state["controls"]
    key = draw.choice([*(key for key, control in controls.items() if control["path"] and key != "device"), "client"])
    if key == "client":
        value = draw.choice([*s.roles] or [0])
        role = "excluded" if value % 3 == 2 else "malicious"
        s.lab.board._handle_custom_msg({"op": "role", "client": value, "role": role}, [])
        return key, value
    if key == "parameter":
        value = draw.choice(controls[key]["stops"])
    else:
        values = NUMBERS.get(key) or [value for value, *_ in s.lab.setup.menus[key]]
        value = draw.choice([*filter(is_bundled, values)] if key == "task" else values)
    s.set(**{key: value})
    return key, value


def resolve(s, draw, walked):
    while s.notice["kind"] == "conflict":
        ways = [label for label in s.notice["actions"] if label != "Cancel"]
        assert ways, (walked, s.notice)
        assert " = " not in s.notice["text"] + "".join(ways), (walked, s.notice)   # no code names
        walked.append((s.notice["text"], label := draw.choice([*ways, *s.notice["actions"]])))
        s.press(label)
        assert len(walked) < 4 * STEPS, walked


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0])
def test_a_walk_ends_in_a_run(screen, seed):
    s, draw, walked = screen(fl.Experiment(rounds=1)), random.Random(seed), []
    for _ in range(STEPS):
        walked.append(step(s, draw))
        resolve(s, draw, walked)
    print(walked)
    assert not s.lab.form.settings.problem and s.lab.experiment.problems() == [], walked
    if s.lab.experiment.rounds > 3:   # a method may bring hundreds
        s.set(rounds=1)
        resolve(s, draw, walked)
    assert s.start().status == "finished", walked


@pytest.mark.release
@pytest.mark.parametrize("seed", range(1, 60))
def test_many_walks_end_in_a_run(screen, seed):
    test_a_walk_ends_in_a_run(screen, seed)
