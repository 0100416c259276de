"""A sweep's table as HTML, and the widget in which one of its cells can be selected."""

from __future__ import annotations

from html import escape

import anywidget
import traitlets

from ...core.language import translate
from ...studies.sweep_table import Names, SweepTable
from ..kit.explain import files


class SweepGrid(anywidget.AnyWidget):
    """The table on the page; `chosen` is "row,column" of the cell that has or had the focus."""

    _esm = files("sweep_grid.js")
    _css = files("sweep.css")
    html = traitlets.Unicode("").tag(sync=True)
    chosen = traitlets.Unicode("").tag(sync=True)


def table_html(table: SweepTable, running: Names | None = None) -> str:
    """The table with the best means in bold, and a frame around the cell that is training."""
    head = "".join(f"<th scope=col rowspan={1 + bool(table.column_title)}>{escape(title)}</th>"
                   for title in table.row_titles)
    if table.column_title:
        head += f"<th scope=colgroup colspan={len(table.columns)}>{escape(table.column_title)}</th></tr><tr>"
    head += "".join(f"<th scope=col>{escape(name)}</th>" for name in table.headers)

    def cell(names: Names, at: str) -> str:
        waiting = translate("training …") if names == running else translate("pending")
        text = table.text(names) if names in table.results else waiting
        kinds = ["best"] * (names in table.winners) + ["running"] * (names == running)
        kinds += ["pending"] * (names not in table.results)
        return f'<td class="{" ".join(kinds)}" data-at="{at}">{escape(text)}</td>'

    body = "".join("<tr>" + "".join(f"<th scope=row>{escape(name)}</th>" for name in table.labels(row))
                   + "".join(cell(row + column, f"{i},{j}") for j, column in enumerate(table.columns)) + "</tr>"
                   for i, row in enumerate(table.rows))
    return (f'<div class="fl-sweep-table tex2jax_ignore mathjax_ignore"><table>'
            f"<caption>{escape(table.caption)}</caption><thead><tr>{head}</tr></thead><tbody>{body}</tbody>"
            "</table></div>")
