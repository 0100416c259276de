"""Workbooks, zip and gz files are read as the CSV file that could be made of them."""

import gzip
import struct
from datetime import datetime, timedelta
from io import BytesIO
from xml.sax.saxutils import escape
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.readers.tables import unpack_table
from fedlab_widgets.readers.tables.read_table import load_table

CSV = b"name,age\nAda,36\nBob,41\n"
PEOPLE = [["name", "age"], ["Ada", 36], ["Bob", 41]]
CODES = [["code", "what"], ["f", "female"]]

# --- files, as small as programs read them --------------------------------------------------------------------------

OFFICE = "http://schemas.openxmlformats.org"
MAIN, PART, LINKS = (f"{OFFICE}/{end}" for end in ("spreadsheetml/2006/main", "officeDocument/2006/relationships",
                                                   "package/2006/relationships"))


class Error(str):
    """What a formula shows that failed."""


def folder_of(files):
    """A zip file of files by name."""
    file = BytesIO()
    with ZipFile(file, "w") as folder:
        for name, content in files.items():
            folder.writestr(ZipInfo(name), content, ZIP_DEFLATED)   # as of 1980: names of tests hold no time
    return file.getvalue()


def cell(place, value):
    kind, held = "", f"<v>{value}</v>"
    if isinstance(value, datetime):   # days since the end of 1899, in the second style
        kind, held = 's="1"', f"<v>{(value - datetime(1899, 12, 30)) / timedelta(1)}</v>"
    elif isinstance(value, bool):
        kind, held = 't="b"', f"<v>{int(value)}</v>"
    elif isinstance(value, Error):
        kind = 't="e"'
    elif isinstance(value, str):
        kind, held = 't="inlineStr"', f'<is><t xml:space="preserve">{escape(value)}</t></is>'
    return f'<c r="{place}" {kind}>{held}</c>'


def xlsx(merged=(), hidden=(), **sheets):
    """A workbook of sheets, each of rows of cells; None is an empty one."""
    files = {"[Content_Types].xml": f'<Types xmlns="{OFFICE}/package/2006/content-types"/>',
             "_rels/.rels": f'<Relationships xmlns="{LINKS}"><Relationship Id="r" Type="{PART}/officeDocument" '
                            'Target="xl/workbook.xml"/></Relationships>',
             "xl/styles.xml": f'<styleSheet xmlns="{MAIN}"><cellXfs><xf numFmtId="0"/><xf numFmtId="14"/></cellXfs>'
                              "</styleSheet>"}
    names, links = "", f'<Relationship Id="s" Type="{PART}/styles" Target="styles.xml"/>'
    for name, rows in sheets.items():
        state = "hidden" if name in hidden else "visible"
        names += f'<sheet name="{name}" sheetId="{len(files)}" r:id="{name}" state="{state}"/>'
        links += f'<Relationship Id="{name}" Type="{PART}/worksheet" Target="worksheets/{name}.xml"/>'
        lines = "".join(f'<row r="{r}">' + "".join(cell(f"{chr(65 + c)}{r}", value) for c, value in enumerate(row)
                                                   if value is not None) + "</row>" for r, row in enumerate(rows, 1))
        spans = "".join(f'<mergeCell ref="{span}"/>' for span in merged)
        files[f"xl/worksheets/{name}.xml"] = (f'<worksheet xmlns="{MAIN}"><sheetData>{lines}</sheetData>'
                                              f"<mergeCells>{spans}</mergeCells></worksheet>")
    return folder_of(files | {
        "xl/workbook.xml": f'<workbook xmlns="{MAIN}" xmlns:r="{PART}"><sheets>{names}</sheets></workbook>',
        "xl/_rels/workbook.xml.rels": f'<Relationships xmlns="{LINKS}">{links}</Relationships>'})


def ods(rows):
    """An OpenDocument workbook of one sheet."""
    lines = "".join("<table:table-row>" + "".join(
        f'<table:table-cell office:value-type="float" office:value="{value}"/>' if isinstance(value, int) else
        f'<table:table-cell office:value-type="string"><text:p>{value}</text:p></table:table-cell>'
        for value in row) + "</table:table-row>" for row in rows)
    spaces = " ".join(f'xmlns:{name}="urn:oasis:names:tc:opendocument:xmlns:{name}:1.0"'
                      for name in ("office", "table", "text"))
    return folder_of({
        "mimetype": "application/vnd.oasis.opendocument.spreadsheet",
        "META-INF/manifest.xml": '<manifest xmlns="urn:oasis:names:tc:opendocument:xmlns:manifest:1.0"/>',
        "content.xml": f"<office:document-content {spaces}><office:body><office:spreadsheet>"
                       f'<table:table table:name="A">{lines}</table:table>'
                       "</office:spreadsheet></office:body></office:document-content>"})


def xls(rows):
    """A workbook of Excel 97: records in a stream, and that in the sectors of a small file system."""
    def record(kind, content=b""):
        return struct.pack("<HH", kind, len(content)) + content

    def held(r, c, value):
        if isinstance(value, str):
            return record(0x204, struct.pack("<HHHHB", r, c, 0, len(value), 0) + value.encode("latin-1"))
        return record(0x203, struct.pack("<HHHd", r, c, 0, value))

    def entry(name, kind, child, start, size):
        text = (name + "\0").encode("utf-16-le")
        return struct.pack("<64sHBBiii36xIQ", text, len(text), kind, 1, -1, -1, child, start, size)

    book = record(0x809, struct.pack("<HHHHII", 0x600, 5, 0, 0, 0, 0))
    at = len(book) + 4 + 9 + 4   # where the sheet begins: after its own entry and the end of this part
    book += record(0x85, struct.pack("<IHBB", at, 0, 1, 0) + b"A") + record(0x0A)
    book += record(0x809, struct.pack("<HHHHII", 0x600, 0x10, 0, 0, 0, 0))
    book += b"".join(held(r, c, value) for r, row in enumerate(rows) for c, value in enumerate(row)) + record(0x0A)
    head = struct.pack("<8s16xHHHHH6xIIIIIiIiI109i", b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", 0x3E, 3, 0xFFFE, 9, 6, 0, 1,
                       1, 0, 4096, -2, 0, -2, 0, 0, *[-1] * 108)
    sectors = struct.pack("<128i", -3, -2, *range(3, 10), -2, *[-1] * 118)
    folder = entry("Root Entry", 5, 1, 0, 0) + entry("Workbook", 2, -1, 2, 4096)
    return head + sectors + folder.ljust(512, b"\0") + book.ljust(4096, b"\0")


# --- workbooks ------------------------------------------------------------------------------------------------------

@pytest.mark.slow
@pytest.mark.parametrize("raw", [xlsx(A=PEOPLE), ods(PEOPLE), xls(PEOPLE), gzip.compress(CSV),
                                 folder_of({"people.csv": CSV}), folder_of({"people.xlsx": xlsx(A=PEOPLE)})],
                         ids="xlsx ods xls gz zip xlsx.zip".split())
def test_it_is_read_as_the_csv_file(tmp_path, raw):
    (tmp_path / "people").write_bytes(raw)
    for source in (raw, tmp_path / "people"):
        table = load_table(source, "people")
        pd.testing.assert_frame_equal(table.frame, load_table(CSV, "people").frame)
        assert not table.notes and not table.column_notes


def test_dates_numbers_and_errors_of_formulas():
    rows = [["day", "paid", "share", "text", "ok"],
            [datetime(2023, 12, 31), 12.5, "12 %", "a;b", True],
            [datetime(1953, 1, 2, 8, 30), Error("#N/A"), "7 %", "one\ntwo", False],
            [None, 1e-3, Error("#DIV/0!"), "#REF!", True]]
    frame = load_table(xlsx(A=rows), "people.xlsx").frame
    assert frame.day.dropna().astype(str).tolist() == ["2023-12-31 00:00:00+00:00", "1953-01-02 08:30:00+00:00"]
    assert frame.paid.tolist()[::2] == [12.5, 0.001] and frame.share.tolist()[:2] == [12, 7]
    assert frame.text.tolist()[:2] == ["a;b", "one two"] and frame.ok.tolist() == [True, False, True]
    assert frame.isna().sum().tolist() == [1, 1, 1, 1, 0]


def test_titles_merged_cells_and_empty_edges():
    rows = [["People of 2023"], [], [None, None, "city", "name", None, "age"], [None, None, "Rome", "Ada", None, 36],
            [None, None, None, "Bob", None, 41], [], [None, None, "Oslo", "Eve", None, 29]]
    frame = load_table(xlsx(A=rows, merged=["A1:F1", "C4:C5"]), "people.xlsx").frame
    assert frame.to_dict("list") == {"city": ["Rome", "Rome", "Oslo"], "name": ["Ada", "Bob", "Eve"],
                                     "age": [36, 41, 29]}


def test_the_sheet_with_a_table_and_which_one():
    remark = [["Made by the registry"], ["in December"]]
    raw = xlsx(Old=CODES, About=remark, People=PEOPLE, Codes=CODES, hidden=["Old"])
    table = load_table(raw, "people.xlsx")
    assert list(table.frame.columns) == ["name", "age"] and not table.column_notes
    assert list(table.notes) == ["the sheet 'People' was read, and not 'Codes'; to read another, put it first in "
                                 "the workbook"]
    assert load_table(raw, "people.xlsx", sheet="Old").frame.what.tolist() == ["female"]
    with pytest.raises(fl.BadInput, match="sheet = 'people' is not in people.xlsx; its sheets are Old, About, People"):
        load_table(raw, "people.xlsx", sheet="people")
    with pytest.raises(fl.BadInput, match="sheet = 'A' is given, but people.csv is not a workbook"):
        load_table(CSV, "people.csv", sheet="A")


def test_a_task_of_a_sheet(tmp_path):
    rows = [["age", "paid"], *([20 + i, "yes" if i % 3 else "no"] for i in range(20))]
    (tmp_path / "people.xlsx").write_bytes(xlsx(Codes=CODES, People=rows))
    task = fl.from_file(tmp_path / "people.xlsx", "paid", sheet="People")
    assert task.shape == (20, 1) and "sheet='People'" in task.made_by
    with pytest.raises(fl.BadInput, match=r"'paid' is not a column.*set sheet= to one of \['People'\]"):
        fl.from_file(tmp_path / "people.xlsx", "paid")


@pytest.mark.parametrize("raw, said", [
    (xlsx(A=[]), "is empty"), (xlsx(A=PEOPLE)[:-9], "cannot be unpacked here .*give the table in it"),
    (xls(PEOPLE)[:900], "cannot be read as a workbook .*password.*save the sheet as CSV"),
    (folder_of({"[Content_Types].xml": "", "word/document.xml": "<a/>"}), "cannot be read as a workbook")],
    ids="empty cut cut-xls word".split())
def test_no_workbook(raw, said):
    with pytest.raises(fl.BadInput, match=f"^people.xlsx {said}"):
        load_table(raw, "people.xlsx")


# --- zip and gz -----------------------------------------------------------------------------------------------------

def test_one_table_among_other_files():
    raw = folder_of({"data/": "", "__MACOSX/data/._people.csv": "x", "data/.DS_Store": "x", "LICENCE.txt": "free",
                     "data/People.CSV": CSV})
    assert load_table(raw, "all.zip").frame.age.tolist() == [36, 41]
    assert load_table(folder_of({"people": CSV}), "all.zip").frame.age.tolist() == [36, 41]


def with_password(raw):
    """Marked so, at the file and in the list of files."""
    for mark, place in ((b"PK\x03\x04", 6), (b"PK\x01\x02", 8)):
        at = raw.index(mark) + place
        raw = raw[:at] + b"\1" + raw[at + 1:]
    return raw


@pytest.mark.parametrize("raw, said", [
    (folder_of({"train.csv": CSV, "test.csv": CSV}), "contains train.csv, test.csv; unpack it, and give a single"),
    (folder_of({"a/": ""}), "contains no file"),
    (with_password(folder_of({"a.csv": CSV})), "is password-protected; unpack it"),
    (gzip.compress(CSV)[:-5], "cannot be unpacked here"), (b"PK\x03\x04xl", "cannot be unpacked here"),
    (gzip.compress(b"a\0b"), "is not a text file")], ids="two none password cut-gz cut-zip binary".split())
def test_packed_files_that_are_refused(raw, said):
    with pytest.raises(fl.BadInput, match=f"^all.zip {said}"):
        load_table(raw, "all.zip")


@pytest.mark.parametrize("raw", [
    gzip.compress(CSV * 100), gzip.compress(CSV * 100) + gzip.compress(CSV), folder_of({"people.csv": CSV * 100}),
    xlsx(A=PEOPLE * 100)], ids="gz gz-that-says-less zip xlsx".split())
def test_what_is_too_large_is_refused(monkeypatch, raw):
    monkeypatch.setattr(unpack_table, "UNPACKED", 2000)
    with pytest.raises(fl.BadInput, match="^all.zip unpacks to more than 2e-06 GB; unpack it"):
        load_table(raw, "all.zip")
