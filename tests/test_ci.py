"""The logic of `.ci/run`, `.ci/release` and `.ci/format`, with stubs in place of the programs that they call."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from itertools import pairwise
from pathlib import Path

import pytest

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="they are shell scripts")

ROOT = Path(__file__).parents[1]
# It records its call, and fails if that is a line of $FAILING.
STUB = """#!/bin/sh
call=$(echo "${0#"$STUBS"/}" "$@")
echo "$call" >> calls
! echo "$FAILING" | grep -qxF "$call"
"""
INSTALL = ["python -m venv .venv", ".venv/bin/pip install -c .ci/tested.txt .[test]"]
STEPS = [
    ".venv/bin/ruff check",
    ".ci/format --check",
    ".venv/bin/mypy",
    ".venv/bin/pytest",
    ".venv/bin/pytest -m browser and not release -n 0 tests/browser",
    ".ci/flower",
    ".venv/bin/pytest -m slow and not release and not browser --durations 20",
]


@pytest.fixture(autouse=True)
def checkout(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("STUBS", str(tmp_path / "bin"))
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=os.pathsep)
    on_path = [f"bin/{name}" for name in ("python", "apt-get", "chromium", "chromium-headless-shell", "caddy")]
    for program in map(
        Path, [*on_path, ".venv/bin/pip", ".ci/wine", ".ci/smoke", *(step.split()[0] for step in STEPS)]
    ):
        program.parent.mkdir(parents=True, exist_ok=True)
        program.write_text(STUB)
        program.chmod(0o755)


def run_script(script, *options, failing=()):
    """The finished process, and the calls that reached the stubs."""
    shutil.copy(ROOT / script, script)
    Path("calls").write_text("")
    environment = os.environ | {"FAILING": "\n".join(failing)}
    done = subprocess.run(["bash", script, *options], env=environment, capture_output=True, text=True)
    return done, Path("calls").read_text().splitlines()


def test_ci_runs_the_readmes_test_command_with_the_static_checks_first():
    readme = (ROOT / "README.md").read_text("utf-8").splitlines()
    (command,) = (line for line in readme if line.endswith("&& .venv/bin/pytest"))
    *installation, tests = (" ".join(shlex.split(each)) for each in command.split("&&"))
    _, calls = run_script(".ci/run")
    assert calls[:4] == [*installation, *STEPS[:2]]
    assert {*calls[4:6]} == {".venv/bin/mypy", tests}


@pytest.mark.slow
@pytest.mark.parametrize("failing", [[], *([step] for step in STEPS), STEPS])
def test_every_step_runs_and_every_failure_is_listed_at_the_end(failing):
    done, calls = run_script(".ci/run", failing=failing)
    assert sorted(calls) == sorted([*INSTALL, *STEPS])
    assert done.returncode == bool(failing)
    summary = done.stdout.rpartition("---")[2].splitlines()
    assert {line.partition(": ")[2] for line in summary if line.startswith("FAILED")} == {*failing}


@pytest.mark.parametrize("failing", INSTALL)
def test_a_failed_installation_ends_the_run(failing):
    done, calls = run_script(".ci/run", failing=[failing])
    assert done.returncode and calls[-1] == failing


def release_pieces():
    """The arguments of each piece of the release tests, by its name."""
    listing = run_script(".ci/release")[0].stdout.splitlines()
    return {name: arguments for name, *arguments in map(str.split, listing)}


@pytest.mark.slow
def test_the_release_runs_the_named_pieces_and_continues_after_a_failure():
    pieces = release_pieces()
    commands = {name: " ".join([".venv/bin/pytest -m release --durations 10", *pieces[name]]) for name in pieces}
    commands["windows"] = ".ci/wine"
    commands |= {f"smoke-{versions}": f".ci/smoke {versions}" for versions in ("pinned", "newest", "colab")}

    done, calls = run_script(".ci/release", "all")
    assert (done.returncode, calls) == (0, [*commands.values()])
    done, calls = run_script(".ci/release", "browser", "gpu", failing=[commands["browser"]])
    assert (done.returncode, calls) == (1, [commands["browser"], commands["gpu"]])
    done, calls = run_script(".ci/release", "gpu", "browsers")
    assert (done.returncode, calls) == (2, [])


def test_every_file_with_release_tests_is_in_a_piece():
    def files_in(places):
        paths = [ROOT / place for place in places if place.startswith("tests/")]
        return {file for path in paths for file in (path, *path.rglob("test_*.py")) if file.is_file()}

    covered = set()
    for arguments in release_pieces().values():
        ignored = [place for option, place in pairwise(arguments) if option == "--ignore"]
        covered |= files_in(arguments) - files_in(ignored)
    marked = {file for file in files_in(["tests/"]) if re.search(r"mark\.release", file.read_text("utf-8"))}
    assert marked - covered == set()


def test_only_new_python_files_must_be_formatted():
    for folder in ("data", "fedlab_widgets", "notebooks", "tests"):
        Path(folder).mkdir()
    for name in ("tests/old.py", "tests/new.py", "fedlab_widgets/old.py", "tests/notes.md"):
        Path(name).touch()
    Path(".ci/unformatted.txt").write_text("tests/old.py\n")
    expected = [".venv/bin/ruff format --force-exclude --check fedlab_widgets/old.py tests/new.py"]
    done, calls = run_script(".ci/format", "--check")
    assert (done.returncode, calls) == (0, expected)
    assert run_script(".ci/format", "--check", failing=expected)[0].returncode


def test_a_deleted_file_leaves_the_list_of_unformatted_ones():
    names = (ROOT / ".ci" / "unformatted.txt").read_text().split()
    assert [name for name in names if not (ROOT / name).exists()] == []
