"""What `help` and `fedlab --help` open with."""

import inspect
import re

import pytest
import typer
from pydantic import Field

import fedlab_widgets as fl
from fedlab_widgets import cli


@pytest.mark.slow
def test_no_public_signature_shows_internals():
    values = (getattr(fl, name) for name in fl.__all__)
    texts = {value.__name__: str(inspect.signature(value)) for value in values
             if not (isinstance(value, type) and issubclass(value, BaseException))}
    noise = re.compile(r"Validator|Pydantic|Annotated|Ge\(| at 0x|fedlab_widgets\.|Never")
    assert {name: text for name, text in texts.items() if noise.search(text)} == {}
    assert len(texts["Experiment"]) < 800


def test_a_signature_prints_plainly_and_keeps_its_real_defaults():
    class Wrapper(fl.Aggregate):
        size: int
        inner: fl.slot(fl.Aggregate) | None = fl.Krum(f=3)
        share: float = Field(0.5, gt=0)

    signature = inspect.signature(Wrapper)
    assert str(signature) == "(*, size: int, inner: Aggregate | None = Krum(f=3), share: float = 0.5)"
    assert signature.parameters["inner"].default == fl.Krum(f=3)


def test_a_constructor_of_your_own_keeps_its_signature():
    class Short(fl.Krum):
        def __init__(self, f: int = 1):
            super().__init__(f=f)

    assert str(inspect.signature(Short)) == "(f: int = 1)"


def test_signatures_have_every_argument_and_begin_with_the_usual_ones():
    arguments = [*inspect.signature(fl.Experiment).parameters]
    assert arguments[:2] == ["task", "partition"] and {*arguments} == {"method", *fl.Experiment.model_fields}
    assert next(iter(inspect.signature(fl.FedProx).parameters)) == "mu"


def test_the_command_line_begins_with_the_lab():
    assert [*typer.main.get_command(cli.app).commands][:2] == ["lab", "run"]
