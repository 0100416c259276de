"""Parts are imported when they are needed, and nobody can tell: each case is the first thing that a process does."""

import os
import subprocess
import sys

import pytest

from fedlab_widgets.core.spec import index

from ..api import write_index

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not hasattr(os, "fork"), reason="each case is a fork")]

# Runs each line in a fork of its own, and answers with what went wrong there.
FORKS = """
import os, signal, sys, traceback
import fedlab_widgets as fl
from fedlab_widgets.core.spec import index

def loaded():   # a lab's threads may be importing meanwhile
    return {module for name, module in sys.modules.copy().items() if name.startswith("fedlab_widgets")}

def families():
    return {index.family_of(module.__name__) for module in loaded()} - {""}

def refusal(make):
    try:
        make()
    except fl.BadInput as error:
        return str(error)

for line in sys.stdin:
    if os.fork() == 0:
        signal.alarm(120)
        try:
            exec(eval(line))
            print("fine", end="", flush=True)
        except BaseException:
            print(repr(traceback.format_exc()), end="", flush=True)
        os._exit(0)
    os.wait()
    print(flush=True)
"""
CASES = {
    "by class": "assert fl.Krum is fl.aggregate.Krum",
    "by name": "assert fl.Experiment(aggregate='krum').aggregate.name == 'krum'",
    "completed": "assert {'Krum', 'from_frame', 'recipe', 'FedAvg'} <= {*dir(fl)} and 'Krum' in dir(fl.aggregate)",
    "not there": "assert not (hasattr(fl, 'Krumm') or hasattr(fl.encode, 'Krum') or hasattr(fl.encode, 'krum'))",
    "mistyped": "assert \"did you mean 'krum'\" in refusal(lambda: fl.Experiment(aggregate='krumm'))",
    "no part": "assert 'krum' in refusal(lambda: fl.Experiment(aggregate='zzzz'))",
    "name taken": "class Krum(fl.Aggregate): pass\nassert fl.part(Krum) is fl.catalogue('aggregate')['krum']\n"
                  "assert fl.Krum is not Krum and type(fl.recipe('krum').aggregate) is fl.Krum",
    "one family by class": "assert fl.LinUCB and families() == {'bandits'}",
    "one family by name": "assert fl.Experiment(aggregate='flag').to_json() and families() == {'robustness'}",
    "a family's method": "assert repr(fl.Experiment(local='sub_models').method).startswith('HeteroFL')",
    "a qualified name": "assert type(fl.Experiment(aggregate='fl.flag').aggregate) is fl.Flag",
    "a family's name taken": "class Flag(fl.Mean): pass\nFlag()\n"
                             "assert fl.Flag is not Flag is type(fl.Experiment(aggregate='flag').aggregate)",
    "a family's recipes": """
import fedlab_widgets.contrib.rank_voting.recipes
from fedlab_widgets.experiments.recipes.book import BOOK, PLACES
assert [*BOOK][:len(PLACES)] == [*PLACES] and BOOK['frl'].paper != BOOK['frl'].source""",
    "a first run": """
setting = fl.Experiment(task=fl.Digits(), partition=fl.Shards(clients=10), rounds=1)
assert len(fl.run(setting, progress=False).history) == 1 and not {'plotly', 'kaleido', 'ipywidgets'} & {*sys.modules}
assert sum(len(open(module.__file__, 'rb').readlines()) for module in loaded()) <= 45_000
fl.sweep(setting, {'method': [fl.FedAvg(), fl.SCAFFOLD()]}, seeds=1, progress=False).figure('accuracy')
assert not families()""",
    "threads": """
from concurrent.futures import ThreadPoolExecutor
wishes = (fl.catalogue, lambda: fl.recipe('frl'), lambda: fl.Ring, lambda: fl.check_part, fl.catalogue)
found = [*ThreadPoolExecutor(5).map(lambda wish: wish(), wishes)]
assert found[0] == found[-1] == fl.catalogue()""",
    "a lab and its run need few": """
import asyncio
from fedlab_widgets.widgets.lab.saved_picture import still
lab = fl.Lab(fl.Experiment(rounds=1))
lab.bar.speed.value = 0.0
lab.start()
assert still([('run', asyncio.run(lab.wait()))])
assert not {'fedlab_widgets.parts.aggregate.krum', 'pandas', 'scipy.stats', 'sklearn', 'plotly'} & {*sys.modules}
assert not families()
assert 'krum' in str(lab.form.field('aggregate').control.options)""",
}


@pytest.fixture(scope="module")
def first(tmp_path_factory):
    with subprocess.Popen([sys.executable, "-c", FORKS], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                          cwd=tmp_path_factory.mktemp("imports")) as process:
        def run(code):
            print(repr(code), file=process.stdin, flush=True)
            return process.stdout.readline().strip()
        yield run


@pytest.mark.parametrize("case", CASES)
def test_as_if_all_were_imported(first, case):
    assert first(CASES[case]) == "fine"


MODULES = sorted({entry.module for entry in (index.CLASSES | index.METHODS).values()})


def failed_imports(first, modules):
    """A circular import would show only if the module is the first to be imported."""
    said = {name: first(f"import {name}\nassert not index.import_slot.cache_info().misses") for name in modules}
    return {name: text for name, text in said.items() if text != "fine"}


def test_a_part_of_each_folder_can_be_imported_first(first):
    by_folder = {name.rpartition(".")[0]: name for name in MODULES}
    assert len(by_folder) > 20 and failed_imports(first, by_folder.values()) == {}


@pytest.mark.release
def test_any_part_can_be_imported_first(first):
    assert len(MODULES) > 200 and failed_imports(first, MODULES) == {}


def test_the_index_is_current():
    assert index.FILE.read_text(encoding="utf-8") == write_index.text(), "run python -m tests.regenerate reference"
