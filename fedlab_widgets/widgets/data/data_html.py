"""Tables about somebody's data as HTML: the first rows, and who holds how many rows of which group."""

from __future__ import annotations

import html
from typing import TYPE_CHECKING

import numpy as np

from ...drawing.html_table import Cell, html_table
from ...drawing.numbers import significant
from ...readers.tables.frame_columns import Values

if TYPE_CHECKING:
    import pandas as pd  # slow to import, and whoever has no file of their own does without

FEW = 20         # rows below which figures say little
MOST_ROWS = 40   # rows of a table that are drawn
MOST_MEANS = 10
MOST_COLUMNS = 60
LOOK = """<style>
.fl-data{overflow-x:auto;margin:4px 0;max-width:100%}.fl-data:focus-visible{outline:2px solid var(--jp-brand-color1)}
.fl-data table{border-collapse:collapse;font-size:12px;font-variant-numeric:tabular-nums;
color:var(--jp-content-font-color1);width:auto;margin:0}
.fl-data caption{text-align:left;font-weight:600;padding:3px 0;color:var(--jp-content-font-color1);white-space:nowrap}
.fl-data :is(th,td){padding:2px 8px;text-align:right;white-space:nowrap;border:0;background:none;color:inherit;
border-bottom:1px solid var(--jp-border-color2);max-width:16em;overflow:hidden;text-overflow:ellipsis}
.fl-data tr>:first-child{text-align:left}.fl-data tfoot{color:var(--jp-content-font-color2)}
.fl-data tfoot tr:first-child>*{border-top:2px solid var(--jp-border-color1)}
.fl-data .few{font-weight:700;text-decoration:underline dotted}
.fl-notice{border-left:3px solid var(--jp-warn-color1);padding:2px 10px;margin:6px 0}
.fl-your-file .fl-here{margin:0 0 4px;font-weight:600}
.fl-slot>.fl-your-file{border-left:3px solid var(--jp-border-color1);padding:2px 0 6px 10px;margin:4px 0 8px}
.fl-form .fl-upload>button{width:auto}
.fl-form .fl-out{display:grid;grid-template-columns:auto minmax(0,1fr);align-items:start;overflow:visible}
.fl-form .fl-out>.widget-label{margin:5px 0 0}.fl-form .fl-out>.fl-columns{margin:0}
.fl-form .fl-columns{display:flex;flex-flow:row wrap;gap:0 14px;max-height:9.5em;overflow-y:auto;align-items:center}
.fl-form .fl-columns .widget-checkbox{padding-left:0;width:auto}
.fl-form .fl-columns .widget-checkbox .widget-label-basic{flex:0 0 auto}
.fl-form .fl-path{display:grid;grid-template-columns:minmax(0,1fr) auto;gap:6px;align-items:center}
.fl-form .fl-path>*{margin:0}
@container (max-width:30rem){.fl-form .fl-out{grid-template-columns:minmax(0,1fr)}}
.fl-tables{display:flex;flex-wrap:wrap;gap:4px 28px}
</style>"""


def preview(frame: pd.DataFrame, name: str, rows: int = 5) -> str:
    """The first rows in a table that scrolls, with each column's gaps and different values beneath."""
    shown = frame.iloc[:, :MOST_COLUMNS]
    blank = Cell(scope="")
    body = [[blank, *map(_cell, row)] for row in shown.head(rows).itertuples(index=False, name=None)]
    gaps = ["missing", *(f"{int(shown[c].isna().sum()):,}" for c in shown.columns)]
    more = f" The first {MOST_COLUMNS} columns are shown." if frame.shape[1] > MOST_COLUMNS else ""
    caption = f"{name}: {len(frame):,} rows, {frame.shape[1]:,} columns. The first {min(rows, len(frame))}:{more}"
    return _scrolling(html_table([blank, *shown.columns], body, caption=caption, foot=gaps), "The first rows")


def counts(rows: Values, columns: Values, row_name: str, column_name: str) -> str:
    """How many rows there are of each pair, with sums; counts below 20 are underlined."""
    names, heads = rows.different, columns.different
    pairs = (rows.places * len(heads) + columns.places)[(rows.places >= 0) & (columns.places >= 0)]
    table = np.bincount(pairs, minlength=len(names) * len(heads)).reshape(len(names), len(heads))
    body = [[name, *map(_count, line), f"{sum(line):,}"]
            for name, line in zip(names[:MOST_ROWS], table.tolist(), strict=False)]
    rest = f" The first {MOST_ROWS} of {len(table):,}." if len(table) > MOST_ROWS else ""
    sums = ["all", *(f"{n:,}" for n in table.sum(0).tolist()), f"{len(pairs):,}"]
    caption = f"Rows by {row_name} and {column_name}.{rest}"
    return _scrolling(html_table([row_name, *heads, "all"], body, caption=caption, foot=sums), caption)


def means(rows: Values, target: Values, row_name: str, target_name: str) -> str:
    """The number of rows and the mean of a regression target for each client or group."""
    averages = np.bincount(rows.places + 1, target.each.astype(float))[1:] / rows.counts
    body = [[name, _count(int(n)), significant(mean)]
            for name, n, mean in zip(rows.different[:MOST_MEANS], rows.counts, averages, strict=False)]
    rest = f" The first {MOST_MEANS} of {len(averages):,}." if len(averages) > MOST_MEANS else ""
    caption = f"{target_name} by {row_name}.{rest}"
    return _scrolling(html_table([row_name, "rows", "mean"], body, caption=caption), caption)


def few(values: Values, kind: str) -> str:
    """A sentence on the groups or clients with few rows; "" where there are none."""
    small = [f"{v} ({k})" for v, k in zip(values.different.tolist(), values.counts.tolist(), strict=True) if k < FEW]
    if not small:
        return ""
    more = f" and {len(small) - 5:,} more" if len(small) > 5 else ""
    return (f"Fewer than {FEW} rows: {kind} {', '.join(small[:5])}{more}. Metrics on so few samples are noisy, and "
            "their confidence intervals will be wide.")


def note(text: str) -> str:
    """A sentence with a line beside it; "" for none."""
    return f"<p class=fl-notice>{html.escape(text)}</p>" if text else ""


def _scrolling(table: str, label: str) -> str:
    return f'<div class=fl-data tabindex=0 role=region aria-label="{html.escape(label)}">{table}</div>'


def _count(n: int) -> Cell:
    return Cell(f"{n:,}", class_="few" if n < FEW else None)


def _cell(value) -> str:
    if isinstance(value, float):
        return "" if value != value else f"{value:.6g}"
    return "" if value is None else str(value)[:60]
