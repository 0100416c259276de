"""What editors and `help` show of the public API, and how arguments from other libraries are answered."""

import json
import pydoc
import re
import subprocess
import sys
from pathlib import Path

import pytest

import fedlab_widgets as fl

from .write_stub import LABELS, STUB, labels, stub

ROOT = Path(__file__).parents[2]


def test_the_stub_is_current():
    assert STUB.read_text(encoding="utf-8") == stub(), "run python -m tests.regenerate reference"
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
    (tmp_path / "wrong.py").write_text("import fedlab_widgets as fl\nfl.Krum(g=1)\nfl.SGD(lr='fast')\n")
    done = subprocess.run([sys.executable, "-m", "pyright", "--outputjson", "--pythonpath", sys.executable, "."],
                          cwd=tmp_path, capture_output=True, encoding="utf-8")
    found = json.loads(done.stdout)["generalDiagnostics"]
    errors = [(Path(each["file"]).name, each["message"]) for each in found if each["severity"] == "error"]
    assert [file for file, _ in errors] == ["wrong.py"] * 2, errors
    types = [each["message"] for each in found if each["severity"] == "information"]
    assert len(types) == len(fl.__all__) and not [text for text in types if re.search(r'is "(Any|Unknown)"$', text)]


@pytest.mark.parametrize("spec", [fl.Krum, fl.SGD, fl.Dirichlet, fl.Evaluation, fl.Experiment])
def test_help_begins_with_the_parameters(spec):
    lines = pydoc.plain(pydoc.render_doc(spec)).splitlines()
    start = next(i for i, line in enumerate(lines) if "Args:" in line)
    assert start < 12
    assert re.findall(r"^ \|      (\w+): ", "\n".join(lines[start:]), re.M)[:len(spec.model_fields)] == [
        *spec.model_fields]


@pytest.mark.parametrize("make, ours", [
    (lambda: fl.Experiment(model="mlp"), "'net'"), (lambda: fl.Experiment(aggregator="median"), "'aggregate'"),
    (lambda: fl.Experiment(learning_rate=0.1), "local.lr"), (lambda: fl.Experiment(lr=0.1), "local.lr"),
    (lambda: fl.Experiment(num_rounds=3), "'rounds'"), (lambda: fl.SGD(learning_rate=0.1), "'lr'"),
    (lambda: fl.Adam(batch_size=8), "'batch'"), (lambda: fl.Dirichlet(num_partitions=5), "'clients'"),
    (lambda: fl.Gaussian(max_grad_norm=1.0), "'clip'"), (lambda: fl.Krum(num_malicious_clients=1), "'f'"),
    (lambda: fl.Experiment().changed(strategy="krum"), "'aggregate'"),
    (lambda: fl.Experiment().changed(**{"local.learning_rate": 0.1}), "'lr'"),
    (lambda: fl.Experiment().changed(**{"optimizer.lr": 0.1}), "'local'"),
])
def test_another_librarys_argument_is_answered_with_ours(make, ours, refused):
    refused(make, ours)
