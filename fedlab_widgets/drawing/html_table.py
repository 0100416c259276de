"""HTML tables. All content is escaped, unless it is marked as `Html`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from html import escape


class Html(str):
    """Markup that is written as it is. Formatting or concatenating it gives plain text again."""


class Cell:
    """A cell with several pieces of content, or with attributes: `class_` is class, and `data_at` is data-at.

    A `scope` makes it a header and "" a data cell. By default its position decides.
    """

    def __init__(self, *content: object, scope: str | None = None, **attributes: object):
        self.content, self.scope, self.attributes = content, scope, attributes


class Row(list[object]):
    """The cells of a row that has attributes."""

    def __init__(self, cells: Iterable[object], **attributes: object):
        super().__init__(cells)
        self.attributes = attributes


def html_table(head: Iterable[object], *bodies: Iterable[Iterable[object]], caption: str = "",
               subhead: Iterable[object] = (), foot: Iterable[object] = (), row_headers: bool = True,
               class_: str | None = None) -> Html:
    """Write a table whose cells are text, numbers, `Html` or `Cell`.

    Args:
        head: The column headers, if any.
        bodies: The rows, in one or more groups.
        caption: The title.
        subhead: A second row of column headers.
        foot: A last row, such as totals.
        row_headers: Whether the first cell of a row is its header.
        class_: The table's CSS class.

    Returns:
        The table element.

    Example:
        >>> html_table([], [["<b>", Cell(3, class_="few")]])
        '<table><tbody><tr><th scope=row>&lt;b&gt;</th><td class="few">3</td></tr></tbody></table>'
    """
    first = "row" if row_headers else ""
    parts = [("caption", _escaped([caption])), ("thead", _row(head, "col", "col") + _row(subhead, "col", "col")),
             *(("tbody", "".join(_row(row, first) for row in body)) for body in bodies), ("tfoot", _row(foot, first))]
    return tag("table", *(tag(name, Html(content)) for name, content in parts if content), class_=class_)


def tag(name: str, *content: object, **attributes: object) -> Html:
    """An element in or around a table. Attributes are named as in `Cell`, and omitted if they are None."""
    return Html(f"<{name}{_attributes(attributes)}>{_escaped(content)}</{name}>")


def _row(row: Iterable[object], first_scope: str, other_scope: str = "") -> str:
    cells = "".join(_cell(cell, other_scope if i else first_scope) for i, cell in enumerate(row))
    return cells and tag("tr", Html(cells), **(row.attributes if isinstance(row, Row) else {}))


def _cell(value: object, scope: str) -> str:
    cell = value if isinstance(value, Cell) else Cell(value)
    if cell.scope is not None:
        scope = cell.scope
    rest = f"{_attributes(cell.attributes)}>{_escaped(cell.content)}"
    return f"<th scope={scope}{rest}</th>" if scope else f"<td{rest}</td>"


def _attributes(attributes: Mapping[str, object]) -> str:
    return "".join(f' {name.rstrip("_").replace("_", "-")}="{escape(str(value))}"'
                   for name, value in attributes.items() if value is not None)


def _escaped(content: Iterable[object]) -> str:
    return "".join(piece if isinstance(piece, Html) else escape(str(piece)) for piece in content)
