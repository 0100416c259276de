"""Reports print to streams that lack some of their characters, as redirected output does on Windows."""

import io
import sys

import pytest

from fedlab_widgets.core.printing import spell_out_missing_characters


def printed(monkeypatch, text, encoding, errors="strict"):
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.BytesIO(), encoding, errors))
    spell_out_missing_characters()
    print(text, end="", flush=True)
    return sys.stdout.buffer.getvalue()


@pytest.mark.parametrize("errors", ["strict", "surrogateescape"])   # the second is the default on Windows
@pytest.mark.parametrize("text, encoding, expected", [
    ("ε = 3, δ ≤ 1e−5, λ ≈ ∞", "cp1252", b"epsilon = 3, delta <= 1e-5, lambda ~ inf"),
    ("Größe ±1 数😀", "cp1252", b"Gr\xf6\xdfe \xb11 \\u6570\\U0001f600"), ("ä–ά", "ascii", b"\\xe4-alpha"),
    ("数≈", "cp932", "数~".encode("cp932")), ("a\udce4", "cp1252", b"a\xe4"), ("ε≈", "utf-8", "ε≈".encode())])
def test_only_missing_characters_are_replaced(monkeypatch, text, encoding, errors, expected):
    assert printed(monkeypatch, text, encoding, errors) == expected


def test_a_chosen_error_handler_stays(monkeypatch):
    assert printed(monkeypatch, "ε", "cp1252", "replace") == b"?"


@pytest.mark.parametrize("stream", [None, io.StringIO()])   # pythonw has none
def test_other_streams_are_left_alone(monkeypatch, stream):
    monkeypatch.setattr(sys, "stdout", stream)
    spell_out_missing_characters()
    assert sys.stdout is stream
