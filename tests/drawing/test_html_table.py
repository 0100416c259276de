"""Tables escape what is not marked as HTML, and tell screen readers their headers."""

import re
from xml.etree import ElementTree

from fedlab_widgets.drawing.html_table import Cell, Html, Row, html_table, tag


def parsed(html):
    return ElementTree.fromstring(re.sub(r"scope=(\w+)", r'scope="\1"', html))


def test_text_stays_text_in_every_place():
    text = '"><i>&lt;'
    row = Row([text, Cell(text, tag("small", text), data_at=text, title=None)], title=text)
    table = parsed(html_table([text], [row], caption=text, subhead=[text], foot=[text], class_=text))
    assert [*table.itertext()] == [text] * 7
    assert [node.attrib for node in (table, table.find("tbody/tr"), table.find(".//td"))] == [
        {"class": text}, {"title": text}, {"data-at": text}]


def test_markup_that_was_joined_with_text_is_text():
    table = parsed(html_table([], [[Html("<br/>"), Html("<br/>") + "<i>"]]))
    assert len(table.findall(".//br")) == 1 and table.findtext(".//td") == "<br/><i>"


def test_headers_have_their_scope():
    table = parsed(html_table([Cell(scope=""), "n"], [["a", 1]], [[Cell("b", scope="rowgroup")]], foot=["all", 0]))
    assert [(part.tag, [(cell.tag, cell.get("scope")) for cell in part[0]]) for part in table] == [
        ("thead", [("td", None), ("th", "col")]), ("tbody", [("th", "row"), ("td", None)]),
        ("tbody", [("th", "rowgroup")]), ("tfoot", [("th", "row"), ("td", None)])]
    assert parsed(html_table([], [["a", 1]], row_headers=False)).find(".//th") is None
