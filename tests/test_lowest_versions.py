"""The lowest versions that pyproject.toml admits, together: a plain `pytest` passes with them."""

import re
import shutil
import subprocess
import sys
import tomllib
from contextlib import suppress
from importlib.metadata import PackageNotFoundError, packages_distributions, requires
from pathlib import Path

import pytest
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[1]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]


def lowest():
    """name==version of every requirement that has a lower bound."""
    bounds = (re.match(r"([\w-]+)>=([\d.]+)", line) for line in PROJECT["dependencies"])
    return [f"{bound[1]}=={bound[2]}" for bound in bounds if bound]


def names(requirements):
    return {canonicalize_name(re.match(r"[\w.-]+", line)[0]) for line in requirements}


def test_every_requirement_says_where_it_begins_unless_another_brings_it():
    brought, due = set(), names(lowest())
    while due:
        with suppress(PackageNotFoundError):   # it is for another platform
            new = names(line for line in requires(due.pop()) or () if "extra ==" not in line) - brought
            brought, due = brought | new, due | new
    assert names(PROJECT["dependencies"]) - names(lowest()) <= brought


@pytest.mark.release
def test_a_plain_pytest_passes(tmp_path):
    """Gigabytes, where only a CUDA build of that torch is to be had. These versions have no wheels after 3.13."""
    subprocess.run([shutil.which("python3.13"), "-m", "venv", tmp_path / "venv"], check=True)
    python = tmp_path / "venv" / ("Scripts" if sys.platform == "win32" else "bin") / "python"
    (tmp_path / "lowest.txt").write_text("\n".join(lowest()))
    project, *tools = PROJECT["optional-dependencies"]["test"]
    project = project.replace(PROJECT["name"], str(ROOT))
    tools.append("torchvision")   # the transformers that go with the lowest huggingface-hub need it for images
    subprocess.run([python, "-m", "pip", "install", "-q", "-c", tmp_path / "lowest.txt", project, *tools], check=True)
    done = subprocess.run([python, "-m", "pytest", "-q", "--disable-warnings"], cwd=ROOT, capture_output=True,
                          text=True)
    assert done.returncode == 0, done.stdout[-4000:]


@pytest.mark.slow
def test_every_library_that_the_package_imports_is_declared():
    requirements = [*PROJECT["dependencies"]]
    requirements += [line for extra, lines in PROJECT["optional-dependencies"].items() if extra != "test"
                     for line in lines]
    declared = names(requirements)
    source = "\n".join(file.read_text(encoding="utf-8") for file in (ROOT / "fedlab_widgets").rglob("*.py"))
    imported = {*re.findall(r"^ *(?:import|from) (\w+)(?:[\w.]* import |[\w.]*(?: as \w+)?$)", source, re.M)}
    installed = packages_distributions()
    undeclared = {module for module in imported & installed.keys() - {"fedlab_widgets"}
                  if not declared & {*map(canonicalize_name, installed[module])}}
    assert {"torch", "IPython"} <= imported and undeclared == set()
