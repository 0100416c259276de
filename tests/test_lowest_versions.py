"""The lowest versions that pyproject.toml admits, together: a plain `pytest` passes with them."""

import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]


def lowest():
    """name==version of every requirement."""
    return [f"{name}=={version}" for name, version in
            (re.match(r"([\w-]+)>=([\d.]+)", line).groups() for line in PROJECT["dependencies"])]


def test_every_requirement_says_where_it_begins():
    assert len(lowest()) == len(PROJECT["dependencies"])


@pytest.mark.release
def test_a_plain_pytest_passes(tmp_path):
    """Gigabytes, where only a CUDA build of that torch is to be had."""
    subprocess.run([sys.executable, "-m", "venv", tmp_path / "venv"], check=True)
    python = tmp_path / "venv" / ("Scripts" if sys.platform == "win32" else "bin") / "python"
    (tmp_path / "lowest.txt").write_text("\n".join(lowest()))
    # The extra for quantisation needs a later torch, so its tests are skipped here.
    project, *tools = PROJECT["optional-dependencies"]["test"]
    project = project.replace("quantisation,", "").replace(PROJECT["name"], str(ROOT))
    tools.append("torchvision")   # the transformers that go with the lowest huggingface-hub need it for images
    subprocess.run([python, "-m", "pip", "install", "-q", "-c", tmp_path / "lowest.txt", project, *tools], check=True)
    done = subprocess.run([python, "-m", "pytest", "-q", "--disable-warnings"], cwd=ROOT, capture_output=True,
                          text=True)
    assert done.returncode == 0, done.stdout[-4000:]
