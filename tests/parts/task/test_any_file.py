"""Whatever a file holds, it is a table or refused in a sentence. FUZZ=100000 tries that many files (default 60)."""

import os
import warnings

import hypothesis.strategies as st
import pytest
from hypothesis import example, given, settings

import fedlab_widgets as fl
from fedlab_widgets.readers.tables.read_table import load_table

CELLS = st.one_of(
    st.sampled_from(["", " ", "?", "NA", "1", "0", "-1", "1,005", "1.005", "1.005,5", "€ 3", "12 %", "1e999",
                     "31.12.2023",
                     "02/03/2020", "31.02.2020", "2020-13-45", "2020-01-01", "9999-12-31", "0001-01-01", "yes", "no",
                     "=1+1", "<b>", '"', '""', "'", "a\nb", "\t", "inf", "nan", "9" * 25,
                     "1_000", "\ufeff", "é", "−5"]),
    st.integers().map(str), st.floats().map(str), st.text(max_size=6))
ROWS = st.lists(st.lists(CELLS, min_size=1, max_size=5), min_size=1, max_size=25)
FILES = st.one_of(
    st.builds(lambda rows, mark, end, code: end.join(mark.join(row) for row in rows).encode(code, "replace"), ROWS,
              st.sampled_from([",", ";", "\t", "|", ", "]), st.sampled_from(["\n", "\r\n", "\r"]),
              st.sampled_from(["utf-8", "utf-8-sig", "utf-16", "cp1252"])),
    st.integers(1, 4).flatmap(lambda n: st.lists(st.lists(CELLS, min_size=n, max_size=n), min_size=3, max_size=25)).map(
        lambda rows: "\n".join(";".join(row) for row in rows).encode()),
    st.binary(max_size=300), st.binary(max_size=100).map(b"PAR1".__add__))
MANY = settings(max_examples=int(os.environ.get("FUZZ", "60")), deadline=None, derandomize="FUZZ" not in os.environ)


@pytest.mark.slow
@MANY
@given(FILES)
@example(b"\xff\xfe")
@example(b"\x02\xa0")
@example(b"day,paid\n2020-13-45,1\n2020-01-01,0")
def test_a_table_or_a_sentence(raw):
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        try:
            frame = load_table(raw, "some.csv").frame
        except fl.BadInput as error:
            assert str(error).count("some.csv") == 1 and "\n" not in str(error) and "range" not in str(error)
            return
        assert len(frame) and frame.shape[1]
        for outcome in frame.columns[:2]:
            try:
                task = fl.from_frame(frame, outcome)
            except fl.BadInput as error:
                assert str(error)
            else:
                assert task.shape[0] <= len(frame)


