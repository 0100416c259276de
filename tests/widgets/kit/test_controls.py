"""What is typed is read as meant, and every term and field has its words."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import catalogue
from fedlab_widgets.widgets.kit import field_texts
from fedlab_widgets.widgets.kit.controls import kind_of, parsed
from fedlab_widgets.widgets.kit.field_types import Scale
from fedlab_widgets.widgets.kit.glossary import GLOSSARY


@pytest.mark.parametrize(("annotation", "text", "value"), [
    (float | tuple[int, ...], "0.2", 0.2), (float | tuple[int, ...], "1, 4", [1, 4]),
    (float | tuple[int, ...], "3,", [3]), (tuple[str, ...], "3.*, 4.*", ["3.*", "4.*"]), (int | None, "", None),
    (int | None, "None", None), (str, " x ", "x"), (tuple[int, ...], "8", [8])])
def test_texts_are_read_as_meant_and_written_back(annotation, text, value):
    kind = kind_of(annotation)
    assert kind.read(text) == value
    assert kind.read(kind.write(value)) == value


def test_scales_and_unreadable_texts():
    assert Scale(0, 1, False).number(0.333333) == 0.333 and Scale(0.01, 1000, True).number(1.0) == 1000
    assert parsed("many", [int], False) == "many"


def test_rows_of_ones_own_are_called_by_their_name():
    task = fl.from_arrays([[0.0], [1.0]] * 20, [0, 1] * 20, name="pupils.csv")
    assert field_texts.brief(task, everything=True) == "pupils.csv"


def test_every_term_is_explained_in_sentences():
    for term, word in GLOSSARY.items():
        assert all(text.endswith((".", "?")) for text in word), term


def test_every_field_of_every_part_is_explained():
    for shelf in catalogue().values():
        for cls in shelf.values():
            for name in cls.model_fields:
                assert all(field_texts.of_field(cls, name)), (cls, name)
