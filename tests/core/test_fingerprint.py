"""Fingerprints change with every edit that can change a result, and with nothing else."""

import pytest

from fedlab_widgets.core.user_code.fingerprint import code_fingerprint, fingerprint

IMPORTS = "import functools, torch\nfrom torch import nn\n"
CODE_EDITS = ["def f(x): return x * {}", "def f(x, k={}): return k", "K = {}\ndef f(): return [K for _ in 'a']",
              "def g(): return {}\ndef f(): return g() + f()", "f = (lambda k: lambda: k)({})",
              "f = functools.partial(max, {})", "@torch.no_grad()\ndef f(): return {}", "def f(): return dict(a{}=0)",
              "class A:\n  @staticmethod\n  def g(): return {}\nclass f(A): pass", "f = nn.Dropout(0.{})",
              "f = nn.ReLU()\nf.register_forward_hook(lambda *_: {})",
              "f = nn.PReLU(init=0.0).requires_grad_(False)\nf.weight += {}"]
VALUE_EDITS = ["config = dict(lr={})\ndef f(): return config", "w = torch.ones(2) * {}\ndef f(): return w",
               "calls = {}\ndef f():\n  global calls\n  calls += 1", "torch.manual_seed({})\nf = nn.Linear(2, 2)"]


def defined(*cells):
    namespace = {"__name__": "__main__"}
    for cell in cells:
        exec(cell, namespace)
    return fingerprint(namespace["f"]), code_fingerprint(namespace["f"])


@pytest.mark.parametrize("source", CODE_EDITS + VALUE_EDITS)
def test_an_edit_is_noticed(source):
    first, again, edited = (defined(IMPORTS, source.format(value)) for value in (1, 1, 2))
    assert first == again and first[0] != edited[0]
    assert (first[1] != edited[1]) == (source in CODE_EDITS)


def test_comments_and_cell_boundaries_do_not_matter():
    source = "def f(x):{}\n  for _ in x:\n    x = torch.relu(x) if x else nn.functional.elu(x, alpha=2)\n"
    assert defined(IMPORTS, source.format("")) == defined(IMPORTS + source.format("  # a comment\n"))
