"""Which tests a plain `pytest` runs (the first lane), and which are left to `--lane rest`.

One function, `quick_tests`, decides. The second lane is whatever it does not choose, so no test can fall out of both.
Every commit runs both lanes. Tests marked `slow` run before a release.
"""

from collections import defaultdict
from pathlib import Path

import pytest
from xdist.scheduler import LoadFileScheduling

from fedlab_widgets.core.machine import processors

# Browsers, notebooks, clusters, wheels, kills and research code: the first lane does not even collect them.
HEAVY = ("notebooks", "browser", "speed", "cli/test_course.py", "engine/test_ray_executor.py", "runs/test_kill.py",
         "test_wheel.py", "contrib")
# These begin, in this order, so that no worker is left alone with a long file at the end.
LONGEST = ("notebooks", "browser", "contracts", *HEAVY, "runs/test_older_versions.py", "manual")
CASES = 2   # of one parametrised test in the first lane, unless its mark `cases` gives another number
TESTS = Path(__file__).parent


def place_of(path, places):
    """The index of the first of `places` that holds the path, or their number."""
    inside = f"{path.as_posix()}/"
    return next((i for i, place in enumerate(places) if inside.startswith(f"{TESTS.as_posix()}/{place}/")), len(places))


def is_heavy(path):
    return place_of(path, HEAVY) < len(HEAVY)


def cases_by_test(items):
    by_test = defaultdict(list)
    for item in items:
        by_test[item.nodeid.partition("[")[0]].append(item)
    return by_test


def quick_tests(items):
    """The first lane: of each test that is neither heavy, long nor slow, a few evenly spaced cases."""
    light = [item for item in items
             if not (is_heavy(item.path) or item.get_closest_marker("long") or item.get_closest_marker("slow"))]
    chosen = set()
    for cases in cases_by_test(light).values():
        mark = cases[0].get_closest_marker("cases")
        wanted = mark.args[0] if mark else CASES
        count = len(cases) if wanted == "all" else min(wanted, len(cases))
        chosen.update(cases[i * len(cases) // count] for i in range(count))
    return chosen


def lane_of(config):
    selects = (config.args_source == pytest.Config.ArgsSource.ARGS or config.option.keyword
               or config.option.markexpr != "not slow")
    return config.option.lane or ("all" if selects else "first")


def pytest_addoption(parser):
    parser.addoption("--lane", choices=("first", "rest", "all"),
                     help="first: the quick tests (default); rest: the others; all: both (default if you select tests "
                          "by path, -k or -m)")


def pytest_xdist_auto_num_workers(config):
    """Each worker imports and collects everything: a third one pays only where tests wait for browsers."""
    quick = lane_of(config) == "first" or config.option.markexpr == "quick"
    return 2 if quick and processors() < 3 else 3


class SharedBrowser(LoadFileScheduling):
    """Each file goes to one worker, and so do all browser tests, which then share one server and its kernels."""

    def _split_scope(self, nodeid):
        return "browser" if nodeid.startswith("tests/browser/") else super()._split_scope(nodeid)


def pytest_xdist_make_scheduler(config, log):
    return SharedBrowser(config, log) if config.option.dist == "loadfile" else None


def pytest_ignore_collect(collection_path, config):
    return True if lane_of(config) == "first" and is_heavy(collection_path) else None   # None: pytest decides


@pytest.hookimpl(tryfirst=True)   # before -m and -k, which read the mark and would change the cases to choose from
def pytest_collection_modifyitems(config, items):
    quick, lane = quick_tests(items), lane_of(config)
    for item in quick:
        item.add_marker(pytest.mark.quick)
    chosen = {item for item in items if lane in ("all", "first" if item in quick else "rest")}
    config.hook.pytest_deselected(items=[item for item in items if item not in chosen])
    items[:] = sorted((item for item in items if item in chosen), key=lambda item: place_of(item.path, LONGEST))
