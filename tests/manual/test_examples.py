"""The check of the manual's outputs notices stale ones."""

import os

import pytest

from .examples import same_output, save_results, stale_results

PRINTS = "```python\nx = 92.8\n```\n\nText.\n\n```python\nprint('accuracy', x)\n```\n"
DRAWS = """```python
import numpy as np
import pandas as pd
import plotly.graph_objects as go
from fedlab_widgets.drawing.figure import Figure
Figure("bars", go.Figure(go.Bar(x=["a", "b"], y=np.array([0.5, 0.9]))), pd.DataFrame()).save("bars.png")
```

![Bars](assets/bars.png)
"""


@pytest.mark.parametrize("stored, found, same", [
    ("92.8 ± 0.6", "92.9  ± 0.7", True), ("0.00", "-0.00", True), ("1.0e-5", "1.1e-05", True),
    ("92.8", "90.8", False), ("1000 bytes", "1001 bytes", False), ("1.0e-5", "1.0e-6", False), ("0.5", "-0.5", False),
    ("0.5", "nan", False), ("True", "False", False), ("1 2", "1", False), ("", "1", False)])
def test_outputs_differ_only_by_rounding(stored, found, same):
    assert same_output(stored, found) is same


@pytest.mark.parametrize("text, old, new", [
    (PRINTS, "x = 92.8", "x = 72.8"), (PRINTS, "print(", "("),
    pytest.param(DRAWS, "0.9]", "0.8]", marks=[
        pytest.mark.slow, pytest.mark.skipif("BROWSER_PATH" not in os.environ, reason="needs Chromium")]),
], ids=["number", "silence", "figure"])
def test_a_saved_result_goes_stale_when_its_code_changes(text, old, new, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    page = tmp_path / "page.md"
    page.write_text(text)
    save_results(page, monkeypatch)
    assert stale_results(page, monkeypatch) == []
    page.write_text(page.read_text().replace(old, new))
    assert len(stale_results(page, monkeypatch)) == 1
