"""What editors and `help` show of the public API."""

import json
import pydoc
import re
import subprocess
import sys
from pathlib import Path

import pytest

import fedlab_widgets as fl

from .write_stub import EXPERIMENT_STUB, LABELS, STUB, experiment_stub, labels, stub

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]


def test_the_stub_is_current():
    assert STUB.read_text(encoding="utf-8") == stub(), "run python -m tests.regenerate reference"
    assert EXPERIMENT_STUB.read_text(encoding="utf-8") == experiment_stub()
    assert Path(fl.__file__).with_name("py.typed").is_file()


def test_regenerating_the_labels_of_methods_loses_nothing():
    assert LABELS.read_text(encoding="utf-8") == labels(), "the generated table [methods] must come last"


@pytest.mark.release
def test_pyright_accepts_the_manual_and_knows_every_name(tmp_path):
    for page in (ROOT / "README.md", *(ROOT / "notebooks" / "docs").rglob("*.md")):
        code = "\n".join(re.findall(r"```python\n(.*?)```", page.read_text(encoding="utf-8"), re.S))
        if "from flwr" in code:   # it has its own environment
            code = "# pyright: reportMissingImports=false\n" + code
        if code.count("def flat(") > 1:   # each algorithm is a cell of its own, and repeats this helper
            code = "# pyright: reportRedeclaration=false\n" + code
            # Hooks are called by position, and these give their arguments the standard names.
            code = "# pyright: reportIncompatibleMethodOverride=false\n" + code
        (tmp_path / f"{page.stem}-page.py").write_text(code, encoding="utf-8")
    (tmp_path / "names.py").write_text("import fedlab_widgets as fl\n" + "".join(
        f"reveal_type(fl.{name})\n" for name in fl.__all__))
    (tmp_path / "aliases.py").write_text("import fedlab_widgets as fl\nfl.SGD(0.1, batch_size=8)\nfl.Quantize()\n"
                                         "fl.Experiment(fl.MNIST(), model=fl.CNN(), clients_per_round=2)\n")
    (tmp_path / "wrong.py").write_text("import fedlab_widgets as fl\nfl.Krum(g=1)\nfl.SGD(lr='fast')\n"
                                       "fl.Experiment(modle=1)\n")
    done = subprocess.run([sys.executable, "-m", "pyright", "--outputjson", "--pythonpath", sys.executable, "."],
                          cwd=tmp_path, capture_output=True, encoding="utf-8", timeout=600)
    found = json.loads(done.stdout)["generalDiagnostics"]
    errors = [(Path(each["file"]).name, each["message"]) for each in found if each["severity"] == "error"]
    assert [file for file, _ in errors] == ["wrong.py"] * 3, errors
    types = [each["message"] for each in found if each["severity"] == "information"]
    assert len(types) == len(fl.__all__) and not [text for text in types if re.search(r'is "(Any|Unknown)"$', text)]


@pytest.mark.parametrize("spec", [fl.Krum, fl.SGD, fl.Dirichlet, fl.Evaluation, fl.Experiment])
def test_help_begins_with_the_parameters(spec):
    lines = pydoc.plain(pydoc.render_doc(spec)).splitlines()
    start = next(i for i, line in enumerate(lines) if "Args:" in line)
    signature_end = next(i for i, line in enumerate(lines) if line.rstrip() == " |")
    assert start - signature_end < 9
    assert re.findall(r"^ \|      (\w+): ", "\n".join(lines[start:]), re.M)[:len(spec.model_fields)] == [
        *spec.model_fields]
